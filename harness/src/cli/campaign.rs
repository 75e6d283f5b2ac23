//! Campaigns: sequences of runs with a combined summary.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use comfy_table::Table;
use ordeal_checker::Verdict;
use ordeal_control::cluster::Kind;
use serde::Serialize;

use super::launch::{self, Launcher};
use super::{Context, Exit, UsageError};
use crate::campaign::{CampaignRun, Stored};
use crate::playbook::matrix::Cell;
use crate::runner::{Plan, Progress};
use crate::stderr::note;

#[derive(Debug)]
pub(super) struct Campaign {
    pub(super) name: String,
    /// The runs of this shard.
    pub(super) cells: Vec<Cell>,
    /// The number of runs in all shards.
    pub(super) of: usize,
    /// Stop after the first run with an unexpected verdict.
    pub(super) fail_fast: bool,
    pub(super) stop_on_violation: bool,
    /// Skip the runs whose results are in the store.
    pub(super) resume: bool,
}

/// The verdicts and median figures of all runs of one combination.
#[derive(Debug, Serialize)]
struct Group {
    labels: BTreeMap<String, String>,
    runs: usize,
    valid: usize,
    invalid: usize,
    unknown: usize,
    /// Runs in which the harness failed.
    harness_failed: usize,
    rate: Option<f64>,
    outage: Option<f64>,
    latency: BTreeMap<String, (f64, f64)>,
    caught_after: Option<f64>,
    /// The first violation that was found.
    found: Option<String>,
}

impl Campaign {
    /// Runs all playbooks and prints a table of the results. Returns them with the exit code.
    pub(super) fn run(
        mut self,
        context: &Context,
        keep: bool,
        table: fn(&[CampaignRun]) -> Table,
    ) -> anyhow::Result<(Vec<CampaignRun>, Exit)> {
        let plans = distinct_plans(&self.cells, &self.name, self.of)?;
        for plan in &plans {
            launch::check(context, plan)?;
        }
        let progress = Progress::brief(context.json);
        if self.cells.is_empty() {
            progress.log("this shard has no runs");
            return Ok((Vec::new(), Exit::Valid));
        }
        let planned = self.cells.len();
        let mut finished = Vec::new();
        if self.resume {
            let stored = Stored::read(&context.store, &self.name)?.runs;
            let kind = launch::kind(context.run_selector());
            // A build can change the files under test.
            for plan in &plans {
                launch::prepare_systems(plan, kind, &progress)?;
            }
            finished = self.take_recorded(up_to_date(stored, &plans, kind)?);
            progress.log(&format!(
                "{} of {planned} runs are already done",
                finished.len()
            ));
        }
        let mut ran = Ok(());
        if self.cells.is_empty() {
            progress.finish();
        } else {
            let launcher = Launcher::prepare(context, &plans, keep, progress)?;
            ran = self.run_all(&launcher, &mut finished);
            ran = ran.and(launcher.release());
        }
        context.print(&Summary::of(&finished), table(&finished))?;
        let skipped = planned - finished.len();
        if skipped > 0 {
            note(format_args!("skipped {skipped} of {planned} runs"));
        }
        let exit = context.conclude(exit(&finished, skipped), ran)?;
        Ok((finished, exit))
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
            let is_expected = run.verdict == run.expected;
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
pub(super) fn distinct_plans(cells: &[Cell], name: &str, of: usize) -> anyhow::Result<Vec<Plan>> {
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

/// The JSON output of a campaign.
#[derive(Debug, Serialize)]
pub(super) struct Summary<'a> {
    combinations: Vec<Group>,
    runs: &'a [CampaignRun],
}

impl<'a> Summary<'a> {
    pub(super) fn of(finished: &'a [CampaignRun]) -> Self {
        Summary {
            combinations: grouped(finished),
            runs: finished,
        }
    }
}

fn grouped(finished: &[CampaignRun]) -> Vec<Group> {
    let mut groups: BTreeMap<&BTreeMap<String, String>, Vec<&CampaignRun>> = BTreeMap::new();
    for run in finished {
        groups.entry(&run.labels).or_default().push(run);
    }
    groups.values().map(|runs| Group::of(runs)).collect()
}

impl Group {
    fn of(runs: &[&CampaignRun]) -> Group {
        let found = |verdict| runs.iter().filter(|run| run.verdict == verdict).count();
        let functions: BTreeSet<&String> = runs.iter().flat_map(|run| run.latency.keys()).collect();
        let latency = functions.into_iter().filter_map(|f| {
            let of_f = || runs.iter().filter_map(|run| run.latency.get(f));
            let both = (
                median(of_f().map(|it| it.0))?,
                median(of_f().map(|it| it.1))?,
            );
            Some((f.clone(), both))
        });
        Group {
            labels: runs[0].labels.clone(),
            runs: runs.len(),
            valid: found(Verdict::Valid),
            invalid: found(Verdict::Invalid),
            unknown: found(Verdict::Unknown),
            harness_failed: runs.iter().filter(|run| run.exit_code == 3).count(),
            rate: median(runs.iter().map(|run| run.rate)),
            outage: median(runs.iter().map(|run| run.outage)),
            latency: latency.collect(),
            caught_after: median(runs.iter().filter_map(|run| run.caught_after)),
            found: runs.iter().find_map(|run| run.found.clone()),
        }
    }

    /// The figures of a row of the table.
    fn row(&self) -> Vec<String> {
        let seconds = |value: Option<f64>| value.map_or(String::new(), |it| format!("{it:.1}s"));
        let latency = |(f, (p50, p99)): (&String, &(f64, f64))| format!("{f} {p50:.1}/{p99:.1}");
        let latency: Vec<String> = self.latency.iter().map(latency).collect();
        let found = self.found.as_ref().and_then(|it| it.lines().next());
        vec![
            self.runs.to_string(),
            self.valid.to_string(),
            self.invalid.to_string(),
            self.unknown.to_string(),
            self.harness_failed.to_string(),
            self.rate.map_or(String::new(), |rate| format!("{rate:.0}")),
            latency.join(" "),
            seconds(self.outage),
            seconds(self.caught_after),
            found.unwrap_or_default().to_owned(),
        ]
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// A table with a row for each combination.
pub(super) fn table(finished: &[CampaignRun]) -> Table {
    let names: BTreeSet<&String> = finished.iter().flat_map(|run| run.labels.keys()).collect();
    let figures = [
        "runs",
        "valid",
        "invalid",
        "unknown",
        "harness",
        "ops/s",
        "p50/p99 ms",
        "outage",
        "caught",
        "found",
    ];
    let mut table = super::table::table(names.iter().map(|name| name.as_str()).chain(figures));
    for group in grouped(finished) {
        let of = |name: &&String| group.labels.get(*name).cloned().unwrap_or_default();
        table.add_row(names.iter().map(of).chain(group.row()));
    }
    table
}

/// Reads a campaign from a store. If it has no runs there, the error names the other campaigns.
pub(super) fn recorded(store: &Path, name: &str) -> anyhow::Result<Stored> {
    let stored = Stored::read(store, name)?;
    if stored.runs.is_empty() {
        let names = Vec::from_iter(stored.other_campaigns);
        let known = if names.is_empty() {
            "no campaigns found".to_owned()
        } else {
            format!("expected one of {}", names.join(", "))
        };
        let message = format!("unknown campaign {name} in {}: {known}", store.display());
        return Err(UsageError(message).into());
    }
    Ok(stored)
}

/// The worst result of all runs. A violation is bad only if it was not expected, and a run that
/// missed an expected violation is as bad as an unknown verdict.
fn exit(finished: &[CampaignRun], skipped: usize) -> Exit {
    let any = |is_bad: fn(&CampaignRun) -> bool| finished.iter().any(is_bad);
    if any(|run| run.verdict == Verdict::Invalid && run.expected != Verdict::Invalid) {
        Exit::Invalid
    } else if any(|run| run.exit_code == 3) {
        Exit::Harness
    } else if any(|run| run.verdict != run.expected) || skipped > 0 {
        Exit::Unknown
    } else {
        Exit::Valid
    }
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn the_exit_code_reflects_the_worst_run_and_skipped_runs() {
        let ends = |codes: &[u8], expected, skipped| {
            let finished = codes.iter().map(|code| finished(*code, expected));
            exit(&finished.collect::<Vec<_>>(), skipped)
        };
        assert_eq!(ends(&[0, 0], Verdict::Valid, 0), Exit::Valid);
        assert_eq!(ends(&[0, 2, 3], Verdict::Valid, 0), Exit::Harness);
        assert_eq!(ends(&[3, 1], Verdict::Valid, 0), Exit::Invalid);
        assert_eq!(ends(&[0], Verdict::Valid, 1), Exit::Unknown);
        assert_eq!(ends(&[1, 1], Verdict::Invalid, 0), Exit::Valid);
        assert_eq!(ends(&[1, 0], Verdict::Invalid, 0), Exit::Unknown);
        assert_eq!(ends(&[1, 3], Verdict::Invalid, 0), Exit::Harness);
    }
}
