//! An append-only log: `append v` may return its offset, `read` returns all values.

use std::sync::Arc;

use serde_json::Value;

use super::elements::Elements;
use super::{Effect, Observed, Specification, allocated};
use crate::history::Outcome;

#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) values: Elements,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LogOp {
    /// With the offset, if it was returned.
    Append(u32, Option<u64>),
    Read(Arc<[u32]>),
}

impl Specification for Log {
    type State = Vec<u32>;
    type Op = LogOp;

    fn initial(&self) -> Vec<u32> {
        Vec::new()
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<LogOp>, String> {
        let append = |offset| LogOp::Append(self.values.number(&call.argument), offset);
        let read = |items: &[Value]| LogOp::Read(self.values.numbers(items).into());
        match (call.f, call.outcome) {
            (_, Outcome::Fail) | ("read", Outcome::Info) => Ok(None),
            ("append", Outcome::Info) => Ok(Some(append(None))),
            ("append", Outcome::Ok) => {
                let offset = call.answer.get("offset").and_then(Value::as_u64);
                Ok(Some(append(offset.filter(|_| !call.is_echo()))))
            }
            ("read", Outcome::Ok) => match &call.answer {
                Value::Null => Ok(Some(read(&[]))),
                Value::Array(items) => Ok(Some(read(items))),
                _ => Err("read with a list".into()),
            },
            _ => Err("one of append, read".into()),
        }
    }

    fn apply(&self, state: &mut Vec<u32>, op: &LogOp) -> bool {
        match op {
            LogOp::Append(value, offset) => {
                state.push(*value);
                offset.is_none_or(|offset| offset == state.len() as u64 - 1)
            }
            LogOp::Read(values) => values[..] == state[..],
        }
    }

    fn heap_bytes(&self, state: &Vec<u32>) -> usize {
        allocated(size_of_val(&state[..]))
    }

    fn show(&self, state: &Vec<u32>) -> Value {
        state.iter().map(|&it| self.values.value(it)).collect()
    }

    fn effect(&self, op: &LogOp) -> Effect {
        match op {
            LogOp::Read(_) => Effect::Observes,
            LogOp::Append(..) => Effect::Updates,
        }
    }
}
