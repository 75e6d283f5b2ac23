//! Recordings that name their objects, wholly or in part, in a field that is not known, such as `"bucket"`.
//!
//! Mixing different objects can cause a violation, and can hide one. A field that removes a violation as a part of
//! the key is always suspect. Nearly any field makes a valid history invalid, so that only counts if its name or its
//! values suggest a key.

use std::time::Instant;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::ambiguity::{self, Ambiguity, Proof, Reason, is_decided};
use super::key_words::Words;
use crate::history::ambiguity::{ADVICE, field_lines, quoted};
use crate::history::mapping::accesses::{invocations, kinds, splits_a_key, written_value};
use crate::history::mapping::{Kind, is_explained, is_named_like_a_key};
use crate::history::{History, NODE_FIELDS, Type, ValueId, name};
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// The field of a report's details for the unknown fields that change the verdict as parts of the key.
pub(super) const POSSIBLE_KEYS: &str = "possible_keys";

/// So many operations show how a field is used.
const ENOUGH: usize = 8;

/// Checks a history again with unknown fields as parts of its keys.
pub(super) fn settle(history: &History, options: &Options, report: Report) -> Report {
    let spans_registers =
        history.origin().is_free_form && is_of_registers(options) && options.model.spans_keys;
    if !is_decided(&report)
        || !(options.by_key || spans_registers)
        || history.ignored_fields().next().is_none()
    {
        return report;
    }
    let options = &options.without_proof();
    let started = Instant::now();
    let check = |keyed: &History, _| {
        let report = (options.model.check)(keyed, &options.remaining_since(started));
        report.unwrap_or_else(|reason| Report::unknown(options.model.name, reason))
    };
    let is_invalid = report.verdict == Verdict::Invalid;
    let words = std::iter::once_with(|| is_invalid.then(|| words(history, options)));
    let found = whole_fields(history, options, is_invalid)
        .into_iter()
        .chain(words.flatten().flatten());
    ambiguity::settle(history, report, found, &check)
}

fn is_of_registers(options: &Options) -> bool {
    matches!(options.model.name, "register" | "kv")
}

/// True if each read returns the value of one write.
fn reads_values(history: &History, options: &Options) -> bool {
    is_of_registers(options) && !history.functions().iter().any(|f| f.ends_with("append"))
}

fn whole_fields<'a>(
    history: &'a History,
    options: &Options,
    is_invalid: bool,
) -> Vec<Ambiguity<'a>> {
    let is_free_form = history.origin().is_free_form;
    let has_keys = history.key_column().iter().any(|key| !key.is_null());
    let reads_values = reads_values(history, options);
    let is_suspect = |field: &&str| {
        let is_named = is_named_like_a_key(field);
        if !is_free_form && (!has_keys || !(is_named || reads_values)) {
            return !has_keys && (is_invalid || is_named) && !names_the_nodes(history, field);
        }
        let is_id = !has_keys && field.eq_ignore_ascii_case("id");
        if is_explained(field)
            || names_the_nodes(history, field)
            || !(is_invalid || is_named || is_id || reads_values)
        {
            return false;
        }
        let column = history.ignored_column(field);
        if !splits_a_key(history, &column) {
            return false;
        }
        let has_usual_name = || match (is_named, has_keys) {
            (true, false) => true,
            _ => (is_named || is_id) && !is_counter(history, &column) && repeats(history, &column),
        };
        if !is_invalid && has_usual_name() {
            return true;
        }
        let fits = || {
            let agreement = Agreement::of(history, &column, &options.initial);
            if is_invalid {
                agreement.allows_key(has_keys)
            } else {
                agreement.suggests_key(has_keys)
            }
        };
        let is_possible = if reads_values { fits() } else { is_invalid };
        is_possible && (is_named || repeats(history, &column))
    };
    let suspects: Vec<&str> = history.ignored_fields().filter(is_suspect).collect();
    let joins = is_free_form && is_invalid;
    let ambiguity = |fields: Vec<&'a str>| {
        let note = (joins && fields == suspects[..1]).then(|| {
            format!(
                "the history is also invalid if the field {:?} is a part of the key, but this proof assumes that it is not",
                fields[0]
            )
        });
        Ambiguity {
            counts: if is_free_form { |_| true } else { is_decided },
            proof: Proof::Own(note),
            ..Ambiguity::new(reason(history, &fields), move || {
                let columns = fields.iter().map(|it| history.ignored_column(it));
                Some(keyed(history, columns))
            })
        }
    };
    combinations(&suspects, joins)
        .into_iter()
        .map(ambiguity)
        .collect()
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
fn words<'a>(history: &'a History, options: &Options) -> Vec<Ambiguity<'a>> {
    let has_keys = history.key_column().iter().any(|key| !key.is_null());
    if has_keys || !history.origin().is_free_form || !reads_values(history, options) {
        return Vec::new();
    }
    let fits = |(_, column): &(&str, Vec<ValueId>)| {
        splits_a_key(history, column)
            && repeats(history, column)
            && Agreement::of(history, column, &options.initial).allows_key(false)
    };
    let ambiguity = |(field, column): (&str, Vec<ValueId>)| {
        let reason = Reason {
            text: format!(
                "the history has no keys, and the verdict depends on whether a word in the unknown field {field:?} is one: in a \
                 mapping, write `{field}.path: key` for a URL, `{field}.NAME: key` for a part of an object, or else `{field}: ignore`"
            ),
            lines: field_lines(field, &["ignore"]),
            detail: Some((POSSIBLE_KEYS, [field].into())),
        };
        Ambiguity::new(reason, move || Some(keyed(history, [column.clone()])))
    };
    Words::of(history)
        .possible_keys()
        .filter(fits)
        .map(ambiguity)
        .collect()
}

fn reason(history: &History, fields: &[&str]) -> Reason {
    let field = fields[0];
    let named = history
        .origin()
        .fields
        .iter()
        .filter(|it| it.1 == Some("key"));
    let mut parts: Vec<&str> = fields
        .iter()
        .copied()
        .chain(named.map(|it| &*it.0))
        .collect();
    // Jepsen's ops and copies have no list of their fields.
    if parts.len() == fields.len() && history.key_column().iter().any(|key| !key.is_null()) {
        parts.push("key");
    }
    let example = history
        .ignored_column(field)
        .into_iter()
        .find(|it| !it.is_null());
    let text = format!(
        "the field {field:?} is unknown, and the verdict depends on whether its values, such as {}, are {}: use --field \
         key={}, or --field ignore={field}, or {ADVICE}",
        quoted(&name(history.values().value(example.unwrap_or_default()))),
        if parts.len() > 1 {
            "a part of the key"
        } else {
            "the key"
        },
        parts.join(",key="),
    );
    let lines = fields
        .iter()
        .flat_map(|it| field_lines(it, &["key", "ignore"]));
    Reason {
        text,
        lines: lines.collect(),
        detail: Some((POSSIBLE_KEYS, fields.into())),
    }
}

/// The history with these columns added to its keys.
fn keyed(history: &History, columns: impl IntoIterator<Item = Vec<ValueId>>) -> History {
    let mut keyed = history.clone();
    let calls = history.calls().unwrap_or_default();
    for column in columns {
        let mut keys = HashMap::new();
        for call in calls.iter() {
            let rows = [
                call.invoke as usize,
                call.completion().unwrap_or(call.invoke as usize),
            ];
            let part = Some(column[rows[0]]).filter(|it| !it.is_null());
            let key = keyed.key_column()[rows[0]];
            let key = *keys.entry((key, part)).or_insert_with(|| match part {
                Some(part) if key.is_null() => part,
                Some(part) => {
                    let pair = [key, part].map(|it| keyed.values().value(it));
                    keyed.values_mut().intern(&pair.into_iter().collect())
                }
                None => key,
            });
            for row in rows {
                keyed.set_key(row, key);
            }
        }
    }
    keyed
}

/// True if a field has another name for `node`, and no operation has a node that differs from it.
fn names_the_nodes(history: &History, field: &str) -> bool {
    if !NODE_FIELDS.contains(&field) {
        return false;
    }
    let column = history.ignored_column(field);
    let text = |value| name(history.values().value(value));
    invocations(history)
        .filter(|&row| !column[row].is_null())
        .all(|row| history.node(row).map(text) == Some(text(column[row])))
}

/// False for the IDs of operations.
fn repeats(history: &History, column: &[ValueId]) -> bool {
    let mut seen = HashSet::new();
    invocations(history).any(|row| !column[row].is_null() && !seen.insert(column[row]))
}

/// True if the numbers in a field grow within each client, as when it counts its requests.
fn is_counter(history: &History, column: &[ValueId]) -> bool {
    let mut last = HashMap::new();
    invocations(history).all(|row| {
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
        let kinds = kinds(history);
        let by_key = initial.as_object().into_iter().flat_map(|it| it.values());
        let initial: HashSet<ValueId> = by_key
            .chain([initial])
            .filter_map(|it| history.values().find(it))
            .collect();
        let mut agreement = Agreement::default();
        let mut current = HashMap::new();
        let mut written = HashSet::new();
        for (row, op) in history.rows().enumerate() {
            let kind = kinds[history.function_of(row)];
            if op.type_ == Type::Invoke {
                let part = column[row];
                agreement.varies_in_a_client |= current
                    .insert(op.process, part)
                    .is_some_and(|it| it != part);
                if kind != Kind::Read {
                    let value = written_value(history, kind, op.value);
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
        let writes: usize = self
            .writes
            .iter()
            .filter(|it| !it.0.is_null())
            .map(|it| it.1)
            .sum();
        let objects = self.objects.iter().filter(|it| !it.1.is_null()).count();
        let is_version = has_keys && self.writes.len() >= ENOUGH && objects == writes;
        self.different == 0 && !is_version
    }

    /// True if the field behaves like a key, except in a few reads.
    fn suggests_key(&self, has_keys: bool) -> bool {
        let writes: usize = self.writes.values().sum();
        // A field that hardly varies agrees by chance.
        let is_spread = self
            .writes
            .iter()
            .all(|(part, count)| !part.is_null() && 3 * count <= 2 * writes);
        let is_rare =
            self.different == 1 || (self.different > 1 && self.same >= ENOUGH * self.different);
        is_rare
            && is_spread
            && self.varies_in_a_client
            && !self.has_stray_read
            && self.parts.len() > usize::from(has_keys)
    }
}
