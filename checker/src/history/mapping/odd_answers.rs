//! Answers of an unexpected shape, which may be the test's words for an error or for "no value".
//!
//! A read's answer is odd if nobody wrote it and it does not look like what was written. A write's answer is
//! odd if it is no acknowledgement and other writes answer differently.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::accesses::Access;
use super::cell::Cell;
use super::names::{Kind, Word, is_one_of};
use crate::history::ambiguity::{OpenRow, Outcomes};
use crate::history::entry::{Entry, entries};
use crate::history::{History, ValueId, name};

const PLAIN_WRITES: &str = "write put set";

/// The completions with odd answers. The arguments of operations that are unclear may be placeholders, and not values that were
/// written.
pub(crate) fn odd_answers<'a>(
    history: &'a History,
    is_unclear: &dyn Fn(&str) -> bool,
) -> Vec<OpenRow<'a>> {
    let (origin, unclear) = (history.origin(), history.by_function(is_unclear));
    if !origin.is_free_form || !(unclear.contains(&true) || may_have_any(history)) {
        return Vec::new();
    }
    let kinds = history.by_function(Kind::of);
    let entries = entries(history).unwrap_or_default();
    let is_clear = |it: &Access| !unclear[history.function_of(it.row)];
    let written = |it: Access| history.written_value(it.kind, it.value);
    let written: HashSet<ValueId> = history.writes().filter(is_clear).map(written).collect();
    let looks = LazyCell::new(|| Looks::of(history, &written));
    let sentinels = LazyCell::new(|| sentinels(history, &entries, &kinds, &written));
    let mut forms = HashMap::new();
    let odd = |entry: &Entry| {
        let kind = kinds[history.function_of(entry.invoked as usize)];
        let json = history.values().json_bytes(entry.answer);
        if json.is_some_and(|it| it.starts_with(b"[")) || kind == Kind::Exchange {
            return None;
        }
        let answer = history.values().value(entry.answer);
        let outcomes = if kind == Kind::Read {
            let is_sentinel = || sentinels.contains(&entry.answer);
            let of_sentinel = || is_sentinel().then_some(Outcomes::OK | Outcomes::ABSENT);
            looks.outcomes(&answer).or_else(of_sentinel)?
        } else {
            let function = history.function_of(entry.invoked as usize);
            let new = || Forms::of(history, &entries, entry.f);
            let is_odd = forms.entry(function).or_insert_with(new).is_odd(&answer);
            is_odd.then_some(Outcomes::ANY)?
        };
        let (value, fields) = (name(answer), origin.answer_fields.as_ref());
        (!origin.plain_answers.contains(&value)).then(|| OpenRow {
            row: entry.ended as usize,
            field: fields.map_or("value", |it| &it[usize::from(kind != Kind::Read)]),
            value: value.into(),
            outcomes,
        })
    };
    let is_unwritten = |it: &&Entry| !it.answer.is_null() && !written.contains(&it.answer);
    let unwritten = entries.iter().filter(is_unwritten);
    unwritten.filter_map(odd).collect()
}

/// The invocations of `cas` that expect what nobody wrote, and what would be an odd answer of a read. Each has its two values.
pub(crate) fn odd_conditions(history: &History) -> Vec<(usize, [Value; 2])> {
    let values = history.values();
    // Most conditions have a positive number, which spares parsing them.
    let may_be_odd = |json: &[u8]| {
        let mut expected = json.iter().take_while(|it| **it != b',');
        json.starts_with(b"[")
            && (json.starts_with(b"[-")
                || !(json.starts_with(b"[null") || expected.any(|it| matches!(it, b'1'..=b'9'))))
    };
    if !history.has_function(|f| Kind::of(f) == Kind::Cas) || !values.all_stored().any(may_be_odd) {
        return Vec::new();
    }
    let written = LazyCell::new(|| history.written_values());
    let looks = LazyCell::new(|| Looks::of(history, &written));
    let is_odd = |[old, _]: &[Value; 2]| {
        values.find(old).is_none_or(|it| !written.contains(&it))
            && looks.outcomes(old).is_some()
            && !history.origin().plain_answers.contains(&name(old.clone()))
    };
    let odd = |write: Access| {
        let json = values.json_bytes(write.value);
        (write.kind == Kind::Cas && may_be_odd(json?)).then_some(())?;
        Some((write.row, values.pair(write.value).filter(is_odd)?))
    };
    history.writes().filter_map(odd).collect()
}

/// Numbers such as 9999 that may stand for "no value": they have more digits than any that was written, and were read from a key
/// that may have had no value.
fn sentinels(
    history: &History,
    entries: &[Entry],
    kinds: &[Kind],
    written: &HashSet<ValueId>,
) -> HashSet<ValueId> {
    let mut found = HashSet::new();
    if !history.has_function(|f| is_one_of(f, PLAIN_WRITES)) {
        return found;
    }
    let digits = |value: ValueId| history.values().value(value).as_u64()?.checked_ilog10();
    let longest = written.iter().filter_map(|it| digits(*it)).max();
    // For each key, the row from which it certainly has a value.
    let mut filled: HashMap<ValueId, u32> = HashMap::new();
    for entry in entries {
        let filled = filled.entry(entry.key).or_insert(u32::MAX);
        match kinds[history.function_of(entry.invoked as usize)] {
            Kind::Other if !kinds.contains(&Kind::Delete) => *filled = entry.ended.min(*filled),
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
    let kinds = history.by_function(Kind::of);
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
        let has_digit = word.bytes().any(|it| it.is_ascii_digit());
        pattern.push_str(if has_digit { "*" } else { word });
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
        let written = written.iter().filter(|it| !it.is_null());
        let values = written.map(|it| history.values().value(*it));
        let mut pieces = HashSet::new();
        if history.has_function(|f| is_one_of(f, "append getandappend")) {
            pieces.extend(values.clone().map(name).filter(|it| !it.is_empty()));
        }
        let others = values.filter(|it| !it.is_number());
        Looks {
            outlines: others.map(|it| outline(&it)).collect(),
            lengths: pieces.iter().map(String::len).collect(),
            pieces,
        }
    }

    fn is_appended(&self, text: &str) -> bool {
        let lengths = || self.lengths.range(..=text.len());
        let is_piece = |part: Option<&str>| part.is_some_and(|it| self.pieces.contains(it));
        lengths().any(|&length| is_piece(text.get(..length)))
            && lengths().any(|length| is_piece(text.get(text.len() - length..)))
    }

    /// The outcomes of a read whose answer nobody wrote. None if that is an ordinary wrong answer.
    fn outcomes(&self, answer: &Value) -> Option<Outcomes> {
        if Cell::of(answer).is_zero() || answer.as_str().and_then(Word::parse) == Some(Word::Absent)
        {
            return Some(Outcomes::OK | Outcomes::ABSENT);
        }
        let is_word = |text: &str| text.len() > 1 && !text.bytes().any(|it| it.is_ascii_digit());
        let is_odd = match answer {
            Value::Number(number) => number.as_i64().is_some_and(|it| it < 0),
            Value::String(text) if self.is_appended(text) || text.parse::<u64>().is_ok() => false,
            Value::String(text) if is_word(text) => true,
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
        Value::String(text) => String::from_iter(text.chars().map(class).collect::<BTreeSet<_>>()),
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
        let form = |answer: &ValueId| without_numbers(&history.values().json(*answer));
        let mut forms = answers.iter().map(form);
        let first = forms.next();
        let has_effect = || {
            let is_other = |it: &&Entry| it.f != f && it.answer != it.argument;
            let others = entries.iter().filter(is_other);
            let read: HashSet<ValueId> = others.map(|it| it.answer).collect();
            own().any(|it| !it.argument.is_null() && read.contains(&it.argument))
                || !history.has_function(|other| other != f && Kind::of(other) != Kind::Read)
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

    fn is_odd(&self, answer: &Value) -> bool {
        let cell = Cell::of(answer);
        match (&cell, Word::of(&cell).and_then(Word::outcome)) {
            (Cell::Integer(_) | Cell::Other(_), _) if self.has_codes => true,
            (Cell::Integer(400..), _) => self.has_status,
            (Cell::Integer(_) | Cell::Boolean(_) | Cell::Text(""), _) => false,
            (_, Some(outcome)) => outcome != Outcomes::OK,
            _ => !self.is_uniform && !answer.is_number() && cell.boolean().is_none(),
        }
    }
}
