//! The page for a history that is not part of a run. It is the page of a run that has nothing but a history.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result};
use ordeal_checker::history::{History, Op, Type};
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::{Figures, Property, Results};

use super::analysis::part::Part;
use super::analysis::timeline::Timeline;
use super::formats::page::{HistoryFile, Hosting};
use super::{Folder, Report};

/// The smallest difference in time that the page shows.
const RESOLUTION_NS: u64 = 1_000;

/// The distance between ops that have no clock.
const STEP_NS: u64 = 1_000_000;

pub fn page_of_history(
    file: &Path,
    history: &History,
    reports: &[ordeal_checker::Report],
) -> Result<String> {
    let (times, has_clock) = times(history);
    let mut reports = reports.to_vec();
    retime(&mut reports, history, &times);

    let notes = reports.iter().flat_map(|it| it.notes.clone()).collect();
    let properties = reports.into_iter().map(|report| {
        let name = match &report.details.expected {
            Some(level) => format!("{} ({level})", report.model),
            None => report.model.clone(),
        };
        Property::from_report(&name, report)
    });
    let results = Results::new(
        properties.collect(),
        vec![],
        vec![],
        Figures::default(),
        vec![],
        None,
    );
    let file = HistoryFile {
        name: if file == Path::new("-") {
            "standard input".into()
        } else {
            file.display().to_string()
        },
        has_clock,
        notes,
    };

    // A report looks for logs and other files of a run in its folder.
    let empty = tempfile::tempdir().context("cannot create a temporary folder")?;
    let folder = Folder::new(empty.path(), RunRecord::default(), results);
    let history = Part {
        history,
        times: Some(&times),
    };
    let report = Report::with_timeline(folder, None, |_, moments| {
        Ok(Timeline::of(history, moments))
    })?;
    report.render(Hosting::File, Some(&file))
}

/// Gives the ops of the proofs the times at which they are drawn.
fn retime(reports: &mut [ordeal_checker::Report], history: &History, times: &[u64]) {
    // By index, and whether it is an invocation.
    let mut cited: BTreeMap<(u64, bool), Vec<&mut Op>> = BTreeMap::new();
    for report in reports {
        let anomalies = report
            .anomalies
            .iter_mut()
            .chain(&mut report.details.findings);
        for op in anomalies
            .flat_map(|it| &mut it.ops)
            .chain(&mut report.counterexample)
        {
            // The checker may have added an invocation that the history lacks.
            op.time = 0;
            cited
                .entry((op.index, op.type_ == Type::Invoke))
                .or_default()
                .push(op);
        }
    }

    if cited.is_empty() {
        return;
    }
    for (row, recorded) in history.rows().enumerate() {
        let ops = cited.get_mut(&(history.index(row), recorded.type_ == Type::Invoke));
        for op in ops.into_iter().flatten() {
            op.time = times[row];
        }
    }
}

/// The times at which the ops are drawn, in their order. False if they are only positions.
fn times(history: &History) -> (Vec<u64>, bool) {
    let mut times: Vec<u64> = history.rows().map(|op| op.time).collect();
    let first = times.first().copied().unwrap_or(0);
    let length = times.last().map_or(0, |last| last.saturating_sub(first));
    let count = times.len() as u64;
    if !times.is_sorted() || length < count * RESOLUTION_NS {
        return ((0..count).map(|row| row * STEP_NS).collect(), false);
    }

    // The axis begins at 0. Times that would leave most of it empty, such as dates, count from the first op.
    let origin = if first <= length { 0 } else { first };
    let mut last = 0_u64;
    let mut last_index = 0;
    for (row, time) in times.iter_mut().enumerate() {
        // The page orders ops with the same time by their indexes.
        let index = history.index(row);
        let is_moved = index < last_index;
        last = (*time - origin).max(last.saturating_add(u64::from(is_moved) * RESOLUTION_NS));
        *time = last;
        last_index = index;
    }
    (times, true)
}
