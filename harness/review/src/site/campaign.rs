//! The results of a campaign, such as the gallery or the bug score: one row per set of labels.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_store::record::Mark;
use ordeal_store::verdict::Results;
use serde::Serialize;

use super::summary::{RunState, RunSummary};
use crate::campaign::{CampaignRun, Stored, without_repeats};

/// These labels come first, in this order.
const LEADING_LABELS: [&str; 4] = ["bug", "system", "setting", "promise"];

#[derive(Debug, Serialize)]
pub(super) struct Campaign<'a> {
    labels: Vec<&'a String>,
    rows: Vec<Row<'a>>,
    planned: usize,
    /// The number of planned runs without results.
    missing: usize,
}

#[derive(Debug, Serialize)]
struct Row<'a> {
    labels: &'a BTreeMap<String, String>,
    expected: &'static str,
    /// True if any run found an expected violation, or else if all runs had the expected verdict.
    is_as_expected: bool,
    finding: Option<String>,
    /// Seconds until the earliest proof of a violation.
    proven_after: Option<f64>,
    runs: Vec<&'a RunSummary>,
}

impl<'a> Campaign<'a> {
    /// `runs` must have the newest run first.
    pub(super) fn new(runs: &[&'a RunSummary]) -> Self {
        let mut groups = BTreeMap::new();
        let stored = stored(runs);
        let counted = counted(runs, &stored);
        for &run in runs {
            if let Some(mark) = &run.mark
                && counted.contains(&run.run)
            {
                groups
                    .entry(&mark.labels)
                    .or_insert((mark, Vec::new()))
                    .1
                    .push(run);
            }
        }
        let labels: BTreeSet<&String> = groups.keys().flat_map(|labels| labels.keys()).collect();
        let mut labels = Vec::from_iter(labels);
        labels.sort_by_key(|label| {
            LEADING_LABELS
                .iter()
                .take_while(|it| **it != label.as_str())
                .count()
        });
        let rows = groups.into_values().map(|(mark, runs)| row(mark, runs));
        Self {
            labels,
            rows: rows.collect(),
            planned: stored.of,
            missing: stored.missing(),
        }
    }
}

/// The finished runs, as `ordeal runs --campaign` counts them.
fn stored(runs: &[&RunSummary]) -> Stored {
    let mut finished = Vec::new();
    for run in runs.iter().rev().filter(|it| it.state != RunState::Damaged) {
        if let Ok(record) = run.folder.read_json("run.json") {
            finished.extend(CampaignRun::read(&run.folder, record));
        }
    }
    let marks = runs.iter().flat_map(|it| &it.mark);
    Stored {
        runs: without_repeats(finished),
        of: marks.map(|it| it.of).max().unwrap_or(0),
        ..Stored::default()
    }
}

/// The names of the runs that count: one for each combination and seed. If none has results, the newest one is shown.
fn counted(runs: &[&RunSummary], stored: &Stored) -> BTreeSet<String> {
    let mut names = BTreeMap::new();
    for run in runs.iter().rev() {
        if let Some(mark) = &run.mark {
            names.insert((&mark.labels, run.seed), &run.run);
        }
    }
    for run in &stored.runs {
        names.insert((&run.labels, Some(run.seed)), &run.run);
    }
    names.into_values().cloned().collect()
}

fn row<'a>(mark: &'a Mark, runs: Vec<&'a RunSummary>) -> Row<'a> {
    let invalid = runs.iter().filter(|run| run.state == RunState::Invalid);
    let invalid: Vec<Results> = invalid
        .filter_map(|run| run.folder.read_json("results.json").ok())
        .collect();
    let expected = mark.expected.name();
    Row {
        labels: &mark.labels,
        expected,
        is_as_expected: match expected {
            "invalid" => invalid.iter().any(|results| {
                let symptom = mark.symptom.as_ref();
                symptom.is_none_or(|symptom| results.has_symptom(symptom))
            }),
            _ => runs.iter().all(|run| <&str>::from(run.state) == expected),
        },
        finding: invalid.iter().find_map(Results::finding),
        proven_after: invalid
            .iter()
            .filter_map(Results::first_proof_seconds)
            .min_by(f64::total_cmp),
        runs,
    }
}
