//! Reduces a failing run to a smaller one that fails in the same way.

use std::ops::Range;
use std::time::{Duration, Instant};

use ordeal_yaml::units::{Count, Span};
use serde::{Deserialize, Serialize};

use super::launcher::{Launcher, changed};
use crate::playbook::Cue;
use crate::report::many;
use crate::runner::Plan;
use crate::store::RunFolder;
use crate::verdict::failure::Failure;
use crate::verdict::{FaultRecord, Results};

/// A shortened run continues for this long after the violation.
const AFTER_PROOF: Duration = Duration::from_secs(1);

/// The limits of a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SearchLimits {
    /// The number of attempts before a smaller plan counts as passing.
    pub(crate) tries: u32,
    /// The maximum number of runs during the search.
    pub(crate) runs: u32,
    /// The number of runs of the smallest plan, to measure how often it fails.
    pub(crate) confirm: u32,
    /// No smaller plan is tried after this time.
    pub(crate) deadline: Option<Instant>,
}

/// The smallest run that failed, and how often its plan failed when it was repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Shrunk {
    pub(crate) run: String,
    pub(crate) size: String,
    pub(crate) failed: u32,
    pub(crate) repeated: u32,
    /// What the faults of that run did, in their order.
    #[serde(default)]
    pub(crate) faults: Vec<String>,
    /// True if smaller plans were left untried.
    #[serde(default)]
    pub(crate) is_unfinished: bool,
}

/// Searches for the smallest plan with a failure of a recorded run.
pub(crate) fn shrink(
    launcher: &Launcher,
    recorded: &RunFolder,
    failure: Failure,
    limits: SearchLimits,
) -> anyhow::Result<(Shrunk, Plan)> {
    let (plan, results) = Plan::replay_with_results(recorded)?;
    let search = Search {
        launcher,
        limits,
        failure,
        is_unfinished: false,
        purpose: format!("shrink {}", recorded.name()),
        smallest: Failing {
            run: recorded.name(),
            plan,
            results,
        },
    };
    search.run()
}

/// A run that failed.
#[derive(Debug)]
struct Failing {
    run: String,
    plan: Plan,
    results: Results,
}

struct Search<'a> {
    launcher: &'a Launcher,
    /// The remaining search budget.
    limits: SearchLimits,
    smallest: Failing,
    /// The failure that every smaller run must have, too.
    failure: Failure,
    purpose: String,
    is_unfinished: bool,
}

impl Search<'_> {
    fn run(mut self) -> anyhow::Result<(Shrunk, Plan)> {
        let progress = &self.launcher.progress;
        progress.log(&format!("looking for smaller runs with {}", self.failure));
        for acts in [1, 3, usize::MAX] {
            let kept = self.before_proof(acts).unwrap_or_default();
            let what = format!("run with only faults {} to {}", kept.start + 1, kept.end);
            if self.narrow(&what, self.with_only(kept.clone()))? || kept.start == 0 {
                break;
            }
        }
        self.narrow(
            "run with only the faults that struck before the violation",
            self.without_idle_faults(),
        )?;
        self.narrow("stopped right after the violation", self.cut_off())?;
        self.narrow("reduced to the failing workload", self.lone_workload())?;
        self.remove_faults()?;
        while self.narrow("run with half of the clients", self.fewer_clients())? {}
        while self.narrow("run with half of the keys", self.fewer_keys())? {}
        while self.narrow("run with half of the operations", self.fewer_operations())? {}
        let Failing { run, plan, results } = &self.smallest;
        let mut struck: Vec<_> = results
            .faults
            .iter()
            .filter(|it| it.may_have_acted())
            .collect();
        struck.sort_by_key(|it| it.start_ns);
        let mut shrunk = Shrunk {
            run: run.clone(),
            size: size(plan, results),
            failed: 0,
            repeated: 0,
            faults: struck
                .iter()
                .map(|it| format!("{}: {}", it.kind, it.description))
                .collect(),
            is_unfinished: self.is_unfinished,
        };
        while shrunk.repeated < self.limits.confirm && !self.launcher.is_interrupted() {
            shrunk.repeated += 1;
            progress.log(&format!(
                "repeating the smallest plan: {} of {}",
                shrunk.repeated, self.limits.confirm
            ));
            shrunk.failed += u32::from(self.try_once(plan)?.is_some());
        }
        Ok((shrunk, self.smallest.plan))
    }

    /// Tries a smaller plan, if there is one, and keeps it if it still fails.
    fn narrow(&mut self, what: &str, smaller: Option<Plan>) -> anyhow::Result<bool> {
        let progress = &self.launcher.progress;
        let Some(smaller) = smaller else {
            return Ok(false);
        };
        for _ in 0..self.limits.tries {
            let is_late = self.limits.deadline.is_some_and(|it| it < Instant::now());
            if self.limits.runs == 0 || is_late || self.launcher.is_interrupted() {
                self.is_unfinished = true;
                return Ok(false);
            }
            self.limits.runs -= 1;
            if let Some(failing) = self.try_once(&smaller)? {
                progress.log(&format!("failed in the same way when {what}"));
                self.smallest = failing;
                return Ok(true);
            }
        }
        if self.launcher.is_interrupted() {
            self.is_unfinished = true;
            return Ok(false);
        }
        progress.log(&format!("did not fail in the same way when {what}"));
        Ok(false)
    }

    /// Removes faults: first all at once, then half of them, and so on down to single ones.
    fn remove_faults(&mut self) -> anyhow::Result<()> {
        let mut chunk = self.smallest.plan.loaded.playbook.faults.len();
        while chunk > 0 {
            let mut end = self.smallest.plan.loaded.playbook.faults.len();
            while end > 0 {
                let start = end.saturating_sub(chunk);
                let what = match end - start {
                    1 => format!("run without fault {end}"),
                    _ => format!("run without faults {} to {end}", start + 1),
                };
                let smaller = changed(&self.smallest.plan, |playbook| {
                    playbook.faults.keep(|at| !(start..end).contains(&at));
                });
                self.narrow(&what, smaller)?;
                end = start;
            }
            chunk /= 2;
        }
        Ok(())
    }

    /// Runs a plan once. Returns the run if it fails in the same way.
    fn try_once(&self, plan: &Plan) -> anyhow::Result<Option<Failing>> {
        let ran = self.launcher.run(Plan {
            purpose: Some(self.purpose.clone()),
            ..plan.clone()
        })?;
        let results = ran.report.results();
        Ok(self.failure.is_in(results).then(|| Failing {
            run: ran.folder.name(),
            plan: plan.clone(),
            results: results.clone(),
        }))
    }

    /// If all faults follow cues, the entries of the last acts before the violation.
    fn before_proof(&self, acts: usize) -> Option<Range<usize>> {
        let Failing { plan, results, .. } = &self.smallest;
        let cues = plan.loaded.playbook.faults.iter().map(|it| it.when.from);
        let cues: Vec<Cue> = cues.collect::<Option<_>>()?;
        let proof = self.failure.proven_after(results).unwrap_or(Duration::MAX);
        let struck = results.faults.iter().filter(|it| it.may_have_acted());
        let earlier = struck.filter(|it| Duration::from_nanos(it.start_ns) <= proof);
        let last = earlier.filter_map(|it| it.entry).max()?;
        last_acts(&cues, last, acts)
    }

    fn with_only(&self, faults: Range<usize>) -> Option<Plan> {
        let plan = &self.smallest.plan;
        if faults.is_empty() || faults.len() == plan.loaded.playbook.faults.len() {
            return None;
        }
        changed(plan, |playbook| {
            playbook.faults.keep(|at| faults.contains(&at));
        })
    }

    fn without_idle_faults(&self) -> Option<Plan> {
        let Failing { plan, results, .. } = &self.smallest;
        let proof = self.failure.proven_after(results).unwrap_or(Duration::MAX);
        let kept = struck_until(&results.faults, proof);
        if kept.len() == plan.loaded.playbook.faults.len() {
            return None;
        }
        changed(plan, |playbook| {
            playbook.faults.keep(|at| kept.contains(&at));
        })
    }

    fn cut_off(&self) -> Option<Plan> {
        let proof = self.failure.proven_after(&self.smallest.results)?;
        let time = &self.smallest.plan.loaded.playbook.time;
        let enough = in_tenths(proof + AFTER_PROOF).saturating_sub(time.before.0);
        if enough + Duration::from_secs(1) >= time.during.0 + time.after.0 {
            return None;
        }
        changed(&self.smallest.plan, |playbook| {
            playbook.time.after = Span(enough.saturating_sub(playbook.time.during.0));
            playbook.time.during = Span(enough.min(playbook.time.during.0));
            let during = playbook.time.during.0;
            playbook.faults.retain(|entry| {
                entry.when.from.is_some() || entry.when.at.iter().all(|at| at.0 < during)
            });
        })
    }

    fn lone_workload(&self) -> Option<Plan> {
        let properties = &self.smallest.results.properties;
        let loads = &self.smallest.plan.loaded.playbook.workloads;
        if loads.len() < 2 {
            return None;
        }
        let at = properties.iter().position(|it| self.failure.is_of(it))?;
        // The properties after those of the workloads do not belong to any workload.
        let load = loads.get(at)?;
        changed(&self.smallest.plan, |playbook| {
            playbook.workloads = vec![load.clone()];
        })
    }

    fn fewer_clients(&self) -> Option<Plan> {
        let nodes = self.smallest.plan.loaded.playbook.nodes;
        let loads = &self.smallest.plan.loaded.playbook.workloads;
        // Keep at least two processes.
        if loads.iter().all(|load| load.clients.on(nodes) < 4) {
            return None;
        }
        let half = |count: Count| Count::of((count.on(nodes) / 2).max(1));
        changed(&self.smallest.plan, |playbook| {
            for load in &mut playbook.workloads {
                load.clients = half(load.clients);
                load.readers = load.readers.map(half);
            }
        })
    }

    fn fewer_keys(&self) -> Option<Plan> {
        let keys =
            |load: &ordeal_system::workload::Load| load.keys.unwrap_or_else(|| load.kind.keys());
        let loads = &self.smallest.plan.loaded.playbook.workloads;
        if loads.iter().all(|load| keys(load) < 2) {
            return None;
        }
        changed(&self.smallest.plan, |playbook| {
            for load in &mut playbook.workloads {
                load.keys = Some((keys(load) / 2).max(1));
            }
        })
    }

    fn fewer_operations(&self) -> Option<Plan> {
        let loads = self.smallest.plan.loaded.playbook.workloads.len() as u64;
        let ops = self.smallest.results.figures.ops.checked_div(loads)?;
        if ops < 20 {
            return None;
        }
        changed(&self.smallest.plan, |playbook| {
            for load in &mut playbook.workloads {
                load.operations = Some(ops / 2);
            }
        })
    }
}

/// The entries that may have had an effect by a time.
fn struck_until(records: &[FaultRecord], time: Duration) -> Vec<usize> {
    let struck = records.iter().filter(|it| it.may_have_acted());
    let earlier = struck.filter(|it| Duration::from_nanos(it.start_ns) <= time);
    earlier.filter_map(|it| it.entry).collect()
}

/// The entries of the last acts up to an entry. An act is a fault, and those that follow it with `from: previous`.
fn last_acts(cues: &[Cue], last: usize, acts: usize) -> Option<Range<usize>> {
    let starts = cues.get(..=last)?.iter().enumerate().rev();
    let (first, _) = starts
        .filter(|it| *it.1 != Cue::Previous)
        .take(acts)
        .last()?;
    Some(first..last + 1)
}

/// Rounds down to tenths of a second.
fn in_tenths(span: Duration) -> Duration {
    Duration::from_millis(span.as_millis() as u64 / 100 * 100)
}

/// Describes the size of a plan.
pub(crate) fn size(plan: &Plan, results: &Results) -> String {
    let playbook = &plan.loaded.playbook;
    let clients: usize = playbook
        .workloads
        .iter()
        .map(|load| load.clients.on(playbook.nodes))
        .sum();
    // Faults that follow a cue take a time of their own.
    let is_open = playbook.faults.iter().any(|it| it.when.from.is_some());
    let time = (!is_open).then(|| format!("{}, ", playbook.time.total()));
    format!(
        "{}{}, {}, {} operations",
        time.unwrap_or_default(),
        many(playbook.faults.len(), "fault"),
        many(clients, "client"),
        results.figures.ops,
    )
}

#[cfg(test)]
mod tests {
    use super::Cue::{Previous, Recovery, Start};
    use super::*;

    #[test]
    fn the_last_acts_begin_at_a_fault_that_follows_no_other() {
        let cues = [
            Start, Recovery, Previous, Recovery, Previous, Previous, Recovery,
        ];
        let kept = [1, 2, usize::MAX].map(|acts| last_acts(&cues, 4, acts).unwrap());
        assert_eq!(kept, [3..5, 1..5, 0..5]);
        assert_eq!(last_acts(&cues, 7, 1), None);
    }

    #[test]
    fn faults_that_were_skipped_or_came_after_the_proof_are_idle() {
        use crate::verdict::TurnOutcome::{Effective, Skipped, Uncertain};
        let turns = [
            (4, 9, Effective),
            (0, 1, Effective),
            (1, 0, Skipped),
            (2, 0, Skipped),
            (3, 2, Uncertain),
        ];
        let records = turns.map(|(entry, start_ns, outcome)| {
            let mut record = FaultRecord::new(0, "kill", start_ns);
            record.entry = Some(entry);
            record.set_outcome(outcome);
            record
        });
        assert_eq!(struck_until(&records, Duration::from_nanos(5)), [0, 3]);
    }
}
