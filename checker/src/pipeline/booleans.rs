//! Conditional operations that answer `true` or `false`, as in most client libraries.

use std::borrow::Cow;

use serde_json::Value;

use crate::history::{History, Type, ValueId};
use crate::model::operation::Refusal;
use crate::model::{Answers, Model};
use crate::report::{Report, Verdict};

/// Turns the operations that answered `false` into failures, where the model asks for that.
pub(super) fn fail_refused(model: &Model, history: &mut Cow<History>) {
    let Some(no) = history.values().find(&Value::Bool(false)) else {
        return;
    };
    let operations = model.operations_of(history);
    let error = |row: usize| {
        let op = history.row(row);
        match operations[history.function_of(row)]?.refusal? {
            Refusal::Fails(error) if op.type_ == Type::Ok && op.value == no => Some(error),
            _ => None,
        }
    };
    if (0..history.len()).all(|row| error(row).is_none()) {
        return;
    }
    let mut failed = history.rebuilt(&mut (0..history.len()), &mut |row, op| {
        if let Some(error) = error(row) {
            (op.type_, op.value, op.error) = (Type::Fail, Value::Null, Some(error.into()));
        }
        true
    });
    failed.extent = history.extent;
    *history = Cow::Owned(failed);
}

/// Checks a history with the answers to its deletes. If all are `true`, they may be mere
/// acknowledgements, so the verdict must hold either way.
pub(super) fn check_deletes(
    history: &History,
    model: &Model,
    check: &dyn Fn(&History) -> Report,
) -> Report {
    if !model.knows_answers(Answers::Existed) || model.answers == Some(Answers::Existed) {
        return check(history);
    }
    let [yes, no] = [true, false].map(|it| history.rows_answering("delete", it));
    let is_ignored = model.answers == Some(Answers::Ignored);
    if !is_ignored && (yes.is_empty() || !no.is_empty()) {
        return check(history);
    }
    let mut plain = Cow::Borrowed(history);
    for row in yes.into_iter().chain(no) {
        plain.to_mut().set_value(row, ValueId::NULL);
    }
    let report = check(&plain);
    if is_ignored || report.verdict != Verdict::Valid || check(history).verdict == Verdict::Valid {
        return report;
    }
    let reason = "every delete answers true, and the verdict depends on whether that means that the key \
                  existed: use --answers existed, or --answers ignored";
    report.without_verdict(reason.into())
}
