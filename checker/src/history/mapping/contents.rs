//! The argument and the answer in a record.

use serde_json::json;

use super::cell::Cell;
use super::endings::Answer;
use super::layout::{Layout, Record};
use super::names::{Kind, Role, Word};
use super::statements::{Meaning, WITH};
use super::{Head, Result};
use crate::history::ambiguity::{ADVICE, Outcomes};
use crate::history::steps::{as_invoked, is_transaction};
use crate::history::{History, Type, Unexpected, ValueId};

impl Layout {
    #[inline]
    pub(super) fn argument(
        &self,
        history: &mut History,
        record: &Record,
        head: Head,
    ) -> Result<ValueId> {
        let (input, old, new) = (&record[Role::Input], &record[Role::Old], &record[Role::New]);
        let f = &history.functions()[usize::from(head.f)];
        let is_insertion = self.mapping.insertions.contains(f);
        let (given, values) = (input.or(&record[Role::Value]), history.values_mut());
        if is_insertion {
            return Ok(values.intern(&json!([null, new.or(given).value()])));
        } else if head.kind == Kind::Cas {
            let is_pair = matches!(given, Cell::Other(it) if it.is_array()) && old.is_null();
            let pair = match (self.has(Role::Old), new.is_null()) {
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
            let (f, field) = (record[Role::F].name(), self.field(role));
            let found = format!(
                "{} in another operation; use --map '{f}{WITH}{field}=cas' or --field ignore={field}, or {ADVICE}; \
                 there, a placeholder is `empty`, and `{field} of {f}` can have another meaning",
                record[role].value()
            );
            let expected = "an old and a new value only in a cas";
            return Err(Unexpected::new(expected, found));
        }
        let may_be_answer = self.has_rows && input.is_null();
        Ok(match (head.kind, given.or(new)) {
            (Kind::Read | Kind::Delete | Kind::Lock, it) if self.is_nested && it.is_zero() => {
                ValueId::NULL
            }
            (Kind::Read | Kind::Delete, Cell::Text(""))
            | (Kind::Delete | Kind::Lock, Cell::Boolean(_)) => ValueId::NULL,
            (Kind::Other, Cell::Other(steps)) if may_be_answer && is_transaction(steps) => {
                values.intern(&as_invoked(steps))
            }
            (Kind::Read, it)
                if self.has_rows && (it.is_zero() || record[Role::Output].is_null()) =>
            {
                input.intern(values)
            }
            (_, it) => it.intern(values),
        })
    }

    /// The answer of an operation that succeeded. None if it repeats the argument.
    #[inline]
    pub(super) fn answer<'a>(&self, record: &'a Record, kind: Kind) -> Option<&'a Cell<'a>> {
        let (output, value) = (&record[Role::Output], &record[Role::Value]);
        let is_answer = match (kind, value) {
            _ if !self.has_rows => true,
            (Kind::Read, _) | (Kind::Delete | Kind::Lock, Cell::Boolean(_)) => true,
            (Kind::Other, Cell::Other(steps)) if is_transaction(steps) => true,
            (Kind::Cas, Cell::Boolean(_)) if !record[Role::New].is_null() => self.has(Role::Old),
            _ => !(value.is_null() || record[Role::Input].is_null()),
        };
        if is_answer {
            return Some(output.or(value));
        }
        (kind == Kind::Exchange || self.has(Role::Output)).then_some(output)
    }

    #[inline]
    pub(super) fn kind_of_answer(&self, answer: Option<&Cell>) -> Answer {
        match answer {
            None => Answer::Echo,
            Some(Cell::Null) => Answer::Null,
            Some(Cell::Boolean(false)) => Answer::False,
            Some(Cell::Integer(0)) if !self.is_nested => Answer::Zero,
            Some(Cell::Integer(0) | Cell::Text("")) => Answer::Unset,
            Some(_) => Answer::Data,
        }
    }

    /// The cell of an answer, if the mapping gives it a meaning or it is a usual word for an outcome.
    ///
    /// Fails for a read whose output is stated to be `ok`, and that has another value. Either can be what it has read.
    #[inline]
    pub(super) fn answer_as_signal<'a>(
        &self,
        record: &Record<'a>,
        answer: &Cell,
        (f, kind): (&str, Kind),
    ) -> Result<Option<&'a (usize, Cell<'a>)>> {
        let is_word = self.has(Role::Output) && self.may_tell_outcome(record, answer, kind);
        if answer.is_null() || (!is_word && self.mapping.outcomes.is_empty()) {
            return Ok(None);
        }
        let mut cells = record.cells.iter();
        let Some(cell @ (field, _)) = cells.find(|it| std::ptr::eq(&raw const it.1, answer)) else {
            return Ok(None);
        };
        let (value, stated) = (&record[Role::Value], self.entry_in(f, *field, answer));
        let is_ok = stated.is_some_and(|it| it.1 == Meaning::Outcome(Outcomes::OK));
        if is_ok && kind == Kind::Read && !value.is_zero() && value != answer {
            let (other, output) = (self.field(Role::Value), &self.names[*field]);
            let found = format!(
                "one in {other:?} and one in {output:?}; write `{output}: outcome` in the mapping if that only tells how it ended, or else `{other}: input`"
            );
            return Err(Unexpected::new("one answer of a read", found));
        }
        let is_output =
            self.roles[*field] == Some(Role::Output) && !self.mapping.has_by_flag(Role::Output);
        Ok(((is_word && is_output) || stated.is_some()).then_some(cell))
    }

    fn may_tell_outcome(&self, record: &Record, answer: &Cell, kind: Kind) -> bool {
        let Cell::Text(text) = answer else {
            return false;
        };
        let is_message =
            || text.contains(' ') || !(text.is_empty() || text.contains(char::is_numeric));
        let is_error = |signal: &&(usize, Cell)| Word::of(&signal.1) == Some(Word::Error);
        match Word::parse(text).filter(|_| !self.has(Role::Status)) {
            Some(Word::Is(Type::Fail | Type::Info) | Word::Error) => true,
            Some(Word::Is(Type::Ok)) if kind == Kind::Read => true,
            // Beside a bare `error`, a text in the output may say which.
            _ => is_message() && record.signals.iter().any(is_error),
        }
    }
}
