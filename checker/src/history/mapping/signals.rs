//! What one value says about an outcome, and what several values of a record say together.
//!
//! A value that is neither stated nor recognised allows every outcome that its field can tell. Two values that
//! contradict each other allow the outcomes of both.

use serde_json::Value;

use super::cell::Cell;
use super::layout::Layout;
use super::names::{Kind, Role, Word, is_one_of};
use super::statements::{Entry, Meaning};
use crate::history::Type;
use crate::history::ambiguity::Outcomes;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The usual meaning of the value, or the lack of one.
    Usual,
    /// The value only says that something went wrong, like `error` or `"ok": false`. Other fields may say what.
    Generic,
    Pattern,
    Stated,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Signal<'a> {
    pub(super) field: usize,
    pub(super) role: Role,
    pub(super) value: &'a Value,
    pub(super) outcomes: Outcomes,
    pub(super) source: Source,
}

impl<'a> Signal<'a> {
    /// None for a value that says nothing, such as the type `return`.
    pub(super) fn new(layout: &Layout, f: &str, field: usize, value: &'a Value) -> Option<Self> {
        let role = layout.signal_role(field)?;
        let cell = Cell::of(value);
        let mut usual = usual(role, &cell);
        if role == Role::Status && *value == false && layout.mapping.has_by_flag(role) {
            usual = Some((Outcomes::FAIL, Source::Usual));
        }
        // For a write, `found` may be the reason for a refusal.
        if role == Role::Status
            && value.as_str().is_some_and(|it| is_one_of(it, "found"))
            && Kind::of(layout.mapping.renamed(f)) == Kind::Read
        {
            usual = Some((Outcomes::OK, Source::Usual));
        }
        let stated = layout.entry_in(f, field, &cell);
        // `*` stands for the values that have no meaning yet. It must not make a timeout certain.
        let yields = |(text, meaning): &Entry, usual: Outcomes| {
            let is_certain = *meaning != Meaning::Outcome(Outcomes::UNKNOWN);
            text == "*" && (usual.is_single() || (is_certain && is_interruption(&cell)))
        };
        let (outcomes, source) = match (stated, usual) {
            (Some(entry), Some(usual)) if yields(entry, usual.0) => usual,
            (Some((_, Meaning::Outcome(outcome))), Some((_, Source::Generic))) => {
                (*outcome, Source::Generic)
            }
            (Some((text, Meaning::Outcome(outcome))), _) if text.contains('*') => {
                (*outcome, Source::Pattern)
            }
            (Some((_, Meaning::Outcome(outcome))), _) => (*outcome, Source::Stated),
            _ => usual?,
        };
        Some(Signal {
            field,
            role,
            value,
            outcomes,
            source,
        })
    }

    pub(super) fn is_stated(&self) -> bool {
        matches!(self.source, Source::Stated | Source::Pattern)
    }

    /// The signal with these outcomes, unless the mapping has stated its own.
    pub(super) fn by_default(self, outcomes: Outcomes) -> Self {
        let usual = Signal { outcomes, ..self };
        if self.is_stated() { self } else { usual }
    }

    /// True for a flag that only counts if the operation was answered.
    pub(super) fn is_condition(&self, layout: &Layout) -> bool {
        let is_flag = matches!(self.role, Role::Applied | Role::Found)
            || (self.role == Role::Ok && layout.is_nested);
        is_flag && Cell::of(self.value).boolean().is_some()
    }

    pub(super) fn is_ok(&self) -> bool {
        self.outcomes == Outcomes::OK
    }

    /// True for an answer that stands for "no value". Many tests also write it for a read that has failed.
    pub(super) fn is_sentinel(&self) -> bool {
        matches!(self.role, Role::Output | Role::Value) && self.outcomes == Outcomes::ABSENT
    }

    /// True if it claims success, which an empty error does not.
    pub(super) fn affirms(&self) -> bool {
        self.is_ok() && matches!(self.role, Role::Status | Role::Ok)
    }

    /// True for a status such as `failed`, which does not say whether the operation had an effect.
    pub(super) fn is_bare_failure(&self) -> bool {
        self.role == Role::Status
            && self.source == Source::Generic
            && self.outcomes == Outcomes::FAIL | Outcomes::UNKNOWN
    }

    pub(super) fn is_jepsens_type(&self) -> bool {
        let word = self.value.as_str().filter(|_| self.role == Role::Type);
        word.is_some_and(|it| Type::from_name(it.as_bytes()).is_some())
    }

    /// A field with a higher number tells more exactly what happened.
    pub(super) fn precision(&self) -> u8 {
        match self.role {
            Role::Type | Role::Ok => 0,
            Role::Status => 1,
            Role::Unknown => 2,
            Role::Error => 4,
            _ => 3,
        }
    }

    /// Joins two signs of trouble, of which `detail` is the more precise.
    pub(super) fn refined_by(self, detail: Self) -> Self {
        let is_refusal = |it: Self| it.outcomes.is_within(Outcomes::REFUSED);
        let both = Signal {
            outcomes: self.outcomes | detail.outcomes,
            ..detail
        };
        let is_vague = |it: Self| {
            it.source == Source::Generic || (it.outcomes == Outcomes::FAIL && !it.is_stated())
        };
        if detail.is_sentinel() && !is_vague(self) {
            return both;
        }
        if detail.source == Source::Generic {
            let is_better = self.source == Source::Generic && detail.outcomes.is_single();
            return if is_better { detail } else { self };
        }
        if self.source == Source::Generic || !self.outcomes.is_single() {
            return detail;
        }
        // A code may mean a failure only if the operation is not in doubt.
        if self.role == Role::Unknown && detail.is_stated() {
            return self.by_default(both.outcomes);
        }
        if detail.is_stated() {
            let is_too_broad = detail.source == Source::Pattern && is_refusal(self);
            return if is_too_broad { self } else { detail };
        }
        // Many tests write "failed" for every exception, even for a timeout or a missing key.
        let is_failure = self.outcomes == Outcomes::FAIL;
        if !detail.outcomes.is_single() {
            let is_unexplained = Outcomes::NOT_OK.is_within(detail.outcomes);
            let adds_doubt =
                self.outcomes != Outcomes::UNKNOWN && is_interruption(&Cell::of(detail.value));
            let is_open = adds_doubt || (is_failure && is_unexplained && !self.is_stated());
            return if is_open { both } else { self };
        }
        if is_failure && (is_refusal(detail) || detail.role == Role::Unknown) {
            detail
        } else {
            both
        }
    }
}

fn is_interruption(cell: &Cell) -> bool {
    Word::of(cell) == Some(Word::Interrupted)
}

/// The default for a value in a field of this role.
pub(super) fn usual(role: Role, cell: &Cell) -> Option<(Outcomes, Source)> {
    let outcomes = match (role, cell, cell.boolean()) {
        (Role::Ok | Role::Applied | Role::Found, _, Some(true))
        | (Role::Status, Cell::Boolean(true), _)
        | (Role::Unknown, _, Some(false))
        | (Role::Error, Cell::Text("-" | "none"), _) => Outcomes::OK,
        (Role::Error, ..) if cell.is_zero() => Outcomes::OK,
        (_, Cell::Text(""), _) | (Role::Type, _, Some(_)) => return None,
        (Role::Ok, _, Some(false)) | (Role::Status, Cell::Boolean(false), _) => {
            return Some((Outcomes::NOT_OK, Source::Generic));
        }
        (Role::Error, Cell::Boolean(true), _) => return Some((Outcomes::UNKNOWN, Source::Generic)),
        (Role::Applied, _, Some(false)) => Outcomes::MISMATCH,
        (Role::Found, _, Some(false)) => Outcomes::ABSENT,
        (Role::Unknown, _, Some(true)) => Outcomes::UNKNOWN,
        (Role::Ok | Role::Applied | Role::Found | Role::Unknown, ..) => Outcomes::ANY,
        // An answer may be a value that only looks like an outcome.
        (Role::Output | Role::Value, ..) => {
            let outcome = Word::of(cell).and_then(Word::outcome);
            outcome.unwrap_or(Outcomes::ANY) | Outcomes::OK | Outcomes::UNKNOWN
        }
        _ => match (role, Word::of(cell)) {
            (Role::Type | Role::Status, Some(Word::Return)) => return None,
            (_, Some(Word::Error)) => return Some((Outcomes::UNKNOWN, Source::Generic)),
            // An error does not show that the operation had no effect.
            (Role::Error, Some(Word::Is(Type::Fail))) => Outcomes::FAIL | Outcomes::UNKNOWN,
            (Role::Error, word) => word.and_then(Word::outcome).unwrap_or(Outcomes::NOT_OK),
            // Many clients write `failed` or `aborted` for every exception. Only Jepsen's word says "certainly not".
            (Role::Status, Some(Word::Is(Type::Fail))) if *cell != Cell::Text("fail") => {
                return Some((Outcomes::FAIL | Outcomes::UNKNOWN, Source::Generic));
            }
            (_, word) => word.and_then(Word::outcome).unwrap_or(Outcomes::ANY),
        },
    };
    Some((outcomes, Source::Usual))
}
