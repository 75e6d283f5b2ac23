//! `operations.json`, as etcd's robustness tests record it: one request and response per line.
//!
//! A request becomes an operation that is named after its type, such as `etcd-txn`. Requests and
//! responses keep their fields, except empty ones. See the model [`etcd`](crate::models::etcd).

use serde_json::Value;

use crate::history::{History, Op, Process, Type, Unexpected};
use crate::sort::Sort;

pub(super) fn is_operation(object: &Value) -> bool {
    let mut fields = ["ClientId", "Input", "Call", "Return"].iter();
    fields.all(|field| object.get(field).is_some())
}

/// The invocation and the completion of a request.
pub(super) fn ops(mut operation: Value) -> Result<[Op; 2], Unexpected> {
    let number = |field: &str, end: u64| {
        let value = &operation[field];
        let wrong = || Unexpected::new(format!("{field:?} with a number"), value);
        value.as_u64().filter(|it| *it < end).ok_or_else(wrong)
    };
    let process = number("ClientId", Process::NEMESIS.into())? as u32;
    let times = (number("Call", u64::MAX)?, number("Return", u64::MAX)?);
    prune(&mut operation);
    let (request, response) = (operation["Input"].take(), operation["Output"].take());
    let f = format!("etcd-{}", request["Type"].as_str().unwrap_or("unknown"));
    let is_partial = response["Persisted"] == true || response["PartialResponse"] == true;
    let (type_, error) = match (response["ClientError"].as_str(), response["Error"].as_str()) {
        (Some(error), _) => (Type::Fail, Some(error.to_owned())),
        (None, None) if !is_partial => (Type::Ok, None),
        (None, error) => (Type::Info, error.map(str::to_owned)),
    };
    let mut invocation = Op::new(process, Type::Invoke, &f, request);
    let mut completion = Op::new(process, type_, &f, response);
    (invocation.time, completion.time) = times;
    completion.error = error;
    Ok([invocation, completion])
}

/// Orders the ops of all clients by time.
pub(super) fn history(mut ops: Vec<Op>) -> Result<History, Unexpected> {
    ops.order_by(|op| (op.time, op.type_ != Type::Invoke));
    let mut history = History::new();
    for (index, op) in (0..).zip(ops) {
        history.try_push(&Op { index, ..op })?;
    }
    Ok(history)
}

/// Removes the fields that have Go's zero value. Returns false if nothing is left.
fn prune(value: &mut Value) -> bool {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| prune(field));
            !fields.is_empty()
        }
        Value::Array(items) => {
            for item in &mut *items {
                prune(item);
            }
            !items.is_empty()
        }
        _ => !(value.is_null() || *value == 0 || *value == "" || *value == false),
    }
}
