//! Conditional operations that answer `true` or `false`, as in most client libraries.

use std::borrow::Cow;

use serde_json::{Value, json};

use crate::history::mapping::{is_one_of, truth};
use crate::history::{History, Type};
use crate::model::operation::Refusal;
use crate::model::{Answers, Model};

/// Replaces words and numbers such as `yes` and 0 in answers, if the user has asked for that.
pub(super) fn spell_out(model: &Model, history: &mut Cow<History>) {
    let is_meant =
        history.by_function(
            |f| match (model.operation(f), model.answers_of(history, f)) {
                (Some(it), Some(Answers::Applied)) => it.answers_a_boolean(),
                (Some(it), Some(Answers::Existed)) => it.names.contains(&"delete"),
                _ => false,
            },
        );
    if !is_meant.contains(&true) {
        return;
    }
    let mut spelt = history.derived();
    for row in history.rows_of(Type::Ok) {
        if is_meant[history.function_of(row)]
            && let Some(truth) = truth(&history.text(history.row(row).value))
        {
            spelt.replace_value(row, &truth.into());
        }
    }
    *history = Cow::Owned(spelt);
}

/// True if an answer says that its operation took effect. 0 is success in C and false in SQL, and another
/// number may be the value that a refused `cas` has found.
pub(super) fn is_affirmative(answer: &Value) -> bool {
    const WORDS: &str =
        "success succeeded done applied swapped stored acquired granted locked released unlocked";
    let affirms = |word: &str| truth(word) == Some(true) || is_one_of(word, WORDS);
    matches!(&*answer.to_string(), "\"\"" | "[]" | "{}")
        || matches!(answer.as_u64(), Some(1 | 200..=204))
        || answer.as_str().is_some_and(affirms)
}

/// Turns the operations that answered `false` into failures, where the model asks for that.
pub(super) fn fail_refused(model: &Model, history: &mut Cow<History>) {
    let Some(no) = history.values().find(&Value::Bool(false)) else {
        return;
    };
    let operations = model.operations_of(history);
    let failure = |row: usize| match operations[history.function_of(row)]?.refusal? {
        Refusal::Fails(error) if history.row(row).type_ == Type::Ok => Some((row, error)),
        _ => None,
    };
    let rows = (0..history.len()).filter(|&row| history.value_column()[row] == no);
    let failures: Vec<(usize, &str)> = rows.filter_map(failure).collect();
    if !failures.is_empty() {
        *history = Cow::Owned(history.derived());
        history.to_mut().set_failed(&failures);
    }
}

/// For each meaning, the line of a mapping that gives it to the answers of an operation.
pub(super) fn answer_lines(f: &str, meanings: impl IntoIterator<Item = Answers>) -> Vec<Value> {
    let line = |meaning| json!({"answers": {f: meaning}});
    meanings.into_iter().map(line).collect()
}
