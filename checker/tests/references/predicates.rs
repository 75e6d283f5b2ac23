//! Compares the levels of transactions with predicate reads with trying every order of their starts
//! and commits.

use std::collections::BTreeMap;

use ordeal_checker::transactions::Level;
use ordeal_checker::{Options, Verdict, check, models};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, Service, draw_outcome, history, show};
use crate::random::{rounds, seed};

type Rows = BTreeMap<u64, u64>;

fn select(rows: &Rows, predicate: &Value) -> Vec<Value> {
    let bound = |name| predicate[name].as_u64();
    let keys = bound("from").unwrap_or(0)..bound("to").unwrap_or(9);
    let filter = predicate.get("where").unwrap_or(predicate);
    let matches = |value: u64| match filter[0].as_str() {
        Some("=") => filter[1] == value,
        Some("mod") => filter[2] == value % 2,
        Some("<") => Some(value) < filter[1].as_u64(),
        _ => true,
    };
    rows.range(keys)
        .filter(|it| matches(*it.1))
        .map(|it| json!(it))
        .collect()
}

/// Executes steps, and returns them with their answers.
fn execute(steps: &Value, rows: &mut Rows) -> Value {
    let steps = steps.as_array().unwrap().iter().map(|step| {
        let key = step[1].as_u64().unwrap_or_default();
        match step[0].as_str().unwrap() {
            "rp" => return json!(["rp", step[1], select(rows, &step[1])]),
            "r" => return json!(["r", key, rows.get(&key)]),
            "delete" => rows.remove(&key),
            _ => rows.insert(key, step[2].as_u64().unwrap()),
        };
        step.clone()
    });
    steps.collect()
}

/// Its transactions sometimes read an old state.
struct Database(Vec<Rows>);

impl Service for Database {
    fn choose(&self, calls: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value) {
        let steps = (0..rng.random_range(1..=3)).map(|at| {
            let (key, number) = (rng.random_range(0..3), rng.random_range(1..6));
            match rng.random_range(0..14) {
                0 => json!(["rp", "true", null]),
                1 => json!(["rp", ["=", number], null]),
                2 => json!(["rp", ["mod", 2, number % 2], null]),
                3 => json!(["rp", {"from": key}, null]),
                4 | 5 => json!(["rp", {"to": key + 1, "where": ["<", 2 * number]}, null]),
                6 => json!(["r", key, null]),
                7 => json!(["delete", key]),
                8 => json!(["w", key, number]),
                _ => json!(["insert", key, 3 * calls.len() + at]),
            }
        });
        ("txn", steps.collect())
    }

    fn serve(&mut self, call: &mut Call, _: usize, rng: &mut ChaCha8Rng) {
        if draw_outcome(call, rng) {
            let [snapshot, mut latest] = [rng.random_range(0..3), 0]
                .map(|age| self.0[(self.0.len() - 1).saturating_sub(age)].clone());
            call.answer = execute(&call.argument, &mut snapshot.clone());
            // Sometimes the last step sees a later state.
            if rng.random_bool(0.2) {
                let last = call.argument.as_array().unwrap().len() - 1;
                call.answer[last] = execute(&call.argument, &mut latest.clone())[last].take();
            }
            execute(&call.argument, &mut latest);
            self.0.push(latest);
        }
    }
}

fn written(call: &Call) -> impl Iterator<Item = &Value> {
    let steps = call.argument.as_array().unwrap().iter();
    steps
        .filter(|it| it[0] != "r" && it[0] != "rp")
        .map(|it| &it[1])
}

/// True if a transaction returns its answers in this state. With phantoms, a predicate read may lack
/// the rows that are not always there and that the transaction has neither written nor found.
fn explains(call: &Call, rows: &Rows, may_lack: &dyn Fn(&Value, &Value) -> bool) -> bool {
    let right = execute(&call.argument, &mut rows.clone());
    let steps = right.as_array().unwrap();
    steps.iter().enumerate().all(|(at, step)| {
        let got = &call.answer[at][2];
        let Some(rows) = step[2].as_array() else {
            return step[2] == *got;
        };
        let is_accessed = |key: &Value| steps[..at].iter().any(|it| it[1] == *key);
        let was_found = |row: &Value| {
            let mut earlier = call.answer.as_array().unwrap()[..at].iter();
            earlier.any(|it| it[2].as_array().is_some_and(|rows| rows.contains(row)))
        };
        let is_due = |row: &&Value| {
            got.as_array().unwrap().contains(row)
                || is_accessed(&row[0])
                || was_found(row)
                || !may_lack(&step[1], &row[0])
        };
        json!(rows.iter().filter(is_due).collect::<Vec<_>>()) == *got
    })
}

struct Search<'a> {
    level: Level,
    may_lack: &'a dyn Fn(&Value, &Value) -> bool,
}

impl Search<'_> {
    fn completes(&self, waiting: &[&Call], running: &[&Call], rows: &Rows) -> bool {
        let starts = |at: usize| {
            let mut rest = waiting.to_vec();
            let call = rest.remove(at);
            let is_serial = !Level::StrongSnapshotIsolation.implies(self.level);
            let conflicts = |other: &&Call| {
                is_serial || written(other).any(|key| written(call).any(|it| it == key))
            };
            let is_late = |other: &&Call| other.ended() < call.invoked;
            let is_early = self.level.implies(Level::StrongSnapshotIsolation)
                && rest.iter().chain(running).any(is_late);
            !is_early
                && !running.iter().any(conflicts)
                && (!call.is_ok() || explains(call, rows, self.may_lack))
                && self.completes(&rest, &[running, &[call]].concat(), rows)
        };
        let commits = |at: usize| {
            let (mut rest, mut rows) = (running.to_vec(), rows.clone());
            execute(&rest.remove(at).argument, &mut rows);
            self.completes(waiting, &rest, &rows)
        };
        waiting.iter().all(|it| !it.is_ok()) && running.is_empty()
            || (0..running.len()).any(commits)
            || (0..waiting.len()).any(starts)
    }
}

#[test]
fn predicate_reads_agree_with_trying_every_order() {
    use Level::{
        RepeatableRead, Serializable, SnapshotIsolation, StrictSerializable,
        StrongSnapshotIsolation,
    };
    let levels = [
        RepeatableRead,
        SnapshotIsolation,
        StrongSnapshotIsolation,
        Serializable,
        StrictSerializable,
    ];
    let (seed, rounds) = (seed(), rounds(1_500));
    let mut phantoms = 0;
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let initial = Rows::from_iter((round % 3 == 0).then_some((1, 4)));
        let calls = Database(vec![initial.clone()]).calls(4, &mut rng);
        let possible: Vec<&Call> = calls.iter().filter(|it| it.may_have_happened()).collect();
        let can_vanish = |predicate: &Value, key: &Value| {
            let steps = possible
                .iter()
                .flat_map(|it| it.argument.as_array().unwrap());
            let mut states = steps.map(|step| {
                let mut rows = initial.clone();
                execute(&json!([step]), &mut rows);
                select(&rows, predicate)
            });
            states.any(|rows| rows.iter().all(|row| row[0] != *key))
        };
        let holds = levels.map(|level| {
            let may_lack = |predicate: &Value, key: &Value| {
                level == RepeatableRead && can_vanish(predicate, key)
            };
            Search {
                level,
                may_lack: &may_lack,
            }
            .completes(&possible, &[], &initial)
        });
        phantoms += u64::from(holds[0] && !holds[3]);
        let mut options = Options::new(models::rw_register::MODEL);
        options.initial = json!((!initial.is_empty()).then_some(&initial));
        for (goal, is_valid) in levels.into_iter().zip(holds) {
            options.transactions.level = goal;
            let report = check(&history(&calls), &options);
            let context = || {
                format!(
                    "round {round}, {goal}, {initial:?}: {holds:?}\n{}{}",
                    show(&calls),
                    json!(report)
                )
            };
            let expected = [Verdict::Invalid, Verdict::Valid][usize::from(is_valid)];
            assert_eq!(crate::verdict_of_model(&report), expected, "{}", context());
            assert!(
                is_valid || !report.counterexample.is_empty(),
                "{}",
                context()
            );
            for (level, holds) in levels.into_iter().zip(holds) {
                let wrong = if holds { "violated" } else { "holds" };
                assert_ne!(
                    json!(report.details)["levels"][level.name()],
                    wrong,
                    "{level}: {}",
                    context()
                );
            }
        }
    }
    assert!(phantoms > rounds / 50, "only {phantoms} phantoms");
}
