//! Registers that had a value before the first write.
//!
//! Unless an initial value is given, a register is empty at first. If its first reads return a
//! value that nobody wrote, the user may just have forgotten `--initial`.

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::ambiguity::SUGGESTED_INITIAL;
use crate::history::entry::entries;
use crate::history::mapping::accesses::may_have_held;
use crate::history::{History, name};
use crate::model::InitialHint;
use crate::model::operation::is_read;
use crate::model::options::Options;
use crate::report::{Report, Verdict};
use crate::sort::Sort;

/// Longer histories are examined only if their counterexample reads an unwritten value.
const OPS_MAX: usize = 100_000;

/// Suggests an initial value if the first reads return one that nobody wrote.
pub(super) fn suggest(history: &History, options: &Options, mut report: Report) -> Report {
    let model = options.model;
    let is_cheap = model.initial_hint == InitialHint::Eager && history.len() <= OPS_MAX;
    if report.verdict != Verdict::Invalid
        || model.initial_format().is_none()
        || !options.initial.is_null()
        || !(is_cheap || has_unwritten_read(&report))
    {
        return report;
    }
    let first = first_values(history);
    let preset = first.iter().filter(|(_, value)| !value.is_null());
    let preset: Vec<_> = preset.collect();
    let Some((key, value)) = preset.first() else {
        return report;
    };
    let is_everywhere = preset.len() == first.len();
    let initial = if is_everywhere && first.iter().all(|(_, it)| it == value) {
        value.clone()
    } else if model.initial_hint == InitialHint::ByKey
        || (is_everywhere && model.initial_hint == InitialHint::Eager)
    {
        let preset = preset.into_iter().cloned();
        preset.map(|(key, value)| (name(key), value)).collect()
    } else if !is_everywhere {
        // Other registers were empty at first, so this value cannot be an initial value.
        return report;
    } else {
        report.notes.push(format!(
            "the first reads return values that nobody wrote, such as {value} of key {key}: begin with an \
             empty system"
        ));
        return report;
    };
    if model.accepts_initial(&initial).is_err() {
        return report;
    }
    let again = Options {
        initial: initial.clone(),
        explain: false,
        ..options.clone()
    };
    let verdict = (model.check)(history, &again).map(|report| report.verdict);
    report.details[SUGGESTED_INITIAL] =
        json!({"value": initial, "verdict": verdict.unwrap_or(Verdict::Unknown)});
    report
}

/// Puts the suggestion into words.
pub(super) fn add_note(report: &mut Report) {
    let hint = &report.details[SUGGESTED_INITIAL];
    let advice = match hint["verdict"].as_str() {
        None => return,
        Some("invalid") => "if this was its initial value, check again with",
        Some("valid") => "the history is valid with",
        Some(_) => "try",
    };
    let initial = &hint["value"];
    report.notes.push(format!(
        "the first reads return {initial}, which nobody had written: {advice} --initial '{initial}'"
    ));
}

/// True if the counterexample has a read of a value that none of its operations wrote.
fn has_unwritten_read(report: &Report) -> bool {
    if !report.anomalies.is_empty() {
        return report.anomalies.iter().any(|it| it.name == "garbage-read");
    }
    let ops = report.counterexample.iter();
    let accesses = ops.flat_map(|op| accesses(&op.f, Value::Null, &op.value, &op.value));
    let (read, written): (Vec<_>, Vec<_>) = accesses.map(|it| (it.read, it.written)).unzip();
    let mut read = read.iter().flatten().filter(|value| !value.is_null());
    read.any(|value| !written.iter().flatten().any(|other| other == value))
}

#[derive(Default)]
struct Key {
    /// The row at which the first write had ended for certain.
    replaced: Option<u32>,
    /// The row at which the first write of each value began.
    written: HashMap<Value, u32>,
    /// The values that reads returned, each with the rows at which the read began and ended.
    read: Vec<([u32; 2], Value)>,
}

/// The value of each key before it was written, according to the first reads: null if it was empty,
/// or if they disagree. Sorted by key.
fn first_values(history: &History) -> Vec<(Value, Value)> {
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
        for access in accesses(entry.f, value(entry.key), &argument, &answer) {
            let key = keys.entry(access.key).or_default();
            if let Some(value) = access.read.filter(|_| entry.is_ok()) {
                key.read.push(([entry.invoked, entry.ended], value));
            }
            if let Some(value) = access.written {
                // The value of a failed write is no initial value either: a read of it is the bug.
                key.written.entry(value).or_insert(entry.invoked);
                if entry.may_have_happened() {
                    let first = key.replaced.get_or_insert(entry.ended);
                    *first = entry.ended.min(*first);
                }
            }
        }
    }
    let initial = keys.into_iter().filter_map(|(name, key)| {
        let mut early = key.read.into_iter().filter(|([invoked, ended], value)| {
            key.replaced.is_none_or(|row| *invoked < row)
                && key.written.get(value).is_none_or(|row| row > ended)
        });
        let (_, first) = early.next()?;
        let all_agree = early.all(|(_, value)| value == first);
        Some((name, if all_agree { first } else { Value::Null }))
    });
    let mut initial: Vec<_> = initial.collect();
    initial.order_by(|(key, _)| key.to_string());
    initial
}

/// An operation on one key.
struct Access {
    key: Value,
    read: Option<Value>,
    written: Option<Value>,
}

fn accesses(f: &str, key: Value, argument: &Value, answer: &Value) -> Vec<Access> {
    let access = |key, read: Option<&Value>, written: Option<&Value>| Access {
        key,
        read: read.cloned(),
        written: written.cloned(),
    };
    match f {
        "read" | "r" => vec![access(key, Some(answer), None)],
        "write" | "w" | "delete" | "add" | "inc" | "increment" | "dec" | "decrement"
        | "add-and-get" => {
            vec![access(key, None, Some(argument))]
        }
        "swap" => vec![access(key, Some(answer), Some(argument))],
        "cas" => vec![access(
            key,
            argument.get(0).filter(|_| *answer != false),
            argument.get(1),
        )],
        "txn" => {
            let steps = answer.as_array().or(argument.as_array());
            let step = |step: &Value| {
                let (key, value) = (step[1].clone(), step.get(2));
                if is_read(step) {
                    access(key, value, None)
                } else {
                    access(key, None, value)
                }
            };
            // A predicate read returns rows, not the value of a key.
            let steps = steps.into_iter().flatten().filter(|it| it[0] != "rp");
            steps.map(step).collect()
        }
        _ => Vec::new(),
    }
}
