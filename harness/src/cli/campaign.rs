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
use crate::campaign::{CampaignRun, without_repeats};
use crate::playbook::matrix::Cell;
use crate::runner::{Plan, Progress};
use crate::stderr::note;
use crate::store;
use crate::store::record::RunRecord;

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
        let plans = self.check(context)?;
        let progress = Progress::brief(context.json);
        if self.cells.is_empty() {
            progress.tell("this shard has no runs");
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
            progress.tell(&format!(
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

    /// Checks all plans before the first run. Returns one for each combination.
    fn check(&self, context: &Context) -> anyhow::Result<Vec<Plan>> {
        let mut checked = BTreeSet::new();
        let mut plans = Vec::new();
        for cell in &self.cells {
            if checked.insert((&cell.labels, &cell.loaded.playbook.name)) {
                let plan = Plan::of_cell(cell, &self.name, self.of).map_err(UsageError::wrap)?;
                launch::check(context, &plan)?;
                plans.push(plan);
            }
        }
        Ok(plans)
    }

    fn run_all(&self, launcher: &Launcher, finished: &mut Vec<CampaignRun>) -> anyhow::Result<()> {
        let mut clock = Clock::new(&self.cells);
        for (at, cell) in self.cells.iter().enumerate() {
            let eta = humantime::format_duration(clock.left(at));
            launcher
                .progress
                .place(&format!("{}/{} eta {eta}", at + 1, self.cells.len()));
            let mut plan = Plan::of_cell(cell, &self.name, self.of).map_err(UsageError::wrap)?;
            plan.stop_on_violation = self.stop_on_violation;
            let ran = launcher.run(plan)?;
            clock.took(cell);
            let one = CampaignRun::read(&ran.folder, ran.folder.read_json("run.json")?);
            let one = one.context("the run has no results")?;
            let is_expected = one.verdict == one.expected;
            launcher.progress.tell(&self.line(at, &one));
            finished.push(one);
            if launcher.is_interrupted() || self.fail_fast && !is_expected {
                break;
            }
        }
        Ok(())
    }

    /// A line of output for a finished run.
    fn line(&self, at: usize, one: &CampaignRun) -> String {
        let labels: Vec<String> = one.labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let caught = one.caught_after.map(|after| format!(" after {after:.1}s"));
        let verdict = match one.exit_code {
            3 => "harness failed",
            _ => one.verdict.name(),
        };
        format!(
            "{:>4}/{} {} seed {}: {verdict}{}, {} operations, {}",
            at + 1,
            self.cells.len(),
            labels.join(" "),
            one.seed,
            caught.unwrap_or_default(),
            one.ops,
            one.run,
        )
    }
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

/// Estimates the remaining time. Runs take longer than planned, so it measures their overhead.
struct Clock<'a> {
    cells: &'a [Cell],
    began: Instant,
    planned: Duration,
    done: u32,
}

impl<'a> Clock<'a> {
    fn new(cells: &'a [Cell]) -> Self {
        Clock {
            cells,
            began: Instant::now(),
            planned: Duration::ZERO,
            done: 0,
        }
    }

    fn took(&mut self, cell: &Cell) {
        self.planned += cell.planned().0;
        self.done += 1;
    }

    /// The estimated time for the remaining runs, in whole seconds.
    fn left(&self, at: usize) -> Duration {
        let overhead = self.began.elapsed().saturating_sub(self.planned);
        let overhead = overhead.checked_div(self.done).unwrap_or_default();
        let left = &self.cells[at..];
        let planned: Duration = left.iter().map(|cell| cell.planned().0).sum();
        Duration::from_secs((planned + overhead * left.len() as u32).as_secs())
    }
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
    for one in finished {
        groups.entry(&one.labels).or_default().push(one);
    }
    groups.values().map(|runs| Group::of(runs)).collect()
}

impl Group {
    fn of(runs: &[&CampaignRun]) -> Group {
        let found = |verdict| runs.iter().filter(|one| one.verdict == verdict).count();
        let functions: BTreeSet<&String> = runs.iter().flat_map(|one| one.latency.keys()).collect();
        let latency = functions.into_iter().filter_map(|f| {
            let of_f = || runs.iter().filter_map(|one| one.latency.get(f));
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
            harness_failed: runs.iter().filter(|one| one.exit_code == 3).count(),
            rate: median(runs.iter().map(|one| one.rate)),
            outage: median(runs.iter().map(|one| one.outage)),
            latency: latency.collect(),
            caught_after: median(runs.iter().filter_map(|one| one.caught_after)),
            found: runs.iter().find_map(|one| one.found.clone()),
        }
    }

    /// The figures of a row of the table.
    fn row(&self) -> Vec<String> {
        let seconds = |value: Option<f64>| value.map_or(String::new(), |it| format!("{it:.1}s"));
        let latency = |(f, (p50, p99)): (&String, &(f64, f64))| format!("{f} {p50:.1}/{p99:.1}");
        let latency: Vec<String> = self.latency.iter().map(latency).collect();
        let counts = [
            self.runs,
            self.valid,
            self.invalid,
            self.unknown,
            self.harness_failed,
        ];
        let mut row: Vec<String> = counts.iter().map(ToString::to_string).collect();
        row.push(self.rate.map_or(String::new(), |rate| format!("{rate:.0}")));
        row.extend([
            latency.join(" "),
            seconds(self.outage),
            seconds(self.caught_after),
            self.found
                .iter()
                .filter_map(|it| it.lines().next())
                .collect(),
        ]);
        row
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// A table with a row for each combination.
pub(super) fn table(finished: &[CampaignRun]) -> Table {
    let names: BTreeSet<&String> = finished.iter().flat_map(|one| one.labels.keys()).collect();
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

/// The part of a campaign that is in a store.
#[derive(Default)]
struct Stored {
    runs: Vec<CampaignRun>,
    /// The number of planned runs.
    of: usize,
    other_campaigns: BTreeSet<String>,
}

impl Stored {
    fn read(store: &Path, name: &str) -> anyhow::Result<Stored> {
        let mut stored = Stored::default();
        for folder in store::list(store)? {
            let Ok(record) = folder.read_json::<RunRecord>("run.json") else {
                continue;
            };
            let Some(mark) = &record.mark else { continue };
            if mark.campaign == name {
                stored.of = stored.of.max(mark.of);
                stored.runs.extend(CampaignRun::read(&folder, record));
            } else {
                stored.other_campaigns.insert(mark.campaign.clone());
            }
        }
        stored.runs = without_repeats(stored.runs);
        Ok(stored)
    }
}

/// The finished runs of a campaign in a store, and the number of planned runs.
///
/// # Errors
/// Fails if there are none, with the names of the campaigns that the store has.
pub(super) fn recorded(store: &Path, name: &str) -> anyhow::Result<(Vec<CampaignRun>, usize)> {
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
    Ok((stored.runs, stored.of))
}

/// The number of planned runs without results.
pub(super) fn missing(finished: &[CampaignRun], of: usize) -> usize {
    let numbers: BTreeSet<usize> = finished
        .iter()
        .filter(|one| one.is_complete)
        .map(|one| one.number)
        .collect();
    of.saturating_sub(numbers.len())
}

/// The worst result of all runs. A violation is bad only if it was not expected, and a run that should
/// have found one is as bad as an unknown verdict.
fn exit(finished: &[CampaignRun], skipped: usize) -> Exit {
    let any = |is_bad: fn(&CampaignRun) -> bool| finished.iter().any(is_bad);
    if any(|one| one.verdict == Verdict::Invalid && one.expected != Verdict::Invalid) {
        Exit::Invalid
    } else if any(|one| one.exit_code == 3) {
        Exit::Harness
    } else if any(|one| one.verdict != one.expected) || skipped > 0 {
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
