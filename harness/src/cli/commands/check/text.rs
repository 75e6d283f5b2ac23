//! A report as `ordeal check` prints it.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::Report;
use ordeal_checker::findings::Place;
use regex_lite::{Captures, Regex};

/// The number of lines of an explanation that are shown without `--explain`.
const SHORT: usize = 12;

pub(super) fn text(report: &Report, explain: bool) -> String {
    let figures = &report.figures;
    let level = report.details.expected.as_ref();
    let mut lines = vec![format!(
        "{}: {}{}, {}, {}, {:.1} ms",
        report.verdict.name(),
        report.model,
        level.map_or_else(String::new, |level| format!(" ({level})")),
        count(figures.ops, "operation"),
        count(figures.keys, "key"),
        figures.elapsed_ms
    )];
    lines.extend(report.reason.iter().cloned());
    lines.extend(report.notes.iter().map(|note| format!("note: {note}")));
    lines.extend(unknown_outcomes(report, explain));
    if !report.not_understood.is_empty() {
        lines.push(
            "hint: `ordeal help check` lists the operations of each model; --map renames yours"
                .into(),
        );
    }
    let findings = report.findings();
    // The report's explanation may repeat that of its worst anomaly.
    let anomalies = findings.iter().filter(|it| it.is_anomaly);
    if !anomalies
        .clone()
        .any(|it| it.explanation == report.explanation)
    {
        lines.extend(indented(report.explanation.clone(), explain));
    }
    for finding in anomalies {
        let at_least = if finding.is_minimum { "at least " } else { "" };
        let times = count(finding.count, "time");
        let weight = if finding.is_violation() {
            ""
        } else {
            " (allowed)"
        };
        lines.push(format!("{}: {at_least}{times}{weight}", finding.id));
        let is_new = |line: &&String| {
            let reason = report.reason.as_deref();
            reason.is_none_or(|reason| !reason.contains(line.as_str()))
        };
        let mut new: Vec<String> = finding.explanation.iter().filter(is_new).cloned().collect();
        // The explanation of a cycle lists its transactions, but not their times.
        if explain || finding.transactions.is_empty() {
            new.extend(finding.operations.iter().map(ToString::to_string));
        }
        lines.extend(indented(new, explain));
    }
    cite(lines, report, explain).join("\n")
}

/// Counts the operations of unknown outcome by their errors.
fn unknown_outcomes(report: &Report, explain: bool) -> Option<String> {
    const ERRORS_MAX: usize = 5;
    const CHARS_MAX: usize = 100;
    let unknown = report.details.unknown_outcomes.as_ref()?;
    let shown = if explain { usize::MAX } else { ERRORS_MAX };
    let mut rest = unknown.count;
    let mut parts = Vec::new();
    for entry in unknown.errors.iter().take(shown) {
        let count = entry.count;
        rest = rest.saturating_sub(count);
        parts.push(match entry.error.as_str() {
            Some(error) if error.chars().count() > CHARS_MAX => {
                format!("{count} × {:?}…", format!("{error:.CHARS_MAX$}"))
            }
            Some(error) => format!("{count} × {error:?}"),
            None => format!("{count} without an error"),
        });
    }
    parts.extend((rest > 0).then(|| format!("{rest} others")));
    Some(format!(
        "note: {} of unknown outcome: {}",
        count(unknown.count, "operation"),
        parts.join(", ")
    ))
}

/// Adds the line in the user's file to each op that a text names, and lists the lines of the whole proof.
fn cite(mut texts: Vec<String>, report: &Report, explain: bool) -> Vec<String> {
    let places = report.details.lines.as_deref().unwrap_or_default();
    if places.is_empty() {
        return texts;
    }
    let by_op: BTreeMap<u64, &Place> = places.iter().map(|it| (it.op, it)).collect();
    let mention = Regex::new(r"\bop (\d+)\b").expect("the pattern is valid");
    for text in &mut texts {
        let place = |found: Captures| by_op.get(&found[1].parse().ok()?).copied();
        let named: Vec<&Place> = mention.captures_iter(text).filter_map(place).collect();
        if !named.is_empty() {
            *text = format!("{text} [{}]", list(named, explain));
        }
    }
    texts.push(format!("the proof is in {}", list(places, explain)));
    texts
}

/// "lines 2, 5 of a.csv; line 3 of b.csv"
fn list<'a>(places: impl IntoIterator<Item = &'a Place>, explain: bool) -> String {
    let mut by_file: BTreeMap<Option<&str>, BTreeSet<u64>> = BTreeMap::new();
    for place in places {
        by_file
            .entry(place.file.as_deref())
            .or_default()
            .insert(place.line);
    }
    let parts = by_file.into_iter().map(|(file, lines)| {
        let shown = lines.iter().take(if explain { usize::MAX } else { SHORT });
        let mut numbers: Vec<String> = shown.map(u64::to_string).collect();
        if numbers.len() < lines.len() {
            numbers.push("…".into());
        }
        let noun = if lines.len() == 1 { "line" } else { "lines" };
        let file = file.map(|it| format!(" of {it}")).unwrap_or_default();
        format!("{noun} {}{file}", numbers.join(", "))
    });
    parts.collect::<Vec<_>>().join("; ")
}

/// Indents an explanation. Shortens it unless `explain` is true.
fn indented(mut lines: Vec<String>, explain: bool) -> Vec<String> {
    if !explain && lines.len() > SHORT {
        lines.truncate(SHORT);
        lines.push("… more with --explain".into());
    }
    lines.iter().map(|line| format!("  {line}")).collect()
}

fn count(number: u64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}
