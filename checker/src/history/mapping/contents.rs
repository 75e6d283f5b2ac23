//! The argument and the answer in a record.

use serde_json::json;

use super::cell::Cell;
use super::endings::Answer;
use super::layout::{Cells, Layout, Record};
use super::names::{Kind, Role, Word};
use super::statements::{Meaning, WITH};
use crate::history::ambiguity::{ADVICE, Outcomes};
use crate::history::steps::{as_invoked, is_transaction};
use crate::history::{Type, Unexpected, ValueId, Values};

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
        return Ok(match pair {
            [Cell::Integer(old), Cell::Integer(new)] => values.integers([*old, *new]),
            _ => values.intern(&json!(pair.map(Cell::value))),
        });
    }
    if !old.is_zero() || !(new.is_zero() || given.is_null()) {
        let role = if old.is_zero() { Role::New } else { Role::Old };
        let (f, field) = (
            record[Role::F].name(),
            layout.field(role).unwrap_or_default(),
        );
        let found = format!(
            "{} in another operation; use --map '{f}{WITH}{field}=cas' or --field ignore={field}, or {ADVICE}; \
             there, a placeholder is `empty`, and `{field} of {f}` can have another meaning",
            record[role].value()
        );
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
#[inline]
pub(super) fn answer<'a>(record: &'a Record, kind: Kind, layout: &Layout) -> Option<&'a Cell<'a>> {
    let (output, value) = (&record[Role::Output], &record[Role::Value]);
    let is_answer = match (kind, value) {
        _ if !layout.has_rows => true,
        (Kind::Read, _) | (Kind::Delete | Kind::Lock, Cell::Boolean(_)) => true,
        (Kind::Other, Cell::Other(steps)) if is_transaction(steps) => true,
        (Kind::Cas, Cell::Boolean(_)) if !record[Role::New].is_null() => {
            layout.field(Role::Old).is_some()
        }
        _ => !(value.is_null() || record[Role::Input].is_null()),
    };
    if is_answer {
        Some(output.or(value))
    } else {
        (!output.is_null() || kind == Kind::Exchange || layout.has(Role::Output)).then_some(output)
    }
}

/// Fails for a read whose output is stated to be `ok`, and that has another value. Either can be what it has read.
pub(super) fn require_one_answer(
    record: &Record,
    operation: &str,
    (field, answer): &(usize, Cell),
    layout: &Layout,
) -> Result<(), Unexpected> {
    let (value, output) = (&record[Role::Value], &layout.names[*field]);
    let is_ok = || {
        layout
            .entry_in(operation, *field, answer)
            .is_some_and(|it| it.1 == Meaning::Outcome(Outcomes::OK))
    };
    if value.is_zero() || value == answer || !is_ok() {
        return Ok(());
    }
    let other = layout.field(Role::Value).unwrap_or_default();
    Err(Unexpected::new(
        "one answer of a read",
        format!(
            "one in {other:?} and one in {output:?}; write `{output}: outcome` in the mapping if that only tells how it ended, or else `{other}: input`"
        ),
    ))
}

#[inline]
pub(super) fn kind_of_answer(answer: Option<&Cell>, layout: &Layout) -> Answer {
    match answer {
        None => Answer::Echo,
        Some(Cell::Null) => Answer::Null,
        Some(Cell::Boolean(false)) => Answer::False,
        Some(Cell::Integer(0)) if !layout.is_nested => Answer::Zero,
        Some(Cell::Integer(0) | Cell::Text("")) => Answer::Unset,
        Some(_) => Answer::Data,
    }
}

/// The cell of an answer, if the mapping gives it a meaning or it is a usual word for an outcome.
#[inline]
pub(super) fn answer_as_signal<'a>(
    answer: &Cell,
    (record, cells): (&Record, &'a Cells<'a>),
    operation: &str,
    kind: Kind,
    layout: &Layout,
) -> Option<&'a (usize, Cell<'a>)> {
    let word = match answer {
        Cell::Text(text) if layout.has(Role::Output) && !layout.has(Role::Status) => {
            Word::parse(text)
        }
        _ => None,
    };
    let is_word = matches!(
        (word, kind),
        (Some(Word::Is(Type::Fail | Type::Info) | Word::Error), _)
            | (Some(Word::Is(Type::Ok)), Kind::Read)
    );
    // Beside a bare `error`, a text in the output may say which.
    let is_message = || matches!(answer, Cell::Text(it) if it.contains(' ') || !(it.is_empty() || it.contains(char::is_numeric)));
    let has_failed = || {
        record
            .signals
            .iter()
            .any(|it| Word::of(&it.1) == Some(Word::Error))
    };
    let is_word = is_word || (layout.has(Role::Output) && is_message() && has_failed());
    if answer.is_null() || (!is_word && layout.mapping.outcomes.is_empty()) {
        return None;
    }
    let entry = cells
        .iter()
        .find(|it| std::ptr::eq(&raw const it.1, answer))?;
    let may_be_outcome = is_word
        && layout.roles[entry.0] == Some(Role::Output)
        && !layout.mapping.has_by_flag(Role::Output);
    (may_be_outcome || layout.entry_in(operation, entry.0, answer).is_some()).then_some(entry)
}
