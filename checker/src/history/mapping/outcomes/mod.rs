//! Gives each operation its outcome, or an open question if its record allows several.

mod omissions;

use hashbrown::HashSet;
use serde_json::Value;
use smallvec::SmallVec;

use super::cell::Cell;
use super::endings::{Answer, Ending, Endings, Shape};
use super::layout::Layout;
use super::names::{Kind, Role, is_one_of, is_usual_error};
use super::signals::{Signal, Source};
use super::statements::scoped;
use crate::history::ambiguity::Outcomes;
use crate::history::{History, Subject, Type, Unexpected, ValueId};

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

/// The value of a completion.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    Recorded,
    Argument,
    Is(ValueId),
}

/// What becomes of the completions with one ending. If it has a question, this is their face value.
pub(super) struct Decision {
    type_: Type,
    content: Content,
    error: Option<ValueId>,
    question: Option<u32>,
    pub(super) basis: Basis,
    /// True if the record itself says that the operation found no value, or that its condition did not hold.
    pub(super) is_refused: bool,
    /// `absent` or `mismatch`, if the operation has no condition that would explain it.
    pub(super) refusal: Option<Outcomes>,
}

/// How the whole file uses its fields.
struct Usage<'a> {
    layout: &'a Layout,
    kinds: &'a [Kind],
    /// Pairs of a function and a field that says that one of its operations succeeded.
    affirmed: HashSet<(u16, usize)>,
    /// The fields that may say that a write has succeeded, also by a value that has no meaning yet.
    receipts: HashSet<usize>,
    /// Flags that are false where that has no meaning, and errors that are empty beside an answer.
    fillers: HashSet<usize>,
    /// The sentinels that reads return when nothing went wrong.
    sentinels: Vec<Value>,
    /// By function: true if some answer is not zero.
    has_answer: Vec<bool>,
    /// By function: true if some answer is in the field `output`.
    has_output: Vec<bool>,
    /// True if some record has no error at all, not even an empty one.
    has_null_error: bool,
    /// True if some operation other than a read answers with a version.
    has_new_versions: bool,
    /// By function: true if some record says that its condition did not hold.
    has_mismatch: Vec<bool>,
}

/// Decides each ending.
pub(super) fn decide(
    history: &mut History,
    endings: &Endings,
    layout: &Layout,
    kinds: &[Kind],
) -> Result<Vec<Decision>, Unexpected> {
    let all: Vec<Signals> = endings
        .distinct
        .iter()
        .map(|it| signals(it, &history.functions()[usize::from(it.shape.f)], layout))
        .collect();
    let usage = Usage::of(layout, kinds, endings.distinct.iter().zip(&all));
    usage.require_answers()?;
    let origin = history.origin_mut();
    origin.is_free_form = !all.iter().all(|it| it.iter().any(Signal::is_jepsens_type));
    origin.answer_fields = Some([true, false].map(|of_reads| usage.answer_field(of_reads)));
    let pairs = endings.distinct.iter().zip(all);
    pairs
        .map(|(ending, signals)| usage.decide(history, ending, signals))
        .collect()
}

/// Writes the decisions into the history. Returns the rows with open questions, and the numbers of these.
pub(super) fn apply(
    history: &mut History,
    endings: &Endings,
    decisions: &[Decision],
) -> Vec<(u32, u32)> {
    let mut open = Vec::new();
    let is_plain = |it: &Decision| {
        it.type_ == Type::Ok && it.content == Content::Recorded && it.question.is_none()
    };
    if decisions.iter().all(is_plain) {
        return open;
    }
    for &(row, ending) in &endings.rows {
        let decision = &decisions[ending as usize];
        if is_plain(decision) {
            continue;
        }
        open.extend(decision.question.map(|it| (row, it)));
        let row = row as usize;
        history.set_type(row, decision.type_);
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

/// The least precise signal comes first.
fn signals<'a>(ending: &'a Ending, operation: &str, layout: &Layout) -> Signals<'a> {
    let values = ending.signals.iter();
    let mut signals: Signals = values
        .filter_map(|(field, value)| Signal::new(layout, operation, *field, value))
        .collect();
    signals.sort_by_key(Signal::precision);
    signals
}

impl<'a> Usage<'a> {
    fn of<'s, 'v: 's>(
        layout: &'a Layout,
        kinds: &'a [Kind],
        endings: impl Iterator<Item = (&'v Ending, &'s Signals<'v>)>,
    ) -> Self {
        let mut usage = Usage {
            layout,
            kinds,
            affirmed: HashSet::new(),
            receipts: HashSet::new(),
            fillers: HashSet::new(),
            sentinels: Vec::new(),
            has_answer: vec![false; kinds.len()],
            has_output: vec![false; kinds.len()],
            has_null_error: false,
            has_new_versions: false,
            has_mismatch: vec![false; kinds.len()],
        };
        for (Ending { shape, .. }, signals) in endings {
            let f = usize::from(shape.f);
            for signal in signals {
                let is_alone = || signals.iter().all(|it| it.is_ok() || it.is_sentinel());
                if signal.is_sentinel()
                    && signal.source == Source::Stated
                    && is_alone()
                    && !usage.sentinels.contains(signal.value)
                {
                    usage.sentinels.push(signal.value.clone());
                }
                if signal.is_ok() {
                    usage.affirmed.insert((shape.f, signal.field));
                }
                if signal.outcomes.intersects(Outcomes::OK) && kinds[f] != Kind::Read {
                    usage.receipts.insert(signal.field);
                }
                let is_meaningless = usage.has_read(*shape)
                    || (signal.role == Role::Found && kinds[f] == Kind::Other);
                if is_meaningless && Cell::of(signal.value).is_zero() {
                    usage.fillers.insert(signal.field);
                }
            }
            usage.has_mismatch[f] |= shape.answer == Answer::False
                || signals.iter().any(|it| it.outcomes == Outcomes::MISMATCH);
            let may_be_ok =
                |it: &Signal| it.outcomes.intersects(Outcomes::OK) || usage.is_condition(it);
            if shape.has_end && signals.iter().all(may_be_ok) {
                usage.has_answer[f] |= matches!(shape.answer, Answer::Data | Answer::False);
                usage.has_output[f] |= shape.has_output;
                usage.has_new_versions |= shape.has_version && kinds[f] != Kind::Read;
                usage.has_null_error |= signals.iter().all(|it| it.role != Role::Error);
            }
        }
        usage
    }

    fn kind(&self, shape: Shape) -> Kind {
        self.kinds[usize::from(shape.f)]
    }

    fn has_read(&self, shape: Shape) -> bool {
        self.kind(shape) == Kind::Read && shape.answer == Answer::Data
    }

    /// True for a flag that only counts if the operation was answered.
    fn is_condition(&self, signal: &Signal) -> bool {
        let is_flag = matches!(signal.role, Role::Applied | Role::Found)
            || (signal.role == Role::Ok && self.layout.is_nested);
        is_flag && Cell::of(signal.value).boolean().is_some()
    }

    fn answer_field(&self, of_reads: bool) -> String {
        let mut functions = self.kinds.iter().zip(&self.has_output);
        let has_output = functions.any(|(kind, has)| *has && (*kind == Kind::Read) == of_reads);
        let role = if has_output {
            Role::Output
        } else {
            Role::Value
        };
        self.layout.field(role).unwrap_or(role.name()).to_owned()
    }

    fn require_answers(&self) -> Result<(), Unexpected> {
        let has_flag = |f| {
            let mut fields = self.affirmed.iter().filter(|it| it.0 == f);
            fields.any(|it| matches!(self.layout.roles[it.1], Some(Role::Applied | Role::Ok)))
        };
        let mut functions = self.kinds.iter().zip(0..);
        if self.layout.has_rows
            && self.layout.field(Role::Output).is_none()
            && functions.any(|(kind, f)| *kind == Kind::Exchange && !has_flag(f))
        {
            let what = "the answers of operations that also have an argument";
            return Err(self.layout.lacks(what, "output=NAME"));
        }
        Ok(())
    }

    /// The sign of trouble that decides the outcome, with all outcomes that the record allows.
    fn trouble<'v>(&self, shape: Shape, signals: &[Signal<'v>]) -> Option<Signal<'v>> {
        let mut troubles = signals
            .iter()
            .filter(|it| !it.is_ok() && !self.is_condition(it));
        // Such an answer does not explain the trouble that another field reports.
        let is_blank = |it: &Signal| {
            it.is_sentinel()
                && (self.sentinels.contains(it.value)
                    || it.value.as_i64().is_some_and(|it| it <= 0))
        };
        let telling = troubles.clone().copied().filter(|it| !is_blank(it));
        let mut trouble = telling
            .reduce(Signal::refined_by)
            .or_else(|| troubles.clone().next().copied())?;
        if trouble.source != Source::Usual {
            return Some(trouble);
        }
        let is_answer = trouble.outcomes.is_within(Outcomes::REFUSED) && !self.has_read(shape);
        // `"timeout": 1` may be a time limit.
        let may_be_limit = *trouble.value == 1
            && is_one_of(&self.layout.names[trouble.field], "timeout")
            && !self.layout.mapping.has_by_flag(Role::Unknown)
            && self.affirmed.iter().all(|it| it.1 != trouble.field);
        if (may_be_limit && troubles.clone().count() == 1)
            || (!is_answer && signals.iter().any(Signal::affirms))
        {
            trouble.outcomes = trouble.outcomes | Outcomes::OK;
        } else if troubles.all(|it| it.field == trouble.field || it.source == Source::Generic)
            && matches!(trouble.role, Role::Status | Role::Error)
            && trouble.value.as_str().is_some_and(is_usual_error)
        {
            trouble.outcomes = Outcomes::UNKNOWN;
        }
        if trouble.outcomes == Outcomes::ABSENT && self.kind(shape) == Kind::Cas {
            trouble.outcomes = Outcomes::FAIL | Outcomes::MISMATCH;
        }
        Some(trouble)
    }

    /// The flag that says whether the operation found a value, or whether its condition held.
    fn condition<'v>(&self, shape: Shape, signals: &[Signal<'v>]) -> Option<Signal<'v>> {
        let kind = self.kind(shape);
        let find = |role| {
            signals
                .iter()
                .find(|it| it.role == role && self.is_condition(it))
        };
        let found = find(Role::Found).filter(|_| matches!(kind, Kind::Read | Kind::Delete));
        let Some(&(mut flag)) = found.or(find(Role::Applied)).or(find(Role::Ok)) else {
            // A `cas` that has found nothing succeeds only if it expects nothing.
            let is_used = |it: &&Signal| {
                kind == Kind::Cas && !it.is_ok() && self.affirmed.contains(&(shape.f, it.field))
            };
            let flag = *find(Role::Found).filter(is_used)?;
            let outcomes = if flag.is_stated() {
                flag.outcomes
            } else {
                Outcomes::OK | Outcomes::MISMATCH
            };
            return Some(Signal { outcomes, ..flag });
        };
        if flag.is_ok() {
            let is_answer =
                (flag.role != Role::Ok || kind.is_conditional()) && !Cell::of(flag.value).is_zero();
            return is_answer.then_some(flag);
        }
        if kind.is_conditional() {
            if !flag.is_stated() {
                flag.outcomes = Outcomes::MISMATCH;
            }
            return Some(flag);
        }
        let found_nothing = kind == Kind::Read && flag.role == Role::Found && !self.has_read(shape);
        if found_nothing || self.affirmed.contains(&(shape.f, flag.field)) {
            return Some(flag);
        }
        if flag.role == Role::Ok || self.fillers.contains(&flag.field) {
            return None;
        }
        if !flag.is_stated() {
            flag.outcomes = flag.outcomes | Outcomes::OK;
        }
        Some(flag)
    }

    /// A value such as a count of rows means something else in each operation. If its meaning does not fit this one, returns
    /// the name under which the mapping can say more, and the possible outcomes.
    fn misfit(
        &self,
        history: &History,
        shape: Shape,
        signal: &Signal,
    ) -> Option<(String, Outcomes)> {
        let outcomes = match (signal.outcomes, self.kind(shape)) {
            // Other operations leave such a field empty too.
            (Outcomes::ANY, _)
                if signal.value.is_null()
                    && matches!(signal.role, Role::Outcome | Role::Output) =>
            {
                Outcomes::ANY
            }
            // A write's 404 may be about its key, or about its table.
            (Outcomes::ABSENT, Kind::Other)
                if matches!(
                    signal.role,
                    Role::Status | Role::Error | Role::Type | Role::Output
                ) =>
            {
                Outcomes::ABSENT | Outcomes::FAIL
            }
            _ if !signal.is_stated() => return None,
            (Outcomes::MISMATCH, Kind::Read | Kind::Delete) => Outcomes::ABSENT | Outcomes::FAIL,
            // An upsert finds no value, and writes one.
            (Outcomes::ABSENT | Outcomes::MISMATCH, Kind::Other)
                if signal.role == Role::Outcome =>
            {
                Outcomes::OK | Outcomes::FAIL | signal.outcomes.without(Outcomes::MISMATCH)
            }
            _ => return None,
        };
        let (field, operation) = (
            &self.layout.names[signal.field],
            &history.functions()[usize::from(shape.f)],
        );
        let own = self
            .layout
            .mapping
            .scoped_entry(field, operation, &Cell::of(signal.value));
        own.is_none().then(|| (scoped(field, operation), outcomes))
    }

    fn decide(
        &self,
        history: &mut History,
        ending: &Ending,
        mut signals: Signals,
    ) -> Result<Decision, Unexpected> {
        let shape = ending.shape;
        let error = signals
            .iter()
            .rfind(|it| it.role == Role::Error && !it.is_ok())
            .copied();
        let type_ = signals.iter().find(|it| it.is_jepsens_type()).copied();
        if let Some(type_) = type_ {
            // Jepsen's errors are only remarks.
            signals.retain(|it| {
                it.is_stated()
                    || matches!(it.role, Role::Type | Role::Unknown)
                    || (type_.is_ok() && !matches!(it.role, Role::Error | Role::Output))
            });
        }
        let trouble = self.trouble(shape, &signals);
        let condition = self.condition(shape, &signals);
        let refusal = condition.filter(|it| !it.is_ok());
        let operation = &history.functions()[usize::from(shape.f)];
        let omission = || {
            self.omission(shape, operation, &signals)
                .filter(|it| type_.is_none() || it.is_stated())
        };
        let decisive = trouble.or(refusal).or_else(omission);
        let mut outcomes = decisive.map_or(Outcomes::OK, |it| it.outcomes);
        if let Some(flag) = refusal.filter(|_| outcomes.intersects(Outcomes::OK)) {
            outcomes = outcomes.without(Outcomes::OK) | flag.outcomes;
        }
        let unfit = decisive.and_then(|it| self.misfit(history, shape, &it));
        outcomes = unfit.as_ref().map_or(outcomes, |it| it.1);
        let is_affirmed = signals.iter().any(Signal::affirms);
        if !shape.has_end {
            let claims_success = signals
                .iter()
                .any(|it| it.is_ok() && matches!(it.role, Role::Type | Role::Status));
            if trouble.map_or(claims_success, |it| {
                it.outcomes.is_within(Outcomes::REFUSED)
            }) {
                let place = history.place(ending.first_row);
                let what = format!("the end of an operation that has an answer ({place})");
                return Err(self.layout.lacks(&what, "end=NAME"));
            }
            if trouble.is_none_or(|it| it.outcomes != Outcomes::FAIL) {
                outcomes = Outcomes::UNKNOWN;
            }
        }
        let face_value = if outcomes.is_single() {
            outcomes
        } else if outcomes.intersects(Outcomes::OK) && (trouble.is_none() || is_affirmed) {
            Outcomes::OK
        } else if outcomes.is_within(Outcomes::NO_EFFECT)
            || signals.iter().any(|it| it.outcomes == Outcomes::FAIL)
        {
            Outcomes::FAIL
        } else {
            Outcomes::UNKNOWN
        };
        let is_flag = trouble.is_none() && refusal.is_some_and(|it| !it.is_stated());
        let reason = error
            .or(decisive.filter(|it| face_value == Outcomes::UNKNOWN && !it.is_jepsens_type()));
        let mut decision = self.record(history, shape, (face_value, is_flag), reason);
        if outcomes.intersects(Outcomes::OK) {
            let holds = condition.is_some_and(|it| it.is_ok());
            decision.content = self.answer(history, shape, &signals, holds);
        }
        if let Some(signal) = decisive.filter(|_| !outcomes.is_single()) {
            let field = unfit.map_or_else(|| self.layout.names[signal.field].clone(), |it| it.0);
            let value = Cell::of(signal.value).name().into_owned();
            decision.question = Some(history.add_subject(Subject::Value(field, value, outcomes)));
        }
        decision.basis = match decisive {
            _ if type_.is_some() || !shape.has_end || decision.question.is_some() => Basis::Settled,
            None if condition.is_some() || shape.answer == Answer::False => Basis::Settled,
            // An event's type only says that it is an answer.
            None if is_affirmed
                || signals
                    .iter()
                    .any(|it| it.is_stated() && it.role != Role::Type) =>
            {
                Basis::Affirmed
            }
            None => Basis::Assumed,
            Some(it) if it.is_stated() || error.is_some() => Basis::Settled,
            Some(it) if it.source == Source::Generic || outcomes == Outcomes::FAIL => {
                Basis::Unexplained
            }
            Some(_) => Basis::Settled,
        };
        Ok(decision)
    }

    /// The completion for an outcome. A flag that is false is the answer of any operation.
    fn record(
        &self,
        history: &mut History,
        shape: Shape,
        (outcome, is_flag): (Outcomes, bool),
        reason: Option<Signal>,
    ) -> Decision {
        let values = history.values_mut();
        let kind = self.kind(shape);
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
        let error = match reason {
            _ if type_ == Type::Ok => None,
            _ if outcome == Outcomes::MISMATCH || (is_refused && kind == Kind::Cas) => {
                Some(values.string("mismatch"))
            }
            Some(it) if it.role == Role::Error || it.value.is_string() => {
                Some(values.string(&Cell::of(it.value).name()))
            }
            Some(it) => {
                Some(values.string(&format!("{} {}", self.layout.names[it.field], it.value)))
            }
            None => None,
        };
        Decision {
            type_,
            content,
            error,
            question: None,
            basis: Basis::Settled,
            is_refused: is_refused || shape.answer == Answer::False,
            refusal: (is_refused && kind == Kind::Other && !is_answer).then_some(outcome),
        }
    }

    /// The answer of an operation that succeeded. `holds` is true if a flag says that its condition held.
    fn answer(
        &self,
        history: &mut History,
        shape: Shape,
        signals: &[Signal],
        holds: bool,
    ) -> Content {
        let f = usize::from(shape.f);
        let kind = self.kind(shape);
        let declared = signals
            .iter()
            .find(|it| it.is_ok() && matches!(it.role, Role::Output | Role::Value));
        if holds && kind != Kind::Read && shape.answer != Answer::Data {
            return Content::Is(history.values_mut().intern(&true.into()));
        }
        let is_null = if matches!(kind, Kind::Read | Kind::Exchange) {
            let answer = declared.map(|it| Cell::of(it.value).name().into_owned());
            history.origin_mut().plain_answers.extend(answer);
            // If some reads answer in `output`, all do.
            kind == Kind::Read && self.has_output[f] && !shape.has_output
        } else {
            declared.is_some() || (shape.answer == Answer::Unset && !self.has_answer[f])
        };
        if is_null {
            Content::Is(ValueId::NULL)
        } else {
            Content::Recorded
        }
    }
}
