//! A string per key: `get`, `put` and `append`. A key that was never put has the empty string.

use serde_json::Value;

use super::{Effect, Observed, Specification, allocated};
use crate::history::Outcome;

/// The string of one key.
pub(crate) struct Kv;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum KvOp {
    Get(String),
    Put(String),
    Append(String),
}

/// The string that a value stands for.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

impl Specification for Kv {
    type State = String;
    type Op = KvOp;

    fn initial(&self) -> String {
        String::new()
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<KvOp>, String> {
        if call.outcome == Outcome::Fail {
            return Ok(None);
        }
        match call.f {
            "get" | "read" if call.outcome == Outcome::Info => Ok(None),
            "get" | "read" => Ok(Some(KvOp::Get(text(&call.answer)))),
            "put" | "write" => Ok(Some(KvOp::Put(text(&call.argument)))),
            "delete" => Ok(Some(KvOp::Put(String::new()))),
            "append" => Ok(Some(KvOp::Append(text(&call.argument)))),
            _ => Err("one of get, put, append, delete".into()),
        }
    }

    fn apply(&self, state: &mut String, op: &KvOp) -> bool {
        match op {
            KvOp::Get(answer) => return answer == state,
            KvOp::Put(text) => state.clone_from(text),
            KvOp::Append(text) => state.push_str(text),
        }
        true
    }

    fn effect(&self, op: &KvOp) -> Effect {
        match op {
            KvOp::Get(_) => Effect::Observes,
            KvOp::Put(_) => Effect::Overwrites,
            KvOp::Append(_) => Effect::Updates,
        }
    }

    fn heap_bytes(&self, state: &String) -> usize {
        allocated(state.len())
    }

    fn show(&self, state: &String) -> Value {
        Value::from(state.as_str())
    }
}
