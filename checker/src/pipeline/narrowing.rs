//! Verdicts on a history whose times are uncertain, because several machines recorded it.
//!
//! # Definition
//!
//! An invocation recorded at `t` happened in `[t, t + u]`, and a completion in `[t - u, t]`, where
//! `u` is the [`Uncertainty`](crate::Uncertainty) at `t`. So the recorded history is the *widened* one. The *narrowed*
//! history has each invocation at its latest time and each completion at its earliest, both within
//! the recorded interval. The verdict is invalid if the widened history is invalid, valid if both
//! are valid, and unknown otherwise.
//!
//! An operation is *short* if its earliest completion is before its latest invocation. If no other
//! op on its object lies between the two, they change places. Otherwise there is no narrowed
//! history. Any single point would be a guess: two short operations may have had either order.
//!
//! # Proof
//!
//! An operation *precedes* another if it completes before the other is invoked. Each such pair on
//! one object is a constraint, so a valid history stays valid if pairs are removed.
//!
//! 1. The recorded intervals of a process do not overlap, and no op leaves its interval. So each
//!    process has the same order in the widened, the real and the narrowed history.
//! 2. If `a` precedes `b` in the widened history, it really did. So a violation in it is real.
//! 3. If `a` really preceded `b`, its earliest completion is before the latest invocation of `b`.
//!    Swapping two neighbours changes no order but their own. So `a` precedes `b` in the narrowed
//!    history, and if that is valid, so is the real one.
//!
//! An `info` operation precedes nothing, so only its invocation moves. A failed operation is not a
//! constraint unless the failure reveals something about the state. A lease that is certainly held
//! only gets longer by narrowing, since swapped ops keep their times.
//!
//! The proof has one exception: `set-full` tells a lost element from a stale one by the read that
//! began last. Of two reads that began within the uncertainty, either may count as the last.

use std::time::Duration;

use hashbrown::HashMap;

use super::ambiguity::{Ambiguity, Case, Objection, Reading, Reason};
use crate::history::{Call, History, Outcome};
use crate::model::definition::Custom;
use crate::model::options::Options;
use crate::report::Verdict;
use crate::sort::Sort;

/// The narrowed history, if the verdict on the recorded one depends on it.
pub(super) fn times<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let uncertainty = case.options.uncertainty.as_ref()?;
    if case.report.verdict != Verdict::Valid || !uses_real_time(case.options) {
        return None;
    }
    let (advice, bounds) = (uncertainty.advice, &uncertainty.by_second_ns);
    let reason = move |why: String| -> Reason {
        format!("no violation found, but clock uncertainty may hide one: {why}; {advice}").into()
    };
    let largest = Duration::from_nanos(bounds.iter().copied().max().unwrap_or(0));
    let of_objection = move |Objection { other, .. }: Objection| {
        let verdict = match (other.verdict, &other.reason) {
            (Verdict::Unknown, Some(reason)) => format!("undecided ({reason})"),
            _ => "inconsistent".to_owned(),
        };
        reason(format!(
            "with each interval narrowed by up to {largest:.1?}, the history is {verdict}"
        ))
    };
    Some(match narrow(case.history, case.options, bounds) {
        Ok(other) => Ambiguity::of([Reading::Checked(other.into(), Box::new(of_objection))]),
        Err(why) => Ambiguity::unchecked(reason(why)),
    })
}

fn uses_real_time(options: &Options) -> bool {
    let expect = options.transactions;
    if options.model.has_levels() {
        return expect.level != expect.level.without_real_time() || expect.assume.linearizable_keys;
    }
    options.model.needs_real_time && !options.model.tolerates_uncertain_times
}

/// `bounds` has the uncertainty in nanoseconds, by second.
fn narrow(history: &History, options: &Options, bounds: &[u64]) -> Result<History, String> {
    let mut times: Vec<u64> = history.rows().map(|row| row.time).collect();
    if !times.is_sorted() {
        return Err("the ops are not in the order of their times".into());
    }
    let bound = |row: usize| {
        let second = (history.row(row).time / 1_000_000_000) as usize;
        let bound = bounds.get(second).copied();
        bound.ok_or("its bounds were not recorded")
    };
    // The call of each op that is a constraint.
    let mut moved: Vec<Option<Call>> = vec![None; history.len()];
    let mut by_key = options.by_key && !options.model.spans_keys;
    let calls = history.calls()?;
    for &call in calls.iter().filter(|it| matters(history, options, **it)) {
        let invoke = call.invoke as usize;
        let began = times[invoke];
        let ended = call.completion().map_or(u64::MAX, |row| times[row]);
        times[invoke] = began.saturating_add(bound(invoke)?).min(ended);
        moved[invoke] = Some(call);
        if call.outcome(history) != Outcome::Info {
            let complete = call.complete as usize;
            times[complete] = ended.saturating_sub(bound(complete)?).max(began);
            moved[complete] = Some(call);
        }
        // Its completion may name any key.
        by_key &= !history.row(invoke).key.is_null();
    }
    let mut rows: Vec<usize> = (0..history.len()).collect();
    rows.order_by(|&row| times[row]);
    // For each object, the position of its last op.
    let mut last = HashMap::new();
    for at in 0..history.len() {
        let row = rows[at];
        let Some(call) = moved[row] else { continue };
        let key = history.row(call.invoke as usize).key;
        let previous = last.insert(by_key.then_some(key), at);
        if let Some(complete) = call.completion().filter(|&it| times[it] < times[row]) {
            let Some(neighbour) = previous.filter(|&it| rows[it] == complete) else {
                return Err(format!(
                    "op {} may be {:.1?} shorter than the uncertainty of {:.1?}",
                    history.index(row),
                    Duration::from_nanos(times[row] - times[complete]),
                    Duration::from_nanos(bound(row)?),
                ));
            };
            rows.swap(neighbour, at);
        }
    }
    let mut narrowed = history.rebuilt(&mut rows.into_iter(), &mut |row, op| {
        op.time = times[row];
        true
    });
    narrowed.extent = history.extent;
    Ok(narrowed)
}

/// False for a failed operation whose timing does not matter to any model.
fn matters(history: &History, options: &Options, call: Call) -> bool {
    let row = call.complete as usize;
    let is_informative = |error: String| {
        let of_custom = |it: Custom| it.definition().is_informative(&error);
        matches!(&*error, "mismatch" | "empty") || options.model.custom().is_some_and(of_custom)
    };
    call.outcome(history) != Outcome::Fail
        || options.failed_cas_differs
        || history.row(row).f == "release"
        || history.error(row).is_some_and(is_informative)
}
