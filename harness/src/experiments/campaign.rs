//! Campaigns: sequences of runs, which can be resumed and split into shards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use ordeal_control::cluster::Kind;

use super::launcher::{Launcher, Place, prepare_systems};
use crate::campaign::{CampaignRun, Stored};
use crate::exit::UsageError;
use crate::playbook::matrix::Cell;
use crate::runner::{Plan, Progress};

#[derive(Debug)]
pub(crate) struct Campaign {
    pub(crate) name: String,
    /// The runs of this shard.
    pub(crate) cells: Vec<Cell>,
    /// The number of runs in all shards.
    pub(crate) of: usize,
    /// Stop after the first run with an unexpected verdict.
    pub(crate) fail_fast: bool,
    pub(crate) stop_on_violation: bool,
    /// Skip the runs whose results are in the store.
    pub(crate) resume: bool,
}

/// The results of a campaign that has started.
pub(crate) struct Ran {
    pub(crate) finished: Vec<CampaignRun>,
    /// The error that ended it early, if any.
    pub(crate) ended: anyhow::Result<()>,
}

impl Campaign {
    /// Runs all playbooks. With `keep`, a lab that was started for them stays up.
    pub(crate) fn run(
        mut self,
        place: &Place,
        keep: bool,
        progress: Progress,
    ) -> anyhow::Result<Ran> {
        let plans = distinct_plans(&self.cells, &self.name, self.of)?;
        for plan in &plans {
            place.check(plan)?;
        }
        let planned = self.cells.len();
        let mut finished = Vec::new();
        if self.resume {
            let stored = Stored::read(&place.store, &self.name)?.runs;
            let kind = place.kind();
            // A build can change the files under test.
            for plan in &plans {
                prepare_systems(plan, kind, &progress)?;
            }
            finished = self.take_recorded(up_to_date(stored, &plans, kind)?);
            progress.log(&format!(
                "{} of {planned} runs are already done",
                finished.len()
            ));
        }
        let mut ended = Ok(());
        if self.cells.is_empty() {
            progress.finish();
        } else {
            let run = |launcher: &Launcher| Ok(self.run_all(launcher, &mut finished));
            let ran = Launcher::scope(place, &plans, keep, progress, run)?;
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

    fn run_all(&self, launcher: &Launcher, finished: &mut Vec<CampaignRun>) -> anyhow::Result<()> {
        let start = Instant::now();
        for (at, cell) in self.cells.iter().enumerate() {
            let eta = humantime::format_duration(time_left(&self.cells, at, start.elapsed()));
            launcher
                .progress
                .set_position(&format!("{}/{} eta {eta}", at + 1, self.cells.len()));
            let mut plan = Plan::of_cell(cell, &self.name, self.of).map_err(UsageError::wrap)?;
            plan.stop_on_violation = self.stop_on_violation;
            let ran = launcher.run(plan)?;
            let run = CampaignRun::read(&ran.folder, ran.folder.read_json("run.json")?);
            let run = run.context("the run has no results")?;
            let is_expected = run.is_as_expected();
            launcher.progress.log(&self.line(at, &run));
            finished.push(run);
            if launcher.is_interrupted() || self.fail_fast && !is_expected {
                break;
            }
        }
        Ok(())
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
        format!(
            "{:>4}/{} {} seed {}: {verdict}{}, {} operations, {}",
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
pub(crate) fn distinct_plans(cells: &[Cell], name: &str, of: usize) -> anyhow::Result<Vec<Plan>> {
    let mut seen = BTreeSet::new();
    cells
        .iter()
        .filter(|cell| seen.insert((&cell.labels, &cell.loaded.playbook.name)))
        .map(|cell| Plan::of_cell(cell, name, of).map_err(UsageError::wrap))
        .collect()
}

/// Keeps the runs whose playbook, system file and uploaded files have not changed.
fn up_to_date(
    mut runs: Vec<CampaignRun>,
    plans: &[Plan],
    kind: Kind,
) -> anyhow::Result<Vec<CampaignRun>> {
    let (mut current, mut cache) = (BTreeMap::new(), BTreeMap::new());
    for plan in plans {
        let Some(mark) = &plan.mark else { continue };
        let digests = plan.upload_digests(kind, &mut cache)?;
        let build: BTreeSet<String> = digests.into_values().collect();
        current.insert(mark.labels.clone(), (mark.plan.clone(), build));
    }
    runs.retain(|run| {
        let wanted = current.get(&run.labels);
        wanted.is_some_and(|(plan, build)| *plan == run.plan && *build == run.build)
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ordeal_checker::Verdict;

    use super::*;
    use crate::campaign::tests::finished;
    use crate::playbook::{load, matrix};

    #[test]
    fn a_run_of_another_build_is_out_of_date() {
        let folder = tempfile::tempdir().unwrap();
        let binary = folder.path().join("server");
        let set = BTreeMap::from([("system.binary".to_owned(), binary.display().to_string())]);
        let loaded = load(Path::new("quickstart"), &set).unwrap();
        let cells = matrix::repeated(vec![loaded], 1, 1);
        let plans = [Plan::of_cell(&cells[0], "nightly", 1).unwrap()];
        let run = CampaignRun {
            plan: plans[0].digest(),
            build: BTreeSet::from([ordeal_control::digest::sha256(b"old")]),
            ..finished(0, Verdict::Valid)
        };
        for (content, kept) in [("old", 1), ("new", 0)] {
            std::fs::write(&binary, content).unwrap();
            let runs = up_to_date(vec![run.clone()], &plans, Kind::Lab).unwrap();
            assert_eq!(runs.len(), kept, "{content}");
        }
    }
}
