//! Answers of an unexpected shape, which may be the test's words for an error or for "no value".
//!
//! A read's answer is odd if nobody wrote it and it does not look like what was written. A write's answer is
//! odd if it is no acknowledgement and other writes answer differently.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::accesses::{kinds, writes, written_value, written_values};
use super::cell::Cell;
use super::names::{Kind, Word, is_one_of};
use crate::history::ambiguity::{Outcomes, Question};
use crate::history::entry::{Entry, entries};
use crate::history::{History, ValueId, name};

const PLAIN_WRITES: &str = "write put set";

/// The completions with odd answers, each with its question.
pub(crate) fn odd_answers(history: &History) -> Vec<(usize, Question)> {
    odd_answers_besides(history, &|_| false)
}

/// The same, if the arguments of some operations may be placeholders, and not values that were written.
pub(crate) fn odd_answers_besides(
    history: &History,
    is_unclear: &dyn Fn(&str) -> bool,
) -> Vec<(usize, Question)> {
    let origin = history.origin();
    let unclear: Vec<bool> = history.functions().iter().map(|f| is_unclear(f)).collect();
    if !origin.is_free_form || !(unclear.contains(&true) || may_have_any(history)) {
        return Vec::new();
    }
    let kinds = kinds(history);
    let kind = |entry: &Entry| kinds[history.function_of(entry.invoked as usize)];
    let entries = entries(history).unwrap_or_default();
    let mut written = HashSet::new();
    for entry in entries
        .iter()
        .filter(|it| kind(it) != Kind::Read && !unclear[history.function_of(it.invoked as usize)])
    {
        written.insert(written_value(history, kind(entry), entry.argument));
    }
    let looks = LazyCell::new(|| Looks::of(history, &written));
    let sentinels = LazyCell::new(|| sentinels(history, &entries, &kinds, &written));
    let mut forms = HashMap::new();
    let mut odd = Vec::new();
    for entry in entries
        .iter()
        .filter(|it| !it.answer.is_null() && !written.contains(&it.answer))
    {
        let is_read = kind(entry) == Kind::Read;
        let is_list = history
            .values()
            .json_bytes(entry.answer)
            .is_some_and(|it| it.starts_with(b"["));
        if is_list || kind(entry) == Kind::Exchange {
            continue;
        }
        let answer = history.values().value(entry.answer);
        let outcomes = if is_read {
            let of_sentinel = || {
                sentinels
                    .contains(&entry.answer)
                    .then_some(Outcomes::OK | Outcomes::ABSENT)
            };
            looks.doubt(&answer).or_else(of_sentinel)
        } else {
            forms
                .entry(entry.f)
                .or_insert_with(|| Forms::of(history, &entries, entry.f))
                .doubt(&answer)
        };
        let Some(outcomes) = outcomes else { continue };
        let value = name(answer);
        if !origin.plain_answers.contains(&value) {
            let fields = origin.answer_fields.as_ref();
            let field = fields
                .map_or("value", |it| &it[usize::from(!is_read)])
                .to_owned();
            odd.push((
                entry.ended as usize,
                Question {
                    field,
                    value,
                    outcomes,
                },
            ));
        }
    }
    odd
}

/// The invocations of `cas` that expect what nobody wrote, and what would be an odd answer of a read.
pub(crate) fn odd_conditions(history: &History) -> Vec<usize> {
    if history.functions().iter().all(|f| Kind::of(f) != Kind::Cas) {
        return Vec::new();
    }
    // Most conditions have a positive number, which spares parsing them.
    let is_odd_pair = |json: &[u8]| {
        let mut expected = json.iter().take_while(|it| **it != b',');
        json.starts_with(b"[")
            && (json.starts_with(b"[-")
                || !(json.starts_with(b"[null") || expected.any(|it| matches!(it, b'1'..=b'9'))))
    };
    if !history.values().all_stored().any(is_odd_pair) {
        return Vec::new();
    }
    let may_be_odd = |argument: ValueId| {
        history
            .values()
            .json_bytes(argument)
            .is_some_and(is_odd_pair)
    };
    let written = LazyCell::new(|| written_values(history));
    let looks = LazyCell::new(|| Looks::of(history, &written));
    let is_odd = |argument: ValueId| {
        history
            .values()
            .pair(argument)
            .is_some_and(|[expected, _]| {
                !history
                    .values()
                    .find(&expected)
                    .is_some_and(|it| written.contains(&it))
                    && looks.doubt(&expected).is_some()
                    && !history.origin().plain_answers.contains(&name(expected))
            })
    };
    writes(history)
        .filter(|it| it.kind == Kind::Cas && may_be_odd(it.value) && is_odd(it.value))
        .map(|it| it.row)
        .collect()
}

/// Numbers such as 9999 that may stand for "no value": they have more digits than any that was written, and were read from a key
/// that may have had no value.
fn sentinels(
    history: &History,
    entries: &[Entry],
    kinds: &[Kind],
    written: &HashSet<ValueId>,
) -> HashSet<ValueId> {
    if !history
        .functions()
        .iter()
        .any(|f| is_one_of(f, PLAIN_WRITES))
    {
        return HashSet::new();
    }
    let digits = |value: ValueId| history.values().value(value).as_u64()?.checked_ilog10();
    let longest = written.iter().filter_map(|it| digits(*it)).max();
    // For each key, the row from which it certainly has a value.
    let mut filled: HashMap<ValueId, u32> = HashMap::new();
    let (mut found, has_deletes) = (HashSet::new(), kinds.contains(&Kind::Delete));
    for entry in entries {
        let filled = filled.entry(entry.key).or_insert(u32::MAX);
        match kinds[history.function_of(entry.invoked as usize)] {
            Kind::Other if !has_deletes => *filled = entry.ended.min(*filled),
            Kind::Read if entry.invoked < *filled && digits(entry.answer) > longest => {
                found.insert(entry.answer);
            }
            _ => {}
        }
    }
    found
}

/// False if each answer is null, an ordinary number, or the argument of an earlier op. This needs no pairs.
fn may_have_any(history: &History) -> bool {
    let mut is_argument = vec![false; history.values().len()];
    let (mut numbers, mut largest) = (HashSet::new(), [0, 0]);
    let kinds = kinds(history);
    let ops = history.tag_column().iter().zip(history.value_column());
    for (tag, &value) in ops.filter(|it| !it.1.is_null()) {
        let is_of_read = kinds[usize::from(tag >> 2)] == Kind::Read;
        let is_invocation = tag.trailing_zeros() >= 2;
        let is_new = match value.small_integer() {
            // Only a write's answer may be a status of HTTP.
            Some(number @ 1..) if is_of_read || !(400..600).contains(&number) => {
                let largest = &mut largest[usize::from(is_invocation && !is_of_read)];
                *largest = number.max(*largest);
                false
            }
            Some(_) => numbers.insert(value),
            None => !std::mem::replace(&mut is_argument[value.raw() as usize], true),
        };
        if is_new && (!is_invocation || (value.small_integer().is_some() && is_of_read)) {
            return true;
        }
    }
    let [of_answers, of_arguments] = largest.map(i64::checked_ilog10);
    of_answers > of_arguments
}

/// A text with `*` for each word that has a digit, as IDs, addresses and times do.
pub(super) fn without_numbers(text: &str) -> String {
    let is_separator = |it: char| it.is_whitespace() || "\"',=()[]{}".contains(it);
    let mut pattern = String::new();
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        pattern.push_str(if word.bytes().any(|it| it.is_ascii_digit()) {
            "*"
        } else {
            word
        });
        pattern.push_str(&piece[word.len()..]);
    }
    pattern
}

/// What the written values look like.
struct Looks {
    outlines: HashSet<String>,
    /// If values are appended: the texts with which an answer can begin, and their lengths.
    pieces: HashSet<String>,
    lengths: BTreeSet<usize>,
}

impl Looks {
    fn of(history: &History, written: &HashSet<ValueId>) -> Looks {
        let values = || {
            written
                .iter()
                .filter(|it| !it.is_null())
                .map(|it| history.values().value(*it))
        };
        let mut pieces = HashSet::new();
        if history
            .functions()
            .iter()
            .any(|f| is_one_of(f, "append getandappend"))
        {
            pieces.extend(values().map(name).filter(|it| !it.is_empty()));
        }
        Looks {
            outlines: values()
                .filter(|it| !it.is_number())
                .map(|it| outline(&it))
                .collect(),
            lengths: pieces.iter().map(String::len).collect(),
            pieces,
        }
    }

    fn is_appended(&self, text: &str) -> bool {
        let starts = self.lengths.iter().filter_map(|&length| text.get(..length));
        let ends = self
            .lengths
            .iter()
            .filter_map(|&length| text.get(text.len().checked_sub(length)?..));
        let is_piece = |it: &str| self.pieces.contains(it);
        starts.into_iter().any(is_piece) && ends.into_iter().any(is_piece)
    }

    /// The outcomes of a read whose answer nobody wrote. None if that is an ordinary wrong answer.
    fn doubt(&self, answer: &Value) -> Option<Outcomes> {
        let cell = Cell::of(answer);
        if cell.is_zero() || answer.as_str().and_then(Word::parse) == Some(Word::Absent) {
            return Some(Outcomes::OK | Outcomes::ABSENT);
        }
        let is_odd = match answer {
            Value::Number(number) => number.as_i64().is_some_and(|it| it < 0),
            Value::String(text) if self.is_appended(text) || text.parse::<u64>().is_ok() => false,
            Value::String(text)
                if text.len() > 1 && !text.bytes().any(|it| it.is_ascii_digit()) =>
            {
                true
            }
            _ => !self.outlines.contains(&outline(answer)),
        };
        is_odd.then_some(Outcomes::ANY)
    }
}

/// The kinds of characters in a text, or the fields of an object.
fn outline(value: &Value) -> String {
    let class = |it: char| match it {
        _ if it.is_lowercase() => 'a',
        _ if it.is_alphabetic() => 'A',
        _ if it.is_numeric() => '0',
        _ => it,
    };
    match value {
        Value::String(text) => text
            .chars()
            .map(class)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect(),
        Value::Object(fields) => fields.keys().flat_map(|it| ["{", it]).collect(),
        Value::Bool(_) => "boolean".to_owned(),
        _ => String::new(),
    }
}

/// What the writes of one name answer.
struct Forms {
    /// True if there are several, and all answers are the same but for their numbers. All of them may have
    /// failed, unless a value was read back or there are no other writes.
    is_uniform: bool,
    /// True if some answer is a status of HTTP for success.
    has_status: bool,
    /// True if plain writes have a few different answers, and one has the number 0, as return codes and flags do.
    has_codes: bool,
}

impl Forms {
    fn of(history: &History, entries: &[Entry], f: &str) -> Forms {
        const CODES_MAX: usize = 4;
        let own = || entries.iter().filter(|it| it.is_ok() && it.f == f);
        let answers: HashSet<ValueId> = own().map(|it| it.answer).collect();
        let numbers = || answers.iter().filter_map(|it| it.small_integer());
        let mut forms = answers
            .iter()
            .map(|it| without_numbers(&history.values().json(*it)));
        let first = forms.next();
        let has_effect = || {
            let others = entries
                .iter()
                .filter(|it| it.f != f && it.answer != it.argument);
            let read: HashSet<ValueId> = others.map(|it| it.answer).collect();
            own().any(|it| !it.argument.is_null() && read.contains(&it.argument))
                || history
                    .functions()
                    .iter()
                    .all(|it| it == f || Kind::of(it) == Kind::Read)
        };
        let has_zero = |answer: &ValueId| match history.values().value(*answer) {
            Value::Object(fields) => fields.values().any(|it| *it == 0),
            other => other == 0,
        };
        Forms {
            is_uniform: own().count() > 1 && forms.all(|it| Some(it) == first) && has_effect(),
            has_status: numbers().any(|it| it < 300)
                && numbers().all(|it| (200..600).contains(&it)),
            has_codes: (2..=CODES_MAX).contains(&answers.len())
                && is_one_of(f, PLAIN_WRITES)
                && answers.iter().any(has_zero),
        }
    }

    fn doubt(&self, answer: &Value) -> Option<Outcomes> {
        let cell = Cell::of(answer);
        let is_odd = match (&cell, Word::of(&cell).and_then(Word::outcome)) {
            (Cell::Integer(_) | Cell::Other(_), _) if self.has_codes => true,
            (Cell::Integer(400..), _) => self.has_status,
            (Cell::Integer(_) | Cell::Boolean(_) | Cell::Text(""), _) => false,
            (_, Some(outcome)) => outcome != Outcomes::OK,
            _ => !self.is_uniform && !answer.is_number() && cell.boolean().is_none(),
        };
        is_odd.then_some(Outcomes::ANY)
    }
}
