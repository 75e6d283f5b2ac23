//! A strictly serializable history of transactions with predicate reads.

use std::collections::BTreeMap;

use ordeal_checker::history::generate::{Recipe, Scheduler, Turn};
use ordeal_checker::history::{History, Op, Type};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

const ROWS: u64 = 8;

/// Each transaction reads a range of rows, a third of them with a filter, and then writes or deletes
/// one of them. `keys` ranges are in use at a time, each for about 32 transactions.
pub(crate) fn generate(recipe: &Recipe) -> History {
    let mut rng = ChaCha8Rng::seed_from_u64(recipe.seed);
    let mut scheduler: Scheduler<Value> = Scheduler::new(recipe.clients, recipe.operations);
    let (mut history, mut rows, mut begun) = (History::new(), BTreeMap::<u64, u64>::new(), 0_u64);
    while let Some(turn) = scheduler.turn(&mut rng) {
        let (type_, steps) = match turn {
            Turn::Invoke => {
                begun += 1;
                let from = ROWS * (begun / 32 + rng.random_range(0..recipe.keys as u64));
                let mut predicate = json!({"from": from, "to": from + ROWS});
                if begun % 3 == 0 {
                    predicate["where"] = json!(["mod", 2, 0]);
                }
                let (key, value) = (
                    from + rng.random_range(0..ROWS),
                    rng.random_bool(0.8).then_some(begun),
                );
                let steps = json!([["rp", predicate, null], ["w", key, value]]);
                scheduler.invoke(steps.clone());
                (Type::Invoke, steps)
            }
            Turn::TakeEffect(mut steps) => {
                let [from, key] =
                    [&steps[0][1]["from"], &steps[1][1]].map(|it| it.as_u64().unwrap());
                let found = rows
                    .range(from..from + ROWS)
                    .filter(|it| steps[0][1]["where"].is_null() || it.1 % 2 == 0);
                steps[0][2] = found.map(|it| json!(it)).collect();
                match steps[1][2].as_u64() {
                    Some(value) => rows.insert(key, value),
                    None => rows.remove(&key),
                };
                scheduler.respond(steps);
                continue;
            }
            Turn::Complete(steps) => (Type::Ok, steps),
            Turn::Wait => continue,
        };
        let index = history.len() as u64;
        history.push(&Op {
            index,
            time: index * 1_000,
            ..Op::new(scheduler.process(), type_, "txn", steps)
        });
    }
    history
}
