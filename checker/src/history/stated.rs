//! What a file or its mapping says about the check.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The model and the initial value only hold if the options of a check name none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Stated {
    pub(crate) model: Option<String>,
    pub(crate) initial: Value,
    /// By the model's name for an operation.
    pub(crate) answers: BTreeMap<String, Answers>,
    /// True if `"5"` and `5` are the same value.
    pub(crate) has_numbers_as_text: bool,
}

impl Stated {
    /// Adds what a mapping says, which comes before what the file says.
    pub(super) fn overrule(&mut self, other: &Stated) {
        self.model = other.model.clone().or(self.model.take());
        if !other.initial.is_null() {
            self.initial = other.initial.clone();
        }
        self.answers.extend(other.answers.clone());
        self.has_numbers_as_text |= other.has_numbers_as_text;
    }
}

/// What writes answer, if it is more than an acknowledgement. See
/// [`Model::with_answers`](crate::Model::with_answers).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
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
