//! A register or a string whose every operation is a condition and a change.
//!
//! This covers all operations of the models `register` and `kv`. [`register`](super::register) and
//! [`kv`](super::kv) are faster, and cover the usual ones.

use serde_json::Value;

use super::kv::text;
use super::{Effect, Observed, Specification, allocated};
use crate::history::Outcome;

#[derive(Default)]
pub(crate) struct Cell {
    pub(crate) initial: Value,
    /// True if each value stands for its [`text`].
    pub(crate) is_text: bool,
    pub(crate) failed_cas_differs: bool,
}

/// What an operation shows about the value before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Condition {
    Any,
    Is(Value),
    IsNot(Value),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    Keep,
    Set(Value),
    Append(String),
}

impl Cell {
    fn value(&self, value: &Value) -> Value {
        if self.is_text {
            text(value).into()
        } else {
            value.clone()
        }
    }
}

impl Specification for Cell {
    type State = Value;
    type Op = (Condition, Change);

    fn initial(&self) -> Value {
        self.value(&self.initial)
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<Self::Op>, String> {
        use Change::{Append, Keep, Set};
        use Condition::{Any, Is, IsNot};
        let (argument, is_ok) = (&call.argument, call.outcome == Outcome::Ok);
        let answer = || {
            if is_ok {
                Is(self.value(&call.answer))
            } else {
                Any
            }
        };
        let empty = || self.value(&Value::Null);
        let has_failed = call.outcome == Outcome::Fail;
        let differs =
            has_failed && (self.failed_cas_differs || call.error.as_deref() == Some("mismatch"));
        Ok(Some(
            match (call.f, argument.as_array().map(Vec::as_slice)) {
                ("cas", Some([old, _])) if differs => (IsNot(self.value(old)), Keep),
                _ if has_failed => return Ok(None),
                ("read" | "r" | "get", _) => return Ok(is_ok.then(|| (answer(), Keep))),
                ("write" | "w" | "put", _) => (Any, Set(self.value(argument))),
                ("cas", Some([old, new])) => (Is(self.value(old)), Set(self.value(new))),
                ("swap", _) => (answer(), Set(self.value(argument))),
                ("append", _) if self.is_text => (Any, Append(text(argument))),
                ("get-and-append", _) if self.is_text => (answer(), Append(text(argument))),
                ("delete", _) if argument.is_null() => {
                    match call.answer.as_bool().filter(|_| is_ok) {
                        Some(true) => (IsNot(empty()), Set(empty())),
                        Some(false) => (Is(empty()), Keep),
                        None => (Any, Set(empty())),
                    }
                }
                _ => return Err(
                    "a read, a write, a cas of [old, new], a swap, or a delete without an argument"
                        .into(),
                ),
            },
        ))
    }

    fn apply(&self, state: &mut Value, (condition, change): &Self::Op) -> bool {
        match condition {
            Condition::Is(value) if value != state => return false,
            Condition::IsNot(value) if value == state => return false,
            _ => {}
        }
        match change {
            Change::Keep => {}
            Change::Set(value) => state.clone_from(value),
            Change::Append(suffix) => *state = (text(state) + suffix).into(),
        }
        true
    }

    fn effect(&self, op: &Self::Op) -> Effect {
        match op {
            (_, Change::Keep) => Effect::Observes,
            (Condition::Any, Change::Set(_)) => Effect::Overwrites,
            _ => Effect::Updates,
        }
    }

    fn anomaly(&self, (condition, _): &Self::Op) -> Option<&'static str> {
        matches!(condition, Condition::Is(_)).then_some("lost-update")
    }

    fn heap_bytes(&self, state: &Value) -> usize {
        allocated(state.as_str().map_or(size_of::<Value>(), str::len))
    }

    fn show(&self, state: &Value) -> Value {
        state.clone()
    }
}
