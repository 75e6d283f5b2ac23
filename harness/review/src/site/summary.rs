//! The summary of each run in the list of runs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, ScopedJoinHandle};
use std::time::SystemTime;

use anyhow::Result;
use ordeal_checker::history::segments;
use ordeal_store::RunFolder;
use ordeal_store::record::{Mark, RunRecord};
use ordeal_store::verdict::{Headline, Resumed};
use serde::Serialize;

use crate::findings::known::Known;
use crate::findings::{Finding, Occurrence, group, is_miss};
use crate::report::{Report, text};

const RUNS_PER_THREAD_MIN: usize = 500;

/// A run of the store.
#[derive(Debug, Clone, Serialize)]
pub(super) struct RunSummary {
    #[serde(skip)]
    pub(super) folder: RunFolder,
    #[serde(skip)]
    pub(super) mark: Option<Mark>,
    #[serde(skip)]
    pub(super) occurrences: Vec<Occurrence>,
    pub(super) run: String,
    pub(super) playbook: String,
    pub(super) system: String,
    pub(super) seed: u64,
    pub(super) started: String,
    /// `valid`, `invalid`, `unknown`, [`missed`](is_miss), `running` or `unfinished`.
    pub(super) verdict: &'static str,
    /// The first violation, or why there is no verdict.
    pub(super) reason: String,
    pub(super) ops: u64,
    /// The throughput. This and the next two are the figures of the run's report.
    pub(super) rate: f64,
    pub(super) p99_ms: f64,
    pub(super) outage_ms: f64,
    /// The longest times until writes and reads resumed after a fault.
    pub(super) resumed: Option<Resumed>,
    /// The campaign that it is part of, or the command that made it.
    pub(super) purpose: Option<String>,
    /// True if another command made it, such as `ordeal explain`.
    pub(super) is_trial: bool,
    /// True if it shrinks or retests another run.
    #[serde(skip)]
    pub(super) is_repetition: bool,
}

/// All runs of a store, the newest first. A finished run is only read again if its results or its folder have changed.
pub(super) fn runs(store: &Path) -> Result<Vec<RunSummary>> {
    type Stamps = [Option<SystemTime>; 2];
    static KNOWN: Mutex<BTreeMap<OsString, (Stamps, RunSummary)>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let earlier = std::mem::take(&mut *known);
    let summarize = |(name, folder): &(String, RunFolder)| {
        let stamps = ["results.json", "."]
            .map(|it| folder.file(it).metadata().and_then(|it| it.modified()).ok());
        let kept = earlier
            .get(folder.path().as_os_str())
            .filter(|it| it.0 == stamps && stamps[0].is_some());
        kept.cloned()
            .or_else(|| Some((stamps, RunSummary::read(name, folder)?)))
    };
    let all = ordeal_store::sweeps::all_runs(store)?;
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let summaries: Vec<(Stamps, RunSummary)> = thread::scope(|scope| {
        let parts = all.chunks(all.len().div_ceil(threads).max(RUNS_PER_THREAD_MIN));
        let readers: Vec<_> = parts
            .map(|part| scope.spawn(|| part.iter().filter_map(summarize).collect::<Vec<_>>()))
            .collect();
        let parts = readers.into_iter().map(ScopedJoinHandle::join);
        parts
            .flat_map(|it| it.unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    });
    let runs = summaries.iter().rev().map(|it| it.1.clone()).collect();
    known.extend(
        summaries
            .into_iter()
            .map(|it| (it.1.folder.path().into(), it)),
    );
    Ok(runs)
}

pub(super) fn findings(runs: &[RunSummary]) -> Result<Vec<Finding>> {
    let all = runs.iter().flat_map(|it| &it.occurrences);
    let store = runs.first().and_then(|it| {
        let depth = Path::new(&it.run).components().count();
        it.folder.path().ancestors().nth(depth)
    });
    let file = Known::file(store.unwrap_or(Path::new("")));
    Ok(group(all, &Known::read(&file)?))
}

impl RunSummary {
    /// None for a folder that is damaged, or has links, which could lead out of the store.
    pub(super) fn read(name: &str, folder: &RunFolder) -> Option<RunSummary> {
        let served = [".", "logs", segments::FOLDER];
        if served.iter().any(|name| has_links(&folder.file(name))) {
            return None;
        }
        let record: RunRecord = folder.read_json("run.json").ok()?;
        let (results, damage) = match folder.results() {
            Ok(results) => (results, None),
            Err(error) => (None, Some(format!("{error:#}"))),
        };
        let figures = results
            .as_ref()
            .map(|it| it.figures.clone())
            .unwrap_or_default();
        let headline = match figures.headline {
            None if results.is_some() => headline_from_history(folder.path()),
            stored => stored.unwrap_or_default(),
        };
        let verdict = match &results {
            Some(results) if is_miss(&record, results) => "missed",
            Some(results) => results.verdict.name(),
            None if ordeal_store::is_running(folder.path()) => "running",
            None => "unfinished",
        };
        Some(RunSummary {
            occurrences: results
                .iter()
                .flat_map(|it| Occurrence::all(name, folder, &record, it))
                .collect(),
            folder: folder.clone(),
            mark: record.mark.clone(),
            run: name.to_owned(),
            started: record.started_utc(),
            playbook: record.name,
            system: text(&record.system["name"]),
            seed: record.seed,
            verdict,
            resumed: results.as_ref().and_then(|it| Resumed::longest(&it.faults)),
            reason: damage
                .or(results.and_then(|it| it.reason()))
                .unwrap_or_default(),
            ops: figures.ops,
            rate: headline.throughput,
            p99_ms: headline.p99_ms,
            outage_ms: figures.longest_outage_ms,
            is_repetition: record.origin.is_some(),
            is_trial: record.purpose.is_some(),
            purpose: record.purpose.or(record.mark.map(|mark| mark.campaign)),
        })
    }
}

/// For a finished run that has not stored these figures. Its history is read only once.
fn headline_from_history(run: &Path) -> Headline {
    static KNOWN: Mutex<BTreeMap<PathBuf, Headline>> = Mutex::new(BTreeMap::new());
    let read = || Report::read(run).ok()?.results().figures.headline;
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    *known
        .entry(run.to_owned())
        .or_insert_with(|| read().unwrap_or_default())
}

fn has_links(folder: &Path) -> bool {
    let mut entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_type().is_ok_and(|it| it.is_symlink()))
}
