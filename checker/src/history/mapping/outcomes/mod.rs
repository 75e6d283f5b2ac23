//! Gives each operation its outcome, or leaves it open if its record allows several.

mod omissions;
mod usage;

use smallvec::SmallVec;

use super::Result;
use super::cell::Cell;
use super::endings::{Answer, Ending, Endings, Shape};
use super::layout::Layout;
use super::names::{Kind, Role, is_one_of, is_usual_error};
use super::signals::{Signal, Source};
use super::statements::scoped;
use crate::history::ambiguity::Outcomes;
use crate::history::{History, Subject, Type, ValueId};
use usage::Usage;

/// The least precise signal comes first.
type Signals<'a> = SmallVec<[Signal<'a>; 2]>;

/// How far an unknown field could still change an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Basis {
    /// Nothing says that the operation did not succeed.
    Assumed,
    /// A status says that it succeeded.
    Affirmed,
    /// A status says that it did not, and no error says why.
    Unexplained,
    Settled,
}

impl Basis {
    /// True for a success that an unknown field could overrule.
    pub(super) fn is_success(self) -> bool {
        matches!(self, Basis::Assumed | Basis::Affirmed)
    }
}

/// The value of a completion.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    Recorded,
    Argument,
    Is(ValueId),
}

/// What becomes of the completions with one ending. If their outcome is open, this is their face value.
pub(super) struct Decision {
    type_: Type,
    content: Content,
    error: Option<ValueId>,
    /// The number of the [`Subject::Value`] that leaves the outcome open.
    subject: Option<u32>,
    pub(super) basis: Basis,
    /// True if the record itself says that the operation found no value, or that its condition did not hold.
    pub(super) is_refused: bool,
    /// `absent` or `mismatch`, if the operation has no condition that would explain it.
    pub(super) refusal: Option<Outcomes>,
}

/// Decides one ending, by what the rest of its file shows.
struct Decider<'a> {
    layout: &'a Layout,
    usage: &'a Usage<'a>,
    operation: &'a str,
    shape: Shape,
    signals: Signals<'a>,
}

/// Decides each ending.
pub(super) fn decide(
    history: &mut History,
    endings: &Endings,
    layout: &Layout,
) -> Result<Vec<Decision>> {
    let (names, endings) = (history.functions().to_vec(), &endings.distinct);
    let name = |ending: &Ending| &*names[usize::from(ending.shape.f)];
    let all = endings.iter().map(|ending| {
        let values = ending.signals.iter();
        let signals = values.filter_map(|it| Signal::new(layout, name(ending), it.0, &it.1));
        let mut signals: Signals = signals.collect();
        signals.sort_by_key(Signal::precision);
        signals
    });
    let all: Vec<Signals> = all.collect();
    let usage = &Usage::of(layout, names.len(), endings, &all)?;
    let origin = history.origin_mut();
    origin.is_free_form = !all.iter().all(|it| it.iter().any(Signal::is_jepsens_type));
    let has_outputs = [usage.has_output_of_reads, usage.has_output_of_writes];
    let roles = has_outputs.map(|it| if it { Role::Output } else { Role::Value });
    origin.answer_fields = Some(roles.map(|it| layout.field(it).to_owned()));
    let decide = |(ending, signals): (&Ending, &Signals)| {
        let decider = Decider {
            layout,
            usage,
            operation: name(ending),
            shape: ending.shape,
            signals: signals[..].into(),
        };
        decider.decide(history, ending.first_row)
    };
    endings.iter().zip(&all).map(decide).collect()
}

/// Writes the decisions into the history. Returns the rows whose outcomes are open, with the numbers of their subjects.
pub(super) fn apply(
    history: &mut History,
    endings: &Endings,
    decisions: &[Decision],
) -> Vec<(u32, u32)> {
    let mut open = Vec::new();
    for &(row, ending) in &endings.rows {
        let decision = &decisions[ending as usize];
        open.extend(decision.subject.map(|it| (row, it)));
        let row = row as usize;
        if decision.type_ != Type::Ok {
            history.set_type(row, decision.type_);
        }
        match decision.content {
            Content::Recorded => {}
            Content::Argument => history.set_value(row, history.value_column()[row - 1]),
            Content::Is(value) => history.set_value(row, value),
        }
        if let Some(error) = decision.error {
            history.set_error(row, error);
        }
    }
    open
}

impl<'a> Decider<'a> {
    fn find(&self, is_wanted: impl Fn(&Signal<'a>) -> bool) -> Option<Signal<'a>> {
        self.signals.iter().copied().find(is_wanted)
    }

    fn has(&self, is_wanted: impl Fn(&Signal<'a>) -> bool) -> bool {
        self.signals.iter().any(is_wanted)
    }

    /// True if a field says of some operation of this name that it succeeded.
    fn is_usual(&self, field: usize) -> bool {
        self.usage.affirmed.contains_key(&(self.shape.f, field))
    }

    /// The sign of trouble that decides the outcome, with all outcomes that the record allows.
    fn trouble(&self) -> Option<Signal<'a>> {
        let is_trouble = |it: &Signal| !it.is_ok() && !it.is_condition(self.layout);
        let mut troubles = self.signals.iter().copied().filter(is_trouble);
        // Such an answer does not explain the trouble that another field reports.
        let is_blank = |it: &Signal| {
            let is_small = it.value.as_i64().is_some_and(|it| it <= 0);
            it.is_sentinel() && (is_small || self.usage.sentinels.contains(&it.value))
        };
        let telling = troubles.clone().filter(|it| !is_blank(it));
        let joined = telling.reduce(Signal::refined_by);
        let mut trouble = joined.or(self.find(is_trouble))?;
        if trouble.source != Source::Usual {
            return Some(trouble);
        }
        let is_answer = trouble.outcomes.is_within(Outcomes::REFUSED) && !self.shape.has_read();
        // `"timeout": 1` may be a time limit.
        let may_be_limit = *trouble.value == 1
            && is_one_of(&self.layout.names[trouble.field], "timeout")
            && !self.layout.mapping.has_by_flag(Role::Unknown)
            && self.usage.affirmed.keys().all(|it| it.1 != trouble.field)
            && troubles.clone().count() == 1;
        if may_be_limit || (!is_answer && self.has(Signal::affirms)) {
            trouble.outcomes = trouble.outcomes | Outcomes::OK;
        } else if troubles.all(|it| it.field == trouble.field || it.source == Source::Generic)
            && matches!(trouble.role, Role::Status | Role::Error)
            && trouble.value.as_str().is_some_and(is_usual_error)
        {
            trouble.outcomes = Outcomes::UNKNOWN;
        }
        if trouble.outcomes == Outcomes::ABSENT && self.shape.kind == Kind::Cas {
            trouble.outcomes = Outcomes::FAIL | Outcomes::MISMATCH;
        }
        Some(trouble)
    }

    /// The flag that says whether the operation found a value, or whether its condition held.
    fn condition(&self) -> Option<Signal<'a>> {
        let kind = self.shape.kind;
        let find = |role| self.find(|it| it.role == role && it.is_condition(self.layout));
        let found = find(Role::Found).filter(|_| matches!(kind, Kind::Read | Kind::Delete));
        let Some(flag) = found.or(find(Role::Applied)).or(find(Role::Ok)) else {
            // A `cas` that has found nothing succeeds only if it expects nothing.
            let flag = find(Role::Found).filter(|it| kind == Kind::Cas && !it.is_ok())?;
            let outcomes = Outcomes::OK | Outcomes::MISMATCH;
            return self.is_usual(flag.field).then(|| flag.by_default(outcomes));
        };
        let found_nothing =
            kind == Kind::Read && flag.role == Role::Found && !self.shape.has_read();
        if flag.is_ok() {
            let may_answer = flag.role != Role::Ok || kind.is_conditional();
            (may_answer && !Cell::of(flag.value).is_zero()).then_some(flag)
        } else if kind.is_conditional() {
            Some(flag.by_default(Outcomes::MISMATCH))
        } else if found_nothing || self.is_usual(flag.field) {
            Some(flag)
        } else if flag.role == Role::Ok || self.usage.fillers.contains(&flag.field) {
            None
        } else {
            Some(flag.by_default(flag.outcomes | Outcomes::OK))
        }
    }

    /// A value such as a count of rows means something else in each operation. If its meaning does not fit this one, and the mapping
    /// gives it none for this one, returns the possible outcomes.
    fn misfit(&self, signal: Signal) -> Option<Outcomes> {
        use Role::{Error, Outcome, Output, Status, Type};
        let outcomes = match (signal.outcomes, self.shape.kind, signal.role) {
            // Other operations leave such a field empty too.
            (Outcomes::ANY, _, Outcome | Output) if signal.value.is_null() => Outcomes::ANY,
            // A write's 404 may be about its key, or about its table.
            (Outcomes::ABSENT, Kind::Other, Status | Error | Type | Output) => {
                Outcomes::ABSENT | Outcomes::FAIL
            }
            _ if !signal.is_stated() => return None,
            (Outcomes::MISMATCH, Kind::Read | Kind::Delete, _) => Outcomes::ABSENT | Outcomes::FAIL,
            // An upsert finds no value, and writes one.
            (Outcomes::ABSENT | Outcomes::MISMATCH, Kind::Other, Outcome) => {
                Outcomes::OK | Outcomes::FAIL | signal.outcomes.without(Outcomes::MISMATCH)
            }
            _ => return None,
        };
        (!self.has_own_entry(signal.field, &Cell::of(signal.value))).then_some(outcomes)
    }

    /// True if the mapping says what a value means in this very operation.
    fn has_own_entry(&self, field: usize, value: &Cell) -> bool {
        let (mapping, name) = (&self.layout.mapping, &self.layout.names[field]);
        mapping.scoped_entry(name, self.operation, value).is_some()
    }

    fn decide(mut self, history: &mut History, first_row: usize) -> Result<Decision> {
        let is_error = |it: &Signal| it.role == Role::Error && !it.is_ok();
        let error = self.signals.iter().copied().rfind(is_error);
        let type_ = self.find(Signal::is_jepsens_type);
        if let Some(type_) = type_ {
            // Jepsen's errors are only remarks.
            self.signals.retain(|it| {
                it.is_stated()
                    || matches!(it.role, Role::Type | Role::Unknown)
                    || (type_.is_ok() && !matches!(it.role, Role::Error | Role::Output))
            });
        }
        let (shape, trouble, condition) = (self.shape, self.trouble(), self.condition());
        let refusal = condition.filter(|it| !it.is_ok());
        let counts = |omission: &Signal| type_.is_none() || omission.is_stated();
        let omission = || self.omission().filter(counts);
        let decisive = trouble.or(refusal).or_else(omission);
        let mut outcomes = decisive.map_or(Outcomes::OK, |it| it.outcomes);
        if let Some(flag) = refusal.filter(|_| outcomes.intersects(Outcomes::OK)) {
            outcomes = outcomes.without(Outcomes::OK) | flag.outcomes;
        }
        let misfit = decisive.and_then(|it| self.misfit(it));
        outcomes = misfit.unwrap_or(outcomes);
        if !shape.has_end {
            let is_success =
                self.has(|it| it.is_ok() && matches!(it.role, Role::Type | Role::Status));
            if trouble.map_or(is_success, |it| it.outcomes.is_within(Outcomes::REFUSED)) {
                let place = history.place(first_row);
                let what = format!("the end of an operation that has an answer ({place})");
                return Err(self.layout.lacks(&what, "end=NAME"));
            } else if trouble.is_none_or(|it| it.outcomes != Outcomes::FAIL) {
                outcomes = Outcomes::UNKNOWN;
            }
        }
        let is_affirmed = self.has(Signal::affirms);
        let face_value = match outcomes {
            only if only.is_single() => only,
            all if all.intersects(Outcomes::OK) && (trouble.is_none() || is_affirmed) => {
                Outcomes::OK
            }
            all if all.is_within(Outcomes::NO_EFFECT) => Outcomes::FAIL,
            _ if self.has(|it| it.outcomes == Outcomes::FAIL) => Outcomes::FAIL,
            _ => Outcomes::UNKNOWN,
        };
        let is_flag = trouble.is_none() && refusal.is_some_and(|it| !it.is_stated());
        let reason = decisive.filter(|it| face_value == Outcomes::UNKNOWN && !it.is_jepsens_type());
        let mut decision = self.record(history, face_value, is_flag, error.or(reason));
        if outcomes.intersects(Outcomes::OK) {
            decision.content = self.answer(history, condition.is_some_and(|it| it.is_ok()));
        }
        if let Some(signal) = decisive.filter(|_| !outcomes.is_single()) {
            let field = &self.layout.names[signal.field];
            let field = misfit.map_or_else(|| field.clone(), |_| scoped(field, self.operation));
            let value = Cell::of(signal.value).name().into_owned();
            decision.subject = Some(history.add_subject(Subject::Value(field, value, outcomes)));
        }
        let is_vague = |it: Signal| it.source == Source::Generic || outcomes == Outcomes::FAIL;
        decision.basis = match decisive {
            _ if !shape.has_end => Basis::Settled,
            // A field that nobody has named may still say what has failed.
            Some(it) if it.is_bare_failure() && error.is_none() && type_.is_none() => {
                Basis::Unexplained
            }
            _ if decision.subject.is_some() => Basis::Settled,
            None if condition.is_some() || shape.answer == Answer::False => Basis::Settled,
            None if type_.is_some() => Basis::Affirmed,
            _ if type_.is_some() => Basis::Settled,
            // An event's type only says that it is an answer.
            None if is_affirmed || self.has(|it| it.is_stated() && it.role != Role::Type) => {
                Basis::Affirmed
            }
            None => Basis::Assumed,
            Some(it) if is_vague(it) && !it.is_stated() && error.is_none() => Basis::Unexplained,
            Some(_) => Basis::Settled,
        };
        Ok(decision)
    }

    /// The completion for an outcome. A flag that is false is the answer of any operation.
    fn record(
        &self,
        history: &mut History,
        outcome: Outcomes,
        is_flag: bool,
        reason: Option<Signal>,
    ) -> Decision {
        let (values, shape, kind) = (history.values_mut(), self.shape, self.shape.kind);
        let is_refused = outcome.is_within(Outcomes::REFUSED);
        let is_answer = match kind {
            _ if is_flag => is_refused,
            Kind::Read | Kind::Delete => outcome == Outcomes::ABSENT,
            Kind::Lock => outcome == Outcomes::MISMATCH,
            _ => false,
        };
        let type_ = match outcome {
            Outcomes::UNKNOWN => Type::Info,
            _ if is_answer || outcome == Outcomes::OK => Type::Ok,
            _ => Type::Fail,
        };
        // A transaction may have results even if it did not succeed.
        let has_results = shape.has_output && shape.answer == Answer::Data;
        let content = match kind {
            Kind::Read if is_answer => Content::Is(ValueId::NULL),
            _ if is_answer => Content::Is(values.intern(&false.into())),
            _ if self.layout.has_rows && !has_results => Content::Argument,
            _ => Content::Recorded,
        };
        let is_mismatch = outcome == Outcomes::MISMATCH || (is_refused && kind == Kind::Cas);
        let error = match reason {
            _ if type_ == Type::Ok => None,
            _ if is_mismatch => Some("mismatch".into()),
            Some(it) if it.role == Role::Error || it.value.is_string() => {
                Some(Cell::of(it.value).name())
            }
            other => other.map(|it| format!("{} {}", self.layout.names[it.field], it.value).into()),
        };
        Decision {
            type_,
            content,
            error: error.map(|it| values.string(&it)),
            subject: None,
            basis: Basis::Settled,
            is_refused: is_refused || shape.answer == Answer::False,
            refusal: (is_refused && kind == Kind::Other && !is_answer).then_some(outcome),
        }
    }

    /// The answer of an operation that succeeded. `holds` is true if a flag says that its condition held.
    fn answer(&self, history: &mut History, holds: bool) -> Content {
        let (shape, others) = (self.shape, self.usage.functions[usize::from(self.shape.f)]);
        let declared = self.find(|it| it.is_ok() && matches!(it.role, Role::Output | Role::Value));
        if holds && shape.kind != Kind::Read && shape.answer != Answer::Data {
            return Content::Is(history.values_mut().intern(&true.into()));
        } else if matches!(shape.kind, Kind::Read | Kind::Exchange) {
            let answer = declared.map(|it| Cell::of(it.value).name().into_owned());
            history.origin_mut().plain_answers.extend(answer);
        }
        let null = Content::Is(ValueId::NULL);
        match shape.kind {
            // If some reads answer in `output`, all do.
            Kind::Read if others.has_output && !shape.has_output => null,
            Kind::Read | Kind::Exchange => Content::Recorded,
            _ if declared.is_some() || (shape.answer == Answer::Unset && !others.has_answer) => {
                null
            }
            _ => Content::Recorded,
        }
    }
}
