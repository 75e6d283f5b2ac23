//! Relates a report to the user's file: the fields that were ignored, the lines of its proof, and the operations of
//! unknown outcome.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde_json::Value;

use crate::history::mapping::most_frequent;
use crate::history::{History, Process, Row, Type, ValueId};
use crate::report::details::{ErrorCount, Place, UnknownOutcomes};
use crate::report::{Report, Verdict};

/// The most errors that are counted separately.
const ERRORS_MAX: usize = 20;

pub(crate) fn add(history: &History, report: &mut Report) {
    let ignored: Vec<String> = history.unused_fields().map(str::to_owned).collect();
    if !ignored.is_empty() {
        let names: Vec<String> = ignored
            .iter()
            .map(|it| Value::from(it.as_str()).to_string())
            .collect();
        let names = names.join(", ");
        let note = format!("ignored the fields that were not recognised: {names}");
        report.notes.push(note);
        report.details.ignored_fields = ignored;
    }
    if !history.has_lines() {
        return;
    }
    report.details.unknown_outcomes = unknown_outcomes(history);
    if report.verdict == Verdict::Invalid {
        report.details.lines = Some(lines(history, report));
    }
}

/// The place of each op of a proof.
fn lines(history: &History, report: &Report) -> Vec<Place> {
    let findings = report.findings();
    let violations = findings.iter().filter(|it| it.is_violation());
    let ops = violations.flat_map(|it| &it.ops);
    let ops = ops.chain(&report.counterexample);
    let times: HashMap<u64, u64> = ops.map(|op| (op.index, op.time)).collect();
    let is_cited = |&row: &usize| {
        let time = times.get(&history.index(row));
        time.is_some_and(|it| *it == history.row(row).time)
    };
    let rows = (0..history.len()).filter(is_cited);
    let entry = |row: usize| {
        let op = history.index(row);
        let (file, line) = history.line(row)?;
        Some((
            op,
            Place {
                op,
                file: file.map(str::to_owned),
                line,
            },
        ))
    };
    let entries: BTreeMap<u64, Place> = rows.filter_map(entry).collect();
    entries.into_values().collect()
}

/// The number of operations of unknown outcome, and their most frequent errors. None if there are none.
fn unknown_outcomes(history: &History) -> Option<UnknownOutcomes> {
    let count = |type_| history.rows_of(type_).count();
    let known = count(Type::Ok) + count(Type::Fail);
    let total = count(Type::Invoke)
        .checked_sub(known)
        .filter(|it| *it > 0)?;
    let is_unknown = |op: Row| op.type_ == Type::Info && op.process != Process::Nemesis;
    let errors = history.errors().filter(|it| is_unknown(history.row(it.0)));
    let mut errors: Vec<ValueId> = errors.map(|it| it.1).collect();
    errors.resize(total.max(errors.len()), ValueId::NULL);
    let counts = most_frequent(errors, |it| *it).into_iter().take(ERRORS_MAX);
    let errors = counts.map(|(error, count)| ErrorCount {
        error: history.values().value(error),
        count: count as u64,
    });
    Some(UnknownOutcomes {
        count: total as u64,
        errors: errors.collect(),
    })
}
