//! Converts an EDN map or a JSON object to an op.

use serde_json::{Map, Value};

use crate::history::{History, Op, Process, Type, Unexpected};

/// How a format writes the names of fields. Errors use the file's notation.
#[derive(Clone, Copy)]
pub(super) enum Names {
    /// `:process`
    Keywords,
    /// `"process"`
    Strings,
}

impl Names {
    fn write(self, name: &str) -> String {
        match self {
            Names::Keywords => format!(":{name}"),
            Names::Strings => format!("{name:?}"),
        }
    }
}

/// Adds the op of a map to a history.
pub(super) fn push(history: &mut History, form: Value, names: Names) -> Result<(), Unexpected> {
    let Value::Object(mut map) = form else {
        let expected = "an op: a map of its fields";
        return Err(Unexpected::new(expected, "another value"));
    };
    let op = op(&mut map, history, names)?;
    if op.process != Process::Nemesis {
        let fields = map.iter();
        fields.for_each(|(field, value)| history.ignore_field(field, value));
    }
    history.try_push(&op)
}

/// Converts a map to the next op of a history, and leaves the unknown fields in the map.
///
/// An operation without a process is a client of its own. A transaction needs no function.
fn op(map: &mut Map<String, Value>, history: &History, names: Names) -> Result<Op, Unexpected> {
    let row = history.len() as u64;
    let name = |field| names.write(field);
    if map.contains_key("valid?") && !map.contains_key("type") {
        let found = "the results of a checker; the history is in history.edn beside them";
        return Err(Unexpected::new("a history", found));
    }
    let mut take = |field: &str| map.remove(field).unwrap_or_default();
    let type_ = take("type");
    let Some(type_) = type_
        .as_str()
        .and_then(|type_| Type::from_name(type_.as_bytes()))
    else {
        let known = Type::ALL.map(|it| name(it.name())).join(", ");
        let expected = format!("{} with one of {known}", name("type"));
        return Err(Unexpected::new(expected, type_));
    };
    let process = match take("process") {
        Value::String(process) if process == "nemesis" => Process::Nemesis,
        // Other named processes that only report events are not clients either.
        Value::String(_) if type_ == Type::Info => Process::Nemesis,
        Value::Null => match history.len().checked_sub(1).map(|last| history.row(last)) {
            Some(last) if last.type_ == Type::Invoke && type_ != Type::Invoke => last.process,
            Some(last) if last.type_ == Type::Invoke => {
                let expected = format!("{} on overlapping operations", name("process"));
                return Err(Unexpected::new(expected, "none"));
            }
            _ => Process::Client(row as u32),
        },
        process => match process.as_u64().map(u32::try_from) {
            Some(Ok(number)) if number != Process::NEMESIS => Process::Client(number),
            _ => {
                let expected = format!("{} with a number or {}", name("process"), name("nemesis"));
                return Err(Unexpected::new(expected, process));
            }
        },
    };
    let value = take("value");
    let f = match take("f") {
        Value::String(f) => f,
        Value::Null if is_transaction(&value) => "txn".into(),
        other if process == Process::Nemesis => other.to_string(),
        other => return Err(Unexpected::new(format!("{} with a name", name("f")), other)),
    };
    let error = match take("error") {
        Value::Null => None,
        error => Some(crate::history::name(error)),
    };
    Ok(Op {
        index: take("index").as_u64().unwrap_or(row),
        time: take("time").as_u64().unwrap_or(row),
        process,
        type_,
        f,
        key: take("key"),
        value,
        error,
        node: take("node").as_str().map(str::to_owned),
        revision: take("revision").as_u64(),
    })
}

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
