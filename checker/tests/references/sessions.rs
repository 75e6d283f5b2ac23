//! Compares the session guarantees and sequential consistency of registers with trying every order of
//! the writes.

use ordeal_checker::history::Type;
use ordeal_checker::{Options, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, history, show};
use crate::random::{rounds, seed};

/// Operations of three processes on two keys, whose reads return any earlier write. In most histories,
/// each process reads and writes only in its third of the time, so that chains of writes form.
fn calls(rng: &mut ChaCha8Rng) -> Vec<Call> {
    let (mut calls, is_chain): (Vec<Call>, bool) = (Vec::new(), rng.random_bool(0.8));
    for at in 0..8 {
        let is_write = at < 5 && rng.random_bool(0.6);
        let key = json!(rng.random_range(0..2));
        let mut written = calls
            .iter()
            .rev()
            .filter(|it| it.key == key && it.f == "write");
        let read = written
            .nth(rng.random_range(0..5) / 2)
            .filter(|_| !is_write);
        let argument = json!(is_write.then_some(at));
        calls.push(Call {
            process: if is_chain {
                [0, 0, 1, 1, 1, 2, 2, 2][at]
            } else {
                rng.random_range(0..3)
            },
            f: if is_write { "write" } else { "read" },
            answer: read.map_or(argument.clone(), |it| it.argument.clone()),
            key,
            argument,
            type_: Type::Ok,
            invoked: 2 * at,
            completed: Some(2 * at + 1),
        });
    }
    calls
}

/// True if `fits` holds for some order of the calls.
fn any_order<'a>(order: &[&'a Call], rest: &[&'a Call], fits: &dyn Fn(&[&Call]) -> bool) -> bool {
    let next = |at: usize| {
        let mut rest = rest.to_vec();
        any_order(&[order, &[rest.remove(at)]].concat(), &rest, fits)
    };
    rest.is_empty() && fits(order) || (0..rest.len()).any(next)
}

/// True if a guarantee demands that a call's version does not precede that of a write of its key.
fn must_follow(calls: &[Call], level: &str, write: &Call, call: &Call) -> bool {
    let session = |a: &Call, b: &Call| a.process == b.process && a.invoked < b.invoked;
    let reads = |a: &Call, b: &Call| a.f == "write" && b.f == "read" && a.argument == b.answer;
    let observed = |a: &Call, b: &Call| calls.iter().any(|it| reads(a, it) && session(it, b));
    let is_via = |before: &dyn Fn(&Call) -> bool| {
        let is_source = |it: &Call| reads(it, call) || observed(it, call);
        if call.f == "write" {
            before(call)
        } else {
            calls.iter().any(|it| is_source(it) && before(it))
        }
    };
    match level {
        "read-your-writes" => session(write, call),
        "monotonic-reads" => call.f == "read" && observed(write, call),
        "monotonic-writes" => is_via(&|it| session(write, it)),
        "writes-follow-reads" => is_via(&|it| observed(write, it)),
        _ => {
            let parts = ["read-your-writes", "monotonic-reads", "monotonic-writes"];
            parts.iter().any(|it| must_follow(calls, it, write, call))
        }
    }
}

fn holds(calls: &[Call], level: &str, reader: Option<u32>) -> bool {
    let writes: Vec<&Call> = calls.iter().filter(|it| it.f == "write").collect();
    let checked = calls
        .iter()
        .filter(|it| it.f == "write" || reader.is_none_or(|own| own == it.process));
    let pairs = checked.flat_map(|call| writes.iter().map(move |write| (*write, call)));
    let pairs: Vec<_> = pairs
        .filter(|(write, call)| write.key == call.key && must_follow(calls, level, write, call))
        .collect();
    any_order(&[], &writes, &|order| {
        let place = |call: &Call| order.iter().position(|it| it.argument == call.answer);
        pairs
            .iter()
            .all(|(write, call)| place(write) <= place(call))
    })
}

fn is_sequential(calls: &[&Call], state: [&Value; 2]) -> bool {
    let can_be_first = |at: usize| {
        let (mut rest, mut state) = (calls.to_vec(), state);
        let call = rest.remove(at);
        let value = std::mem::replace(&mut state[usize::from(call.key == 1)], &call.answer);
        calls[..at].iter().all(|it| it.process != call.process)
            && (call.f == "write" || *value == call.answer)
            && is_sequential(&rest, state)
    };
    calls.is_empty() || (0..calls.len()).any(can_be_first)
}

#[test]
fn levels_of_registers_agree_with_trying_every_order() {
    let (seed, rounds) = (seed(), rounds(2_000));
    let levels = [
        "read-your-writes",
        "monotonic-reads",
        "monotonic-writes",
        "writes-follow-reads",
        "PRAM",
        "sequential",
    ];
    let mut violated = levels.map(|_| 0);
    for round in 0..rounds {
        let calls = calls(&mut ChaCha8Rng::seed_from_u64(seed.wrapping_add(round)));
        for (level, violated) in levels.into_iter().zip(&mut violated) {
            let mut options = Options::default();
            options.set_level(level.parse().unwrap());
            let report = check(&history(&calls), &options);
            let is_valid = match level {
                "sequential" => is_sequential(&Vec::from_iter(&calls), [&Value::Null; 2]),
                "PRAM" => (0..3).all(|reader| holds(&calls, level, Some(reader))),
                _ => holds(&calls, level, None),
            };
            let verdict = crate::verdict_of_model(&report);
            let may_be_unknown = level == "PRAM" && !holds(&calls, level, None);
            assert!(
                verdict == [Verdict::Invalid, Verdict::Valid][usize::from(is_valid)]
                    || verdict == Verdict::Unknown && may_be_unknown,
                "round {round}, {level}\n{}{}",
                show(&calls),
                json!(report)
            );
            if verdict == Verdict::Invalid {
                let proof = report.counterexample.iter().cloned().collect();
                let alone = check(&proof, &options).verdict;
                assert_ne!(
                    alone,
                    Verdict::Valid,
                    "round {round}, {level}\n{}",
                    json!(report)
                );
            }
            *violated += u64::from(!is_valid);
        }
    }
    assert!(violated.iter().all(|it| *it > 0), "{violated:?}");
}
