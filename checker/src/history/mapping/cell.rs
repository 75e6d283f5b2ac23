//! The value of one field. The usual ones are not copied.

use std::borrow::Cow;

use serde_json::Value;

use crate::history::{ValueId, Values};

#[derive(Clone, Debug, PartialEq)]
pub(in crate::history) enum Cell<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Text(&'a str),
    Other(Cow<'a, Value>),
}

/// The cells of a record, each with the number of its field.
pub(in crate::history) type Cells<'a> = [(usize, Cell<'a>)];
pub(super) type OwnCells<'a> = Vec<(usize, Cell<'a>)>;

/// What the last `*` of a pattern stands for. None if it has none, or does not match.
pub(super) fn last_match<'a>(pattern: &str, text: &'a str) -> Option<&'a str> {
    let (first, rest) = pattern.split_once('*')?;
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(first)?.strip_suffix(last)?;
    middle
        .split('*')
        .try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))
}

impl<'a> Cell<'a> {
    #[inline]
    pub(super) fn of(value: &'a Value) -> Self {
        match value {
            Value::Null => Cell::Null,
            Value::Bool(it) => Cell::Boolean(*it),
            Value::String(text) => Cell::Text(text),
            _ => value
                .as_i64()
                .map_or(Cell::Other(Cow::Borrowed(value)), Cell::Integer),
        }
    }

    #[inline]
    pub(in crate::history) fn is_null(&self) -> bool {
        matches!(self, Cell::Null)
    }

    /// True for what Go writes into a field that was not set.
    #[inline]
    pub(super) fn is_zero(&self) -> bool {
        matches!(
            self,
            Cell::Null | Cell::Boolean(false) | Cell::Integer(0) | Cell::Text("")
        )
    }

    #[inline]
    pub(super) fn is(&self, value: &Value) -> bool {
        match (self, value) {
            (Cell::Text(text), Value::String(other)) => text == other,
            _ => *self == Cell::of(value),
        }
    }

    #[inline]
    pub(super) fn or<'c>(&'c self, other: &'c Self) -> &'c Self {
        if self.is_null() { other } else { self }
    }

    pub(super) fn boolean(&self) -> Option<bool> {
        match self {
            Cell::Boolean(it) => Some(*it),
            Cell::Integer(it @ 0..=1) => Some(*it == 1),
            Cell::Text(word) => truth(word),
            _ => None,
        }
    }

    pub(super) fn value(&self) -> Value {
        match self {
            Cell::Null => Value::Null,
            Cell::Boolean(it) => (*it).into(),
            Cell::Integer(it) => (*it).into(),
            Cell::Text(it) => (*it).into(),
            Cell::Other(it) => it.clone().into_owned(),
        }
    }

    /// The part that the last `*` of a pattern stands for. Like a cell of CSV, it is JSON or else text.
    pub(super) fn unwrapped(&self, pattern: &str) -> Self {
        let whole = self.name();
        let part = last_match(pattern, &whole).unwrap_or(&whole);
        let value = serde_json::from_str(part).unwrap_or_else(|_| Value::from(part));
        match (Cell::of(&value), self) {
            (Cell::Null, _) => Cell::Null,
            (Cell::Boolean(it), _) => Cell::Boolean(it),
            (Cell::Integer(it), _) => Cell::Integer(it),
            (Cell::Text(it), Cell::Text(text)) if it == part => {
                Cell::Text(last_match(pattern, text).unwrap_or(text))
            }
            _ => Cell::Other(Cow::Owned(value)),
        }
    }

    /// A text itself, or the JSON of any other value.
    #[inline]
    pub(super) fn name(&self) -> Cow<'a, str> {
        match self {
            Cell::Text(text) => Cow::Borrowed(text),
            other => crate::history::name(other.value()).into(),
        }
    }

    #[inline]
    pub(super) fn intern(&self, values: &mut Values) -> ValueId {
        match self {
            Cell::Null => ValueId::NULL,
            Cell::Integer(it) => values.integer(*it),
            Cell::Text(text) => values.string(text),
            Cell::Boolean(it) => values.intern(&(*it).into()),
            Cell::Other(it) => values.intern(it),
        }
    }
}

/// The truth that a word stands for.
pub(crate) fn truth(word: &str) -> Option<bool> {
    let is_in = |list: [&str; 3]| list.iter().any(|it| word.eq_ignore_ascii_case(it));
    let holds = is_in(["1", "yes", "true"]);
    (holds || is_in(["0", "no", "false"])).then_some(holds)
}
