//! Decides what each lab does next: confirm a cause with a real run, or try a further state.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::time::Duration;

use anyhow::Result;
use ordeal_runner::rebuilt::Attempt;

use super::Options;
use super::outcomes::{Entry, Outcome, Outcomes, causes};
use super::points::Point;
use crate::call_coverage::CallCoverage;

/// A cause that this many real runs have not shown stays unconfirmed.
const CONFIRMATIONS_MAX: usize = 6;

/// A call that has not occurred in this many real runs is not reached.
const RUNS_TO_REACH: usize = 3;

/// A step of a rebuilt state may take this many times as long as is usual, and at least
/// [`PATIENCE_MIN`].
const PATIENCE_FACTOR: u32 = 5;
const PATIENCE_MIN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
pub(super) enum Task {
    /// Try the rebuilt state. Without a patience, it gets the time that the system file states.
    Rebuild(usize, Option<Duration>),
    /// Run the state with a real fault. Has the number of earlier runs for it, or for its cause.
    Run(usize, usize),
}

/// The time that the rebuilt states which have passed took.
#[derive(Debug, Default, Clone, Copy, serde::Serialize)]
pub(super) struct Timing {
    pub(super) states: u64,
    /// In starts, operations and kills of the system.
    pub(super) system_seconds: f64,
    /// In all else: rebuilding the folders and the history, and judging.
    pub(super) harness_seconds: f64,
}

pub(super) struct Agenda<'a> {
    points: &'a [Point],
    pub(super) outcomes: Outcomes,
    pub(super) timing: Timing,
    queue: VecDeque<usize>,
    /// The states of classes that have failed. They are slow, and seldom show anything new.
    postponed: VecDeque<usize>,
    failed_classes: HashSet<&'a str>,
    /// The states that labs are working on.
    busy: BTreeSet<usize>,
    /// The states that were rebuilt with all the time that the system may take.
    patient: BTreeSet<usize>,
    /// A moving average of the longest step of the states that have passed.
    usual: Duration,
    /// True once a sweep that fails fast has its finding.
    pub(super) is_closed: bool,
    options: &'a Options,
    /// The classes with a state that has been tried, or is being tried.
    tried_classes: HashSet<&'a str>,
    /// Set in the first pass of a hunt, which only wants the cells that are missing.
    calls: Option<&'a CallCoverage>,
}

impl<'a> Agenda<'a> {
    /// `own` has the states of this shard. `recovery` is how long the system took to serve again in the recorded run.
    pub(super) fn new(
        points: &'a [Point],
        own: &[usize],
        outcomes: Outcomes,
        recovery: Duration,
        options: &'a Options,
        calls: Option<&'a CallCoverage>,
    ) -> Self {
        let mut agenda = Agenda {
            points,
            outcomes,
            timing: Timing::default(),
            queue: VecDeque::new(),
            postponed: VecDeque::new(),
            failed_classes: HashSet::new(),
            busy: BTreeSet::new(),
            patient: BTreeSet::new(),
            usual: recovery,
            is_closed: false,
            options,
            tried_classes: HashSet::new(),
            calls,
        };
        for point in own {
            agenda.review(*point);
        }
        agenda
    }

    /// Queues a state if it needs another attempt.
    fn review(&mut self, point: usize) {
        let attempts = &self.outcomes.all[point];
        let class = &*self.points[point].class;
        if let Some((calls, outcome)) = self.calls.zip(attempts.outcome()) {
            calls.settle(
                &self.points[point].cell,
                Some(matches!(outcome, Outcome::Passed | Outcome::Failed(_))),
            );
        }
        match attempts.outcome() {
            None => self.queue.push_back(point),
            Some(Outcome::Unreached | Outcome::FailedElsewhere(_))
                if attempts.runs.len() < RUNS_TO_REACH =>
            {
                self.tried_classes.remove(class);
                let is_repetition = |it: &usize| self.points[*it].is_repetition;
                let at = self
                    .queue
                    .iter()
                    .position(is_repetition)
                    .unwrap_or(self.queue.len());
                self.queue.insert(at, point);
            }
            Some(Outcome::Unreached | Outcome::FailedElsewhere(_)) => {}
            Some(Outcome::Passed) => _ = self.tried_classes.insert(class),
            Some(Outcome::Failed(_)) => {
                self.tried_classes.insert(class);
                self.failed_classes.insert(class);
            }
        }
        self.is_closed |= self.options.fails_fast && attempts.proof().is_some();
    }

    pub(super) fn has_work(&self) -> bool {
        !self.is_closed
            && (self.queue.len() + self.postponed.len() > 0 || self.confirmation().is_some())
    }

    /// A lab keeps to the kind of its `first` task, because changing it costs a deployment. Every second one begins with runs.
    pub(super) fn next(&mut self, first: Option<Task>) -> Option<Task> {
        if self.is_closed {
            return None;
        }
        let prefers_runs = first.map_or(self.busy.len() % 2 == 1, |it| matches!(it, Task::Run(..)));
        let task = self.confirmation().or_else(|| self.trial(prefers_runs))?;
        let (Task::Rebuild(point, _) | Task::Run(point, _)) = task;
        self.busy.insert(point);
        self.patient
            .extend(matches!(task, Task::Rebuild(_, None)).then_some(point));
        Some(task)
    }

    /// The next state that has not been tried.
    fn trial(&mut self, prefers_runs: bool) -> Option<Task> {
        let point = loop {
            let is_postponed = self.queue.is_empty();
            let point = self
                .take(prefers_runs)
                .or_else(|| self.postponed.pop_front())?;
            let (class, is_rebuilt) = (
                &*self.points[point].class,
                self.outcomes.all[point].rebuilt.is_some(),
            );
            if is_rebuilt || self.busy.contains(&point) {
                continue;
            }
            if let Some(calls) = self.calls {
                if is_in_first_pass(&self.points[point], calls) {
                    break point;
                }
            } else if !is_postponed && self.failed_classes.contains(class) {
                self.postponed.push_back(point);
            } else if self.tried_classes.insert(class) || !self.options.is_quick {
                break point;
            }
        };
        Some(match self.points[point].contents {
            Some(_) => self.rebuild(point),
            None => Task::Run(point, self.outcomes.all[point].runs.len()),
        })
    }

    /// The next state of the kind that a lab prefers, unless only the other kind has untried classes.
    fn take(&mut self, prefers_runs: bool) -> Option<usize> {
        let rank = |at: &usize| {
            let point = &self.points[self.queue[*at]];
            (
                point.is_repetition,
                point.contents.is_none() != prefers_runs,
            )
        };
        let first = |is_run| {
            self.queue
                .iter()
                .position(|it| self.points[*it].contents.is_none() == is_run)
        };
        let at = [false, true]
            .into_iter()
            .filter_map(first)
            .min_by_key(rank)?;
        self.queue.remove(at)
    }

    fn rebuild(&self, point: usize) -> Task {
        Task::Rebuild(
            point,
            Some((PATIENCE_FACTOR * self.usual).max(PATIENCE_MIN)),
        )
    }

    /// The next attempt at the cause that has had the fewest. The search for its first state comes before real
    /// runs.
    fn confirmation(&self) -> Option<Task> {
        if self.failed_classes.is_empty() {
            return None;
        }
        let (points, all) = (self.points, &self.outcomes.all);
        let open = causes(points, all).into_iter().filter_map(|cause| {
            if let Some(point) = cause.earlier {
                let is_free = !self.busy.contains(&point);
                return is_free.then(|| ((0, false), self.rebuild(point)));
            }
            let weakest = points[cause.points[0]].model;
            let own: Vec<usize> = cause
                .points
                .iter()
                .copied()
                .filter(|it| points[*it].model == weakest)
                .collect();
            let runs: usize = own.iter().map(|it| all[*it].runs.len()).sum();
            let is_open = cause
                .proven(points, all)
                .is_none_or(|it| points[it].model > weakest)
                && cause.points.iter().all(|it| !self.busy.contains(it));
            // The machine may only have been busy.
            let was_hasty = |it: &&usize| {
                runs > 0
                    && !self.patient.contains(it)
                    && all[**it].trouble().is_some_and(|it| it.has_timed_out)
            };
            let task = match own.first().filter(was_hasty) {
                Some(point) => Task::Rebuild(*point, None),
                None if runs >= CONFIRMATIONS_MAX => return None,
                None => {
                    let point = own[runs % own.len()];
                    Task::Run(point, runs)
                }
            };
            // A run that confirms a hang keeps its lab for a minute.
            let is_slow = all[own[0]].trouble().is_some_and(|it| it.has_timed_out);
            is_open.then_some(((runs + usize::from(is_slow), is_slow), task))
        });
        open.min_by_key(|(rank, _)| *rank).map(|(_, task)| task)
    }

    /// A rebuilt state also has its attempt, and its whole time.
    pub(super) fn done(&mut self, entry: Entry, times: Option<(&Attempt, Duration)>) -> Result<()> {
        if let (Outcome::Passed, Some((attempt, whole))) = (&entry.outcome, times) {
            self.usual = (3 * self.usual + attempt.longest_step) / 4;
            self.timing.states += 1;
            self.timing.system_seconds += attempt.waited.as_secs_f64();
            self.timing.harness_seconds += whole.saturating_sub(attempt.waited).as_secs_f64();
        }
        let point = entry.point;
        self.busy.remove(&point);
        self.outcomes.add(entry)?;
        self.review(point);
        Ok(())
    }
}

/// Claims the cell of a state, unless there is a cheaper way to it. A suspect state is wanted anyway.
fn is_in_first_pass(point: &Point, calls: &CallCoverage) -> bool {
    let is_cheapest = point.contents.is_some() || calls.needs_a_run(&point.cell);
    (is_cheapest && calls.claim(&point.cell)) || (point.suspicion.is_some() && !point.is_repetition)
}
