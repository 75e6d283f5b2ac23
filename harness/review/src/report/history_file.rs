//! The page for a history that is not part of a run. It is the page of a run that has nothing but a history.

use std::collections::HashMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use anyhow::{Context as _, Result};
use ordeal_checker::history::{History, Op, Process, Type, segments};
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::{Figures, Property, Results};

use super::Report;
use super::formats::page::{HistoryFile, Hosting};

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
    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let mut copy = BufWriter::new(File::create(folder.path().join(segments::FILE))?);
    let mut by_index = HashMap::new();
    for (mut op, time) in history.ops().zip(times) {
        // The other times of a fault are on the history's clock. If that is not the page's, the fault begins with its line.
        if op.process == Process::Nemesis
            && time != op.time
            && let Some(fields) = op.value.as_object_mut()
        {
            fields.retain(|name, _| !["began_ns", "at_ns"].contains(&name.as_str()));
        }
        by_index.insert((op.index, op.type_ == Type::Invoke), time);
        serde_json::to_writer(&mut copy, &Op { time, ..op })?;
        copy.write_all(b"\n")?;
    }
    copy.flush()?;
    let properties = reports.iter().cloned().map(|mut report| {
        let retime = |op: &mut Op| {
            op.time = by_index
                .get(&(op.index, op.type_ == Type::Invoke))
                .copied()
                .unwrap_or(0);
        };
        let anomalies = report
            .anomalies
            .iter_mut()
            .chain(&mut report.details.findings);
        let of_anomalies = anomalies.flat_map(|it| &mut it.ops);
        report
            .counterexample
            .iter_mut()
            .chain(of_anomalies)
            .for_each(retime);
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
    let notes = reports.iter().flat_map(|it| it.notes.clone()).collect();
    let file = HistoryFile {
        name: if file == Path::new("-") {
            "standard input".into()
        } else {
            file.display().to_string()
        },
        has_clock,
        notes,
    };
    Report::new(folder.path(), RunRecord::default(), results)?.render(Hosting::File, Some(&file))
}

/// The times at which the ops are drawn, in their order. False if they are only positions.
fn times(history: &History) -> (Vec<u64>, bool) {
    let recorded = || history.rows().map(|op| op.time);
    let (first, count) = (recorded().min().unwrap_or(0), history.len() as u64);
    let length = recorded().max().unwrap_or(0) - first;
    if !recorded().is_sorted() || length < count * RESOLUTION_NS {
        return ((0..count).map(|row| row * STEP_NS).collect(), false);
    }

    // The axis begins at 0. Times that would leave most of it empty, such as dates, count from the first op.
    let origin = if first <= length { 0 } else { first };
    let mut last = 0_u64;
    let times = recorded().enumerate().map(|(row, time)| {
        // The page orders ops with the same time by their indexes.
        let is_moved = row > 0 && history.index(row) < history.index(row - 1);
        last = (time - origin).max(last.saturating_add(u64::from(is_moved) * RESOLUTION_NS));
        last
    });
    (times.collect(), true)
}
