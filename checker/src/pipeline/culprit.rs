//! The operation to blame for a violation is the one that ends the shortest invalid prefix of its
//! object's history. Until its answer, a correct system could have done all that was seen.
//!
//! This does not apply to cycles of transactions, nor to what only the end of a history shows. The proof
//! for a user's model ends at the first wrong answer already.

use std::time::{Duration, Instant};

use crate::blame::CULPRIT;
use crate::glossary::{LOST_WRITE, STALE_READ};
use crate::history::{Call, Extent, History, Outcome, Type};
use crate::linearizability;
use crate::model::initial::Initial;
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// The search is given up after this time. The last answer of the proof is then blamed.
const TIME_MAX: Duration = Duration::from_secs(5);

/// In a longer history, a stale read is blamed without a search for an earlier violation.
const STALE_ROWS_MAX: usize = 50_000;

/// Notes the culprit in a report. A proof of linearizability that goes on after it is replaced.
pub(super) fn find(history: &History, options: &Options, report: &mut Report) {
    let cause = &report.details["cause"]["name"];
    let is_named = cause == LOST_WRITE || (cause == STALE_READ && history.len() > STALE_ROWS_MAX);
    if options.explain
        && !is_named
        && !options.model.has_levels()
        && options.model.is_final(report)
        && let Some(culprit) = search(history, options, report)
    {
        report.details[CULPRIT] = culprit.into();
    }
}

fn search(history: &History, options: &Options, report: &mut Report) -> Option<u64> {
    let invocations = report
        .counterexample
        .iter()
        .filter(|op| op.type_ == Type::Invoke);
    let proof: hashbrown::HashSet<u64> = invocations.map(|op| op.index).collect();
    let index = |call: &Call| history.index(call.invoke as usize);
    let prefixes = Prefixes::new(history, options, report)?;
    // The reason describes the first anomaly, so its culprit is in that example.
    let anomaly = report.anomalies.first().map(|it| it.name.clone());
    let mut answers = prefixes.calls.clone();
    answers.retain(|it| {
        it.outcome(history) != Outcome::Info && (anomaly.is_none() || proof.contains(&index(it)))
    });
    answers.sort_unstable_by_key(|it| it.complete);
    let is_invalid =
        |at: usize| {
            let found = prefixes.check(answers[at], false)?;
            match &anomaly {
                Some(name) => Some(found.violations().any(|it| {
                    it.name == *name && it.ops.iter().any(|op| proof.contains(&op.index))
                })),
                None => {
                    (found.verdict != Verdict::Unknown).then_some(found.verdict == Verdict::Invalid)
                }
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
    let culprit = answers[high];
    if anomaly.is_some() {
        return is_invalid(high)?.then(|| index(&culprit));
    }
    if high < last && !report.keys.is_empty() {
        let shorter = prefixes.check(culprit, true)?;
        let cause = &shorter.details["cause"];
        // A prefix cannot show that a write is never seen again.
        let is_of_the_end =
            cause["name"] == LOST_WRITE || cause[linearizability::COUNTS_LATER_READS] == true;
        if shorter.verdict == Verdict::Invalid && !is_of_the_end {
            linearizability::replace_proof(report, shorter);
        }
    }
    let is_shown = report
        .counterexample
        .iter()
        .any(|op| op.index == index(&culprit));
    is_shown.then(|| index(&culprit))
}

/// The history of the object that a proof is about.
struct Prefixes<'a> {
    history: &'a History,
    calls: Vec<Call>,
    options: Options,
    started: Instant,
}

impl<'a> Prefixes<'a> {
    fn new(history: &'a History, options: &Options, report: &Report) -> Option<Self> {
        let mut calls: Vec<Call> = history.calls().ok()?.iter().copied().collect();
        let mut options = Options {
            certify: false,
            ..options.clone()
        };
        options.budget.time = TIME_MAX.min(options.budget.time / 2);
        if options.by_key {
            let key = &report.counterexample.first()?.key;
            let id = history.values().find(key)?;
            calls.retain(|it| history.key_column()[it.invoke as usize] == id);
            options.initial = Initial::of_keys(&options.initial, history).of(key).clone();
        }
        Some(Prefixes {
            history,
            calls,
            options,
            started: Instant::now(),
        })
    }

    /// Checks the ops up to the answer of a call. An operation that fails later never happened, so it is
    /// only kept for an explanation. None if the time is over.
    fn check(&self, last: Call, explain: bool) -> Option<Report> {
        let options = Options {
            explain,
            ..self.options.remaining_since(self.started)
        };
        (!options.budget.time.is_zero()).then_some(())?;
        let mut rows = Vec::new();
        for call in self.calls.iter().take_while(|it| it.invoke < last.complete) {
            let has_failed = call.outcome(self.history) == Outcome::Fail;
            if call.complete <= last.complete || (has_failed && explain) {
                rows.extend([call.invoke, call.complete]);
            } else if !has_failed {
                rows.push(call.invoke);
            }
        }
        rows.sort_unstable();
        let mut prefix = self.history.selected(&rows);
        prefix.extent = Extent::Prefix;
        if explain {
            prefix.set_derived_from(self.history);
        }
        (options.model.check)(&prefix, &options).ok()
    }
}
