//! The work of one lab in a sweep.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::Result;
use ordeal_checker::Verdict;
use ordeal_control::stderr::note;
use ordeal_launch::launcher::{FinishedRun, Launcher};
use ordeal_launch::trials::{Pool, Source, doubt_unless};
use ordeal_runner::Plan;
use ordeal_runner::rebuilt::{self, Rebuilder, Symptom, Trouble};
use ordeal_store::RunFolder;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Coverage, FaultRecord, GoalKind, PropertyKind, Results};

use super::agenda::{Agenda, Task};
use super::outcomes::{Entry, Outcome};
use super::playbooks;
use super::points::{Model, Point};
use crate::timeline::Timeline;

/// A lab is kept at least this long, so that its deployment pays.
const SHIFT: Duration = Duration::from_secs(15);

/// Learns of each invalid run of a sweep.
pub(super) type Observer<'a> = &'a (dyn Fn(&RunFolder) -> Result<()> + Sync);

/// What all labs share.
pub(super) struct Work<'a> {
    pub(super) plan: &'a Plan,
    pub(super) recorded: &'a RunFolder,
    pub(super) timeline: &'a Timeline,
    pub(super) points: &'a [Point],
    pub(super) agenda: Mutex<Agenda<'a>>,
    pub(super) store: PathBuf,
    pub(super) observer: Observer<'a>,
}

impl<'a> Work<'a> {
    pub(super) fn agenda(&self) -> MutexGuard<'_, Agenda<'a>> {
        self.agenda.lock().expect("no lab panics")
    }

    /// Takes tasks until there are none. Calls `report` after each.
    pub(super) fn work(&self, pool: &Pool, report: impl Fn() + Sync) -> Result<()> {
        let shift = |launcher: &Launcher, first| {
            let (began, mut lane) = (
                Instant::now(),
                Lane {
                    work: self,
                    launcher,
                    rebuilder: None,
                },
            );
            let further = std::iter::from_fn(|| {
                report();
                let stays = pool.is_open_to(Source::Sweep)
                    && (began.elapsed() < SHIFT || !pool.should_yield(Source::Sweep));
                stays.then(|| self.agenda().next(Some(first)))?
            });
            let worked = [first]
                .into_iter()
                .chain(further)
                .try_for_each(|task| lane.take(task));
            launcher.block_on(async { drop(lane) });
            if self.agenda().is_closed {
                pool.close();
            }
            worked
        };
        pool.each(
            Source::Sweep,
            || self.agenda().has_work(),
            || Ok(self.agenda().next(None)),
            shift,
        )
    }
}

struct Lane<'a, 'b> {
    work: &'a Work<'b>,
    launcher: &'a Launcher,
    /// A real run takes the lab over from it.
    rebuilder: Option<Rebuilder>,
}

impl Lane<'_, '_> {
    fn take(&mut self, task: Task) -> Result<()> {
        let done = match task {
            Task::Rebuild(point, patience) => self.rebuild(point, patience),
            Task::Run(point, attempt) => self.run(point, attempt),
        };
        if self.launcher.is_interrupted() {
            return Ok(());
        }
        done
    }

    fn rebuilder(&mut self) -> Result<&Rebuilder> {
        let Work { plan, recorded, .. } = self.work;
        let opening = Rebuilder::open(
            (*plan).clone(),
            &self.launcher.cluster,
            recorded,
            self.work.timeline.calm_lines(),
        );
        let rebuilder = self
            .rebuilder
            .take()
            .map_or_else(|| self.launcher.block_on(opening), Ok)?;
        Ok(self.rebuilder.insert(rebuilder))
    }

    fn rebuild(&mut self, at: usize, patience: Option<Duration>) -> Result<()> {
        let (work, launcher, point) = (self.work, self.launcher, &self.work.points[at]);
        let stated = work.plan.system.definition.ready.within.0;
        let (rebuilder, began) = (self.rebuilder()?, Instant::now());
        let crash = work
            .timeline
            .crash(point.step, point.is_mid_write, point.cut());
        let attempt = rebuilder.attempt(&crash, patience.map_or(stated, |it| it.min(stated)));
        let Some(attempt) = launcher.until_interrupted(attempt).transpose()? else {
            return Ok(());
        };
        let entry = Entry {
            point: at,
            outcome: attempt
                .trouble
                .clone()
                .map_or(Outcome::Passed, Outcome::Failed),
            run: None,
        };
        work.agenda().done(entry, Some((&attempt, began.elapsed())))
    }

    fn run(&mut self, at: usize, attempt: usize) -> Result<()> {
        let (work, launcher, point) = (self.work, self.launcher, &self.work.points[at]);
        launcher.block_on(async { self.rebuilder = None });
        let (plan, fault) = playbooks::with_fault(work.plan, work.timeline, point, attempt)?;
        let FinishedRun { folder, report } = launcher.run_in(&work.store, plan.clone())?;
        let failure = Failure::of(report.results());
        if launcher.is_interrupted() && failure.is_none() {
            return Ok(());
        }
        let mut outcome = outcome(report.results(), fault, point.model);
        let is_proof = matches!(&outcome, Outcome::Failed(it) if it.symptom != Symptom::Undecided);
        if is_proof && let Err(error) = self.archive(point, plan.clone(), &folder) {
            note(format_args!(
                "warning: {} lacks the nodes' data: {error:#}",
                folder.name()
            ));
        }
        if let Some(failure) = failure {
            // A crash follows each failing call, and may have done the damage alone.
            if let (Model::Error, Outcome::Failed(trouble)) = (point.model, &outcome) {
                let control = Plan {
                    awaits: Some(failure.clone()),
                    ..playbooks::without_error(&plan, fault)?
                };
                if failure.is_in(launcher.run_in(&work.store, control)?.report.results()) {
                    outcome = Outcome::FailedElsewhere(trouble.clone());
                }
            }
            (work.observer)(&folder)?;
        }
        let entry = Entry {
            point: at,
            outcome,
            run: Some(folder.name()),
        };
        work.agenda().done(entry, None)
    }

    /// Adds the data of each node to the run that has confirmed a state.
    fn archive(&mut self, point: &Point, plan: Plan, run: &RunFolder) -> Result<()> {
        let (timeline, launcher) = (self.work.timeline, self.launcher);
        if point.contents.is_some() {
            let crash = timeline.crash(point.step, point.is_mid_write, point.cut());
            return launcher.block_on(self.rebuilder()?.archive(&crash.states, run.path()));
        }
        let plan = plan.on(&launcher.cluster)?;
        launcher.block_on(async {
            let control = launcher
                .control
                .with_hosts(&plan.hosts_of(&launcher.cluster))
                .await?;
            rebuilt::archive(&plan, &control, run.path()).await
        })
    }
}

/// The violation of a run, if it is invalid.
pub(super) fn violation(results: &Results) -> Option<Trouble> {
    results.first(Verdict::Invalid).map(Trouble::of)
}

/// True for a goal that a run of a few seconds with a few clients can miss by chance: contention, a
/// write before a fault in the first start, and the success of an operation that was tried once or twice.
fn needs_a_longer_run(goal: &Coverage, results: &Results) -> bool {
    let tried = |f: &String| results.figures.functions.get(f);
    let is_rare = goal
        .operation
        .as_ref()
        .and_then(tried)
        .is_some_and(|it| it.total() <= 2);
    is_rare || matches!(goal.kind, GoalKind::Contention | GoalKind::WriteBeforeFault)
}

/// Why a run that is not invalid proves nothing.
pub(super) fn doubt(results: &Results) -> Option<String> {
    doubt_unless(results, |goal| needs_a_longer_run(goal, results))
}

/// `fault` is the index of the entry that the run is about.
fn outcome(results: &Results, fault: usize, model: Model) -> Outcome {
    let mut own = results.faults.iter().filter(|it| it.entry >= Some(fault));
    let turn = own.next();
    let has_struck = turn.is_some_and(FaultRecord::is_effective);
    // A node may refuse to start on damaged data. Nothing can be read then.
    let has_refused = model == Model::Damage
        && results.harness.ok
        && results
            .properties
            .iter()
            .any(|it| it.kind == PropertyKind::Recovery && !it.report.explanation.is_empty());
    let unfinished = own
        .find(|it| !it.is_effective())
        .map(|it| format!("`{}` was {}", it.kind, it.description()));
    match (violation(results), doubt(results).or(unfinished)) {
        (Some(trouble), _) if turn.is_some_and(FaultRecord::may_have_acted) => {
            Outcome::Failed(trouble)
        }
        (Some(trouble), _) => Outcome::FailedElsewhere(trouble),
        _ if !has_struck && results.harness.ok => Outcome::Unreached,
        (None, Some(reason)) if !has_refused => Outcome::Failed(Trouble {
            symptom: Symptom::Undecided,
            reason,
            anomaly: None,
            has_timed_out: false,
            is_of_harness: !results.harness.ok,
        }),
        _ => Outcome::Passed,
    }
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::{CRASHES, Property, TurnOutcome};

    use super::*;

    #[test]
    fn an_invalid_run_confirms_a_state_only_if_its_fault_has_struck() {
        let with = |turn| {
            let crash = Property::new(CRASHES, Verdict::Invalid, Some("n1 panicked".into()));
            let mut results = Results::unfinished(false).with_properties(vec![crash]);
            results.faults = vec![FaultRecord::example("kill: all", &["n1"], 1..2, turn)];
            results.faults[0].entry = Some(0);
            outcome(&results, 0, Model::Kill)
        };
        assert!(matches!(with(TurnOutcome::Effective), Outcome::Failed(_)));
        for turn in [TurnOutcome::Skipped, TurnOutcome::Idle] {
            assert!(matches!(with(turn), Outcome::FailedElsewhere(_)));
        }
    }
}
