//! Compares the model `log` with trying every offset for each send of unknown outcome, and its final
//! reads with trying every set of removals.

use std::collections::BTreeMap;

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::log;
use ordeal_checker::{Options, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, Service, corrupt, draw_outcome, history, show};
use crate::random::{rounds, seed};

const CALLS: usize = 7;

/// Above all offsets that the simulation and a corruption can produce.
const OFFSET_MAX: u64 = 18;

#[derive(Default)]
struct Broker {
    records: Vec<Value>,
    offset: u64,
    /// The offset that polls have reached.
    delivered: u64,
    /// True if it acknowledges removals and ignores them.
    keeps_all: bool,
}

fn offset(record: &Value) -> u64 {
    record[0].as_u64().unwrap()
}

/// True if the call is a removal that names this offset.
fn names(call: &Call, offset: u64) -> bool {
    match call.f {
        "delete" => call.argument == offset,
        "trim" => Some(offset) < call.argument.as_u64(),
        f => f == "purge",
    }
}

impl Service for Broker {
    fn choose(&self, calls: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value) {
        match rng.random_range(0..20) {
            0 => ("delete", json!(rng.random_range(1..5))),
            1 => ("trim", json!(rng.random_range(2..7))),
            2 => ("purge", Value::Null),
            3..13 => ("send", json!(calls.len())),
            _ => ("poll", Value::Null),
        }
    }

    fn serve(&mut self, call: &mut Call, _: usize, rng: &mut ChaCha8Rng) {
        if call.f == "poll" {
            let next = self
                .records
                .partition_point(|it| offset(it) <= self.delivered);
            let from = rng.random_range(0..=next);
            let records =
                &self.records[from..self.records.len().min(from + rng.random_range(1..5))];
            self.delivered = records.iter().map(offset).fold(self.delivered, u64::max);
            (call.type_, call.answer) = (Type::Ok, json!(records));
        } else if !draw_outcome(call, rng) {
        } else if call.f == "send" {
            self.offset += rng.random_range(1..=2);
            self.records.push(json!([self.offset, call.argument]));
            call.answer = json!(self.offset);
        } else {
            self.records
                .retain(|it| self.keeps_all || !names(call, offset(it)));
        }
    }
}

/// True if each poll is a slice of the log without its removed records, the polls leave no gap, and
/// the offsets grow.
fn fits(calls: &[Call], log: &BTreeMap<u64, &Call>) -> bool {
    let polls = || calls.iter().filter(|it| it.f == "poll");
    let offsets =
        |poll: &Call| -> Vec<u64> { poll.answer.as_array().unwrap().iter().map(offset).collect() };
    let highest_before = |time: usize| {
        let sent = log.iter().filter(|it| it.1.ended() < time).map(|it| *it.0);
        sent.chain(polls().filter(|it| it.ended() < time).flat_map(offsets))
            .max()
    };
    let removals = |offset| {
        calls
            .iter()
            .filter(move |it| it.may_have_happened() && names(it, offset))
    };
    let may_be_gone = |offset, time| {
        removals(offset).any(|it| log[&offset].invoked < it.ended() && it.invoked < time)
    };
    let is_gone = |offset, time| {
        removals(offset).any(|it| it.ended() < time && highest_before(it.invoked) >= Some(offset))
    };
    let is_slice = |poll: &Call| {
        let returned = offsets(poll);
        let (Some(&first), Some(&last)) = (returned.iter().min(), returned.iter().max()) else {
            return true;
        };
        let slice = log.range(first..=last).filter(|(offset, send)| {
            if returned.contains(offset) {
                send.invoked < poll.ended() && !is_gone(**offset, poll.invoked)
            } else {
                !may_be_gone(**offset, poll.ended())
            }
        });
        json!(
            slice
                .map(|(offset, send)| json!([offset, send.argument]))
                .collect::<Vec<_>>()
        ) == poll.answer
    };
    let delivered: Vec<u64> = polls().flat_map(offsets).collect();
    let reached = delivered.iter().copied().max().unwrap_or(0);
    log.iter().all(|(&offset, send)| {
        let is_missed = offset < reached && !delivered.contains(&offset);
        highest_before(send.invoked) < Some(offset)
            && (!is_missed || may_be_gone(offset, usize::MAX))
    }) && polls().all(is_slice)
}

fn is_possible<'a>(calls: &[Call], sends: &[&'a Call], log: &BTreeMap<u64, &'a Call>) -> bool {
    let Some((&send, rest)) = sends.split_first() else {
        return fits(calls, log);
    };
    let mut offsets =
        (0..OFFSET_MAX).filter(|it| !log.contains_key(it) && (!send.is_ok() || send.answer == *it));
    (!send.is_ok() && is_possible(calls, rest, log))
        || offsets.any(|offset| {
            let mut longer = log.clone();
            longer.insert(offset, send);
            is_possible(calls, rest, &longer)
        })
}

#[test]
fn the_model_agrees_with_trying_every_log() {
    let (seed, rounds) = (seed(), rounds(3_000));
    let mut invalid = 0;
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let (is_correct, keeps_all) = (round % 4 == 0, round % 4 == 1);
        let mut calls = Broker {
            keeps_all,
            ..Broker::default()
        }
        .calls(CALLS, &mut rng);
        if !is_correct && !keeps_all {
            corrupt(&mut calls[rng.random_range(0..CALLS)].answer, &mut rng);
        }
        if calls.iter().filter(|it| it.type_ == Type::Info).count() > 2 {
            continue;
        }
        let sends = calls
            .iter()
            .filter(|it| it.f == "send" && it.may_have_happened());
        let is_possible = is_possible(&calls, &sends.collect::<Vec<_>>(), &BTreeMap::new());
        let report = check(&history(&calls), &Options::new(log::MODEL));
        let is_invalid = report.verdict == Verdict::Invalid;
        assert!(
            is_invalid != is_possible && (is_possible || !is_correct),
            "round {round}\n{}{:?}",
            show(&calls),
            report.reason
        );
        invalid += u64::from(is_invalid);
    }
    assert!(invalid > rounds / 15, "only {invalid} violations");
}

/// Four records and two removals. Each of two nodes is read from the beginning before the removals,
/// in a stale way after them, and at the end.
#[test]
fn final_reads_agree_with_trying_every_set_of_removals() {
    let (seed, rounds) = (seed(), rounds(2_000));
    let mut verdicts = [0_u64; 3];
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let mut calls: Vec<Call> = Vec::new();
        let mut add = |process, f, argument, answer, type_| {
            let (invoked, key) = (2 * calls.len(), Value::Null);
            calls.push(Call {
                process,
                f,
                key,
                argument,
                answer,
                type_,
                invoked,
                completed: Some(invoked + 1),
            });
            calls[calls.len() - 1].clone()
        };
        let records = |offsets: &[u64]| offsets.iter().map(|it| json!([it, it])).collect::<Value>();
        let beginning = || json!({"from": "beginning"});
        for offset in 0..4 {
            add(0, "send", json!(offset), json!(offset), Type::Ok);
        }
        for node in [1, 2] {
            add(node, "poll", beginning(), records(&[0, 1, 2, 3]), Type::Ok);
        }
        let removals = [3, 4].map(|process| {
            let f = ["delete", "delete", "trim", "purge"][rng.random_range(0..4)];
            let argument = json!((f != "purge").then(|| rng.random_range(0..4)));
            let type_ = [Type::Ok, Type::Info, Type::Fail][rng.random_range(0..3)];
            add(process, f, argument, Value::Null, type_)
        });
        // A removal of unknown outcome may have reached only some records of a node.
        let is_possible = |offset: u64, is_there: bool| {
            let happens = |set: usize, at: usize| set >> at & 1 == 1;
            (0..4).any(|set| {
                let fits = (0..2).all(|at| {
                    removals[at].type_ == Type::Info || happens(set, at) == removals[at].is_ok()
                });
                fits && is_there
                    != (0..2).any(|at| happens(set, at) && names(&removals[at], offset))
            })
        };
        let mut expected = Verdict::Valid;
        for node in [1, 2] {
            add(node, "poll", beginning(), records(&[0, 1, 2, 3]), Type::Ok);
            let kept: Vec<u64> = (0..4)
                .filter(|&it| is_possible(it, true) != rng.random_bool(0.08))
                .collect();
            let (first, rest) = kept.split_at(rng.random_range(kept.len().min(1)..=kept.len()));
            add(node, "poll", beginning(), records(first), Type::Ok);
            add(node, "poll", Value::Null, records(rest), Type::Ok);
            add(node, "poll", Value::Null, json!([]), Type::Ok);
            if (0..4).any(|it| !is_possible(it, kept.contains(&it))) {
                expected = Verdict::Invalid;
            }
        }
        let with_node = |op: Op| Op {
            node: Some(format!("n{}", op.process)),
            ..op
        };
        let recorded: History = history(&calls).ops().map(with_node).collect();
        let report = check(&recorded, &Options::new(log::MODEL));
        assert_eq!(
            report.verdict,
            expected,
            "round {round}\n{}{:?}",
            show(&calls),
            report.reason
        );
        verdicts[expected as usize] += 1;
    }
    assert!(
        verdicts[..2].iter().all(|it| *it > rounds / 5),
        "{verdicts:?}"
    );
}
