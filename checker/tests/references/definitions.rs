//! The definitions of the one-pass checks, implemented by brute force.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::Verdict;
use serde_json::Value;

use super::simulation::Call;

#[derive(Debug, Default)]
pub(crate) struct Expected {
    pub(crate) found: BTreeSet<&'static str>,
    pub(crate) undecided: bool,
    /// An answer is malformed.
    pub(crate) not_understood: bool,
}

impl Expected {
    pub(crate) fn verdict(&self) -> Verdict {
        if self
            .found
            .iter()
            .any(|name| !["stale", "stale-removal", "forgiven"].contains(name))
        {
            Verdict::Invalid
        } else if self.undecided || self.not_understood {
            Verdict::Unknown
        } else {
            Verdict::Valid
        }
    }
}

fn of<'a>(calls: &'a [Call], f: &'static str) -> impl Iterator<Item = &'a Call> + Clone {
    calls
        .iter()
        .filter(move |call| call.f == f && call.may_have_happened())
}

fn ok<'a>(calls: &'a [Call], f: &'static str) -> impl Iterator<Item = &'a Call> + Clone {
    of(calls, f).filter(|call| call.is_ok())
}

pub(crate) fn set(calls: &[Call]) -> Expected {
    let mut expected = Expected::default();
    for read in ok(calls, "read") {
        let list = read.numbers();
        for element in &list {
            let mut adds = of(calls, "add").filter(|add| add.argument == *element);
            if !adds.any(|add| add.invoked < read.ended()) {
                expected.found.insert("unexpected");
            } else if list.iter().filter(|other| *other == element).count() > 1 {
                expected.found.insert("duplicated");
            }
        }
    }
    let elements: BTreeSet<i64> = of(calls, "add")
        .filter_map(|add| add.argument.as_i64())
        .collect();
    for element in elements {
        let begun = |read: &&Call| {
            let mut adds = of(calls, "add").filter(|add| add.argument == element);
            adds.any(|add| add.invoked < read.ended())
        };
        let saw = |read: &&Call| read.numbers().contains(&element) && begun(read);
        let writes = |f| of(calls, f).filter(move |it| it.argument == element);
        // An acknowledged write precedes the read, and no opposite one can lie between them.
        let follows = |read: &Call, f, opposite| {
            writes(f).any(|write| {
                let is_outside =
                    |it: &Call| it.ended() < write.invoked || it.invoked > read.ended();
                write.ended() < read.invoked && writes(opposite).all(is_outside)
            })
        };
        let seen = ok(calls, "read").filter(saw);
        let is_due = |read: &&Call| {
            let was_seen = seen.clone().any(|it| it.ended() < read.invoked);
            follows(read, "add", "remove")
                || was_seen && writes("remove").all(|it| it.invoked > read.ended())
        };
        let last_read = ok(calls, "read").map(|read| read.invoked).max();
        let is_unread = |write: &Call| write.is_ok() && last_read < Some(write.ended());
        let mut acknowledged = writes("add").filter(|it| it.is_ok()).peekable();
        let lost = acknowledged
            .peek()
            .map_or("lost-unacknowledged", |_| "lost");
        expected.undecided |= match writes("remove").next() {
            Some(_) => writes("add").chain(writes("remove")).any(is_unread),
            None => {
                acknowledged.peek().is_some()
                    && acknowledged.all(is_unread)
                    && seen.clone().count() == 0
            }
        };
        let missed = ok(calls, "read").filter(is_due).filter(|read| !saw(read));
        let returned = seen.clone().filter(|read| follows(read, "remove", "add"));
        for (read, names) in [
            (missed.last(), ["stale", lost]),
            (returned.last(), ["stale-removal", "resurrected"]),
        ] {
            let name = read.map(|read| names[usize::from(Some(read.invoked) == last_read)]);
            expected.found.extend(name);
        }
    }
    expected
}

/// The greatest number of takes that can each be matched with an enqueue of its own.
fn matched(takes: &[&Call], enqueues: &[&Call], fits: &dyn Fn(&Call, &Call) -> bool) -> usize {
    let Some((take, rest)) = takes.split_first() else {
        return 0;
    };
    let counts = (0..enqueues.len()).filter_map(|at| {
        let mut left = enqueues.to_vec();
        fits(left.remove(at), take).then(|| 1 + matched(rest, &left, fits))
    });
    counts.fold(matched(rest, enqueues, fits), usize::max)
}

pub(crate) fn queue(calls: &[Call]) -> Expected {
    let mut expected = Expected {
        not_understood: ok(calls, "enqueue")
            .any(|call| !call.answer.is_null() && call.answer != call.argument),
        ..Expected::default()
    };
    let mut takes: BTreeMap<i64, Vec<&Call>> = BTreeMap::new();
    for call in ok(calls, "dequeue").chain(ok(calls, "drain")) {
        for item in call.answer.as_i64().into_iter().chain(call.numbers()) {
            takes.entry(item).or_default().push(call);
        }
    }
    let has_begun = |enqueue: &Call, take: &Call| enqueue.invoked < take.ended();
    let has_survived = |enqueue: &Call, take: &Call| {
        let is_between = |it: &Call| enqueue.ended() < it.invoked && it.ended() < take.invoked;
        has_begun(enqueue, take) && !ok(calls, "purge").any(is_between)
    };
    for (item, takes) in &mut takes {
        let enqueues: Vec<&Call> = of(calls, "enqueue")
            .filter(|it| it.argument == *item)
            .collect();
        let all = takes.len();
        takes.retain(|take| enqueues.iter().any(|it| has_begun(it, take)));
        let distinct = matched(takes, &enqueues, &has_begun);
        for (name, is_found) in [
            ("unexpected", takes.len() < all),
            ("duplicated", distinct < takes.len()),
            (
                "resurrected",
                matched(takes, &enqueues, &has_survived) < distinct,
            ),
        ] {
            expected.found.extend(is_found.then_some(name));
        }
    }
    let mut missing: Vec<i64> = Vec::new();
    let items: BTreeSet<i64> = ok(calls, "enqueue")
        .filter_map(|call| call.argument.as_i64())
        .collect();
    let is_after_purges = |time: usize| of(calls, "purge").all(|it| it.ended() < time);
    for item in items {
        let put =
            ok(calls, "enqueue").filter(|it| it.argument == item && is_after_purges(it.invoked));
        let out = takes.get(&item).into_iter().flatten();
        let out = out.filter(|it| is_after_purges(it.ended()));
        missing.extend((out.count()..put.count()).map(|_| item));
    }
    if missing.is_empty() {
        return expected;
    }
    let last = ok(calls, "enqueue").map(Call::ended).max().unwrap_or(0);
    let empty = |call: &Call| match call.f {
        "drain" => true,
        "dequeue" => call.answer.is_null(),
        _ => false,
    };
    let emptied = calls
        .iter()
        .any(|call| call.is_ok() && call.invoked > last && empty(call));
    let open = |f| of(calls, f).filter(|call| !call.is_ok()).count();
    if !emptied || open("drain") > 0 {
        expected.undecided = true;
        return expected;
    }
    if missing.len() > open("dequeue") {
        expected.found.insert("lost");
    }
    if open("dequeue") > 0 {
        expected.found.insert("forgiven");
    }
    expected
}

pub(crate) fn counter(calls: &[Call]) -> Expected {
    let mut expected = Expected::default();
    for read in ok(calls, "read") {
        let adds: Vec<(i64, bool)> = of(calls, "add")
            .filter(|add| add.invoked < read.ended())
            .map(|add| {
                (
                    add.argument.as_i64().expect("a number"),
                    add.ended() < read.invoked,
                )
            })
            .collect();
        let mut sums: Vec<i64> = Vec::new();
        for subset in 0..1_u32 << adds.len() {
            let counted = |at: usize| subset >> at & 1 == 1;
            if (0..adds.len()).all(|at| counted(at) || !adds[at].1) {
                sums.push(
                    (0..adds.len())
                        .filter(|at| counted(*at))
                        .map(|at| adds[at].0)
                        .sum(),
                );
            }
        }
        let value = read.answer.as_i64().expect("a number");
        let (least, most) = (sums.iter().min().unwrap(), sums.iter().max().unwrap());
        if value < *least || value > *most {
            expected.found.insert("out-of-bounds");
        }
    }
    expected
}

pub(crate) fn ids(calls: &[Call]) -> Expected {
    let mut expected = Expected::default();
    let all: Vec<&Call> = ok(calls, "generate").collect();
    for (at, call) in all.iter().enumerate() {
        if call.answer.is_null() {
            expected.not_understood = true;
        } else if all[..at].iter().any(|other| other.answer == call.answer) {
            expected.found.insert("duplicated");
        }
    }
    expected
}

pub(crate) fn bank(calls: &[Call]) -> Expected {
    let mut expected = Expected::default();
    let mut totals: Vec<i64> = Vec::new();
    let mut reads: Vec<&Call> = ok(calls, "read").collect();
    reads.sort_by_key(|read| read.invoked);
    for read in reads {
        let Value::Object(balances) = &read.answer else {
            expected.not_understood = true;
            continue;
        };
        if balances.values().any(|it| !it.is_i64() && !it.is_null()) {
            expected.not_understood = true;
            continue;
        }
        if balances.values().any(Value::is_null) {
            expected.found.insert("null-balance");
            continue;
        }
        totals.push(balances.values().filter_map(Value::as_i64).sum());
    }
    if totals.iter().any(|total| *total != totals[0]) {
        expected.found.insert("wrong-total");
    }
    expected
}

pub(crate) fn fork(calls: &[Call]) -> Expected {
    let mut expected = Expected::default();
    let seen = |call: &Call, key: i64| {
        let steps = call.answer.as_array().into_iter().flatten();
        let mut reads = steps.filter(|step| step[0] == "r" && step[1] == key);
        reads.next().map(|step| !step[2].is_null())
    };
    for one in ok(calls, "txn") {
        for other in ok(calls, "txn") {
            for a in 1..=4 {
                for b in 1..=4 {
                    let both = |call| (seen(call, a), seen(call, b));
                    if both(one) == (Some(true), Some(false))
                        && both(other) == (Some(false), Some(true))
                    {
                        expected.found.insert("long-fork");
                    }
                }
            }
        }
    }
    expected
}

pub(crate) fn monotonic(calls: &[Call]) -> Expected {
    let mut expected = Expected::default();
    let value = |call: &Call| {
        if call.f == "write" {
            call.argument.as_i64()
        } else {
            call.answer.as_i64()
        }
    };
    expected.not_understood = ok(calls, "inc").any(|call| call.answer.is_null());
    for one in calls.iter().filter(|call| call.is_ok()) {
        for later in calls.iter().filter(|call| call.is_ok()) {
            if one.process != later.process || one.invoked >= later.invoked {
                continue;
            }
            let (before, after) = (value(one), value(later));
            match (one.f, later.f) {
                ("read", "read") if after < before => expected.found.insert("non-monotonic-read"),
                ("write" | "inc", "read") if after < before => {
                    expected.found.insert("own-write-unread")
                }
                (_, "inc") if after.is_some() && after <= before => {
                    expected.found.insert("non-monotonic-write")
                }
                _ => continue,
            };
        }
    }
    expected
}
