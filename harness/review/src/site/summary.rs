//! The summary of each run in the list of runs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, ScopedJoinHandle};
use std::time::SystemTime;

use anyhow::{Result, bail};
use ordeal_checker::Verdict;
use ordeal_checker::history::segments;
use ordeal_store::RunFolder;
use ordeal_store::record::{Mark, RunRecord};
use ordeal_store::verdict::{Headline, Results, Resumed};
use serde::Serialize;

use crate::findings::known::Known;
use crate::findings::{Finding, Occurrence, group, is_miss};
use crate::report::{Report, text};

const RUNS_PER_THREAD_MIN: usize = 500;

/// The files that a summary is made from.
const SUMMARIZED: [&str; 3] = ["run.json", "results.json", "setup.json"];

/// How far a run has come, or how it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&str")]
pub(super) enum RunState {
    Invalid,
    Damaged,
    Unknown,
    /// Its harness was killed.
    Unfinished,
    Deploying,
    Running,
    /// See [`is_miss`].
    Missed,
    Valid,
}

impl From<RunState> for &str {
    fn from(state: RunState) -> Self {
        match state {
            RunState::Invalid => "invalid",
            RunState::Damaged => "damaged",
            RunState::Unknown => "unknown",
            RunState::Unfinished => "unfinished",
            RunState::Deploying => "deploying",
            RunState::Running => "running",
            RunState::Missed => "missed",
            RunState::Valid => "valid",
        }
    }
}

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
    pub(super) seed: Option<u64>,
    pub(super) started: String,
    pub(super) state: RunState,
    /// The first violation, or why there is no verdict.
    pub(super) reason: String,
    /// Why the run has no report to show. Its page says this instead.
    pub(super) obstacle: Option<String>,
    /// None unless the run has ended, and has had operations.
    pub(super) measured: Option<Measured>,
    /// The campaign that it is part of, or the command that made it.
    pub(super) purpose: Option<String>,
    /// True if another command made it, such as `ordeal explain`.
    pub(super) is_trial: bool,
    /// True if it shrinks or retests another run.
    #[serde(skip)]
    pub(super) is_repetition: bool,
}

/// The figures of a run's report that lists and trends repeat.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Measured {
    pub(super) ops: u64,
    pub(super) throughput: f64,
    /// None if no operation has succeeded.
    pub(super) p99_ms: Option<f64>,
    /// None if a longer outage may be hidden in a time in which no client asked.
    pub(super) outage_ms: Option<f64>,
    /// The longest times until writes and reads resumed after a fault.
    pub(super) resumed: Option<Resumed>,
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
            .filter(|it| it.0 == stamps && stamps[0].is_some() && it.1.obstacle.is_none());
        kept.cloned()
            .unwrap_or_else(|| (stamps, RunSummary::read(name, folder)))
    };
    let all = ordeal_store::sweeps::all_runs(store)?;
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let summaries: Vec<(Stamps, RunSummary)> = thread::scope(|scope| {
        let parts = all.chunks(all.len().div_ceil(threads).max(RUNS_PER_THREAD_MIN));
        let readers: Vec<_> = parts
            .map(|part| scope.spawn(|| part.iter().map(summarize).collect::<Vec<_>>()))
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

/// A store as it is now. All pages are drawn from it.
pub(super) struct StoreView<'a> {
    pub(super) path: &'a Path,
    /// The newest first.
    pub(super) runs: Vec<RunSummary>,
    pub(super) findings: Vec<Finding>,
    /// The list of known findings, which need not exist yet.
    pub(super) known_file: PathBuf,
}

impl<'a> StoreView<'a> {
    pub(super) fn read(path: &'a Path) -> Result<Self> {
        let runs = runs(path)?;
        let known_file = Known::file(path);
        let occurrences = runs.iter().flat_map(|it| &it.occurrences);
        let findings = group(occurrences, &Known::read(&known_file)?);
        Ok(Self {
            path,
            runs,
            findings,
            known_file,
        })
    }

    pub(super) fn run(&self, name: &str) -> Option<&RunSummary> {
        // The runs are sorted by their names, in reverse.
        let position = self.runs.binary_search_by(|it| name.cmp(&it.run));
        position.map_or(None, |at| Some(&self.runs[at]))
    }

    /// The finding that has this ID, or has had it.
    pub(super) fn finding(&self, id: &str) -> Option<&Finding> {
        let renamed = || self.findings.iter().find(|it| it.former_ids.contains(id));
        self.findings.iter().find(|it| it.id == id).or_else(renamed)
    }
}

impl RunSummary {
    /// A run whose files cannot be read is listed too, as damaged.
    pub(super) fn read(name: &str, folder: &RunFolder) -> RunSummary {
        let mut summary = RunSummary {
            folder: folder.clone(),
            mark: None,
            occurrences: Vec::new(),
            run: name.to_owned(),
            playbook: name.to_owned(),
            system: String::new(),
            seed: None,
            started: String::new(),
            state: RunState::Damaged,
            reason: String::new(),
            obstacle: None,
            measured: None,
            purpose: None,
            is_trial: false,
            is_repetition: false,
        };
        if let Err(error) = summary.fill() {
            summary.reason = format!("{error:#}");
            summary.obstacle = Some(format!("The run is damaged: {error:#}"));
        }
        summary
    }

    /// What was read before an error stays.
    fn fill(&mut self) -> Result<()> {
        let folder = self.folder.clone();
        // A store can come from elsewhere, and its links can lead to any file of this machine.
        let links = links(&folder);
        if let Some(link) = links.iter().find(|it| SUMMARIZED.contains(&it.as_str())) {
            bail!("{link} is a symbolic link");
        }

        let record: RunRecord = folder.read_json("run.json")?;
        self.playbook.clone_from(&record.name);
        self.system = text(&record.system["name"]);
        self.seed = Some(record.seed);
        self.started = record.started_utc();
        self.mark.clone_from(&record.mark);
        self.is_trial = record.purpose.is_some();
        self.is_repetition = record.origin.is_some();
        let campaign = record.mark.as_ref().map(|mark| mark.campaign.clone());
        self.purpose = record.purpose.clone().or(campaign);

        match folder.results()? {
            Some(results) => {
                self.state = match results.verdict {
                    _ if is_miss(&record, &results) => RunState::Missed,
                    Verdict::Valid => RunState::Valid,
                    Verdict::Invalid => RunState::Invalid,
                    Verdict::Unknown => RunState::Unknown,
                };
                self.reason = results.reason().unwrap_or_default();
                self.occurrences = Occurrence::all(&self.run, &folder, &record, &results);
                self.measured = Measured::of(&results, links.is_empty().then(|| folder.path()));
            }
            None => self.note_lack_of_results(),
        }

        if let Some(link) = links.first() {
            self.obstacle = Some(format!(
                "The report is not shown, because {link} is a symbolic link, which could lead out of the store. \
                 Replace the link with its file, or read the run with `ordeal report`."
            ));
        }
        Ok(())
    }

    fn note_lack_of_results(&mut self) {
        let is_running = ordeal_store::is_running(self.folder.path());
        let has_history = segments::exists(self.folder.path());
        let (state, obstacle) = match (is_running, has_history) {
            (true, true) => (RunState::Running, None),
            (true, false) => (
                RunState::Deploying,
                Some("The system is being deployed. The report appears when the clients begin."),
            ),
            (false, true) => (RunState::Unfinished, None),
            (false, false) => (
                RunState::Unfinished,
                Some(
                    "The harness was killed while it deployed the system, so nothing was tested. \
                     `ordeal heal` undoes what it has left on the hosts.",
                ),
            ),
        };
        self.state = state;
        self.obstacle = obstacle.map(str::to_owned);
    }
}

impl Measured {
    /// `run` is the folder, if its history may be read.
    fn of(results: &Results, run: Option<&Path>) -> Option<Measured> {
        let figures = &results.figures;
        if figures.ops == 0 {
            return None;
        }
        let headline = figures.headline.or_else(|| headline_from_history(run?))?;
        Some(Measured {
            ops: figures.ops,
            throughput: headline.throughput,
            p99_ms: Some(headline.p99_ms).filter(|ms| *ms > 0.0),
            outage_ms: figures.known_outage_ms(),
            resumed: Resumed::longest(&results.faults),
        })
    }
}

/// For a finished run that has not stored these figures. Its history is read only once.
fn headline_from_history(run: &Path) -> Option<Headline> {
    static KNOWN: Mutex<BTreeMap<PathBuf, Option<Headline>>> = Mutex::new(BTreeMap::new());
    let read = || Report::read(run).ok()?.results().figures.headline;
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    *known.entry(run.to_owned()).or_insert_with(read)
}

/// The symbolic links among the files that a page is made from, by their paths in the run's folder.
fn links(run: &RunFolder) -> Vec<String> {
    let mut links = Vec::new();
    for folder in ["", "logs", segments::FOLDER] {
        let entries = std::fs::read_dir(run.file(folder)).into_iter().flatten();
        for entry in entries.flatten() {
            if entry.file_type().is_ok_and(|it| it.is_symlink()) {
                let path = Path::new(folder).join(entry.file_name());
                links.push(path.display().to_string());
            }
        }
    }
    links
}
