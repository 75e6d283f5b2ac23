//! Counters whose reads may be stale, and whose replicas must converge: Maelstrom's `g-counter` and
//! `pn-counter`.
//!
//! A read may count any additions that began before it ended and did not fail. A *final* read, one
//! with the field `final?` or `final`, must count every acknowledged addition, and of the others
//! each in full or not at all.
//!
//! If no read is marked, the last read through each node, or of each process, stands in for a final
//! one. It may have come too early, so a wrong value makes the verdict unknown.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use serde_json::json;

use super::counter_bounds::{self, Additions};
use super::replicas::{is_flagged, require_final_reads};
use super::{Finding, Model};
use crate::history::entry::Entry;
use crate::integer;
use crate::one_pass::{Tally, check_keys};
use crate::sort::Sort;

/// The operations of the model [`counter`](super::counter).
pub const MODEL: Model = Model {
    name: "eventual-counter",
    summary: "reads of a counter may be stale, but the final reads count every addition",
    findings: &[
        counter_bounds::OUT_OF_BOUNDS,
        Finding::violation(
            "not-converged",
            "a final read returned {value}, but the acknowledged adds make {sum}, and no choice \
             among the {unknown} other adds explains the difference",
        )
        .plural("final reads with a wrong sum"),
    ],
    check: |history, options| check_keys(history, options, check_convergence),
    ..counter_bounds::MODEL
};

fn check_convergence(tally: &mut Tally, entries: &[Entry]) {
    let additions = Additions::of(tally, entries);
    let history = tally.history;
    let mut last = HashMap::new();
    let mut finals = Vec::new();
    for (read, value) in Additions::reads(tally, entries) {
        let node = history.node(read.invoked as usize);
        if is_flagged(tally, &read) {
            finals.push((read, value));
            continue;
        }
        additions.check_read(tally, read, value, 0);
        if read.f == "read" {
            last.insert(node.ok_or(read.process), (read, value));
        }
    }
    let has_marks = !finals.is_empty();
    if !has_marks {
        finals.extend(last.into_values());
        finals.order_by_number(|(read, _)| read.invoked);
    }
    let ends = additions.all.iter().map(|(add, _)| add);
    let end = ends.filter(|it| it.is_ok()).map(|it| it.ended).max();
    let is_late = |(read, _): &(Entry, i128)| Some(read.invoked) > end;
    if end.is_some() && !finals.iter().any(is_late) {
        tally.undecided("no final read began after the last acknowledged add".to_owned());
    }
    if end.is_some() {
        let late: Vec<Entry> = finals
            .iter()
            .filter(|it| is_late(it))
            .map(|it| it.0)
            .collect();
        require_final_reads(tally, entries, &late);
    }
    for (read, value) in finals.into_iter().filter(|it| has_marks || is_late(it)) {
        let begun = additions.all.iter().filter(|it| it.0.invoked < read.ended);
        let (certain, unknown): (Vec<_>, Vec<_>) = begun.partition(|it| it.0.ended < read.invoked);
        let amount = |it: &&(Entry, i64)| i128::from(it.1);
        let sum = additions.initial + certain.iter().map(amount).sum::<i128>();
        let amounts: Vec<i128> = unknown.iter().map(amount).collect();
        if is_sum_of_some(&amounts, value.saturating_sub(sum)) {
            continue;
        }
        if has_marks {
            let [value, sum] = [value, sum].map(integer::to_json);
            let details = || json!({"value": value, "sum": sum, "unknown": amounts.len()});
            let last_add = certain.iter().map(|it| it.0).max_by_key(|it| it.ended);
            let proof: Vec<Entry> = last_add.into_iter().chain([read]).collect();
            tally.found("not-converged", &proof, details);
        } else {
            tally.undecided(format!(
                "the last read of process {} returned {value}, but the acknowledged adds make {sum}: \
                 it may have come too early; mark the final reads with the field `final?`",
                read.process
            ));
        }
    }
}

/// True if some of the amounts add up to the target. If they have too many sums, only the bounds
/// are checked.
fn is_sum_of_some(amounts: &[i128], target: i128) -> bool {
    const SUMS_MAX: usize = 1 << 12;
    let least: i128 = amounts.iter().filter(|it| **it < 0).sum();
    let most: i128 = amounts.iter().filter(|it| **it > 0).sum();
    if !(least..=most).contains(&target) {
        return false;
    }
    let mut sums = BTreeSet::from([0]);
    for amount in amounts {
        if sums.contains(&target) || sums.len() > SUMS_MAX {
            return true;
        }
        let more: Vec<i128> = sums.iter().map(|sum| sum + amount).collect();
        sums.extend(more);
    }
    sums.contains(&target)
}
