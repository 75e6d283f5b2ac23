//! Reports the verdicts on the objects of a history.

use serde_json::Value;

use super::context::Context;
use super::diagnosis::Diagnosis;
use super::evidence::Evidence;
use super::explain::explain;
use super::replay::replay;
use super::rounds::Decision;
use super::state_space::{StateSpace, TimedOp};
use crate::glossary;
use crate::history::{History, ValueId};
use crate::report::details::Details;
use crate::report::proof::{Certificate, Linearization};
use crate::report::{KeyReport, Report, Verdict};

/// An object and its operations, by the number of its key. The answers are reduced to some
/// elements, given as JSON, if there are any.
type MakeObject<'a> = &'a dyn Fn(usize, &[Value]) -> (Box<dyn StateSpace + 'a>, Vec<TimedOp>);

pub(crate) fn build(
    context: &Context,
    keys: &[ValueId],
    decisions: &[Decision],
    object: MakeObject,
) -> Report {
    let key = |number: usize| context.history.values().value(keys[number]);
    let verdicts = decisions.iter().map(Decision::verdict);
    let verdict = verdicts.fold(Verdict::Valid, Verdict::and);
    let mut report = Report::new(context.options.model.name(), verdict);
    let explained = context
        .options
        .explain
        .then(|| earliest(decisions, object))
        .flatten();
    let others = (0..decisions.len()).filter(|it| Some(*it) != explained);
    let mut first_reason = None;
    for number in explained.into_iter().chain(others) {
        let decision = &decisions[number];
        let (name, cause) = match decision {
            Decision::Valid(_) => continue,
            Decision::Exhausted(exhausted) => (None, exhausted.to_string()),
            Decision::Skipped => (
                None,
                "skipped: another key was found invalid first".to_owned(),
            ),
            Decision::Invalid(evidence) => {
                let mut found = Diagnosis::general();
                if Some(number) == explained {
                    let (mut space, timed) = object(number, evidence.elements());
                    found = explain(context, &mut report, &mut *space, &timed, evidence);
                    report.details.key = Some(key(number));
                }
                (Some(glossary::look_up(found.name).0), found.sentence)
            }
        };
        let reason = |key: Value| match (&name, key) {
            (Some(name), Value::Null) => format!("{name}: {cause}"),
            (Some(name), key) => format!("{name} on key {key}: {cause}"),
            (None, Value::Null) => cause.clone(),
            (None, key) => format!("key {key}: {cause}"),
        };
        if first_reason.is_none() && decision.verdict() == verdict {
            first_reason = Some(reason(key(number)));
        }
        report.keys.push(KeyReport {
            key: key(number),
            verdict: decision.verdict(),
            reason: Some(reason(Value::Null)),
        });
    }
    report.reason = first_reason.map(|it| with_other_keys(&report, it));
    if context.options.certify {
        match certificate(context.history, keys, decisions, object) {
            Ok(certificate) => report.details.certificate = Some(certificate),
            Err(reason) => {
                report.verdict = verdict.and(Verdict::Unknown);
                report.reason = Some(reason);
            }
        }
    }
    report.figures.ops = context.calls.len() as u64;
    report.figures.keys = keys.len() as u64;
    report.figures.memory_bytes = context.tracker.peak_bytes() as u64;
    report
}

/// The invalid object whose evidence ends first. A later violation may follow from it, or suggest a wrong cause.
fn earliest(decisions: &[Decision], object: MakeObject) -> Option<usize> {
    let invalid = decisions.iter().enumerate().filter_map(|it| match it {
        (number, Decision::Invalid(evidence)) => Some((number, evidence)),
        _ => None,
    });
    let is_alone = invalid.clone().nth(1).is_none();
    let end = |(number, evidence): &(usize, &Evidence)| {
        let (_, timed) = object(*number, evidence.elements());
        let cited = evidence.operations().iter().map(|it| timed[*it as usize]);
        let rows = cited.map(|it| if it.is_open() { it.invoke } else { it.ret });
        rows.max().unwrap_or(u32::MAX)
    };
    let first = invalid.min_by_key(|it| (!is_alone).then(|| end(it)));
    first.map(|(number, _)| number)
}

/// Gives the first invalid key the proof from a report on that key alone.
pub(crate) fn replace_proof(report: &mut Report, mut other: Report) {
    let key = report
        .keys
        .iter_mut()
        .find(|it| it.verdict == Verdict::Invalid);
    let (Some(key), Some(shorter)) = (key, other.keys.pop()) else {
        return;
    };
    *key = shorter;
    report.reason = other.reason.map(|it| with_other_keys(report, it));
    // The sentence on the guarantees that still hold is about the whole history.
    let weaker = report
        .details
        .weaker
        .as_ref()
        .and_then(|_| report.explanation.pop());
    report.explanation = other.explanation.into_iter().chain(weaker).collect();
    report.counterexample = other.counterexample;
    report.details = Details {
        key: other.details.key,
        cause: other.details.cause,
        operations: other.details.operations,
        partial_linearizations: other.details.partial_linearizations,
        confirmed_by_second_engine: other.details.confirmed_by_second_engine,
        ..std::mem::take(&mut report.details)
    };
}

/// A linearization of each valid object. Fails if one cannot be replayed.
fn certificate(
    history: &History,
    keys: &[ValueId],
    decisions: &[Decision],
    object: MakeObject,
) -> Result<Certificate, String> {
    let mut orders = Vec::new();
    for (number, decision) in decisions.iter().enumerate() {
        let Decision::Valid(Some(order)) = decision else {
            continue;
        };
        let key = history.values().value(keys[number]);
        let (space, operations) = object(number, &[]);
        if let Err(error) = replay(&operations, order, space.replayer()) {
            return Err(format!(
                "the proof for key {key} is wrong ({error}): this is a bug in the checker, please report it"
            ));
        }
        let index = |&it: &u32| history.index(operations[it as usize].invoke as usize);
        let linearization = order.iter().map(index).collect();
        orders.push(Linearization { key, linearization });
    }
    Ok(Certificate::Linearizations(orders))
}

/// The reason of the first key whose verdict is the overall one, with the number of other such keys.
fn with_other_keys(report: &Report, reason: String) -> String {
    let keys = report.keys.iter();
    let verdict = report.verdict.name();
    match keys.filter(|key| key.verdict == report.verdict).count() {
        0 | 1 => reason,
        2 => format!("{reason}; 1 more key is {verdict}"),
        all => format!("{reason}; {} more keys are {verdict}", all - 1),
    }
}
