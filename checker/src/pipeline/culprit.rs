//! The operation to blame for a violation is the one that ends the shortest invalid prefix of its
//! object's history. Until its answer, a correct system could have done all that was seen.
//!
//! This does not apply to cycles of transactions, nor to what only the end of a history shows. The proof
//! for a user's model ends at the first wrong answer already.

use std::time::{Duration, Instant};

use hashbrown::HashSet;

use super::ambiguity::is_decided;
use crate::glossary::{LOST_WRITE, STALE_READ};
use crate::history::{Call, Extent, History, Outcome, Type};
use crate::linearizability;
use crate::model::initial::Initial;
use crate::model::options::Options;
use crate::report::{Anomaly, Report, Verdict};

/// The search is given up after this time. The last answer of the proof is then blamed.
const TIME_MAX: Duration = Duration::from_secs(5);

/// In a longer history, a stale read is blamed without a search for an earlier violation. So is the last
/// answer of an anomaly, if each step of that search would check all keys again.
const SEARCHED_ROWS_MAX: usize = 50_000;

/// A proof is not replaced by a longer one that has more ops than this.
const PROOF_OPS_MAX: usize = 20;

/// Notes the culprit in a report. A proof of linearizability that goes on after it is replaced.
pub(super) fn find(history: &History, options: &Options, report: &mut Report) {
    let cause = report.details.cause.as_ref().map(|it| it.name.as_str());
    let has_anomaly = !report.anomalies.is_empty() || report.details.refutation.is_some();
    let spans_keys = has_anomaly && !options.by_key;
    let is_costly = history.len() > SEARCHED_ROWS_MAX && (cause == Some(STALE_READ) || spans_keys);
    let is_named = cause == Some(LOST_WRITE) || is_costly;
    if options.explain
        && !is_named
        && !options.model.has_levels()
        && options.model.is_final(report)
        && let Some(culprit) = search(history, options, report)
    {
        report.details.culprit = Some(culprit);
    }
}

fn search(history: &History, options: &Options, report: &mut Report) -> Option<u64> {
    let shown = report.counterexample.iter();
    let invocations = shown.filter(|op| op.type_ == Type::Invoke);
    let proof: HashSet<u64> = invocations.map(|op| op.index).collect();
    let index = |call: &Call| history.index(call.invoke as usize);
    let (calls, options) = of_object(history, options, report)?;
    let started = Instant::now();
    let check = |last: Call, explain: bool| {
        let mut options = options.remaining_since(started);
        options.explain = explain;
        (!options.budget.time.is_zero()).then_some(())?;
        (options.model.check)(&prefix(history, &calls, last, explain), &options).ok()
    };
    // The reason describes the first anomaly, so its culprit is in that example.
    let anomaly = report.anomalies.first().map(|it| it.name.clone());
    let mut answers = calls.clone();
    answers.retain(|it| {
        it.outcome(history) != Outcome::Info && (anomaly.is_none() || proof.contains(&index(it)))
    });
    answers.sort_unstable_by_key(|it| it.complete);
    let is_same = |found: &Anomaly| {
        Some(&found.name) == anomaly.as_ref()
            && found.ops.iter().any(|op| proof.contains(&op.index))
    };
    let is_invalid = |at: usize| {
        let found = check(answers[at], false)?;
        match anomaly {
            Some(_) => Some(found.violations().any(is_same)),
            None => is_decided(&found).then_some(found.verdict == Verdict::Invalid),
        }
    };
    // The culprit is usually the last answer of the proof, so the steps grow from there.
    let last = answers.iter().rposition(|it| proof.contains(&index(it)))?;
    let (mut low, mut high, mut step) = (0, last, 1_usize);
    while low < high {
        let at = high.saturating_sub(step).max(low.midpoint(high));
        if is_invalid(at)? {
            (high, step) = (at, step.saturating_mul(8));
        } else {
            low = at + 1;
        }
    }
    let culprit = index(&answers[high]);
    if anomaly.is_some() {
        return is_invalid(high)?.then_some(culprit);
    }
    if high < last && !report.keys.is_empty() {
        let shorter = check(answers[high], true)?;
        let cause = shorter.details.cause.as_ref();
        // A prefix cannot show that a write is never seen again.
        let is_of_the_end = cause.is_some_and(|it| it.name == LOST_WRITE || it.counts_later_reads);
        let is_short =
            shorter.counterexample.len() <= PROOF_OPS_MAX.max(report.counterexample.len());
        if shorter.verdict == Verdict::Invalid && !is_of_the_end && is_short {
            linearizability::replace_proof(report, shorter);
        }
    }
    let is_shown = report.counterexample.iter().any(|op| op.index == culprit);
    is_shown.then_some(culprit)
}

/// The calls on the object that a proof is about, and the options for checking their prefixes.
fn of_object(history: &History, options: &Options, proof: &Report) -> Option<(Vec<Call>, Options)> {
    let mut calls: Vec<Call> = history.calls().ok()?.iter().copied().collect();
    let mut options = options.without_proof();
    options.budget.time = TIME_MAX.min(options.budget.time / 2);
    if options.by_key {
        let key = &proof.counterexample.first()?.key;
        let id = history.values().find(key)?;
        calls.retain(|it| history.key_column()[it.invoke as usize] == id);
        options.initial = Initial::of_keys(&options.initial, history).of(key).clone();
    }
    Some((calls, options))
}

/// The ops up to the answer of a call. An operation that fails later never happened, so it is only kept for an explanation.
fn prefix(history: &History, calls: &[Call], last: Call, explain: bool) -> History {
    let mut rows = Vec::new();
    for call in calls.iter().take_while(|it| it.invoke < last.complete) {
        let has_failed = call.outcome(history) == Outcome::Fail;
        if call.complete <= last.complete || (has_failed && explain) {
            rows.extend([call.invoke, call.complete]);
        } else if !has_failed {
            rows.push(call.invoke);
        }
    }
    rows.sort_unstable();
    let mut prefix = history.selected(&rows);
    prefix.extent = Extent::Prefix;
    if explain {
        prefix.set_derived_from(history);
    }
    prefix
}
