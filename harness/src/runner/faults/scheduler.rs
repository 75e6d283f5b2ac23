//! Injects the faults of a plan, heals them, and records both.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ordeal_nemesis::{Fault, Installed, Nemesis, NemesisError};
use ordeal_system::generator::{self, PlannedFault};
use tokio::task::JoinHandle;

use super::chain;
use super::conditions::{Condition, Conditions};
use super::effects::{self, LeaderChecks};
use super::injection::Injection;
use super::launchers::Launchers;
use super::manual_steps::ManualSteps;
use super::triggered::Triggered;
use crate::playbook::{FaultEntry, Time, Until};
use crate::runner::RunContext;
use crate::runner::checks::coverage;
use crate::runner::recorder::Recorder;
use crate::runner::tally::Period;
use crate::verdict::{FaultRecord, Settled};

/// How often `after:` and `until:` conditions are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct FaultScheduler<'a> {
    context: &'a RunContext<'a>,
    entries: &'a [FaultEntry],
    recorder: &'a Recorder,
    nemesis: &'a Arc<Nemesis>,
    conditions: &'a Conditions,
    launchers: &'a Launchers,
    /// Time 0 of the schedule. It moves forward by the time spent waiting for an operator.
    start: Instant,
    /// Faults that are due, but wait for a condition or for earlier faults to end.
    waiting: Vec<(PlannedFault, Option<Condition>)>,
    /// Faults that wait for an event. They do not wait for other faults to end.
    triggered: Vec<Triggered>,
    active: Vec<ActiveFault>,
    /// Membership changes in progress. They are slow, so other faults continue meanwhile.
    changing: Vec<(StartedFault, JoinHandle<Result<Installed, NemesisError>>)>,
    leader_checks: LeaderChecks,
    records: &'a mut Vec<FaultRecord>,
    errors: &'a mut Vec<String>,
}

/// A fault that is being installed.
#[derive(Debug, Clone)]
struct StartedFault {
    /// Index of its record.
    record: usize,
    planned: PlannedFault,
    started: Duration,
    until: Option<Condition>,
}

/// An installed fault.
#[derive(Debug)]
struct ActiveFault {
    /// Index of its record.
    record: usize,
    /// Index of its entry in the playbook.
    entry: usize,
    /// Number of the fault in the journal.
    id: u64,
    started: Duration,
    ends: Duration,
    until: Option<Condition>,
    /// The leader, if the fault was aimed at it.
    leader: Option<String>,
}

impl<'a> FaultScheduler<'a> {
    /// Starts the clock of the schedule.
    pub(crate) fn new(
        context: &'a RunContext<'a>,
        injection: &'a mut Injection,
        recorder: &'a Recorder,
    ) -> Self {
        FaultScheduler {
            context,
            entries: &context.plan.loaded.playbook.faults,
            recorder,
            nemesis: &injection.nemesis,
            conditions: &injection.conditions,
            launchers: &injection.launchers,
            start: Instant::now(),
            waiting: Vec::new(),
            triggered: Vec::new(),
            active: Vec::new(),
            changing: Vec::new(),
            leader_checks: LeaderChecks::default(),
            records: &mut injection.records,
            errors: &mut injection.errors,
        }
    }

    /// Injects and heals the planned faults, until the time is over or the run ends early.
    ///
    /// On slow hosts, time can run out before the goals are met. The phase then goes into
    /// [overtime](Time::overtime), in which repeated faults keep their schedules.
    pub(crate) async fn run(&mut self) {
        let RunContext { plan, ending, .. } = self.context;
        let during = plan.loaded.playbook.time.during;
        let (lasts, mut spare) = (during.0, plan.spare_faults().into_iter().peekable());
        let mut manual_steps = ManualSteps::new(self.context, self.conditions, self.recorder);
        let mut planned = plan.faults.clone().into_iter().peekable();
        let mut deadline = lasts;
        while !ending.is_requested() {
            let next_end = self.active.iter().map(|fault| fault.ends).min();
            let next_start = planned.peek().map(|fault| fault.at);
            let is_polling = deadline > lasts
                || !self.changing.is_empty()
                || !self.triggered.is_empty()
                || !self.waiting.is_empty()
                || self.active.iter().any(|fault| fault.until.is_some());
            let next_poll = is_polling.then(|| self.start.elapsed() + POLL_INTERVAL);
            let next = [next_end, next_start, next_poll].into_iter().flatten();
            let next = next.fold(deadline, Duration::min);
            ending
                .sleep(next.saturating_sub(self.start.elapsed()))
                .await;
            let now = self.start.elapsed();
            self.finish_changes(false).await;
            self.finish_triggered(false).await;
            self.heal_due(now).await;
            if let Some(due) = planned.next_if(|fault| fault.at <= now) {
                self.enqueue(due).await;
            }
            if now >= lasts {
                deadline = lasts + Time::overtime(during);
                self.skip_repetitions();
                if let Some(due) = spare.next_if(|it| it.at <= now)
                    && self.is_wanted(due.entry)
                {
                    self.enqueue(due).await;
                }
                let is_done = planned.peek().is_none()
                    && self.waiting.is_empty()
                    && self.active.iter().all(|fault| fault.started < lasts)
                    && !self.lacks_operations()
                    && !spare.clone().any(|it| self.is_wanted(it.entry));
                if is_done || now >= deadline {
                    break;
                }
            }
            let Some(due) = self.next_ready().await else {
                continue;
            };
            let entry = &self.entries[due.entry];
            if let Fault::Manual(instruction) = &entry.fault {
                let (record, begin) = (self.add_record(&due), Instant::now());
                let record = &mut self.records[record];
                manual_steps.step(&instruction.0, &entry.when, record).await;
                self.start += begin.elapsed();
            } else {
                self.install(due).await;
            }
        }
        self.finish_triggered(true).await;
        if !ending.is_requested() {
            self.waiting.extend(planned.map(|fault| (fault, None)));
        }
        for (planned, condition) in std::mem::take(&mut self.waiting) {
            let reason = if ending.is_requested() {
                "the run ended early".into()
            } else {
                why_late(condition)
            };
            self.skip(&planned, &reason);
        }
    }

    /// The next fault to start, if its condition holds and not too many others are active.
    async fn next_ready(&mut self) -> Option<PlannedFault> {
        if self.active.len() >= self.context.plan.loaded.playbook.faults_at_once {
            return None;
        }
        for at in 0..self.waiting.len() {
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
        if !after.is_some_and(Until::is_event) || matches!(entry.fault, Fault::Manual(_)) {
            let condition = self.conditions.start(after, &entry.when, due.seed).await;
            return self.waiting.push((due, condition));
        }
        let at = due.entry;
        let is_armed = self.triggered.iter().any(|it| it.planned.entry == at);
        let is_active = self.active.iter().any(|it| it.entry == at);
        if !is_armed && !is_active {
            let armed = Triggered::arm(self.conditions.clone(), entry.clone(), due).await;
            self.triggered.push(armed);
        }
    }

    /// Records the faults whose event has happened. With `all`, the others are skipped.
    async fn finish_triggered(&mut self, all: bool) {
        let ended: Vec<_> = self
            .triggered
            .extract_if(.., |fault| all || fault.has_ended())
            .collect();
        for fault in ended {
            let (planned, ended) = fault.end().await;
            if let Err(error) = ended.disarmed {
                self.errors.push(chain("cannot remove a trigger", &error));
            }
            let Some(attempt) = ended.attempt else {
                let when = &self.entries[planned.entry].when;
                let after = when.after.as_ref().expect("the fault has an event");
                self.skip(&planned, &format!("condition never met: {after}"));
                continue;
            };
            let ago = attempt.began.elapsed();
            let record = self.add_record(&planned);
            let start_ns = &mut self.records[record].start_ns;
            *start_ns = start_ns.saturating_sub(ago.as_nanos() as u64);
            let started = StartedFault {
                record,
                started: self.start.elapsed().saturating_sub(ago),
                until: attempt.until,
                planned,
            };
            self.record_start(started, attempt.result).await;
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
        let effective = || self.records.iter().filter(|it| it.is_effective());
        let kind = self.entries[entry].fault.kind();
        let goal = self.context.plan.loaded.playbook.expect.faults.get(kind);
        let count = effective().filter(|it| it.kind == kind).count() as u64;
        !effective().any(|it| it.entry == Some(entry))
            || goal.is_some_and(|goal| count < *goal)
            || self.lacks_operations()
    }

    /// Skips the waiting faults that the goals do not need.
    fn skip_repetitions(&mut self) {
        for (planned, condition) in std::mem::take(&mut self.waiting) {
            if self.is_wanted(planned.entry) {
                self.waiting.push((planned, condition));
            } else {
                self.skip(&planned, &why_late(condition));
            }
        }
    }

    fn skip(&mut self, planned: &PlannedFault, reason: &str) {
        let record = self.add_record(planned);
        effects::record_skipped(&mut self.records[record], reason, Some(self.recorder));
    }

    /// Heals its faults.
    pub(crate) async fn heal(mut self) {
        self.finish_changes(true).await;
        for fault in std::mem::take(&mut self.active) {
            self.heal_one(&fault).await;
        }
        for error in self.conditions.finish().await {
            self.errors.push(chain("cannot wait for an event", &error));
        }
        self.leader_checks.finish(self.records).await;
        effects::unsettle_idle_turns(self.records);
    }

    /// Adds the record of a fault that is about to start, and returns its index.
    fn add_record(&mut self, planned: &PlannedFault) -> usize {
        let (id, fault) = (
            self.records.len() as u64,
            &self.entries[planned.entry].fault,
        );
        let mut record = FaultRecord::new(id, fault.kind(), self.recorder.now_ns());
        (record.entry, record.planned) = (Some(planned.entry), Some(fault.clone()));
        self.conditions.events.tally.fault_begins();
        self.records.push(record);
        self.records.len() - 1
    }

    async fn install(&mut self, planned: PlannedFault) {
        let entry = self.entries[planned.entry].clone();
        let mut random = generator::random(planned.seed, "targets", 0);
        let until = self.conditions.until(&entry.when, planned.seed).await;
        let started = StartedFault {
            record: self.add_record(&planned),
            started: self.start.elapsed(),
            until,
            planned,
        };
        let nemesis = Arc::clone(self.nemesis);
        let is_slow = entry.fault.installs_in_background();
        let install = async move { nemesis.install(&entry.fault, &mut random).await };
        if is_slow {
            self.changing.push((started, tokio::spawn(install)));
        } else {
            let result = install.await;
            self.record_start(started, result).await;
        }
    }

    /// Records finished membership changes. Waits for unfinished ones if `wait` is true.
    async fn finish_changes(&mut self, wait: bool) {
        for (started, task) in std::mem::take(&mut self.changing) {
            if !wait && !task.is_finished() {
                self.changing.push((started, task));
                continue;
            }
            match task.await {
                Ok(result) => self.record_start(started, result).await,
                Err(error) => self
                    .errors
                    .push(format!("a membership change failed: {error}")),
            }
        }
    }

    /// Records whether a fault was installed.
    async fn record_start(&mut self, fault: StartedFault, result: Result<Installed, NemesisError>) {
        let record = &mut self.records[fault.record];
        let installed = match result {
            Ok(installed) => installed,
            Err(error) => {
                let failed = effects::record_failure(record, &error, Some(self.recorder));
                return self.errors.extend(failed);
            }
        };
        let lasts = fault.planned.until.saturating_sub(fault.planned.at);
        record.settled = Some(Settled {
            fault: installed.settled.clone(),
            at_ns: fault.started.as_nanos() as u64,
            lasts_ns: lasts.as_nanos() as u64,
        });
        let probes = &self.conditions.events.probes;
        let survivors = self.launchers.survivors(&installed, probes).await;
        effects::record_start(record, &installed, &survivors, Some(self.recorder));
        let active = ActiveFault {
            record: fault.record,
            entry: fault.planned.entry,
            id: installed.id,
            started: fault.started,
            ends: self.start.elapsed() + lasts,
            until: fault.until,
            leader: installed.leader,
        };
        if installed.is_over {
            // Nothing to heal, but the record needs an end.
            self.heal_one(&active).await;
        } else {
            self.active.push(active);
        }
    }

    /// Heals the faults whose time is over or whose condition is met.
    async fn heal_due(&mut self, now: Duration) {
        for fault in std::mem::take(&mut self.active) {
            let is_due = match &fault.until {
                _ if fault.ends <= now => true,
                Some(condition) => self.conditions.is_met(condition).await,
                None => false,
            };
            if is_due {
                self.heal_one(&fault).await;
            } else {
                self.active.push(fault);
            }
        }
    }

    async fn heal_one(&mut self, fault: &ActiveFault) {
        if let Some(leader) = fault.leader.clone() {
            let probes = &self.conditions.events.probes;
            self.leader_checks.start(probes, fault.record, leader);
        }
        let result = self.nemesis.heal(fault.id).await;
        let record = &mut self.records[fault.record];
        let failed = effects::record_end(record, result, Some(self.recorder));
        self.errors.extend(failed);
    }
}

fn why_late(condition: Option<Condition>) -> String {
    match condition {
        Some(condition) => format!("condition never met: {condition}"),
        None => "earlier faults took too long".into(),
    }
}
