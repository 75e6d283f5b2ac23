//! Compares the models of convergence with trying every order of the writes.

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::eventual;
use ordeal_checker::{Options, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, Service, draw_outcome, history, show};
use crate::random::{rounds, seed};

/// Only writes, to a register or to the one element of a set.
struct Writes {
    is_set: bool,
}

impl Service for Writes {
    fn choose(&self, _: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value) {
        match (self.is_set, rng.random_bool(0.6)) {
            (true, is_add) => (if is_add { "add" } else { "remove" }, json!(1)),
            (false, true) => ("write", json!(rng.random_range(1..4))),
            (false, false) => ("delete", Value::Null),
        }
    }

    fn serve(&mut self, call: &mut Call, _: usize, rng: &mut ChaCha8Rng) {
        draw_outcome(call, rng);
    }
}

fn value(write: &Call) -> Value {
    json!((write.f != "remove").then_some(&write.argument))
}

/// The states after the acknowledged writes and any others, in each order that keeps those of a client.
fn ends(writes: &[&Call], state: &Value) -> Vec<Value> {
    let mut all = Vec::from_iter(writes.iter().all(|it| !it.is_ok()).then(|| state.clone()));
    for at in 0..writes.len() {
        let mut rest = writes.to_vec();
        let write = rest.remove(at);
        if !write.is_ok()
            || rest
                .iter()
                .all(|it| it.process != write.process || it.ended() > write.invoked)
        {
            all.extend(ends(&rest, &value(write)));
        }
    }
    all
}

#[test]
fn final_reads_agree_with_trying_every_order() {
    let (seed, rounds) = (seed(), rounds(3_000));
    let mut verdicts = [0_u64; 3];
    for round in 0..rounds {
        let (mut rng, is_set) = (
            ChaCha8Rng::seed_from_u64(seed.wrapping_add(round)),
            round % 2 == 0,
        );
        let mut calls = Writes { is_set }.calls(4, &mut rng);
        let writes: Vec<&Call> = calls.iter().filter(|it| it.may_have_happened()).collect();
        let mut draw =
            || json!(Some(rng.random_range(0..if is_set { 2 } else { 4 })).filter(|it| *it > 0));
        let first = draw();
        let finals = [
            if round % 3 == 0 {
                draw()
            } else {
                first.clone()
            },
            first,
        ];
        let ends = ends(&writes, &Value::Null);
        let is_pending = |state: &Value| writes.iter().any(|it| !it.is_ok() && value(it) == *state);
        let expected = match finals.iter().all(|it| ends.contains(it)) {
            true if finals[0] == finals[1] => Verdict::Valid,
            true if finals.iter().any(is_pending) => Verdict::Unknown,
            _ => Verdict::Invalid,
        };
        for (at, state) in (0..).zip(finals) {
            calls.push(Call {
                process: 100 + at as u32,
                f: "read",
                key: Value::Null,
                argument: Value::Null,
                answer: if is_set {
                    state.as_i64().into_iter().collect()
                } else {
                    state
                },
                type_: Type::Ok,
                invoked: 1_000 + 2 * at,
                completed: Some(1_001 + 2 * at),
            });
        }
        let with_node = |op: Op| Op {
            node: Some(format!("n{}", op.process)),
            ..op
        };
        let recorded: History = history(&calls).ops().map(with_node).collect();
        let report = check(
            &recorded,
            &Options::new(if is_set {
                eventual::SET
            } else {
                eventual::REGISTER
            }),
        );
        assert_eq!(
            crate::verdict_of_model(&report),
            expected,
            "round {round}\n{}{:?}",
            show(&calls),
            report.reason
        );
        verdicts[expected as usize] += 1;
    }
    assert!(verdicts.iter().all(|it| *it > rounds / 100), "{verdicts:?}");
}
