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

impl<'a> Cell<'a> {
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

    pub(in crate::history) fn is_null(&self) -> bool {
        matches!(self, Cell::Null)
    }

    /// True for what Go writes into a field that was not set.
    pub(super) fn is_zero(&self) -> bool {
        matches!(
            self,
            Cell::Null | Cell::Boolean(false) | Cell::Integer(0) | Cell::Text("")
        )
    }

    pub(super) fn or<'c>(&'c self, other: &'c Self) -> &'c Self {
        if self.is_null() { other } else { self }
    }

    pub(super) fn boolean(&self) -> Option<bool> {
        match self {
            Cell::Boolean(it) => Some(*it),
            Cell::Integer(it @ 0..=1) => Some(*it == 1),
            Cell::Text(word) => super::names::truth(word),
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

    /// A text itself, or the JSON of any other value.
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
