//! The reads and the writes of a history, told apart by their usual names. Finding them needs neither a model nor pairs.

use std::cell::LazyCell;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::names::{Kind, Role};
use crate::history::{History, Process, Type, ValueId, clock, name};

/// The completion of a read that has succeeded, or the invocation of any other operation of a client.
#[derive(Clone, Copy)]
pub(crate) struct Access {
    pub(crate) row: usize,
    pub(crate) kind: Kind,
    pub(crate) key: ValueId,
    /// The answer of a read, or else the argument.
    pub(crate) value: ValueId,
}

impl Access {
    pub(crate) fn is_read(&self) -> bool {
        self.kind == Kind::Read
    }
}

impl History {
    /// The value of an op.
    pub(crate) fn value_at(&self, row: usize) -> Value {
        self.values().value(self.value_column()[row])
    }

    /// A text itself, or the JSON of any other value.
    pub(crate) fn text(&self, value: ValueId) -> String {
        name(self.values().value(value))
    }

    pub(crate) fn replace_value(&mut self, row: usize, value: &Value) {
        let value = self.values_mut().intern(value);
        self.set_value(row, value);
    }

    /// Replaces the argument of an operation, also in a completion that repeats it.
    pub(crate) fn replace_argument(&mut self, row: usize, end: Option<usize>, argument: &Value) {
        let echo = end.filter(|it| self.value_column()[*it] == self.value_column()[row]);
        for row in echo.into_iter().chain([row]) {
            self.replace_value(row, argument);
        }
    }

    pub(crate) fn has_function(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.functions().iter().any(|f| is_wanted(f))
    }

    /// A property of each function, by its number.
    pub(crate) fn by_function<T>(&self, property: impl Fn(&str) -> T) -> Vec<T> {
        self.functions().iter().map(|f| property(f)).collect()
    }

    /// The unknown fields that may bear on a verdict.
    pub(crate) fn unexplained_fields(&self) -> impl Iterator<Item = &str> {
        self.ignored_fields().filter(|it| !is_explained(it))
    }

    /// The fields of a mapped file that have the role of this name.
    pub(crate) fn fields_with(&self, role: &str) -> impl Iterator<Item = &str> {
        let fields = self.origin().fields.iter();
        fields.filter_map(move |it| (it.1 == Some(role)).then_some(&*it.0))
    }

    /// The rows of clients' ops of one type.
    pub(crate) fn rows_of(&self, type_: Type) -> impl Iterator<Item = usize> {
        let ops = self.tag_column().iter().zip(self.process_column());
        ops.enumerate().filter_map(move |(row, (tag, process))| {
            (tag & 3 == type_ as u16 && *process != Process::NEMESIS).then_some(row)
        })
    }

    pub(crate) fn accesses(&self) -> impl Iterator<Item = Access> {
        let kinds = self.by_function(Kind::of);
        let tags = self.tag_column().iter().enumerate();
        tags.filter_map(move |(row, tag)| {
            let kind = kinds[usize::from(tag >> 2)];
            let wanted = match kind {
                Kind::Read => Type::Ok,
                _ => Type::Invoke,
            };
            let is_wanted = tag & 3 == wanted as u16;
            (is_wanted && self.process_column()[row] != Process::NEMESIS).then(|| Access {
                row,
                kind,
                key: self.key_column()[row],
                value: self.value_column()[row],
            })
        })
    }

    pub(crate) fn reads(&self) -> impl Iterator<Item = Access> {
        self.accesses().filter(Access::is_read)
    }

    pub(crate) fn writes(&self) -> impl Iterator<Item = Access> {
        self.accesses().filter(|it| !it.is_read())
    }

    /// The value that an operation leaves in a register.
    pub(crate) fn written_value(&self, kind: Kind, argument: ValueId) -> ValueId {
        let pair = (kind == Kind::Cas).then(|| self.values().pair(argument));
        let new = pair.flatten().and_then(|[_, new]| self.values().find(&new));
        new.unwrap_or(argument)
    }

    pub(crate) fn written_values(&self) -> HashSet<ValueId> {
        let written = |it: Access| self.written_value(it.kind, it.value);
        self.writes().map(written).collect()
    }

    /// True if two operations on one key differ in a field.
    pub(crate) fn splits_a_key(&self, column: &[ValueId]) -> bool {
        let (keys, mut by_key) = (self.key_column(), HashMap::new());
        let differs = |row: usize| *by_key.entry(keys[row]).or_insert(column[row]) != column[row];
        column.iter().any(|it| *it != column[0]) && self.rows_of(Type::Invoke).any(differs)
    }
}

/// True if the name of a field shows that it is a measurement, or a mark that models know.
pub(crate) fn is_explained(field: &str) -> bool {
    field.starts_with("final")
        || clock::of_field(field).is_some()
        || (clock::words(field).count() > 1 && clock::unit_of_name(field).is_some())
        || Role::usual(field).is_some_and(Role::is_time)
}

/// The values that keys may have at first: `initial`, and its fields if it is an object.
pub(crate) fn initial_values(initial: &Value) -> impl Iterator<Item = &Value> {
    let by_key = initial.as_object().into_iter().flat_map(|it| it.values());
    by_key.chain([initial])
}

/// Tells whether a key may have held a value: none, an initial one, or one that was read or written.
pub(crate) fn may_have_held(
    history: &History,
    initial: &Value,
) -> impl Fn(ValueId, &Value) -> bool {
    let held = |it: Access| match history.value_at(it.row) {
        pair if it.kind == Kind::Cas => (it.key, name(pair[1].clone())),
        value => (it.key, name(value)),
    };
    let held = LazyCell::new(move || history.accesses().map(held).collect::<HashSet<_>>());
    move |key, value| {
        value.is_null()
            || *value == ""
            || initial_values(initial).any(|it| it == value)
            || held.contains(&(key, name(value.clone())))
    }
}
