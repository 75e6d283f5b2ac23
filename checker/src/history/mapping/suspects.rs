//! Unknown fields that may tell outcomes.
//!
//! A name proves nothing, so the values decide. A read that returned a written value has succeeded. In a field
//! that tells outcomes, such reads have one value or very few, and any other value may stand for a failure. In a
//! harmless field, such as a host or a request ID, they have all the values or ever new ones.

use std::cell::LazyCell;

use hashbrown::{HashMap, HashSet};

use super::cell::{Cell, truth};
use super::frequencies::most_frequent;
use super::jepsen::may_tell_refusals;
use super::names::{Kind, Word};
use super::odd_answers::without_numbers;
use super::outcomes::Basis;
use super::statements::scoped;
use crate::history::ambiguity::Outcomes;
use crate::history::{History, Subject, ValueId, clock};

/// Words in a name that make a field suspect even if the history is too short to show its use.
const OUTCOME_WORDS: &str = "err error errors errno fail failed failure status state code ok success timeout timed \
    aborted committed acked rejected refused denied dropped cancelled canceled conflict";

/// The most values that stand for a successful read.
const SUCCESSES_MAX: usize = 4;

/// So many operations hardly share a value by chance.
pub(super) const PROOFS_MIN: usize = 4;

/// So many operations are enough to clear most harmless fields.
pub(super) const SAMPLE: usize = 2_000;

#[derive(Clone, Copy)]
pub(super) struct Completion {
    pub(super) row: u32,
    pub(super) argument: ValueId,
    pub(super) kind: Kind,
    pub(super) basis: Basis,
    pub(super) is_refused: bool,
}

/// The operations that show how a success is recorded.
struct Proofs {
    reads: Vec<Completion>,
    /// All other operations that are not known to have failed.
    writes: Vec<Completion>,
    /// Those whose values were read, or else the first.
    seen_writes: Vec<Completion>,
}

impl Proofs {
    fn of(history: &History, completions: &[Completion]) -> Proofs {
        let answer = |it: &Completion| history.value_column()[it.row as usize];
        let is_read = |it: &&Completion| {
            let has_steps = history.row(it.row as usize).f == "txn" && answer(it) != it.argument;
            let only_answers =
                it.kind == Kind::Other && it.argument.is_null() && !answer(it).is_null();
            it.kind == Kind::Read || has_steps || only_answers
        };
        let (mut reads, mut writes): (Vec<Completion>, Vec<_>) =
            completions.iter().partition(is_read);
        let written = |it: &Completion| history.written_value(it.kind, it.argument);
        let written: HashSet<ValueId> = writes.iter().map(written).collect();
        reads.retain(|it| !history.values().is_zero(answer(it)));
        if reads.iter().any(|it| written.contains(&answer(it))) {
            reads.retain(|it| written.contains(&answer(it)));
        }
        let read: HashSet<ValueId> = reads.iter().map(answer).collect();
        writes.retain(|it| it.basis.is_success());
        let mut seen_writes = writes.clone();
        seen_writes.retain(|it| read.contains(&it.argument));
        if seen_writes.is_empty() {
            seen_writes.extend(writes.first());
        }
        Proofs {
            reads,
            writes,
            seen_writes,
        }
    }
}

/// The values that stand for success in a field that may tell outcomes.
struct Successes {
    of_reads: Vec<ValueId>,
    of_writes: Vec<ValueId>,
    /// True if the field clearly behaves like a status. Otherwise it can excuse a violation, but not cause one.
    is_clear: bool,
}

struct Column<'a> {
    history: &'a History,
    completions: &'a [Completion],
    values: Vec<ValueId>,
    is_named: bool,
}

impl Column<'_> {
    fn at(&self, completion: &Completion) -> ValueId {
        self.values[completion.row as usize]
    }

    fn is_blank(&self, value: ValueId) -> bool {
        value.is_null() || self.history.values().json_bytes(value) == Some(b"\"\"")
    }

    fn is_flag(&self, value: ValueId) -> bool {
        truth(&self.history.text(value)).is_some()
    }

    fn usual_outcome(&self, value: ValueId) -> Option<Outcomes> {
        let json = self.history.values().json(value);
        Word::of(&Cell::Text(json.trim_matches('"')))?.outcome()
    }

    /// The values of some operations with their counts, the most frequent first.
    fn counts(&self, completions: &[Completion]) -> Vec<(ValueId, usize)> {
        most_frequent(completions.iter().map(|it| self.at(it)), |it| *it)
    }

    /// True if successful reads have many values, or all that occur.
    fn is_cleared_by(&self, proofs: &Proofs) -> bool {
        let of_reads = self.counts(&proofs.reads);
        let is_success = |it: &Completion| of_reads.iter().any(|read| read.0 == self.at(it));
        of_reads.len() > SUCCESSES_MAX
            || (!self.has_remarks(&of_reads) && self.completions.iter().all(is_success))
    }

    /// True if a field is mostly blank, and has rare values. A failed read may show the value that it expected.
    fn has_remarks(&self, of_reads: &[(ValueId, usize)]) -> bool {
        matches!(of_reads, [usual, .., rare] if self.is_blank(usual.0) && rare.1 < PROOFS_MIN)
    }

    /// True if the field, with so many distinct values, only renames the operation, the client or the request's URL.
    fn is_alias(&self, distinct: usize) -> bool {
        let history = self.history;
        let renames = |subject: &dyn Fn(usize) -> (usize, ValueId)| {
            let mut values = HashMap::new();
            let is_constant = self.completions.iter().all(|it| {
                let known = values.entry(subject(it.row as usize));
                *known.or_insert(self.at(it)) == self.at(it)
            });
            is_constant && values.len() == distinct
        };
        let function = |row| (history.function_of(row), ValueId::NULL);
        let client = |row: usize| (history.process_column()[row] as usize, ValueId::NULL);
        let request = |row| (history.function_of(row), history.key_column()[row]);
        let uses = self.completions.len() / distinct;
        // Of two clients, one may always fail.
        renames(&function)
            || (distinct > 2 && uses > 1 && renames(&client))
            || (uses >= PROOFS_MIN && renames(&request))
    }

    /// None if the field is harmless.
    fn successes(&self, proofs: &Proofs) -> Option<Successes> {
        let (all, mut of_reads) = (self.counts(self.completions), self.counts(&proofs.reads));
        let blank = all.iter().map(|it| it.0).find(|it| self.is_blank(*it));
        let says_ok = |it: &(ValueId, usize)| self.usual_outcome(it.0) == Some(Outcomes::OK);
        let is_suggested = self.is_named || of_reads.iter().any(says_ok);
        let most_usual = |counts: &[(ValueId, usize)], is_clear: bool| {
            let usual: Vec<ValueId> = counts.iter().map(|it| it.0).take(SUCCESSES_MAX).collect();
            Successes {
                of_writes: usual.clone(),
                of_reads: usual,
                is_clear,
            }
        };
        if self.has_remarks(&of_reads) {
            of_reads.retain(|it| self.is_blank(it.0) || it.1 >= PROOFS_MIN);
            return Some(most_usual(&of_reads, is_suggested));
        }
        let has_flags = all
            .iter()
            .all(|it| self.is_blank(it.0) || self.is_flag(it.0));
        let is_label = blank.is_none() && !has_flags && (all[0].1 == 1 || self.is_alias(all.len()));
        let is_varied = of_reads.len() > SUCCESSES_MAX
            || (of_reads.len() > 1 && of_reads.iter().any(|it| it.1 < PROOFS_MIN));
        let is_fraction = self.history.values().value(all[0].0).is_f64();
        if all.len() <= 1 || is_fraction || ((is_label || is_varied) && !is_suggested) {
            return None;
        }
        if of_reads.is_empty() {
            // Without reads, the first operation is the most likely to have succeeded.
            let first = self.at(&self.completions[0]);
            let (usual, count) = all[0];
            let has_majority = 2 * count >= self.completions.len();
            let stands_out = usual == first && 2 * count >= 3 * all[1].1 && count >= PROOFS_MIN;
            let first = (has_majority || stands_out || is_suggested).then_some(first);
            of_reads.push((blank.or(first)?, 0));
        }
        let mut successes = most_usual(&of_reads, is_suggested);
        if let [only] = successes.of_reads[..] {
            let shared = proofs
                .writes
                .iter()
                .filter(|it| self.at(it) == only)
                .count();
            let are_enough = proofs.reads.len() > 1 && proofs.reads.len() + shared >= PROOFS_MIN;
            successes.is_clear |= shared > 0 && (self.is_blank(only) || are_enough);
        }
        let seen = self.counts(&proofs.seen_writes);
        if seen.is_empty() || seen.iter().any(|it| successes.of_reads.contains(&it.0)) {
            // A flag may be left out of the writes that failed, and of all reads.
            if seen.first().is_some_and(|it| self.is_flag(it.0)) {
                successes.of_writes.retain(|it| !self.is_blank(*it));
            }
        } else if successes.is_clear || proofs.reads.is_empty() {
            successes.of_writes.retain(|it| !self.is_blank(*it));
        } else {
            // Writes have a vocabulary of their own, unless these are sizes or versions.
            let (usual, count) = seen[0];
            let is_number = usual.small_integer().is_some() && !has_flags;
            let is_unique = all.iter().all(|it| it.1 == 1 || self.is_blank(it.0));
            if 2 * count < proofs.seen_writes.len() || (is_number && is_unique) {
                return None;
            }
            successes.of_writes.push(usual);
            successes.is_clear = count >= PROOFS_MIN && 4 * count >= 3 * proofs.seen_writes.len();
        }
        Some(successes)
    }

    /// The values that may overrule a status of success, as a code in the body of an HTTP reply does.
    fn codes(&self, proofs: &Proofs, successes: &Successes) -> HashSet<ValueId> {
        let is_odd =
            |it: &Completion| it.kind == Kind::Read && !successes.of_reads.contains(&self.at(it));
        let is_status = self.is_named || self.completions.iter().any(is_odd);
        // A field that only some writes have is asked about as their option.
        let is_option = !is_status && self.history.values().is_zero(successes.of_reads[0]);
        if !successes.is_clear || is_option {
            return HashSet::new();
        }
        let mut codes: HashSet<ValueId> = self.completions.iter().map(|it| self.at(it)).collect();
        for (value, count) in self.counts(&proofs.seen_writes) {
            if !is_status && count >= PROOFS_MIN {
                codes.remove(&value);
            }
        }
        codes
    }

    /// The operations with another value than successes have, each with the outcomes that it may stand for.
    fn possible_failures(&self, proofs: &Proofs) -> Option<Vec<(Completion, Outcomes)>> {
        let successes = self.successes(proofs)?;
        let codes = self.codes(proofs, &successes);
        let open = |it: &Completion| Some((*it, self.outcomes(it, &successes, &codes)?));
        Some(self.completions.iter().filter_map(open).collect())
    }

    /// The outcomes that an operation may have because of this field. None if it changes nothing.
    fn outcomes(
        &self,
        completion: &Completion,
        successes: &Successes,
        codes: &HashSet<ValueId>,
    ) -> Option<Outcomes> {
        let value = self.at(completion);
        let usual = match completion.kind {
            Kind::Read => &successes.of_reads,
            _ => &successes.of_writes,
        };
        if usual.contains(&value) {
            return None;
        }
        let is_blank = self.is_blank(value);
        let is_false = !is_blank && self.history.values().is_zero(value);
        let is_conditional = completion.kind.is_conditional();
        match (completion.basis, self.usual_outcome(value)) {
            (Basis::Settled, _) | (_, Some(Outcomes::OK)) => None,
            (Basis::Unexplained, word) => {
                let outcomes = word.unwrap_or(Outcomes::NOT_OK) | Outcomes::FAIL;
                (!is_blank && successes.is_clear && !outcomes.is_single()).then_some(outcomes)
            }
            (_, Some(outcome)) => Some(outcome | Outcomes::OK),
            (Basis::Affirmed, _) if !is_conditional && (is_blank || !codes.contains(&value)) => {
                (is_false && completion.kind != Kind::Read)
                    .then_some(Outcomes::OK | Outcomes::UNKNOWN)
            }
            _ if (successes.is_clear && !is_blank) || (is_conditional && is_false) => {
                Some(Outcomes::ANY)
            }
            _ => Some(Outcomes::OK | Outcomes::UNKNOWN),
        }
    }

    /// The conditional operations that lack a field which successes have. That may be the only sign of a refusal, as encoders
    /// leave out `false`, and a refusal has no new version. A field that reads lack at random is no such sign.
    fn possible_refusals(&self, proofs: &Proofs) -> Vec<(Completion, Outcomes)> {
        let is_blank = |it: &Completion| self.is_blank(self.at(it));
        let blank_reads = proofs.reads.iter().filter(|it| is_blank(it)).count();
        if (1..proofs.reads.len()).contains(&blank_reads) {
            return Vec::new();
        }
        let is_in_all_successes = blank_reads == 0
            && !proofs.reads.is_empty()
            && !proofs.seen_writes.iter().all(is_blank);
        let function = |it: &Completion| self.history.function_of(it.row as usize);
        let mut have_field = vec![is_in_all_successes; self.history.functions().len()];
        let mut outcomes = vec![Outcomes::ANY; have_field.len()];
        let (all, mut lacking) = (self.completions.iter(), Vec::<&Completion>::new());
        for it in all.filter(|it| it.kind.is_conditional()) {
            let answer = self.history.value_column()[it.row as usize];
            let is_unanswered =
                it.basis.is_success() && (answer.is_null() || answer == it.argument);
            // A file that shows refusals in another way does not need this field for them.
            if it.is_refused {
                outcomes[function(it)] = Outcomes::OK | Outcomes::UNKNOWN;
            }
            have_field[function(it)] |= is_unanswered && !is_blank(it);
            lacking.extend((is_unanswered && is_blank(it)).then_some(it));
        }
        let lacking = lacking.into_iter().filter(|it| have_field[function(it)]);
        lacking.map(|it| (*it, outcomes[function(it)])).collect()
    }

    /// The operations that a field of free text describes with a usual word for a failure.
    fn described_failures(&self, proofs: &Proofs) -> Vec<(Completion, Outcomes)> {
        let mut known = vec![None; self.history.values().len()];
        let mut failure = |it: &Completion| {
            // Small integers are beyond the list.
            let known = known.get_mut(self.at(it).raw() as usize)?;
            let outcome = known.get_or_insert_with(|| self.usual_outcome(self.at(it)));
            outcome.filter(|it| *it != Outcomes::OK)
        };
        if 2 * proofs.reads.iter().filter_map(&mut failure).count() > proofs.reads.len() {
            return Vec::new();
        }
        let assumed = self
            .completions
            .iter()
            .filter(|it| it.basis == Basis::Assumed);
        let open = |it: &Completion| Some((*it, failure(it)? | Outcomes::OK));
        assumed.filter_map(open).collect()
    }
}

pub(crate) fn is_named_like_a_key(field: &str) -> bool {
    const WORDS: &str = "key account register reg object obj resource variable var item row doc document entity \
        path file lock mutex queue topic stream slot cell counter bucket table partition shard";
    clock::has_word(field, WORDS)
}

/// Replaces each message by the first that differs from it only in its numbers. An ID would make every value unique.
fn by_wording(history: &History, mut column: Vec<ValueId>) -> Vec<ValueId> {
    let text = |value: ValueId| {
        let json = str::from_utf8(history.values().json_bytes(value)?).ok()?;
        (json.starts_with('"') && json.contains([' ', '='])).then_some(json)
    };
    let sample: HashSet<ValueId> = column.iter().take(SAMPLE).copied().collect();
    let is_varied = sample.len() > SUCCESSES_MAX || 2 * sample.len() >= column.len();
    if !is_varied || sample.iter().any(|it| text(*it).is_none() && !it.is_null()) {
        return column;
    }
    let mut firsts = HashMap::new();
    for same in column.chunk_by_mut(|one, other| one == other) {
        if let Some(text) = text(same[0]) {
            same.fill(*firsts.entry(without_numbers(text)).or_insert(same[0]));
        }
    }
    column
}

/// The unknown fields that need a look at their values. Jepsen's types leave only refusals open.
pub(super) fn fields(history: &History) -> impl Iterator<Item = &str> {
    let fields = history.unexplained_fields();
    fields.filter(|it| history.origin().is_free_form || may_tell_refusals(history, it))
}

/// The values of unknown fields that may tell outcomes, each with its rows.
pub(super) fn find(history: &History, completions: &[Completion]) -> Vec<(Subject, Vec<u32>)> {
    let sample = Proofs::of(history, &completions[..completions.len().min(SAMPLE)]);
    let proofs = LazyCell::new(|| Proofs::of(history, completions));
    let mut subjects: Vec<(Subject, Vec<u32>)> = Vec::new();
    for field in fields(history) {
        let column = Column {
            history,
            completions,
            values: by_wording(history, history.ignored_column(field)),
            is_named: clock::has_word(field, OUTCOME_WORDS),
        };
        let mut open = column.described_failures(&sample);
        if !column.is_cleared_by(&sample) {
            open.extend(column.possible_failures(&proofs).unwrap_or_default());
        }
        open.extend(column.possible_refusals(&sample));
        let mut numbers = HashMap::new();
        for (it, outcomes) in open {
            let (f, value) = (history.row(it.row as usize).f, column.at(&it));
            // Other operations may lack the field for another reason.
            let scope = (it.kind.is_conditional() && value.is_null()).then_some(f);
            let number = numbers.entry((scope, value, outcomes)).or_insert_with(|| {
                let field = scope.map_or_else(|| field.to_owned(), |f| scoped(field, f));
                let subject = Subject::Value(field, history.text(value), outcomes);
                subjects.push((subject, Vec::new()));
                subjects.len() - 1
            });
            subjects[*number].1.push(it.row);
        }
    }
    subjects
}
