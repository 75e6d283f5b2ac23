//! The steps of transactions, as far as readers must know them.

use serde_json::Value;

/// True for a list of steps such as `["r", "x", null]`.
pub(crate) fn is_transaction(value: &Value) -> bool {
    let is_step = |step: &Value| {
        let step = step.as_array();
        step.is_some_and(|step| step.first().is_some_and(Value::is_string))
    };
    let steps = value.as_array();
    steps.is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// The steps of a transaction as invoked: without the answers of its reads.
pub(crate) fn as_invoked(steps: &Value) -> Value {
    let mut steps = steps.clone();
    for step in steps.as_array_mut().into_iter().flatten() {
        if step[0] == "r"
            && let Some(answer) = step.get_mut(2)
        {
            *answer = Value::Null;
        }
    }
    steps
}
