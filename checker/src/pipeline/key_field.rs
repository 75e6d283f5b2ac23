//! Recordings that name their objects, wholly or in part, in a field that is not known, such as `"bucket"`.
//!
//! Mixing different objects can cause a violation, and can hide one. A field that removes a violation as a part of
//! the key is always suspect. Nearly any field makes a valid history invalid, so that only counts if its name or its
//! values suggest a key.

use std::time::Instant;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::ambiguity::{Ambiguity, Proof, Reading, Reason, is_decided};
use super::conventions::{is_of_registers, reads_values};
use super::key_words;
use crate::history::ambiguity::{ADVICE, field_lines, quoted};
use crate::history::mapping::accesses::initial_values;
use crate::history::mapping::{Kind, is_explained, is_named_like_a_key};
use crate::history::{History, NODE_FIELDS, Type, ValueId};
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// So many operations show how a field is used.
const ENOUGH: usize = 8;

/// Checks a history again with unknown fields as parts of its keys.
pub(super) fn settle(history: &History, options: &Options, report: Report) -> Report {
    let (model, is_free_form) = (&options.model, history.origin().is_free_form);
    let spans_registers = is_free_form && is_of_registers(model.name()) && model.spans_keys;
    let has_fields = history.ignored_fields().next().is_some();
    if !(is_decided(&report) && has_fields && (options.by_key || spans_registers)) {
        return report;
    }
    let (options, started) = (&options.without_proof(), Instant::now());
    let check = |keyed: &History, _| {
        let report = (model.check)(keyed, &options.remaining_since(started));
        report.unwrap_or_else(|reason| Report::unknown(model.name(), reason))
    };
    let is_invalid = report.verdict == Verdict::Invalid;
    let is_suspect = |field: &&str| may_be_key(history, options, field, is_invalid);
    let suspects: Vec<&str> = history.ignored_fields().filter(is_suspect).collect();
    let joins = is_free_form && is_invalid;
    let whole = combinations(&suspects, joins).into_iter().map(|fields| {
        let columns = fields.iter().map(|it| history.ignored_column(it));
        Reading::new(reason(history, &fields), keyed(history, columns))
    });
    let may_be_word = joins && !has_keys(history) && reads_values(model.name(), history);
    let words = may_be_word.then(|| words(history, &options.initial));
    let note = suspects.first().filter(|_| joins).map(|field| {
        format!("the history is also invalid if the field {field:?} is a part of the key, but this proof assumes that it is not")
    });
    let mut ambiguity = Ambiguity::of(whole.chain(words.into_iter().flatten()));
    if !is_free_form {
        ambiguity.counts = is_decided;
    }
    ambiguity
        .with_proof(Proof::Own(note))
        .settle(history, report, &check)
}

fn has_keys(history: &History) -> bool {
    history.key_column().iter().any(|key| !key.is_null())
}

/// True if the verdict must also hold with an unknown field as a part of the key.
fn may_be_key(history: &History, options: &Options, field: &str, is_invalid: bool) -> bool {
    let (has_keys, is_named) = (has_keys(history), is_named_like_a_key(field));
    let reads_values = reads_values(options.model.name(), history);
    if !history.origin().is_free_form && history.has_only_flags(field) {
        return false;
    }
    if !history.origin().is_free_form && (!has_keys || !(is_named || reads_values)) {
        return !has_keys && (is_invalid || is_named) && !names_the_nodes(history, field);
    }
    let is_id = !has_keys && field.eq_ignore_ascii_case("id");
    let has_reason = is_invalid || is_named || is_id || reads_values;
    if !has_reason || is_explained(field) || names_the_nodes(history, field) {
        return false;
    }
    let column = &history.ignored_column(field);
    let has_usual_name = || match (is_named, has_keys) {
        (true, false) => true,
        _ => (is_named || is_id) && !is_counter(history, column) && repeats(history, column),
    };
    let agreement = || Agreement::of(history, column, &options.initial);
    let fits = || match (reads_values, is_invalid) {
        (false, _) => is_invalid,
        (true, true) => agreement().allows_key(has_keys),
        (true, false) => agreement().suggests_key(has_keys),
    };
    history.splits_a_key(column)
        && ((!is_invalid && has_usual_name()) || (fits() && (is_named || repeats(history, column))))
}

/// Each field alone. With `joins`, also all together, and all but one, which may only seem to be a part of the key.
fn combinations<'a>(fields: &[&'a str], joins: bool) -> Vec<Vec<&'a str>> {
    let mut all: Vec<Vec<&str>> = fields.chunks(1).map(<[_]>::to_vec).collect();
    if joins && fields.len() > 1 {
        all.push(fields.to_vec());
    }
    if joins && fields.len() > 2 {
        all.extend((0..fields.len()).map(|at| [&fields[..at], &fields[at + 1..]].concat()));
    }
    all
}

/// The words of unknown fields, such as URLs or requests, that may remove a violation as the key.
fn words<'a>(history: &'a History, initial: &'a Value) -> impl Iterator<Item = Reading<'a>> {
    let fits = |(_, column): &(&str, Vec<ValueId>)| {
        history.splits_a_key(column)
            && repeats(history, column)
            && Agreement::of(history, column, initial).allows_key(false)
    };
    let reading = |(field, column): (&str, Vec<ValueId>)| {
        let text = format!(
            "the history has no keys, and the verdict depends on whether a word in the unknown field {field:?} is one: in a \
             mapping, write `{field}.path: key` for a URL, `{field}.NAME: key` for a part of an object, or else `{field}: ignore`"
        );
        let reason = Reason {
            possible_keys: vec![field.to_owned()],
            ..Reason::new(text, field_lines(field, &["ignore"]))
        };
        Reading::new(reason, keyed(history, [column]))
    };
    key_words::possible_keys(history).filter(fits).map(reading)
}

fn reason(history: &History, fields: &[&str]) -> Reason {
    let (field, mut parts) = (fields[0], fields.to_vec());
    parts.extend(history.fields_with("key"));
    // Jepsen's ops and copies have no list of their fields.
    if parts.len() == fields.len() && has_keys(history) {
        parts.push("key");
    }
    let mut values = history.ignored_column(field).into_iter();
    let example = quoted(&history.text(values.find(|it| !it.is_null()).unwrap_or_default()));
    let share = if parts.len() > 1 { "a part of " } else { "" };
    let lines = |field: &&str| field_lines(field, &["key", "ignore"]);
    Reason {
        text: format!(
            "the field {field:?} is unknown, and the verdict depends on whether its values, such as {example}, are {share}the key: \
             use --field key={}, or --field ignore={field}, or {ADVICE}",
            parts.join(",key="),
        ),
        lines: fields.iter().flat_map(lines).collect(),
        questions: Vec::new(),
        possible_keys: fields.iter().map(|&it| it.to_owned()).collect(),
    }
}

/// The history with these columns added to its keys.
fn keyed(history: &History, columns: impl IntoIterator<Item = Vec<ValueId>>) -> History {
    let mut keyed = history.clone();
    let calls = history.calls().unwrap_or_default();
    for column in columns {
        let mut keys = HashMap::new();
        for call in calls.iter() {
            let row = call.invoke as usize;
            let [key, part] = [keyed.key_column()[row], column[row]];
            let join = || match (key, part) {
                (only, ValueId::NULL) | (ValueId::NULL, only) => only,
                _ => {
                    let pair = [key, part].map(|it| keyed.values().value(it));
                    keyed.values_mut().intern(&pair.into())
                }
            };
            let key = *keys.entry((key, part)).or_insert_with(join);
            keyed.set_key(row, key);
            keyed.set_key(call.completion().unwrap_or(row), key);
        }
    }
    keyed
}

/// True if a field has another name for `node`, and no operation has a node that differs from it.
fn names_the_nodes(history: &History, field: &str) -> bool {
    NODE_FIELDS.contains(&field) && {
        let (column, text) = (history.ignored_column(field), |it| history.text(it));
        let mut named = history
            .rows_of(Type::Invoke)
            .filter(|&row| !column[row].is_null());
        named.all(|row| history.node(row).map(text) == Some(text(column[row])))
    }
}

/// False for the IDs of operations.
fn repeats(history: &History, column: &[ValueId]) -> bool {
    let mut seen = HashSet::new();
    let mut rows = history.rows_of(Type::Invoke);
    rows.any(|row| !column[row].is_null() && !seen.insert(column[row]))
}

/// True if the numbers in a field grow within each client, as when it counts its requests.
fn is_counter(history: &History, column: &[ValueId]) -> bool {
    let mut last = HashMap::new();
    history.rows_of(Type::Invoke).all(|row| {
        let number = column[row].small_integer();
        last.insert(history.process_column()[row], number).flatten() < number
    })
}

/// Compares a field of each read with that of the write whose value it returned.
#[derive(Default)]
struct Agreement {
    same: usize,
    different: usize,
    /// The values of the field in the reads that agree.
    parts: HashSet<ValueId>,
    /// True if a read differs although nothing was written with its value of the field, as for a new term or phase.
    has_stray_read: bool,
    /// True if some client has several values in the field.
    varies_in_a_client: bool,
    /// The number of writes, by their value of the field.
    writes: HashMap<ValueId, usize>,
    /// The keys and the values of the field that were written.
    objects: HashSet<(ValueId, ValueId)>,
}

impl Agreement {
    fn of(history: &History, column: &[ValueId], initial: &Value) -> Self {
        let kinds = history.by_function(Kind::of);
        let find = |value| history.values().find(value);
        let initial: HashSet<ValueId> = initial_values(initial).filter_map(find).collect();
        let mut agreement = Agreement::default();
        let mut current = HashMap::new();
        let mut written = HashSet::new();
        for (row, op) in history.rows().enumerate() {
            let kind = kinds[history.function_of(row)];
            if op.type_ == Type::Invoke {
                let part = column[row];
                let before = current.insert(op.process, part);
                agreement.varies_in_a_client |= before.is_some_and(|it| it != part);
                if kind != Kind::Read {
                    let value = history.written_value(kind, op.value);
                    written.extend([(op.key, value, None), (op.key, value, Some(part))]);
                    agreement.objects.insert((op.key, part));
                    *agreement.writes.entry(part).or_default() += 1;
                }
            } else if op.type_ == Type::Ok
                && kind == Kind::Read
                && !history.values().is_zero(op.value)
                && !initial.contains(&op.value)
            {
                let part = current.get(&op.process).copied().unwrap_or_default();
                if written.contains(&(op.key, op.value, Some(part))) {
                    agreement.same += 1;
                    agreement.parts.insert(part);
                } else if written.contains(&(op.key, op.value, None)) {
                    agreement.different += 1;
                    agreement.has_stray_read |= !agreement.objects.contains(&(op.key, part));
                }
                if agreement.has_stray_read || agreement.different >= ENOUGH {
                    break;
                }
            }
        }
        agreement
    }

    /// False if the history is certainly invalid with the field in its keys, or if the field is a version: it is
    /// new in each write of a key.
    fn allows_key(&self, has_keys: bool) -> bool {
        // A write that fails gets no version.
        let versions = self.writes.iter().filter(|it| !it.0.is_null());
        let writes: usize = versions.map(|it| it.1).sum();
        let objects = self.objects.iter().filter(|it| !it.1.is_null()).count();
        let is_version = has_keys && self.writes.len() >= ENOUGH && objects == writes;
        self.different == 0 && !is_version
    }

    /// True if the field behaves like a key, except in a few reads.
    fn suggests_key(&self, has_keys: bool) -> bool {
        let writes: usize = self.writes.values().sum();
        // A field that hardly varies agrees by chance.
        let mut counts = self.writes.iter();
        let is_spread = counts.all(|(part, count)| !part.is_null() && 3 * count <= 2 * writes);
        let is_rare =
            self.different == 1 || (self.different > 1 && self.same >= ENOUGH * self.different);
        is_rare
            && is_spread
            && self.varies_in_a_client
            && !self.has_stray_read
            && self.parts.len() > usize::from(has_keys)
    }
}
