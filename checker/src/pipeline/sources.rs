//! Relates a report to the user's file: the fields that were ignored, the lines of its proof, and the operations of
//! unknown outcome.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde_json::{Value, json};

use crate::history::{History, Op, Process, Type, ValueId};
use crate::report::{Report, Verdict};

/// The most errors that are counted separately.
const ERRORS_MAX: usize = 20;

pub(crate) fn add(history: &History, report: &mut Report) {
    let ignored: Vec<Value> = history.unused_fields().map(Value::from).collect();
    if !ignored.is_empty() {
        let names: Vec<String> = ignored.iter().map(Value::to_string).collect();
        report.notes.push(format!(
            "ignored the fields that were not recognised: {}",
            names.join(", ")
        ));
        report.details["ignored_fields"] = ignored.into();
    }
    if !history.has_lines() {
        return;
    }
    if let Some(counts) = unknown_outcomes(history) {
        report.details["unknown_outcomes"] = counts;
    }
    if report.verdict == Verdict::Invalid {
        let findings = report.findings();
        let violations = findings.iter().filter(|it| it.is_violation());
        let ops = violations
            .flat_map(|it| &it.ops)
            .chain(&report.counterexample);
        report.details["lines"] = lines(history, ops.map(|op| (op.index, op)).collect());
    }
}

/// `{"op", "line"}` for each op, with `"file"` if there are several.
fn lines(history: &History, ops: BTreeMap<u64, &Op>) -> Value {
    let is_at = |op: &Op, row: usize| {
        row < history.len() && history.row(row).time == op.time && history.index(row) == op.index
    };
    let mut rows: BTreeMap<u64, usize> = ops.keys().map(|&index| (index, index as usize)).collect();
    if !ops.values().all(|op| is_at(op, op.index as usize)) {
        let all = (0..history.len()).map(|row| (history.index(row), row));
        rows = all
            .filter(|(index, row)| ops.get(index).is_some_and(|op| is_at(op, *row)))
            .collect();
    }
    let entries = ops.into_keys().filter_map(|index| {
        Some(match history.line(*rows.get(&index)?)? {
            (Some(file), line) => json!({"op": index, "file": file, "line": line}),
            (None, line) => json!({"op": index, "line": line}),
        })
    });
    entries.collect()
}

/// The number of operations of unknown outcome, and their most frequent errors. None if there are none.
fn unknown_outcomes(history: &History) -> Option<Value> {
    let ops = || history.tag_column().iter().zip(history.process_column());
    // Each invocation adds one, and each `ok` or `fail` takes one away.
    let change = |(tag, process): (&u16, &u32)| {
        let is_invocation = i32::from(tag & 3 == Type::Invoke as u16);
        let is_known =
            i32::from(tag & 3 == Type::Ok as u16) | i32::from(tag & 3 == Type::Fail as u16);
        is_invocation
            .wrapping_sub(is_known)
            .wrapping_mul(i32::from(*process != Process::NEMESIS))
    };
    let total = usize::try_from(ops().map(change).fold(0, i32::wrapping_add))
        .ok()
        .filter(|it| *it > 0)?;
    let mut counts: HashMap<ValueId, usize> = HashMap::new();
    for (row, error) in history.errors() {
        let op = history.row(row);
        if op.type_ == Type::Info && op.process != Process::Nemesis {
            *counts.entry(error).or_default() += 1;
        }
    }
    let without_error = total.saturating_sub(counts.values().sum());
    counts.extend((without_error > 0).then_some((ValueId::NULL, without_error)));
    let counts = most_frequent(counts.into_iter().collect(), ERRORS_MAX, |it| {
        it.raw() as usize
    });
    let errors = counts
        .iter()
        .map(|(error, count)| json!({"error": history.values().value(*error), "count": count}));
    Some(json!({"count": total, "errors": errors.collect::<Value>()}))
}

/// The items with the highest counts, in that order. `position` breaks ties.
pub(super) fn most_frequent<T>(
    mut counts: Vec<(T, usize)>,
    limit: usize,
    position: fn(&T) -> usize,
) -> Vec<(T, usize)> {
    let rank = |it: &(T, usize)| (Reverse(it.1), position(&it.0));
    if counts.len() > limit {
        counts.select_nth_unstable_by_key(limit, rank);
        counts.truncate(limit);
    }
    counts.sort_unstable_by_key(rank);
    counts
}
