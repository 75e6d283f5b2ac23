//! Compares the model `kafka` with trying every offset for each send of unknown outcome.

use std::collections::{BTreeMap, HashMap};

use ordeal_checker::history::Type;
use ordeal_checker::models::kafka;
use ordeal_checker::{Options, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, Service, draw_outcome, history, show};
use crate::random::{rounds, seed};

const KEYS: [&str; 2] = ["x", "y"];
const CALLS: usize = 6;

/// By key and offset: the value, and the number of the call that sent it.
type Logs = BTreeMap<(&'static str, u64), (u64, usize)>;

#[derive(Default)]
struct Broker {
    logs: [Vec<Value>; 2],
    /// By process: the number of records that it has polled from each log.
    positions: HashMap<u32, [usize; 2]>,
}

impl Service for Broker {
    fn choose(&self, calls: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value) {
        let steps = (0..rng.random_range(1..=2)).map(|at| match KEYS.get(rng.random_range(0..4)) {
            Some(key) => json!(["send", key, 2 * calls.len() + at]),
            None => json!(["poll"]),
        });
        ("txn", steps.collect())
    }

    fn serve(&mut self, call: &mut Call, _: usize, rng: &mut ChaCha8Rng) {
        if !draw_outcome(call, rng) {
            return;
        }
        let committed = self.logs.clone();
        let steps = call.argument.as_array().unwrap().iter().map(|step| {
            if let Some(key) = KEYS.iter().position(|it| step[1] == *it) {
                let record = json!([2 * self.logs[key].len(), step[2]]);
                self.logs[key].push(record.clone());
                return json!(["send", step[1], record]);
            }
            let positions = self.positions.entry(call.process).or_default();
            let [x, y] = [0, 1].map(|key| {
                let end = committed[key]
                    .len()
                    .min(positions[key] + rng.random_range(1..4));
                &committed[key][std::mem::replace(&mut positions[key], end)..end]
            });
            json!(["poll", {"x": x, "y": y}])
        });
        call.answer = steps.collect();
    }
}

/// The key, the offset and the value of each record that a successful call sent, or polled.
fn records(call: &Call, f: &str) -> Vec<(&'static str, u64, u64)> {
    let steps = call
        .answer
        .as_array()
        .into_iter()
        .flatten()
        .filter(|it| call.is_ok() && it[0] == f);
    let records = steps
        .flat_map(|step| KEYS.map(|key| (key, step)))
        .flat_map(|(key, step)| {
            let polled = step[1][key].as_array().into_iter().flatten();
            let all = polled.chain((step[1] == key).then_some(&step[2]));
            all.map(move |it| (key, it[0].as_u64().unwrap(), it[1].as_u64().unwrap()))
        });
    records.collect()
}

fn fits(calls: &[Call], logs: &Logs) -> bool {
    let polled: Vec<_> = calls.iter().map(|it| records(it, "poll")).collect();
    let is_polled = |key, offsets: std::ops::Range<u64>| {
        polled
            .iter()
            .flatten()
            .any(|it| it.0 == key && offsets.contains(&it.1))
    };
    // The calls can commit in an order in which each follows those whose records it polled, and those
    // that ended before it began.
    let mut committed = Vec::new();
    for _ in calls {
        let is_sent = |&(key, offset, value): &_, by: usize| {
            logs.get(&(key, offset)).is_some_and(|&(sent, sender)| {
                sent == value
                    && committed.contains(&sender)
                    && calls[sender].invoked < calls[by].ended()
            })
        };
        let follows_earlier = |at: usize| {
            let mut earlier =
                (0..calls.len()).filter(|&other| calls[other].ended() < calls[at].invoked);
            earlier.all(|other| committed.contains(&other))
        };
        committed = (0..calls.len())
            .filter(|&at| follows_earlier(at))
            .filter(|&at| polled[at].iter().all(|it| is_sent(it, at)))
            .collect();
    }
    // After a failure, a consumer may continue anywhere.
    let mut positions = HashMap::new();
    let are_consecutive = calls.iter().zip(&polled).all(|(call, polled)| {
        positions.retain(|(process, _), _| call.is_ok() || *process != call.process);
        polled.iter().all(|&(key, offset, _)| {
            let before = positions.insert((call.process, key), offset);
            before.is_none_or(|it| {
                logs.range((key, it + 1)..).next().map(|it| *it.0) == Some((key, offset))
            })
        })
    });
    let is_in_order =
        |(&(key, offset), &(value, sender)): (&(&'static str, u64), &(u64, usize))| {
            let is_visible = |it: &[(&str, u64, u64)]| {
                it.iter()
                    .any(|it| logs.get(&(it.0, it.1)).is_some_and(|it| it.1 == sender))
            };
            let seen = calls
                .iter()
                .zip(&polled)
                .filter(|it| is_visible(it.1))
                .map(|it| it.0.ended())
                .min();
            let mut lower = logs
                .range((key, 0)..(key, offset))
                .map(|it| (it.1.0, &calls[it.1.1]));
            let is_unseen = !calls[sender].is_ok() && !is_polled(key, offset..offset + 1);
            (is_polled(key, offset..offset + 1) || !is_polled(key, offset..u64::MAX))
                && lower.all(|(other, call)| {
                    (call.process != calls[sender].process || other < value)
                        && !(is_unseen
                            && seen.is_some_and(|it| it < call.invoked)
                            && is_polled(key, 0..offset))
                })
        };
    committed.len() == calls.len() && are_consecutive && logs.iter().all(is_in_order)
}

/// Tries each free offset for these sends: a key, a value, and the number of a call.
fn fits_with(calls: &[Call], sends: &[(&'static str, u64, usize)], logs: &Logs) -> bool {
    let Some((&(key, value, call), rest)) = sends.split_first() else {
        return fits(calls, logs);
    };
    (0..28).any(|offset| {
        let mut logs = logs.clone();
        logs.insert((key, offset), (value, call)).is_none() && fits_with(calls, rest, &logs)
    })
}

fn is_possible(calls: &[Call]) -> bool {
    let (mut logs, mut unknown) = (Logs::new(), Vec::new());
    for (number, call) in calls.iter().enumerate() {
        for (key, offset, value) in records(call, "send") {
            if logs.insert((key, offset), (value, number)).is_some() {
                return false;
            }
        }
        for step in call
            .argument
            .as_array()
            .unwrap()
            .iter()
            .filter(|_| call.type_ == Type::Info)
        {
            let key = KEYS.into_iter().find(|it| step[1] == *it);
            unknown.extend(key.map(|key| (key, step[2].as_u64().unwrap(), number)));
        }
    }
    fits(calls, &logs) || fits_with(calls, &unknown, &logs)
}

/// Changes an offset, or a polled value, or removes or repeats a polled record.
fn corrupt(call: &mut Call, rng: &mut ChaCha8Rng) {
    let Some(step) = call.answer.get_mut(rng.random_range(0..2)) else {
        return;
    };
    if step[0] == "send" {
        step[2][0] = json!(rng.random_range(0..8));
        return;
    }
    let records = step[1][KEYS[rng.random_range(0..2)]]
        .as_array_mut()
        .unwrap();
    let at = rng.random_range(0..=records.len());
    match (rng.random_range(0..3), records.get(at).cloned()) {
        (0, Some(_)) => drop(records.remove(at)),
        (1, Some(record)) => records.push(record),
        _ => records.insert(at, json!([rng.random_range(0..5), rng.random_range(0..8)])),
    }
}

/// The model does not notice if the offsets leave no room for an unseen record of unknown outcome.
#[test]
fn violations_are_real_and_none_is_missed_if_all_outcomes_are_known() {
    let (seed, rounds) = (seed(), rounds(2_000));
    let mut invalid = 0;
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let mut calls = Broker::default().calls(CALLS, &mut rng);
        let is_correct = round % 4 == 0;
        if !is_correct {
            corrupt(&mut calls[rng.random_range(0..CALLS)], &mut rng);
        }
        let unknown = calls.iter().filter(|it| it.type_ == Type::Info).count();
        if unknown > 1 {
            continue;
        }
        let report = check(&history(&calls), &Options::new(kafka::MODEL));
        let (is_invalid, is_possible) = (report.verdict == Verdict::Invalid, is_possible(&calls));
        let may_miss = unknown > 0 && report.verdict == Verdict::Unknown;
        assert!(
            (is_invalid != is_possible || may_miss) && (is_possible || !is_correct),
            "round {round}: {is_possible}\n{}{:?}",
            show(&calls),
            report.reason
        );
        invalid += u64::from(is_invalid);
    }
    assert!(invalid > rounds / 10, "only {invalid} violations");
}
