//! Reports the verdicts on the objects of a history.

use std::time::Duration;

use serde_json::{Value, json};

use super::evidence::Evidence;
use super::explain::explain;
use super::partition::DecodeError;
use super::replay::replay;
use super::rounds::Decision;
use super::state_space::{StateSpace, TimedOp};
use crate::budget::BudgetTracker;
use crate::history::{Calls, History, ValueId};
use crate::options::Options;
use crate::report::{KeyReport, Report, Verdict};

/// The report on a history whose operations could not be decoded.
///
/// # Errors
/// Says why the history is malformed, or which operation is not understood.
pub(crate) fn undecoded(options: &Options, error: DecodeError) -> Result<Report, String> {
    match error {
        DecodeError::Malformed(error) => Err(error),
        DecodeError::Unexpected(error) => {
            Err(format!("the history does not fit the model: {error}"))
        }
        DecodeError::Exhausted(exhausted) => {
            let reason = format!("{exhausted} while the operations were decoded");
            Ok(Report::unknown(options.model.name, reason))
        }
    }
}

/// The time limit of an explanation.
const EXPLAIN_MAX: Duration = Duration::from_secs(1);

/// An object and its operations, by the number of its key. The answers are reduced to some
/// elements, given as JSON, if there are any.
type MakeObject<'a> = &'a dyn Fn(usize, &[String]) -> (Box<dyn StateSpace + 'a>, Vec<TimedOp>);

pub(crate) struct Reporter<'a> {
    pub(crate) history: &'a History,
    pub(crate) options: &'a Options,
    pub(crate) calls: &'a Calls,
    pub(crate) keys: &'a [ValueId],
    pub(crate) tracker: &'a BudgetTracker,
}

impl Reporter<'_> {
    pub(crate) fn report(&self, decisions: &[Decision], object: MakeObject) -> Report {
        let verdicts = decisions.iter().map(Decision::verdict);
        let verdict = verdicts.fold(Verdict::Valid, Verdict::and);
        let mut report = Report::new(self.options.model.name, verdict);
        let mut is_explained = !self.options.explain;
        for (number, decision) in decisions.iter().enumerate() {
            let reason = match decision {
                Decision::Valid(_) => continue,
                Decision::Unknown(reason) => reason.clone(),
                Decision::Invalid(evidence) => {
                    let mut summary = None;
                    if !is_explained {
                        is_explained = true;
                        summary = self.explain(&mut report, number, evidence, object);
                    }
                    summary.unwrap_or_else(|| "no order of its operations is legal".to_owned())
                }
            };
            report.keys.push(KeyReport {
                key: self.key(number),
                verdict: decision.verdict(),
                reason: Some(reason),
            });
        }
        report.reason = reason(&report);
        if self.options.certify {
            self.add_certificate(&mut report, decisions, object);
        }
        report.figures.ops = self.calls.len() as u64;
        report.figures.keys = self.keys.len() as u64;
        report.figures.memory_bytes = self.tracker.peak_bytes() as u64;
        report
    }

    fn key(&self, number: usize) -> Value {
        self.history.values().value(self.keys[number])
    }

    /// Returns the cause in one sentence, if it is known.
    fn explain(
        &self,
        report: &mut Report,
        number: usize,
        evidence: &Evidence,
        object: MakeObject,
    ) -> Option<String> {
        let tracker = self.tracker.with_timeout(EXPLAIN_MAX);
        let elements: &[String] = match evidence {
            Evidence::Contradiction(contradiction) => &contradiction.elements,
            Evidence::Near(_) => &[],
        };
        let (mut space, timed) = object(number, elements);
        let (space, history, calls) = (&mut *space, self.history, self.calls);
        let summary = explain(report, space, &timed, evidence, history, calls, &tracker);
        report.details["key"] = self.key(number);
        summary
    }

    /// Adds a linearization of each valid object, after replaying it.
    fn add_certificate(&self, report: &mut Report, decisions: &[Decision], object: MakeObject) {
        let mut orders = Vec::new();
        for (number, decision) in decisions.iter().enumerate() {
            let Decision::Valid(Some(order)) = decision else {
                continue;
            };
            let (space, operations) = object(number, &[]);
            if let Err(error) = replay(&operations, order, space.replayer()) {
                report.verdict = report.verdict.and(Verdict::Unknown);
                report.reason = Some(format!(
                    "the proof for key {} is wrong ({error}): this is a bug in the checker, please report it",
                    self.key(number)
                ));
                return;
            }
            let index = |&it: &u32| self.history.index(operations[it as usize].invoke as usize);
            let order: Vec<u64> = order.iter().map(index).collect();
            orders.push(json!({ "key": self.key(number), "linearization": order }));
        }
        report.details["certificate"] = json!(orders);
    }
}

/// The reason of the first key with the verdict of the whole, and the number of the others.
fn reason(report: &Report) -> Option<String> {
    let mut keys = report
        .keys
        .iter()
        .filter(|key| key.verdict == report.verdict);
    let first = keys.next()?;
    let reason = first.reason.clone()?;
    let verdict = report.verdict.name();
    Some(match (&first.key, keys.count()) {
        (Value::Null, _) => reason,
        (key, 0) => format!("key {key}: {reason}"),
        (key, 1) => format!("key {key}: {reason}; 1 more key is {verdict}"),
        (key, more) => format!("key {key}: {reason}; {more} more keys are {verdict}"),
    })
}
