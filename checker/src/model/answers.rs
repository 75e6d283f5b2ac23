//! The meanings that the answer to a write can have.

use std::fmt;
use std::str::FromStr;

use serde_json::Value;

/// What writes answer, if it is more than an acknowledgement. See
/// [`Model::with_answers`](super::Model::with_answers).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Answers {
    /// Nothing that matters.
    Ignored,
    /// The value before the write.
    OldValue,
    /// The value after the write.
    NewValue,
    /// The position of what was written, from 0.
    Offset,
    /// The number of elements after the write.
    Length,
    /// For a delete: true if there was a value. This is assumed if any delete answers false.
    Existed,
    /// For a `cas`, a lock or a set: 1 or `"yes"` stands for true, and 0 or `"no"` for false.
    Applied,
}

impl Answers {
    /// All meanings but [`Answers::Existed`] and [`Answers::Applied`], which stand for true or false.
    pub const ALL: [Answers; 5] = [
        Answers::Ignored,
        Answers::OldValue,
        Answers::NewValue,
        Answers::Offset,
        Answers::Length,
    ];

    /// The name on the command line, such as `old-value`.
    pub fn name(self) -> &'static str {
        match self {
            Answers::Ignored => "ignored",
            Answers::OldValue => "old-value",
            Answers::NewValue => "new-value",
            Answers::Offset => "offset",
            Answers::Length => "length",
            Answers::Existed => "existed",
            Answers::Applied => "applied",
        }
    }
}

impl fmt::Display for Answers {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl FromStr for Answers {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = || {
            Self::ALL
                .into_iter()
                .chain([Answers::Existed, Answers::Applied])
        };
        let names: Vec<&str> = all().map(Self::name).collect();
        all()
            .find(|it| it.name() == name)
            .ok_or_else(|| format!("must be one of {}", names.join(", ")))
    }
}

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
