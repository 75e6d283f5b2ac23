//! Conditional operations that answer `true` or `false`, as in most client libraries.

use std::borrow::Cow;

use serde_json::{Value, json};

use super::ambiguity::{self, Ambiguity, Reason};
use crate::history::mapping::{is_one_of, truth};
use crate::history::{Call, History, Type, ValueId, name};
use crate::model::operation::Refusal;
use crate::model::{Answers, Model};
use crate::report::{Report, Verdict};

/// Replaces words and numbers such as `yes` and 0 in answers, if the user has asked for that.
pub(super) fn spell_out(model: &Model, history: &mut Cow<History>) {
    let is_meant = |f: &String| match (model.operation(f), model.answers_of(history, f)) {
        (Some(it), Some(Answers::Applied)) => it.answers_a_boolean(),
        (Some(it), Some(Answers::Existed)) => it.names.contains(&"delete"),
        _ => false,
    };
    let is_meant: Vec<bool> = history.functions().iter().map(is_meant).collect();
    if !is_meant.contains(&true) {
        return;
    }
    for row in 0..history.len() {
        let op = history.row(row);
        if op.type_ == Type::Ok
            && is_meant[history.function_of(row)]
            && let Some(truth) = truth(&name(history.values().value(op.value)))
        {
            let answer = history.to_mut().values_mut().intern(&truth.into());
            history.to_mut().set_value(row, answer);
        }
    }
}

/// True if an answer says that its operation took effect. 0 is success in C and false in SQL, and another
/// number may be the value that a refused `cas` has found.
pub(super) fn is_affirmative(answer: &Value) -> bool {
    const WORDS: &str =
        "success succeeded done applied swapped stored acquired granted locked released unlocked";
    let is_empty = matches!(&*answer.to_string(), "\"\"" | "[]" | "{}");
    is_empty
        || matches!(answer.as_u64(), Some(1 | 200..=204))
        || answer
            .as_str()
            .is_some_and(|it| truth(it) == Some(true) || is_one_of(it, WORDS))
}

/// The history in which these calls were refused.
pub(super) fn with_refused(model: &Model, history: &History, calls: &[Call]) -> History {
    let mut refused = history.clone();
    let no = refused.values_mut().intern(&false.into());
    for call in calls {
        refused.set_value(call.complete as usize, no);
    }
    let mut refused = Cow::Owned(refused);
    fail_refused(model, &mut refused);
    refused.into_owned()
}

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

/// For each meaning, the line of a mapping that gives it to the answers of an operation.
pub(super) fn answer_lines(f: &str, meanings: impl IntoIterator<Item = Answers>) -> Vec<Value> {
    meanings
        .into_iter()
        .map(|it| json!({"answers": {f: it}}))
        .collect()
}

/// Checks a history with the answers to its deletes. The verdict must also hold without them if all are `true`, which may be a
/// mere acknowledgement, and with them if answers are ignored for the sake of other writes.
pub(super) fn check_deletes(
    history: &History,
    model: &Model,
    others_answer: &dyn Fn() -> bool,
    check: &dyn Fn(&History) -> Report,
) -> Report {
    let meaning = model.answers_of(history, "delete");
    if !model.knows_answers(Answers::Existed) || meaning == Some(Answers::Existed) {
        return check(history);
    }
    let [yes, no] = [true, false].map(|it| history.rows_answering("delete", it));
    let reason = match (meaning, no.is_empty()) {
        (Some(Answers::Ignored), false)
            if model.stated_answers(history, "delete").is_none() && others_answer() =>
        {
            Some(
                "the verdict depends on whether the answers to deletes are ignored too: under `answers` in a mapping, write \
             `delete: existed` or `delete: ignored`",
            )
        }
        (Some(Answers::Ignored), _) => None,
        (_, true) if !yes.is_empty() => Some(
            "every delete answers true, and the verdict depends on whether that means that the key existed: use --answers \
             existed, or --answers ignored",
        ),
        _ => return check(history),
    };
    let mut plain = Cow::Borrowed(history);
    for row in yes.into_iter().chain(no) {
        plain.to_mut().set_value(row, ValueId::NULL);
    }
    let report = check(&plain);
    let found = reason
        .filter(|_| report.verdict == Verdict::Valid)
        .map(|reason| {
            let lines = answer_lines("delete", [Answers::Existed, Answers::Ignored]);
            Ambiguity::new(Reason::new(reason, lines), || Some(history.clone()))
        });
    ambiguity::settle(history, report, found, &|other, _| check(other))
}
