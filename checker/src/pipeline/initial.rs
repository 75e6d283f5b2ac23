//! Registers that had a value before the first write.
//!
//! Unless an initial value is given, a register is empty at first. If its first reads return a
//! value that nobody wrote, the user may just have forgotten `--initial`.

use hashbrown::HashMap;
use serde_json::Value;

use super::evidence;
use crate::history::entry::entries;
use crate::history::mapping::accesses::{initial_values, may_have_held};
use crate::history::{History, name};
use crate::model::InitialHint;
use crate::model::operation::{is_read, list};
use crate::model::options::Options;
use crate::report::details::SuggestedInitial;
use crate::report::{Report, Verdict};
use crate::sort::Sort;

/// Longer histories are examined only if their counterexample reads an unwritten value.
const OPS_MAX: usize = 100_000;

/// These models begin at 0, where others are empty.
const COUNTERS: [&str; 3] = ["counter", "counter-bounds", "eventual-counter"];

/// True if some key has this value at first.
pub(super) fn is_initial(value: &Value, options: &Options) -> bool {
    initial_values(&options.initial).any(|it| it == value)
        || (*value == "" && options.model.name() == "kv")
}

/// Suggests an initial value if the first reads return one that nobody wrote.
pub(super) fn suggest(history: &History, options: &Options, mut report: Report) -> Report {
    let model = &options.model;
    let is_cheap = model.initial_hint == InitialHint::Eager && history.len() <= OPS_MAX;
    if report.verdict != Verdict::Invalid
        || model.initial_format().is_none()
        || !options.initial.is_null()
        || !(is_cheap || has_unwritten_read(&report))
    {
        return report;
    }
    let is_counter = COUNTERS.contains(&model.name());
    let mut preset = first_values(history, is_counter);
    let is_everywhere = preset.iter().all(|it| !it.1.is_null());
    preset.retain(|it| !it.1.is_null());
    let Some((key, value)) = preset.first() else {
        return report;
    };
    if is_counter && preset.iter().all(|it| it.1 == 0) {
        return report;
    }
    let mut again = options.without_proof();
    again.initial = match (model.initial_hint, is_everywhere) {
        (_, true) if preset.iter().all(|it| it.1 == *value) => value.clone(),
        (InitialHint::ByKey, _) | (InitialHint::Eager, true) => {
            preset.into_iter().map(|it| (name(it.0), it.1)).collect()
        }
        // Other registers were empty at first, so this value cannot be an initial value.
        (_, false) => return report,
        (_, true) => {
            report.notes.push(format!(
                "the first reads return values that nobody wrote, such as {value} of key {key}: begin with an empty system"
            ));
            return report;
        }
    };
    if model.accepts_initial(&again.initial).is_ok() {
        let verdict = (model.check)(history, &again).map_or(Verdict::Unknown, |mut it| {
            evidence::require(model, history, &again.initial, &mut it);
            it.verdict
        });
        report.details.suggested_initial = Some(SuggestedInitial {
            value: again.initial,
            verdict,
        });
    }
    report
}

/// Puts the suggestion into words.
pub(super) fn add_note(report: &mut Report) {
    let Some(suggested) = &report.details.suggested_initial else {
        return;
    };
    let advice = match suggested.verdict {
        Verdict::Invalid => "if this was its initial value, check again with",
        Verdict::Valid => "the history is valid with",
        Verdict::Unknown => "try",
    };
    let initial = &suggested.value;
    report.notes.push(format!(
        "the first reads return {initial}, which nobody had written: {advice} --initial '{initial}'"
    ));
}

/// True if the counterexample has a read of a value that none of its operations wrote.
fn has_unwritten_read(report: &Report) -> bool {
    if !report.anomalies.is_empty() {
        return report.anomalies.iter().any(|it| it.name == "garbage-read");
    }
    // A refutation omits the writers that do not matter, but every value that it reads has one.
    if report.details.refutation.is_some() {
        return false;
    }
    let ops = report.counterexample.iter();
    let all: Vec<Access> = ops
        .flat_map(|op| accesses(&op.f, &op.key, &op.value, &op.value))
        .collect();
    let mut read = all.iter().filter_map(|(_, read, _)| *read);
    read.any(|value| !value.is_null() && all.iter().all(|(.., written)| *written != Some(value)))
}

#[derive(Default)]
struct Key {
    /// The row at which the first write had ended for certain.
    replaced: Option<u32>,
    /// The row at which the first write of each value began.
    written: HashMap<Value, u32>,
    /// The values that reads returned, each with the rows at which the read began and ended.
    read: Vec<([u32; 2], Value)>,
    /// The row at which the last of the reads that began before `replaced` had ended.
    reads_ended: u32,
}

impl Key {
    fn is_settled_at(&self, row: u32) -> bool {
        self.replaced.is_some_and(|replaced| replaced < row) && self.reads_ended < row
    }
}

/// The value of each key before it was written, according to the first reads: null if it was empty,
/// or if they disagree. Sorted by key.
fn first_values(history: &History, is_counter: bool) -> Vec<(Value, Value)> {
    let value = |id| history.values().value(id);
    let mut keys: HashMap<Value, Key> = HashMap::new();
    let entries = entries(history).unwrap_or_default();
    let may_have_held = may_have_held(history, &Value::Null);
    for entry in &entries {
        let (argument, answer) = (value(entry.argument), value(entry.answer));
        if entry.f == "cas" && !entry.may_have_happened() && !may_have_held(entry.key, &argument[0])
        {
            continue;
        }
        for (key, read, written) in accesses(entry.f, &value(entry.key), &argument, &answer) {
            let key = keys.entry(key.clone()).or_default();
            // Whatever begins after the key's first reads and its first write have ended says nothing about them.
            if key.is_settled_at(entry.invoked) {
                continue;
            }
            let is_early = key.replaced.is_none_or(|row| entry.invoked < row);
            if let Some(value) = read.filter(|_| is_early && entry.is_ok()) {
                key.reads_ended = key.reads_ended.max(entry.ended);
                key.read.push(([entry.invoked, entry.ended], value.clone()));
            }
            if let Some(value) = written {
                // The value of a failed write is no initial value either: a read of it is the bug.
                key.written.entry(value.clone()).or_insert(entry.invoked);
                key.replaced = Some(entry.ended.min(key.replaced.unwrap_or(u32::MAX)));
            }
        }
    }
    let initial = keys.into_iter().filter_map(|(name, key)| {
        let mut early = key.read.into_iter().filter(|([invoked, ended], value)| {
            // Any addition may be part of a counter's sum.
            let may_be_written = if is_counter {
                key.written.values().any(|row| row < ended)
            } else {
                key.written.get(value).is_some_and(|row| row < ended)
            };
            key.replaced.is_none_or(|row| *invoked < row) && !may_be_written
        });
        let (_, first) = early.next()?;
        let all_agree = early.all(|(_, value)| value == first);
        Some((name, if all_agree { first } else { Value::Null }))
    });
    let mut initial: Vec<_> = initial.collect();
    initial.order_by(|(key, _)| key.to_string());
    initial
}

/// An operation on one key: that key, the value that was read, and the value that was written.
type Access<'a> = (&'a Value, Option<&'a Value>, Option<&'a Value>);

fn accesses<'a>(
    f: &str,
    key: &'a Value,
    argument: &'a Value,
    answer: &'a Value,
) -> Vec<Access<'a>> {
    let of_step = |step: &'a Value| match step.get(2) {
        value if is_read(step) => (&step[1], value, None),
        value => (&step[1], None, value),
    };
    let (read, written) = match f {
        "read" | "r" => (Some(answer), None),
        "write" | "w" | "delete" | "add" | "inc" | "increment" | "dec" | "decrement"
        | "add-and-get" => (None, Some(argument)),
        "swap" => (Some(answer), Some(argument)),
        "cas" => (
            argument.get(0).filter(|_| *answer != false),
            argument.get(1),
        ),
        "txn" => {
            let steps = list(if answer.is_array() { answer } else { argument }).iter();
            // A predicate read returns rows, not the value of a key.
            return steps.filter(|it| it[0] != "rp").map(of_step).collect();
        }
        _ => return Vec::new(),
    };
    vec![(key, read, written)]
}
