//! How a model checks the answers to writes.

use serde_json::Value;

pub use crate::history::stated::Answers;

/// How a model checks the answers to one kind of write under one meaning: as another operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) meaning: Answers,
    /// The name of the operation that the write becomes.
    pub(crate) f: &'static str,
    /// The argument of that operation.
    pub(crate) argument: fn(Value) -> Value,
    /// Its answer, from its argument and the recorded answer. None if that cannot have this meaning.
    pub(crate) answer: fn(&Value, Value) -> Option<Value>,
}

impl Reading {
    pub(crate) const fn new(
        meaning: Answers,
        f: &'static str,
        answer: fn(&Value, Value) -> Option<Value>,
    ) -> Self {
        Reading {
            meaning,
            f,
            argument: |argument| argument,
            answer,
        }
    }
}
