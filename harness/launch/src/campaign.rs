//! Campaigns: sequences of runs, which can be resumed and split into shards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use ordeal_playbook::matrix::Cell;
use ordeal_review::campaign::{CampaignRun, Stored};
use ordeal_review::findings::known::Known;
use ordeal_review::findings::known_in;
use ordeal_runner::{Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::exit::UsageError;

use super::launcher::{Place, prepare_systems};
use super::trials::{Build, Labs, Pool, Source};

#[derive(Debug)]
pub struct Campaign {
    pub name: String,
    /// The runs of this shard.
    pub cells: Vec<Cell>,
    /// The number of runs in all shards.
    pub of: usize,
    /// Stop after the first run with an unexpected verdict.
    pub fail_fast: bool,
    pub stop_on_violation: bool,
    /// Skip the runs whose results are in the store.
    pub resume: bool,
}

/// The results of a campaign that has started.
pub struct Ran {
    pub finished: Vec<CampaignRun>,
    /// The error that ended it early, if any.
    pub ended: anyhow::Result<()>,
}

impl Campaign {
    /// Runs all playbooks.
    pub fn run(mut self, place: &Place, labs: Labs, progress: Progress) -> anyhow::Result<Ran> {
        let plans = distinct_plans(&self.cells, &self.name, self.of)?;
        for plan in &plans {
            place.check(plan)?;
        }
        let known = Known::read(&Known::file(&place.store)).map_err(UsageError::wrap)?;
        let planned = self.cells.len();
        let mut finished = Vec::new();
        if self.resume {
            let stored = Stored::read(&place.store, &self.name)?.runs;
            let kind = place.kind();
            // A build can change the files under test.
            for plan in &plans {
                prepare_systems(plan, kind, &progress)?;
            }
            finished = self.take_recorded(up_to_date(stored, &plans, place)?);
            for run in finished.iter_mut().filter(|run| !run.is_as_expected()) {
                run.known = known_in(&RunFolder::open(&place.store, &run.run)?, &known)?;
            }
            progress.log(&format!(
                "{} of {planned} runs are already done",
                finished.len()
            ));
        }
        let mut ended = Ok(());
        if self.cells.is_empty() {
            progress.finish();
        } else {
            let run = |pool: &Pool| Ok(self.run_all(pool, &known, &mut finished));
            let ran = Pool::scope(place, &plans, labs, progress, run)?;
            ended = ran.value.and(ran.released);
        }
        Ok(Ran { finished, ended })
    }

    /// Removes the cells whose results are among `stored`, and returns these results.
    fn take_recorded(&mut self, stored: Vec<CampaignRun>) -> Vec<CampaignRun> {
        let mut done = BTreeMap::new();
        for run in stored.into_iter().filter(|run| run.is_complete) {
            done.insert((run.labels.clone(), run.seed), run);
        }
        let mut finished = Vec::new();
        self.cells.retain(|cell| {
            let Some(run) = done.remove(&(cell.labels.clone(), cell.seed)) else {
                return true;
            };
            finished.push(CampaignRun {
                expected: cell.expected,
                ..run
            });
            false
        });
        finished
    }

    fn run_all(
        &self,
        pool: &Pool,
        known: &Known,
        finished: &mut Vec<CampaignRun>,
    ) -> anyhow::Result<()> {
        let (start, shared) = (Instant::now(), Mutex::new((0..self.cells.len(), finished)));
        let state = || shared.lock().expect("no trial panics");
        pool.each(
            Source::Campaign,
            || !state().0.is_empty(),
            || Ok(state().0.next()),
            |launcher, at| {
                let eta = humantime::format_duration(time_left(&self.cells, at, start.elapsed()));
                pool.progress
                    .set_position(&format!("{}/{} eta {eta}", at + 1, self.cells.len()));
                let mut plan = Plan::of_cell(&self.cells[at], &self.name, self.of)
                    .map_err(UsageError::wrap)?;
                plan.stop_on_violation = self.stop_on_violation;
                let ran = launcher.run(plan)?;
                let run = CampaignRun::read(&ran.folder, ran.folder.read_json("run.json")?);
                let mut run = run.context("the run has no results")?;
                run.known = known_in(&ran.folder, known)?;
                pool.progress.log(&self.line(at, &run));
                if self.fail_fast && !run.is_as_expected() {
                    state().0 = 0..0;
                }
                state().1.push(run);
                Ok(())
            },
        )
    }

    /// A line of output for a finished run.
    fn line(&self, at: usize, run: &CampaignRun) -> String {
        let labels: Vec<String> = run.labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let caught = run.caught_after.map(|after| format!(" after {after:.1}s"));
        let verdict = match run.exit_code {
            3 => "harness failed",
            1 if run.has_symptom == Some(false) => "invalid with another symptom",
            _ => run.verdict.name(),
        };
        let known = match run.known.join(", ") {
            none if none.is_empty() => none,
            ids => format!(" (known: {ids})"),
        };
        format!(
            "{:>4}/{} {} seed {}: {verdict}{}{known}, {} operations, {}",
            at + 1,
            self.cells.len(),
            labels.join(" "),
            run.seed,
            caught.unwrap_or_default(),
            run.ops,
            run.run,
        )
    }
}

/// One plan for each combination of a campaign with `of` runs, whatever the seed.
pub fn distinct_plans(cells: &[Cell], name: &str, of: usize) -> anyhow::Result<Vec<Plan>> {
    let mut seen = BTreeSet::new();
    cells
        .iter()
        .filter(|cell| seen.insert((&cell.labels, &cell.loaded.playbook.name)))
        .map(|cell| Plan::of_cell(cell, name, of).map_err(UsageError::wrap))
        .collect()
}

/// Keeps the runs whose playbook, system file and build have not changed.
fn up_to_date(
    mut runs: Vec<CampaignRun>,
    plans: &[Plan],
    place: &Place,
) -> anyhow::Result<Vec<CampaignRun>> {
    let (mut current, mut cache) = (BTreeMap::new(), BTreeMap::new());
    for plan in plans {
        let Some(mark) = &plan.mark else { continue };
        let build = Build::of(plan, place, &mut cache)?;
        current.insert(mark.labels.clone(), (mark.plan.clone(), build));
    }
    runs.retain(|run| {
        let wanted = current.get(&run.labels);
        wanted.is_some_and(|(plan, build)| {
            *plan == run.plan && build.change_since(&place.store.join(&run.run)).is_none()
        })
    });
    Ok(runs)
}

/// Estimates the time for the runs after the first `done`, in whole seconds. Runs take longer than
/// planned, so it adds their mean overhead so far.
fn time_left(cells: &[Cell], done: usize, elapsed: Duration) -> Duration {
    let planned = |cells: &[Cell]| cells.iter().map(|cell| cell.planned().0).sum::<Duration>();
    let (past, left) = cells.split_at(done);
    let overhead = elapsed.saturating_sub(planned(past));
    let overhead = overhead.checked_div(done as u32).unwrap_or_default();
    Duration::from_secs((planned(left) + overhead * left.len() as u32).as_secs())
}
