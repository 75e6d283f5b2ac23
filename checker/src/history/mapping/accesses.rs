//! The reads and the writes of a history, told apart by their usual names. Finding them needs neither a model nor pairs.

use std::cell::LazyCell;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::names::Kind;
use crate::history::{History, Process, Type, ValueId, name};

/// The completion of a read that has succeeded, or the invocation of any other operation.
#[derive(Clone, Copy)]
pub(crate) struct ReadOrWrite {
    pub(crate) row: usize,
    pub(crate) kind: Kind,
    pub(crate) key: ValueId,
    /// The answer of a read, or else the argument.
    pub(crate) value: ValueId,
}

impl ReadOrWrite {
    pub(crate) fn is_read(&self) -> bool {
        self.kind == Kind::Read
    }
}

/// By function.
pub(crate) fn kinds(history: &History) -> Vec<Kind> {
    history.functions().iter().map(|f| Kind::of(f)).collect()
}

pub(crate) fn accesses(history: &History) -> impl Iterator<Item = ReadOrWrite> {
    let kinds = kinds(history);
    let tags = history.tag_column().iter().enumerate();
    tags.filter_map(move |(row, tag)| {
        let kind = kinds[usize::from(tag >> 2)];
        let wanted = if kind == Kind::Read {
            Type::Ok
        } else {
            Type::Invoke
        };
        (Type::ALL[usize::from(tag & 3)] == wanted).then(|| ReadOrWrite {
            row,
            kind,
            key: history.key_column()[row],
            value: history.value_column()[row],
        })
    })
}

pub(crate) fn reads(history: &History) -> impl Iterator<Item = ReadOrWrite> {
    accesses(history).filter(ReadOrWrite::is_read)
}

pub(crate) fn writes(history: &History) -> impl Iterator<Item = ReadOrWrite> {
    accesses(history).filter(|it| !it.is_read())
}

/// The value that an operation leaves in a register.
pub(crate) fn written_value(history: &History, kind: Kind, argument: ValueId) -> ValueId {
    let pair = (kind == Kind::Cas)
        .then(|| history.values().pair(argument))
        .flatten();
    pair.and_then(|[_, new]| history.values().find(&new))
        .unwrap_or(argument)
}

pub(crate) fn written_values(history: &History) -> HashSet<ValueId> {
    writes(history)
        .map(|it| written_value(history, it.kind, it.value))
        .collect()
}

pub(crate) fn invocations(history: &History) -> impl Iterator<Item = usize> {
    let rows = history.rows().enumerate();
    rows.filter(|(_, op)| op.type_ == Type::Invoke && op.process != Process::Nemesis)
        .map(|it| it.0)
}

/// True if two operations on one key differ in a field.
pub(crate) fn splits_a_key(history: &History, column: &[ValueId]) -> bool {
    let mut by_key = HashMap::new();
    column.iter().any(|it| *it != column[0])
        && invocations(history).any(|row| {
            *by_key
                .entry(history.key_column()[row])
                .or_insert(column[row])
                != column[row]
        })
}

/// Tells whether a key may have held a value: none, an initial one, or one that was read or written.
pub(crate) fn may_have_held<'a>(
    history: &'a History,
    initial: &'a Value,
) -> impl Fn(ValueId, &Value) -> bool + 'a {
    let held = LazyCell::new(|| {
        let value = |it: &ReadOrWrite| match history.values().value(it.value) {
            pair if it.kind == Kind::Cas => pair[1].clone(),
            value => value,
        };
        accesses(history)
            .map(|it| (it.key, name(value(&it))))
            .collect::<HashSet<_>>()
    });
    move |key, value| {
        let mut by_key = initial.as_object().into_iter().flat_map(|it| it.values());
        value.is_null()
            || *value == ""
            || value == initial
            || by_key.any(|it| it == value)
            || held.contains(&(key, name(value.clone())))
    }
}
