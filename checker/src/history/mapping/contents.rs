//! The argument, the outcome and the answer in a record.

use serde_json::{Value, json};

use super::cell::Cell;
use super::layout::{Layout, Record, word_of_type};
use super::names::{Kind, Role, Word};
use crate::history::steps::{as_invoked, is_transaction};
use crate::history::{Type, Unexpected, ValueId, Values};

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Is(Type),
    /// It succeeded, and found no value.
    Absent,
    Mismatch,
    /// It has `"ok": false` and no error, which may be a failure, a timeout or an answer.
    Unclear,
}

pub(super) fn argument(
    record: &Record,
    kind: Kind,
    layout: &Layout,
    values: &mut Values,
) -> Result<ValueId, Unexpected> {
    let (input, old, new) = (&record[Role::Input], &record[Role::Old], &record[Role::New]);
    let given = input.or(&record[Role::Value]);
    if kind == Kind::Cas {
        let has_old = !old.is_null() || layout.field(Role::Old).is_some();
        let is_pair = matches!(given, Cell::Other(it) if it.is_array()) && old.is_null();
        let pair = match (has_old, new.is_null()) {
            (true, false) => [old, new],
            (true, true) if !is_pair => [old, given],
            (false, false) => [given, new],
            (_, true) => return Ok(given.intern(values)),
        };
        return Ok(values.intern(&json!(pair.map(Cell::value))));
    }
    if !old.is_zero() || !(new.is_zero() || given.is_null()) {
        let found = "one in another operation; rename that with --map, or use --field ignore=NAME";
        return Err(Unexpected::new(
            "an old and a new value only in a cas",
            found,
        ));
    }
    Ok(match (kind, given.or(new)) {
        (Kind::Read | Kind::Delete | Kind::Lock, it) if layout.is_nested && it.is_zero() => {
            ValueId::NULL
        }
        (Kind::Read | Kind::Delete, Cell::Text(""))
        | (Kind::Delete | Kind::Lock, Cell::Boolean(_)) => ValueId::NULL,
        (_, Cell::Other(steps))
            if layout.has_rows
                && input.is_null()
                && kind == Kind::Other
                && is_transaction(steps) =>
        {
            values.intern(&as_invoked(steps))
        }
        (Kind::Read, it) if layout.has_rows && (it.is_zero() || record[Role::Output].is_null()) => {
            input.intern(values)
        }
        (_, it) => it.intern(values),
    })
}

/// The answer of an operation that succeeded. None if it repeats the argument.
pub(super) fn answer<'a>(
    record: &'a Record,
    kind: Kind,
    layout: &Layout,
) -> Result<Option<&'a Cell<'a>>, Unexpected> {
    let (output, value) = (&record[Role::Output], &record[Role::Value]);
    if let Cell::Text(text) = output
        && let Some(Word::Is(type_)) = Word::parse(text)
        && (matches!(type_, Type::Fail | Type::Info) || (type_ == Type::Ok && kind == Kind::Read))
        && !layout.mapping.has(Role::Output)
        && layout.field(Role::Status).is_none()
    {
        let name = layout.field(Role::Output).unwrap_or_default();
        let found = format!(
            "{text:?}, which may be an outcome; use --field status={name} or --field output={name}"
        );
        return Err(Unexpected::new("an answer", found));
    }
    let is_answer = match (kind, value) {
        _ if !layout.has_rows => true,
        (Kind::Read, _) | (Kind::Delete | Kind::Lock, Cell::Boolean(_)) => true,
        (Kind::Other, Cell::Other(steps)) if is_transaction(steps) => true,
        (Kind::Cas, Cell::Boolean(_)) if !record[Role::New].is_null() => {
            layout.field(Role::Old).is_some()
        }
        _ => !(value.is_null() || record[Role::Input].is_null()),
    };
    Ok(if is_answer {
        Some(output.or(value))
    } else {
        (!output.is_null() || kind == Kind::Exchange || layout.field(Role::Output).is_some())
            .then_some(output)
    })
}

/// An error does not show that an operation had no effect, unless the record says that it failed.
pub(super) fn ending(
    record: &Record,
    kind: Kind,
    layout: &Layout,
) -> Result<Option<Ending>, Unexpected> {
    let is_null = |role| record[role].is_null();
    let is_plain = matches!(record[Role::Status], Cell::Text("ok"));
    if is_plain && is_null(Role::Type) && is_null(Role::Unknown) {
        return Ok(Some(Ending::Is(Type::Ok)));
    }
    let status =
        match &record[Role::Status] {
            Cell::Null | Cell::Text("") => None,
            Cell::Boolean(false) if !layout.mapping.has(Role::Status) => {
                return Ok(Some(Ending::Unclear));
            }
            Cell::Boolean(it) => Some(Word::Is(if *it { Type::Ok } else { Type::Fail })),
            it => Some(Word::parse(&it.name()).ok_or_else(|| {
                Unexpected::new("a status such as ok, fail or timeout", it.value())
            })?),
        };
    let type_ = match &record[Role::Type] {
        Cell::Null => None,
        Cell::Integer(_) if layout.has_rows => {
            return Err(layout.lacks("a word in the type", "f=NAME if it is the operation"));
        }
        it => Some(word_of_type(it).ok_or_else(|| {
            Unexpected::new("a type such as call, return, ok, fail or info", it.value())
        })?),
    };
    let error = Some(&record[Role::Error])
        .filter(|it| !it.is_zero() && !matches!(it, Cell::Text("-" | "none")))
        .map(|it| match Word::parse(&it.name()) {
            Some(word @ (Word::Is(Type::Ok) | Word::Absent | Word::Mismatch)) => word,
            _ => Word::Is(Type::Info),
        });
    let unknown = flag(record, Role::Unknown)?
        .filter(|it| *it)
        .map(|_| Word::Is(Type::Info));
    let stated = [unknown, type_, status]
        .into_iter()
        .flatten()
        .filter(|it| *it != Word::Return);
    let stated = stated.min_by_key(|it| *it == Word::Is(Type::Ok));
    Ok(match (stated.or(error), kind) {
        (Some(Word::Is(Type::Invoke)), _) => {
            return Err(Unexpected::new("an outcome", "an invocation"));
        }
        (Some(Word::Is(type_)), _) => Some(Ending::Is(type_)),
        (Some(Word::Absent), Kind::Read | Kind::Delete) => Some(Ending::Absent),
        (Some(Word::Absent), _) => Some(Ending::Is(Type::Fail)),
        (Some(Word::Mismatch), _) => Some(Ending::Mismatch),
        (Some(Word::Return) | None, _) => None,
    })
}

#[inline]
pub(super) fn flag(record: &Record, role: Role) -> Result<Option<bool>, Unexpected> {
    match &record[role] {
        Cell::Null => Ok(None),
        cell => cell.boolean().map(Some).ok_or_else(|| {
            Unexpected::new(format!("true or false for {:?}", role.name()), cell.value())
        }),
    }
}

/// True if an unknown field may say that an operation did not succeed.
pub(super) fn may_be_outcome(name: &str, value: &Value) -> bool {
    const WORDS: &str = "err error errors errno fail failed failure status state code ok success timeout timed aborted committed acked rejected refused denied dropped cancelled canceled conflict";
    let word = value.as_str().and_then(Word::parse);
    matches!(word, Some(Word::Is(Type::Fail | Type::Info)))
        || (!value.is_null() && crate::history::clock::has_word(name, WORDS))
}
