//! The findings of a property, in words: each with its name, its operations and its explanation.

use ordeal_checker::Verdict;
use ordeal_checker::findings::{Finding, Severity};
use ordeal_store::verdict::{FaultRecord, Property, REPLICAS, Results};
use schemars::JsonSchema;
use serde::Serialize;

use super::reported;
use super::steps::is_listed;
use crate::report::text::{clip, count};

const OPERATION_BYTES_MAX: usize = 300;
const STEP_BYTES_MAX: usize = 1_000;

/// A kind of anomaly, with one example.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct FindingView {
    /// A fixed identifier, such as `G2-item`.
    id: String,
    /// The usual name, such as `stale read`.
    name: String,
    /// False if the property allows it, or if it is not proven.
    is_violation: bool,
    /// How often it was found.
    count: u64,
    /// True if there may be more.
    is_minimum: bool,
    /// The operations of the example, each with its client, its node and its times.
    operations: Vec<String>,
    /// Explains the example step by step.
    explanation: Vec<String>,
}

/// How many lines of a finding a format shows.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    pub operations: usize,
    pub steps: usize,
}

impl Room {
    /// For formats that are read in a file or on a web page.
    pub const FILE: Room = Room {
        operations: 24,
        steps: 48,
    };
}

/// A finding that fits into some [`Room`].
#[derive(Clone, Debug)]
pub struct Paragraph {
    /// Empty for an explanation that belongs to no finding.
    pub heading: String,
    pub operations: Vec<String>,
    pub steps: Vec<String>,
}

impl Paragraph {
    pub(crate) fn new(finding: &Finding, room: Room) -> Self {
        Self {
            heading: heading(finding),
            operations: shortened(&operations(finding), room.operations),
            steps: shortened(&steps_beyond_operations(finding), room.steps),
        }
    }
}

impl FindingView {
    pub(crate) fn new(finding: &Finding) -> Self {
        Self {
            id: finding.id.clone(),
            name: finding.name.clone(),
            is_violation: finding.is_violation(),
            count: finding.count,
            is_minimum: finding.is_minimum,
            operations: operations(finding),
            explanation: finding.explanation.clone(),
        }
    }
}

/// One line for each operation, with its client, its node and its times.
pub(crate) fn operations(finding: &Finding) -> Vec<String> {
    let operations = finding.operations.iter();
    let lines = operations.map(|it| clip(&it.to_string(), OPERATION_BYTES_MAX));
    lines.collect()
}

/// `one of 12`, and why the finding is no violation, if it is none.
pub(crate) fn qualifier(finding: &Finding) -> String {
    let frequency = match (finding.count, finding.is_minimum) {
        (0 | 1, _) => None,
        (times, true) => Some(format!("one of at least {}", count(times))),
        (times, false) => Some(format!("one of {}", count(times))),
    };
    let weight = match finding.severity {
        Severity::Violation => None,
        Severity::Doubt => Some("not proven"),
        Severity::Allowed => Some("allowed at this level"),
        _ => Some("not a violation"),
    };
    let words = weight.map(str::to_owned).into_iter().chain(frequency);
    words.collect::<Vec<_>>().join("; ")
}

fn heading(finding: &Finding) -> String {
    match qualifier(finding).as_str() {
        "" => finding.name.clone(),
        qualifier => format!("{}, {qualifier}", finding.name),
    }
}

/// True if a finding can keep its property from being valid.
fn is_serious(finding: &Finding) -> bool {
    matches!(finding.severity, Severity::Violation | Severity::Doubt)
}

/// Why a property is not valid: every violation, the first one in more detail than the others.
pub fn paragraphs(property: &Property, first: Room, others: Room) -> Vec<Paragraph> {
    let mut findings = property.findings();
    findings.retain(is_serious);
    let rooms = std::iter::once(first).chain(std::iter::repeat(others));
    let paragraph = |(finding, room)| Paragraph::new(finding, room);
    let mut paragraphs: Vec<Paragraph> = findings.iter().zip(rooms).map(paragraph).collect();
    let steps = &property.report.explanation;
    if !steps.is_empty() && findings.iter().all(|it| it.explanation != *steps) {
        paragraphs.push(Paragraph {
            heading: String::new(),
            operations: Vec::new(),
            steps: shortened(steps, first.steps),
        });
    }
    paragraphs
}

/// The explanation without the steps that only list one of the operations again.
fn steps_beyond_operations(finding: &Finding) -> Vec<String> {
    let steps = finding.explanation.iter();
    let steps = steps.filter(|step| !is_listed(step, finding));
    let steps = steps.map(|step| match step.strip_suffix(':') {
        Some(introduction) if !finding.orders.is_empty() => format!("{introduction}."),
        _ => step.clone(),
    });
    steps.collect()
}

/// Leaves out the middle of a long list. The first steps introduce the operations, and the last ones draw
/// the conclusion.
pub(crate) fn shortened(lines: &[String], lines_max: usize) -> Vec<String> {
    let mut lines: Vec<String> = lines.iter().map(|it| clip(it, STEP_BYTES_MAX)).collect();
    if let Some(excess @ 2..) = lines.len().checked_sub(lines_max) {
        let note = format!("… {} more in results.json", count(excess as u64));
        lines.splice(lines_max / 3..lines_max / 3 + excess, [note]);
    }
    lines
}

/// What limits a verdict without being a violation: gaps, checks that did not happen, anomalies that are no
/// violations, and the checker's notes.
pub(crate) fn remarks(results: &Results) -> Vec<String> {
    let mut remarks: Vec<String> = results.other_gaps().map(ToString::to_string).collect();
    for property in &results.properties {
        let mut lines = property.report.notes.clone();
        for finding in property.findings().iter().filter(|it| !is_serious(it)) {
            lines.push(match finding.explanation.as_slice() {
                [sentence] => format!("{}: {sentence}", heading(finding)),
                _ => heading(finding),
            });
        }
        if property.verdict == Verdict::Valid && property.is_observed() {
            // Such as exits that a fault explains.
            let steps: Vec<String> = match &property.evidence[..] {
                [] => property.report.explanation.clone(),
                evidence => evidence
                    .iter()
                    .flat_map(|it| it.sentences.clone())
                    .collect(),
            };
            lines.extend(shortened(&steps, 3));
        }
        let named = lines.iter().map(|it| format!("{}: {it}", property.name));
        remarks.extend(named.map(|line| clip(&line, STEP_BYTES_MAX)));
    }
    remarks.extend(reported::remarks(results));
    remarks.extend(longest_contest(results));
    let properties = &results.properties;
    if !properties.is_empty() && properties.iter().all(|it| it.name != REPLICAS) {
        remarks.push(match results.not_checked.get(REPLICAS) {
            Some(why) => format!("{REPLICAS}: not compared: {why}"),
            None => format!("{REPLICAS}: not compared"),
        });
    }
    remarks
}

/// Two claims to lead break no promise. But a valid run with them may only have missed a split brain, so its reader must know.
fn longest_contest(results: &Results) -> Option<String> {
    let numbered = FaultRecord::as_numbered(&results.faults)
        .into_iter()
        .zip(1..);
    let contests = numbered.filter_map(|(fault, number)| Some((fault.contest()?, number)));
    let (contest, number): (_, usize) = contests.max_by_key(|(it, _)| it.contested_ns)?;
    Some(format!("under fault {number}, {contest}"))
}
