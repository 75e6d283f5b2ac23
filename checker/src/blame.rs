//! The reason for an invalid verdict names the operation that shows the violation, with its client
//! and its node.

use crate::history::Type;
use crate::history::operation::{Operation, attribution};
use crate::report::{Report, Verdict};

/// The most transactions that a reason names.
const TRANSACTIONS_MAX: usize = 4;

/// Adds the culprit to the reason, or else the last answer of the proof. No transaction of a cycle is
/// more to blame than another, so all are named.
pub(crate) fn add(report: &mut Report) {
    let known = report.details.culprit.take();
    if report.verdict != Verdict::Invalid {
        return;
    }
    let mut operations = Operation::pair(&report.counterexample);
    let invoked = |it: &Operation| it.invoked.or(it.completed).map_or(0, |at| at.index);
    let (transactions, culprit) = match (&report.details.refutation, report.anomalies.first()) {
        (Some(refutation), _) => (Some(&refutation.transactions), None),
        (None, Some(worst)) => (worst.details.transactions.as_ref(), worst.details.culprit),
        (None, None) => (None, None),
    };
    let mut shown = 1;
    if let Some(transactions) = transactions {
        operations.retain(|it| {
            transactions
                .iter()
                .any(|txn| txn.invoked == Some(invoked(it)))
        });
        shown = TRANSACTIONS_MAX;
    }
    if let Some(culprit) = culprit.or(known) {
        operations.retain(|it| culprit == invoked(it));
    }
    operations.sort_by_key(|it| {
        (
            it.outcome == Some(Type::Ok),
            it.completed.map(|at| at.index),
        )
    });
    // A write that was still in progress is not to blame for the answers of others.
    let is_read: fn(&Operation) -> bool = |it| it.argument.is_null();
    let culprit = [is_read, |it| it.answer != it.argument]
        .into_iter()
        .find_map(|has_answer| {
            let at = operations
                .iter()
                .rposition(|it| has_answer(it) && it.outcome == Some(Type::Ok))?;
            let end = operations[at].completed.map(|it| it.index);
            operations[at..]
                .iter()
                .all(|it| Some(invoked(it)) < end)
                .then_some(at)
        });
    if let Some(at) = culprit.filter(|_| shown == 1) {
        operations.truncate(at + 1);
    }
    let hidden = operations.len().saturating_sub(shown);
    let Some(reason) = &mut report.reason else {
        return;
    };
    let names = operations[hidden..].iter().filter_map(|it| {
        let by = attribution(it.process, it.node.as_deref(), invoked(it));
        (!reason.contains(&by)).then(|| format!("{} {by}", it.f))
    });
    let names: Vec<String> = names.collect();
    if !names.is_empty() {
        let others = if shown > 1 && hidden > 0 {
            " and others"
        } else {
            ""
        };
        *reason = format!("{reason}; see {}{others}", names.join(", "));
    }
}
