//! What the system's own assertions and the playbook's commands reported.

use ordeal_store::record::CommandLine;
use ordeal_store::verdict::{
    ASSERTIONS, AssertionRecord, AssertionResult, COMMAND, CommandRecord, Evaluation, Results,
};
use serde::Serialize;

use super::excerpt::Excerpt;
use crate::report::folder::{Folder, json_lines};
use crate::report::text::{clip, count, seconds};

/// Tables show this many assertions, the worst first.
const ROWS_MAX: usize = 200;

/// This many assertions that did not hold get a remark.
const REMARKS_MAX: usize = 10;

const CELL_BYTES_MAX: usize = 300;
const LINE_BYTES_MAX: usize = 600;

/// An assertion as a row of a table.
#[derive(Debug, Serialize)]
pub(crate) struct AssertionRow {
    pub result: &'static str,
    /// `valid`, `invalid` or `unknown`.
    class: &'static str,
    pub kind: &'static str,
    pub message: String,
    pub location: String,
    /// Where and when its result was decided.
    pub first: String,
    /// That time in seconds.
    at: Option<f64>,
}

pub(crate) fn assertion_rows(results: &Results) -> Vec<AssertionRow> {
    let row = |record: &AssertionRecord| AssertionRow {
        result: record.result.name(),
        class: match record.result {
            AssertionResult::Held => "valid",
            AssertionResult::Failed => "invalid",
            _ => "unknown",
        },
        kind: record.kind.name(),
        message: clip(&record.message, CELL_BYTES_MAX),
        location: clip(&record.location, CELL_BYTES_MAX),
        first: record
            .decisive()
            .map_or_else(String::new, Evaluation::place),
        at: record.decisive().map(|it| seconds(it.time_ns)),
    };
    results.assertions.iter().take(ROWS_MAX).map(row).collect()
}

/// The name, value and note of a figure each for the assertions and for the commands.
pub(crate) fn figures(results: &Results) -> Vec<(&'static str, String, String)> {
    let mut figures = Vec::new();
    if results.properties.iter().any(|it| it.name == ASSERTIONS) {
        let groups = results.assertions.chunk_by(|a, b| a.result == b.result);
        let counts = groups.map(|it| format!("{} {}", it.len(), it[0].result.name()));
        let note = match counts.collect::<Vec<_>>().join("; ") {
            none if none.is_empty() => "none was declared or evaluated".to_owned(),
            counts => counts,
        };
        let all = count(results.assertions.len() as u64);
        figures.push(("Assertions", all, note));
    }
    if !results.commands.is_empty() {
        let commands = results.commands.iter();
        let runs = commands.clone().map(CommandRecord::total).sum();
        let notes = commands.map(|it| format!("{}: {}", it.name, it.outcomes()));
        let note = notes.collect::<Vec<_>>().join("; ");
        figures.push(("Command runs", count(runs), note));
    }
    figures
}

/// A line for each assertion that neither held nor is a violation.
pub(crate) fn remarks(results: &Results) -> Vec<String> {
    let remark = |record: &AssertionRecord| match record.result {
        AssertionResult::Held | AssertionResult::Failed => None,
        AssertionResult::Ignored => Some(format!("ignored: {}", record.describe())),
        _ => Some(record.describe()),
    };
    let mut lines: Vec<String> = results.assertions.iter().filter_map(remark).collect();
    if lines.len() > REMARKS_MAX {
        let more = lines.drain(REMARKS_MAX..).count();
        lines.push(format!("{more} more did not hold; see results.json"));
    }
    let named = lines.iter().map(|line| format!("{ASSERTIONS}: {line}"));
    named.map(|line| clip(&line, LINE_BYTES_MAX)).collect()
}

/// Adds the output of the commands and the assertions to the log lines, and the commands' runs to
/// `runs` as rows of start, end, lane, outcome and text.
pub(crate) fn offer(folder: &Folder, logs: &mut Excerpt, runs: &mut Excerpt) {
    for line in json_lines::<CommandLine>(&folder.path.join(CommandLine::FILE)) {
        let (time, lane) = (seconds(line.time), format!("{COMMAND} {}", line.command));
        let text = clip(&line.text, LINE_BYTES_MAX);
        logs.offer([line.time; 2], 1, &(time, &lane, &text));
        if let Some(end) = &line.end {
            let weight = if end.outcome == "passed" { 1 } else { 100 };
            let row = (seconds(end.start_ns), time, &lane, &end.outcome, &text);
            runs.offer([end.start_ns, line.time], weight, &row);
        }
    }
    for record in &folder.results.assertions {
        let first = record.decisive();
        if let Some(first) = first.filter(|_| record.result != AssertionResult::NeverTrue) {
            let text = clip(&record.describe(), LINE_BYTES_MAX);
            let row = (seconds(first.time_ns), &first.source, text);
            logs.offer([first.time_ns; 2], 1_000, &row);
        }
    }
}
