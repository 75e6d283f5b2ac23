//! What a recording leaves open. A verdict must hold whichever way it was meant.

use std::borrow::Cow;
use std::fmt;
use std::ops::BitOr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) const ADVICE: &str = "say what is meant in a mapping, which --draft-mapping FILE drafts";

/// The subject of an ambiguity that a reader has found. Copies store it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Subject {
    /// The clients are unknown, so operations have processes of their own.
    Clients,
    /// The ops are in the order of the file, and their times give another one.
    Order,
    /// Ops with the same time are in no known order.
    Ties,
    /// The starts and the ends seem to be from different clocks.
    Clocks,
    /// A read of `0` or `""` may have found no value.
    Zeros,
    /// The durations are multiples of so many nanoseconds, and may have been rounded down.
    Durations(u64),
    /// The same for the starts or the ends to which finer durations were added.
    Times(u64),
    /// The conditions of some writes were left out. A violation stands without them, but `valid` does not.
    Conditions,
    /// A copy lacks the values of this unknown field, which may be the keys or the answers.
    Lost(String),
    /// The file ends in the middle of an op. A violation stands without the rest, but `valid` does not.
    End,
    /// The field of the times and that of the durations, neither of which has a unit.
    Units(String, String),
    /// The values look like `[key value]`, but no read shows that they are.
    Tuples,
    /// A write has this word as its value in a table. It was taken as null, but may be a text.
    NullWord(String, String),
    /// A part of the recording that was not understood, and the lines of a mapping that would explain it.
    Unread(String, Vec<Value>),
    /// A field, a value of it, and the outcomes that this may stand for. Copies store it with each of its [rows](OpenRow).
    #[serde(skip)]
    Value(String, String, Outcomes),
}

impl Subject {
    /// A field that was not understood. The remark follows its name.
    pub(super) fn of_field(field: &str, remark: &str, meanings: &[&str]) -> Self {
        let what = format!("the field {field:?}{remark}");
        Subject::Unread(what, field_lines(field, meanings))
    }
}

/// For each meaning, the line of a mapping that gives it to a field.
pub(crate) fn field_lines(field: &str, meanings: &[&str]) -> Vec<Value> {
    let line = |meaning| json!({"fields": {field: meaning}});
    meanings.iter().map(line).collect()
}

/// A set of outcomes. A recording is understood if each operation has exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Outcomes(u8);

impl Outcomes {
    pub(crate) const OK: Self = Self(1);
    /// The operation found no value.
    pub(crate) const ABSENT: Self = Self(2);
    /// The condition of the operation did not hold.
    pub(crate) const MISMATCH: Self = Self(4);
    pub(crate) const FAIL: Self = Self(8);
    pub(crate) const UNKNOWN: Self = Self(16);

    /// The outcomes without an effect that show something about the state.
    pub(crate) const REFUSED: Self = Self(Self::ABSENT.0 | Self::MISMATCH.0);
    pub(crate) const NO_EFFECT: Self = Self(Self::REFUSED.0 | Self::FAIL.0);
    pub(crate) const NOT_OK: Self = Self(Self::NO_EFFECT.0 | Self::UNKNOWN.0);
    pub(crate) const ANY: Self = Self(Self::NOT_OK.0 | Self::OK.0);

    pub(crate) const NAMES: [(Self, &str); 5] = [
        (Self::OK, "ok"),
        (Self::ABSENT, "absent"),
        (Self::MISMATCH, "mismatch"),
        (Self::FAIL, "fail"),
        (Self::UNKNOWN, "unknown"),
    ];

    pub(crate) fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) fn is_within(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    pub(crate) fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) fn is_single(self) -> bool {
        self.0.is_power_of_two()
    }

    pub(crate) fn names(self) -> Vec<&'static str> {
        let members = Self::NAMES.iter().filter(|it| self.intersects(it.0));
        members.map(|it| it.1).collect()
    }
}

impl BitOr for Outcomes {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// A completion whose outcome depends on what a value of a field means.
#[derive(Clone)]
pub(crate) struct OpenRow<'a> {
    pub(crate) row: usize,
    pub(crate) field: &'a str,
    /// A text itself, or the JSON of any other value.
    pub(crate) value: Cow<'a, str>,
    pub(crate) outcomes: Outcomes,
}

impl OpenRow<'_> {
    /// The field and the value. All rows that share them have the same outcome.
    pub(crate) fn subject(&self) -> (&str, &str) {
        (self.field, &self.value)
    }
}

impl fmt::Display for OpenRow<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.value {
            "null" => write!(out, "a missing value in the field {:?}", self.field),
            value => write!(out, "{} in the field {:?}", quoted(value), self.field),
        }
    }
}

/// A text in quotes, cut if it is long.
pub(crate) fn quoted(text: &str) -> String {
    const CHARS_MAX: usize = 100;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", Value::from(&text[..end])),
        None => Value::from(text).to_string(),
    }
}
