//! Begins the turns of the faults with `every` or `at`, when they are due.

use std::time::{Duration, Instant};

use ordeal_nemesis::Fault;
use ordeal_playbook::{FaultEntry, Time};
use ordeal_system::generator::PlannedFault;
use tokio::sync::watch;

use super::board::{Board, Stage, Turn};
use super::conditions::{Condition, Conditions, POLL_INTERVAL};
use super::injection::Injection;
use super::manual_steps::ManualSteps;
use super::turns::Turns;
use crate::RunContext;
use crate::checks::coverage;
use crate::recorder::Recorder;
use crate::tally::Period;

#[derive(Debug)]
pub(crate) struct Timetable<'a> {
    context: &'a RunContext<'a>,
    entries: &'a [FaultEntry],
    recorder: &'a Recorder,
    conditions: &'a Conditions,
    turns: &'a mut Turns,
    board: watch::Receiver<Board>,
    /// Faults that are due, but wait for a condition or for earlier faults to end.
    waiting: Vec<(PlannedFault, Option<Condition>)>,
}

impl<'a> Timetable<'a> {
    /// Starts its clock.
    pub(crate) fn new(
        context: &'a RunContext<'a>,
        injection: &'a mut Injection,
        recorder: &'a Recorder,
    ) -> Self {
        injection.turns.start_clock();
        Timetable {
            context,
            entries: &context.plan.loaded.playbook.faults,
            recorder,
            conditions: &injection.conditions,
            board: injection.turns.board(),
            turns: &mut injection.turns,
            waiting: Vec::new(),
        }
    }

    /// Begins the planned turns, until the time is over or the run ends early.
    ///
    /// On slow hosts, time can run out before the planned turns are over and the goals are met. The phase then goes into
    /// [overtime](Time::overtime), in which repeated faults keep their schedules. Until each entry has had its first
    /// turn, the time that the hosts take to install and heal faults does not count towards it.
    pub(crate) async fn run(mut self) {
        let RunContext { plan, ending, .. } = self.context;
        let during = plan.loaded.playbook.time.during;
        let (lasts, mut spare) = (during.0, plan.spare_faults().into_iter().peekable());
        let mut manual_steps = ManualSteps::new(self.context, self.conditions, self.recorder);
        let mut planned = plan.faults.clone().into_iter().peekable();
        let (mut deadline, mut acting) = (lasts, Duration::ZERO);
        while !ending.is_requested() {
            let now = self.board.borrow_and_update().clock();
            let next_start = planned.peek().map(|fault| fault.at);
            let is_polling = deadline > lasts || !self.waiting.is_empty();
            let next_poll = is_polling.then(|| now + POLL_INTERVAL);
            let next = [next_start, next_poll].into_iter().flatten();
            let next = next.fold(deadline, Duration::min);
            let (before, is_acting) = (now, self.turns.is_acting());
            tokio::select! {
                () = ending.sleep(next.saturating_sub(now)) => {}
                // The end of a turn can make room for the next.
                _ = self.board.changed(), if is_polling => {}
            }
            let now = self.board.borrow().clock();
            if is_acting && is_polling {
                acting += now.saturating_sub(before);
            }
            if let Some(due) = planned.next_if(|fault| fault.at <= now) {
                self.enqueue(due).await;
            }
            if now >= lasts {
                let allowance = if self.owes_a_first_turn(planned.clone()) {
                    acting
                } else {
                    Duration::ZERO
                };
                deadline = lasts + Time::overtime(during) + allowance;
                self.skip_repetitions(lasts);
                if let Some(due) = spare.next_if(|it| it.at <= now)
                    && self.is_wanted(due.entry)
                {
                    self.enqueue(due).await;
                }
                let is_done = planned.peek().is_none()
                    && self.waiting.is_empty()
                    && self.active().iter().all(|struck| *struck < lasts)
                    && !self.owes_time(now)
                    && !self.lacks_operations()
                    && !spare.clone().any(|it| self.is_wanted(it.entry));
                if is_done || now >= deadline {
                    break;
                }
            }
            let Some(due) = self.next_ready().await else {
                continue;
            };
            let (entry, turn) = (&self.entries[due.entry], self.turn(&due));
            if let Fault::Manual(instruction) = &entry.fault {
                let step = async |record: &mut _| {
                    manual_steps.step(&instruction.0, &entry.when, record).await;
                };
                self.turns.take_by_hand(turn, step).await;
            } else {
                let began = Instant::now();
                self.turns.take(turn).await;
                acting += began.elapsed();
            }
        }
        if !ending.is_requested() {
            self.waiting.extend(planned.map(|fault| (fault, None)));
        }
        for (planned, condition) in std::mem::take(&mut self.waiting) {
            let reason = if ending.is_requested() {
                "the run ended early".into()
            } else {
                why_late(condition)
            };
            self.turns.skip(self.turn(&planned), &reason);
        }
    }

    fn turn(&self, planned: &PlannedFault) -> Turn {
        let lasts = planned.until.saturating_sub(planned.at);
        let entry = &self.entries[planned.entry];
        let has_fixed_end = entry.when.after.is_none() && !entry.fault.is_instant();

        let mut turn = Turn::new(planned.entry, entry, planned.seed, lasts);
        turn.planned_end = has_fixed_end.then_some(planned.until);
        turn
    }

    /// The times at which the installed faults struck.
    fn active(&self) -> Vec<Duration> {
        let board = self.board.borrow();
        let installed = board.timed().filter(|it| it.stage == Stage::Installed);
        installed.map(|it| it.struck).collect()
    }

    /// True if the first turn of an entry lasts, or only waits for earlier faults.
    fn owes_a_first_turn(&self, planned: impl Iterator<Item = PlannedFault>) -> bool {
        let board = self.board.borrow();
        let ready = self
            .waiting
            .iter()
            .filter(|it| it.1.is_none())
            .map(|it| it.0.entry);
        let lasting = board
            .timed()
            .filter(|it| it.stage == Stage::Installed)
            .map(|it| it.index);
        let over = || board.turns.iter().filter(|it| it.stage == Stage::Over);
        ready
            .chain(lasting)
            .chain(planned.map(|it| it.entry))
            .any(|entry| over().all(|it| it.index != entry))
    }

    /// The next fault to start, if its condition holds and not too many others are active.
    async fn next_ready(&mut self) -> Option<PlannedFault> {
        if self.active().len() >= self.context.plan.loaded.playbook.faults_at_once {
            return None;
        }
        for at in 0..self.waiting.len() {
            // Whether a change is safe depends on who is down. It would be skipped for a fault that was to be over by now.
            let due = &self.waiting[at].0;
            if self.entries[due.entry].fault.changes_members()
                && self.board.borrow().is_behind(due.at)
            {
                continue;
            }

            let is_ready = match &self.waiting[at].1 {
                Some(condition) => self.conditions.is_met(condition).await,
                None => true,
            };
            if is_ready {
                return Some(self.waiting.remove(at).0);
            }
        }
        None
    }

    /// Lets a fault wait for its condition. An entry waits for one event at a time.
    async fn enqueue(&mut self, due: PlannedFault) {
        let entry = &self.entries[due.entry];
        let after = entry.when.after.as_ref();
        if entry.when.event().is_none() || matches!(entry.fault, Fault::Manual(_)) {
            let condition = self.conditions.start(after, &entry.when, due.seed).await;
            return self.waiting.push((due, condition));
        }
        let is_taken = self.board.borrow().timed().any(|it| it.index == due.entry);
        if !is_taken {
            self.turns.take(self.turn(&due)).await;
        }
    }

    /// True if operations succeed, but too few so far. If none does, more time would only hide that.
    fn lacks_operations(&self) -> bool {
        let expect = &self.context.plan.loaded.playbook.expect;
        let short = coverage::short_of_goals(expect, Period::During, &self.conditions.events.tally);
        !short.is_empty() && !short.contains(&0)
    }

    /// True if the goals need another turn of an entry.
    fn is_wanted(&self, entry: usize) -> bool {
        let board = self.board.borrow();
        let effective = || board.records.iter().filter(|it| it.is_effective());
        let kind = self.entries[entry].fault.kind();
        let goal = self.context.plan.loaded.playbook.expect.faults.get(kind);
        let count = effective().filter(|it| it.kind == kind).count() as u64;
        !effective().any(|it| it.entry == Some(entry))
            || goal.is_some_and(|goal| count < *goal)
            || self.lacks_operations()
    }

    /// True if a turn has struck late, and has not lasted as planned yet.
    fn owes_time(&self, now: Duration) -> bool {
        let is_short = |it: &Turn| {
            it.stage == Stage::Installed
                && it.entry.when.after.is_none()
                && now < it.struck + it.lasts
        };
        self.board.borrow().timed().any(is_short)
    }

    /// Skips the waiting faults that the goals do not need, unless they were planned before the `end`, and only slow hosts have held them up.
    /// A spare turn was never planned, and leaves no record.
    fn skip_repetitions(&mut self, end: Duration) {
        for (planned, condition) in std::mem::take(&mut self.waiting) {
            if self.is_wanted(planned.entry) || condition.is_none() && planned.at < end {
                self.waiting.push((planned, condition));
            } else if planned.at < end {
                self.turns.skip(self.turn(&planned), &why_late(condition));
            }
        }
    }
}

fn why_late(condition: Option<Condition>) -> String {
    match condition {
        Some(condition) => format!("condition never met: {condition}"),
        None => "earlier faults took too long".into(),
    }
}
