//! Injects the faults of a plan, heals them, and records both.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ordeal_control::journal::Journal;
use ordeal_nemesis::{Fault, Installed, Leaders, Nemesis, NemesisError};
use ordeal_system::generator::{self, PlannedFault};
use ordeal_system::{Members, Node, Probes};
use serde_json::json;
use tokio::task::JoinHandle;

use super::conditions::{Condition, Conditions};
use super::ending::Ending;
use super::events::Events;
use super::manual_steps::ManualSteps;
use super::triggered::Triggered;
use super::{Deployed, Progress, RunContext};
use crate::playbook::{FaultEntry, Until};
use crate::recorder::Recorder;
use crate::verdict::{FaultRecord, Settled};

/// How often `after:` and `until:` conditions are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The longest extension of the time for faults.
const OVERTIME_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct FaultScheduler {
    nemesis: Arc<Nemesis>,
    conditions: Conditions,
    /// True if the plan can change the cluster's membership.
    members_change: bool,
    entries: Vec<FaultEntry>,
    at_once: usize,
    plan: Vec<PlannedFault>,
    /// Faults that are due, but wait for a condition or for earlier faults to end.
    waiting: Vec<(PlannedFault, Option<Condition>)>,
    /// Faults that wait for an event. They do not wait for other faults to end.
    triggered: Vec<Triggered>,
    active: Vec<ActiveFault>,
    /// Membership changes in progress. They are slow, so other faults continue meanwhile.
    changing: Vec<(StartedFault, JoinHandle<Result<Installed, NemesisError>>)>,
    records: Vec<FaultRecord>,
    errors: Vec<String>,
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
    /// Number of the fault in the journal.
    id: u64,
    started: Duration,
    ends: Duration,
    until: Option<Condition>,
}

/// The clock of the schedule. It is paused while the run waits for an operator.
#[derive(Debug, Clone, Copy)]
struct Clock {
    start: Instant,
    paused: Duration,
}

impl Clock {
    fn new() -> Clock {
        Clock {
            start: Instant::now(),
            paused: Duration::ZERO,
        }
    }

    fn now(&self) -> Duration {
        self.start.elapsed().saturating_sub(self.paused)
    }
}

/// Finds the leaders, for faults with the target `leader`.
fn leaders(probes: &Arc<Probes>) -> Leaders {
    let probes = Arc::clone(probes);
    Arc::new(move || {
        let probes = Arc::clone(&probes);
        Box::pin(async move { probes.leaders().await })
    })
}

impl FaultScheduler {
    pub(super) fn new(context: &RunContext<'_>, deployed: &Deployed) -> anyhow::Result<Self> {
        let plan = context.plan;
        let Deployed {
            control,
            deployment,
            probes,
            tally,
        } = deployed.clone();
        let system = Arc::clone(&plan.system);
        let members = Members::new(system.clone(), probes.clone(), Some(deployment.clone()));
        let members = members.map_err(anyhow::Error::msg)?.map(Arc::new);
        let journal = Journal::create(context.folder.path(), &plan.hosts_of(context.cluster))?;
        let daemons = deployment.daemons().clone();
        let members_change = plan.members_change();
        let nemesis = Nemesis::new(control, journal, daemons, leaders(&probes))
            .with_deployment(deployment, Arc::clone(&probes))
            .with_members(members.clone(), members_change);
        let nemesis = Arc::new(nemesis.with_system(&plan.system));
        let events = Events {
            nemesis: Arc::clone(&nemesis),
            system,
            probes,
            tally,
        };
        Ok(FaultScheduler {
            nemesis,
            conditions: Conditions::new(events, members),
            triggered: Vec::new(),
            members_change,
            entries: plan.loaded.playbook.faults.0.clone(),
            at_once: plan.loaded.playbook.faults_at_once,
            plan: plan.faults.clone(),
            waiting: Vec::new(),
            active: Vec::new(),
            changing: Vec::new(),
            records: Vec::new(),
            errors: Vec::new(),
        })
    }

    /// Closes the nemesis and returns the records of all faults.
    pub(super) async fn close(self) -> Vec<FaultRecord> {
        drop(self.conditions);
        if let Ok(nemesis) = Arc::try_unwrap(self.nemesis) {
            nemesis.close().await;
        }
        self.records
    }

    /// Indices of the nodes that are members of the cluster now.
    pub(super) async fn members(&self, nodes: &[Node]) -> Vec<usize> {
        let configuration = match &self.conditions.members {
            Some(members) if self.members_change => members.configuration().await,
            _ => None,
        };
        let is_member = |node: &Node| match &configuration {
            Some(configuration) => configuration.contains(&node.name),
            None => true,
        };
        (0..nodes.len())
            .filter(|node| is_member(&nodes[*node]))
            .collect()
    }

    /// Prepares the hosts, so that the first fault is not delayed.
    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        self.nemesis.prepare().await?;
        for entry in &self.entries {
            self.nemesis.can(&entry.fault).await?;
        }
        Ok(())
    }

    /// Failures of the harness since the last call.
    pub(super) fn take_errors(&mut self) -> Vec<String> {
        std::mem::take(&mut self.errors)
    }

    /// Injects and heals the planned faults, until the time is over or the run ends early.
    ///
    /// On slow hosts, time can run out before each entry of the playbook has had a turn. Those entries
    /// get overtime, which at most doubles the time.
    pub(super) async fn run(
        &mut self,
        recorder: &Recorder,
        lasts: Duration,
        progress: &Progress,
        ending: &Ending,
    ) {
        let mut clock = Clock::new();
        let mut manual_steps = ManualSteps::new(self.conditions.clone());
        let mut planned = std::mem::take(&mut self.plan).into_iter().peekable();
        let mut deadline = lasts;
        while !ending.is_requested() {
            let next_end = self.active.iter().map(|fault| fault.ends).min();
            let next_start = planned.peek().map(|fault| fault.at);
            let is_polling = deadline > lasts
                || !self.changing.is_empty()
                || !self.triggered.is_empty()
                || !self.waiting.is_empty()
                || self.active.iter().any(|fault| fault.until.is_some());
            let next_poll = is_polling.then(|| clock.now() + POLL_INTERVAL);
            let next = [next_end, next_start, next_poll].into_iter().flatten();
            let next = next.fold(deadline, Duration::min);
            ending.sleep(next.saturating_sub(clock.now())).await;
            let now = clock.now();
            self.finish_changes(recorder, clock, false).await;
            self.finish_triggered(recorder, clock, false).await;
            self.heal_due(recorder, now).await;
            if let Some(due) = planned.next_if(|fault| fault.at <= now) {
                self.enqueue(due).await;
            }
            if now >= lasts {
                deadline = lasts + lasts.min(OVERTIME_MAX);
                self.skip_repetitions(recorder);
                let is_done = planned.peek().is_none()
                    && self.waiting.is_empty()
                    && self.active.iter().all(|fault| fault.started < lasts);
                if is_done || now >= deadline {
                    break;
                }
            }
            let Some(due) = self.next_ready().await else {
                continue;
            };
            let entry = &self.entries[due.entry];
            if let Fault::Manual(instruction) = &entry.fault {
                let mut record = self.record(recorder, &due);
                let begin = Instant::now();
                manual_steps
                    .step(
                        &instruction.0,
                        &entry.when,
                        &mut record,
                        recorder,
                        progress,
                        ending,
                    )
                    .await;
                clock.paused += begin.elapsed();
                self.records.push(record);
            } else {
                self.start(recorder, due, clock).await;
            }
        }
        self.finish_triggered(recorder, clock, true).await;
        if !ending.is_requested() {
            self.waiting.extend(planned.map(|fault| (fault, None)));
        }
        for (planned, condition) in std::mem::take(&mut self.waiting) {
            let reason = if ending.is_requested() {
                "the run ended early".into()
            } else {
                why_late(condition)
            };
            self.skip(recorder, &planned, &reason);
        }
    }

    /// The next fault to start, if its condition holds and not too many others are active.
    async fn next_ready(&mut self) -> Option<PlannedFault> {
        if self.active.len() >= self.at_once {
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
        let is_armed = self
            .triggered
            .iter()
            .any(|fault| fault.planned.entry == due.entry);
        let is_active = self
            .active
            .iter()
            .any(|fault| self.records[fault.record].entry == Some(due.entry));
        if !is_armed && !is_active {
            let armed = Triggered::arm(self.conditions.clone(), entry.clone(), due).await;
            self.triggered.push(armed);
        }
    }

    /// Records the faults whose event has happened. With `all`, the others are skipped.
    async fn finish_triggered(&mut self, recorder: &Recorder, clock: Clock, all: bool) {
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
                let after = self.entries[planned.entry]
                    .when
                    .after
                    .as_ref()
                    .expect("it waited");
                self.skip(recorder, &planned, &format!("condition never met: {after}"));
                continue;
            };
            let ago = attempt.began.elapsed();
            let mut record = self.record(recorder, &planned);
            record.start_ns = record.start_ns.saturating_sub(ago.as_nanos() as u64);
            self.records.push(record);
            let started = StartedFault {
                record: self.records.len() - 1,
                started: clock.now().saturating_sub(ago),
                until: attempt.until,
                planned,
            };
            self.started(recorder, started, attempt.result, clock).await;
        }
    }

    /// Skips the waiting faults of entries that have had a turn.
    fn skip_repetitions(&mut self, recorder: &Recorder) {
        for (planned, condition) in std::mem::take(&mut self.waiting) {
            if self
                .records
                .iter()
                .any(|it| it.entry == Some(planned.entry))
            {
                self.skip(recorder, &planned, &why_late(condition));
            } else {
                self.waiting.push((planned, condition));
            }
        }
    }

    fn skip(&mut self, recorder: &Recorder, planned: &PlannedFault, reason: &str) {
        let mut record = self.record(recorder, planned);
        record.description = format!("skipped: {reason}");
        record.end_ns = Some(record.start_ns);
        recorder.nemesis(
            &format!("failed-{}", record.kind),
            &json!(record.description),
        );
        self.records.push(record);
    }

    /// Heals all faults.
    pub(super) async fn heal(&mut self, recorder: &Recorder) {
        self.finish_changes(recorder, Clock::new(), true).await;
        for fault in std::mem::take(&mut self.active) {
            self.heal_one(recorder, &fault).await;
        }
        for error in self.conditions.finish().await {
            self.errors.push(chain("cannot wait for an event", &error));
        }
        self.heal_rest().await;
    }

    /// Heals the faults that have no end in the history, as after an error.
    pub(super) async fn heal_rest(&mut self) {
        for healed in self.nemesis.heal_all().await {
            if let Err(error) = healed {
                self.errors.push(chain("cannot heal all faults", &error));
            }
        }
    }

    /// The record of a fault that is about to start.
    fn record(&self, recorder: &Recorder, planned: &PlannedFault) -> FaultRecord {
        FaultRecord {
            id: self.records.len() as u64,
            entry: Some(planned.entry),
            kind: self.entries[planned.entry].fault.kind().into(),
            start_ns: recorder.now_ns(),
            ..FaultRecord::default()
        }
    }

    async fn start(&mut self, recorder: &Recorder, planned: PlannedFault, clock: Clock) {
        let entry = self.entries[planned.entry].clone();
        let mut random = generator::random(planned.seed, "targets", 0);
        let until = self
            .conditions
            .start(entry.when.until.as_ref(), &entry.when, planned.seed)
            .await;
        let record = self.record(recorder, &planned);
        self.records.push(record);
        let started = StartedFault {
            record: self.records.len() - 1,
            started: clock.now(),
            until,
            planned,
        };
        let nemesis = Arc::clone(&self.nemesis);
        let is_slow = entry.fault.installs_in_background();
        let install = async move { nemesis.install(&entry.fault, &mut random).await };
        if is_slow {
            self.changing.push((started, tokio::spawn(install)));
        } else {
            let result = install.await;
            self.started(recorder, started, result, clock).await;
        }
    }

    /// Records finished membership changes. Waits for unfinished ones if `wait` is true.
    async fn finish_changes(&mut self, recorder: &Recorder, clock: Clock, wait: bool) {
        for (started, task) in std::mem::take(&mut self.changing) {
            if !wait && !task.is_finished() {
                self.changing.push((started, task));
                continue;
            }
            match task.await {
                Ok(result) => self.started(recorder, started, result, clock).await,
                Err(error) => self
                    .errors
                    .push(format!("a membership change failed: {error}")),
            }
        }
    }

    /// Records whether a fault was installed.
    async fn started(
        &mut self,
        recorder: &Recorder,
        fault: StartedFault,
        result: Result<Installed, NemesisError>,
        clock: Clock,
    ) {
        let record = &mut self.records[fault.record];
        let kind = record.kind.clone();
        let installed = match result {
            Ok(installed) => installed,
            Err(error) => {
                record.description = chain("not installed", &error);
                recorder.nemesis(&format!("failed-{kind}"), &json!(record.description));
                // Bad timing, such as a pause of a node that is down, only lowers the coverage.
                if !error.is_only_bad_timing() {
                    self.errors
                        .push(chain(&format!("cannot install {kind}"), &error));
                } else if !matches!(error, NemesisError::Members(_)) {
                    // Unlike a change that the system was asked for, this one cannot take effect later.
                    record.end_ns = Some(record.start_ns);
                }
                return;
            }
        };
        let lasts = fault.planned.until.saturating_sub(fault.planned.at);
        record.installed = true;
        record.settled = Some(Settled {
            fault: installed.settled.clone(),
            at_ns: fault.started.as_nanos() as u64,
            lasts_ns: lasts.as_nanos() as u64,
        });
        record.targets.clone_from(&installed.targets);
        record.grudge.clone_from(&installed.grudge);
        record.description.clone_from(&installed.description);
        let value = json!({
            "id": record.id, "targets": installed.targets, "grudge": installed.grudge,
            "description": installed.description, "began_ns": record.start_ns,
        });
        recorder.nemesis(&format!("start-{kind}"), &value);
        let active = ActiveFault {
            record: fault.record,
            id: installed.id,
            started: fault.started,
            ends: clock.now() + lasts,
            until: fault.until,
        };
        if installed.is_over {
            // Nothing to heal, but the record needs an end.
            self.heal_one(recorder, &active).await;
        } else {
            self.active.push(active);
        }
    }

    /// Heals the faults whose time is over or whose condition is met.
    async fn heal_due(&mut self, recorder: &Recorder, now: Duration) {
        for fault in std::mem::take(&mut self.active) {
            let is_due = match &fault.until {
                _ if fault.ends <= now => true,
                Some(condition) => self.conditions.is_met(condition).await,
                None => false,
            };
            if is_due {
                self.heal_one(recorder, &fault).await;
            } else {
                self.active.push(fault);
            }
        }
    }

    async fn heal_one(&mut self, recorder: &Recorder, fault: &ActiveFault) {
        let result = self.nemesis.heal(fault.id).await;
        let record = &mut self.records[fault.record];
        let kind = record.kind.clone();
        match result {
            Ok(healed) => {
                record.healed = true;
                if let Some(affected) = healed.affected {
                    let unit = if kind == "message" {
                        "messages"
                    } else {
                        "calls"
                    };
                    record.description =
                        format!("{}; {unit} affected: {affected}", record.description);
                    // A fault that affected nothing has tested nothing.
                    record.installed = affected > 0;
                }
                if let Some(settled) = &mut record.settled {
                    settled.lasts_ns = recorder.now_ns() - record.start_ns;
                }
                let value = json!({
                    "id": record.id, "targets": record.targets,
                    "dropped_packets": healed.dropped_packets,
                });
                record.end_ns = Some(recorder.nemesis(&format!("stop-{kind}"), &value));
            }
            Err(error) => self
                .errors
                .push(chain(&format!("cannot heal {kind}"), &error)),
        }
    }
}

fn why_late(condition: Option<Condition>) -> String {
    match condition {
        Some(condition) => format!("condition never met: {condition}"),
        None => "earlier faults took too long".into(),
    }
}

/// Formats an error with its context and causes on one line.
fn chain(what: &str, error: &NemesisError) -> String {
    let causes = anyhow::Chain::new(error);
    causes.fold(what.to_owned(), |all, cause| format!("{all}: {cause}"))
}
