//! Compares the value of a completion with the argument that it should confirm.

use serde_json::Value;

use crate::history::Json;

/// True if an answer names another argument. Answers of another kind, such as `"OK"` for a number,
/// just confirm the operation.
pub(crate) fn changes(argument: &Value, answer: &Value) -> bool {
    is_data(answer) && kind(argument) == kind(answer) && !completes(argument, answer)
}

/// True if an answer is the argument, with values for some of its nulls.
pub(crate) fn completes(argument: &Value, answer: &Value) -> bool {
    match (argument, answer) {
        (Value::Null, _) => true,
        (Value::Array(argument), Value::Array(answer)) if argument.len() == answer.len() => {
            argument.iter().zip(answer).all(|(a, b)| completes(a, b))
        }
        _ => argument == answer,
    }
}

/// True if an answer says more than that the operation succeeded.
pub(crate) fn is_data(answer: &Value) -> bool {
    let is_ok = answer
        .as_str()
        .is_some_and(|text| text.eq_ignore_ascii_case("ok"));
    !is_ok && !answer.is_null() && !answer.is_boolean()
}

/// The kind of a value, in the plural. None for null.
pub(crate) fn kind(value: &Value) -> Option<&'static str> {
    Some(match value {
        Value::Null => return None,
        Value::Bool(_) => "booleans",
        Value::Number(number) if number.is_f64() => "decimals",
        Value::Number(_) => "integers",
        Value::String(_) => "strings",
        Value::Array(_) => "lists",
        Value::Object(_) => "objects",
    })
}

/// True if the steps of a completion differ from those of its invocation. Only the answers of reads
/// may be new.
pub(crate) fn changes_steps(argument: Json, answer: Json) -> bool {
    if !argument.is_array() || !answer.is_array() {
        return false;
    }
    let is_same = |sent: Json, returned: Json| {
        let is_read = || sent.at(0).as_str().is_some_and(|f| f.starts_with('r'));
        let are_equal = |part: usize| sent.at(part) == returned.at(part);
        sent == returned || (are_equal(0) && are_equal(1) && (is_read() || are_equal(2)))
    };
    let mut returned = answer.items();
    let are_all_same = argument
        .items()
        .all(|sent| returned.next().is_some_and(|it| is_same(sent, it)));
    !are_all_same || returned.next().is_some()
}
