//! The phases of a run on a deployed system, from the first operation to the final reads.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use ordeal_checker::history::segments;
use ordeal_control::operator_log::RunRegistration;
use ordeal_playbook::{Cue, Time, Tolerance};
use ordeal_store::record::{Phases, RunRecord};
use ordeal_store::verdict::{DaemonExit, FaultRecord, Gap, Outcomes, Property};
use ordeal_system::{Configuration, Node};

use super::checks::crashes::{self, LogSearch};
use super::checks::recovery::Observed;
use super::checks::{coverage, invariants, live_check, replicas};
use super::clients::Clients;
use super::clients::final_reads::Sources;
use super::clients::pauses::{Pauses, Silencer};
use super::clients::worker::Recording;
use super::commands::Repeating;
use super::ending::{Cause, Ending};
use super::faults::injection::Injection;
use super::faults::program::Director;
use super::faults::timetable::Timetable;
use super::monitors::lifecycle::Monitor;
use super::monitors::{contact, gauges, membership_log, operator_actions};
use super::observations::Observations;
use super::recorder::Recorder;
use super::recovery::{self, Recovery};
use super::tally::Period;
use super::{Deployed, RunContext, setup};

/// How often a phase in overtime looks at its goals.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The least time for which a run waits for the event of a fault with `from`, after `time.during`.
const SINGLE_TURN_WAIT_MIN: Duration = Duration::from_secs(10);

pub(super) async fn run(
    context: &RunContext<'_>,
    deployed: &Deployed,
    record: &mut RunRecord,
    injection: &mut Injection,
    seen: &mut Observations,
) -> Result<()> {
    let registration = RunRegistration::new(context.cluster, context.folder.path())?;
    let prepared = injection.prepare(context.plan).await;
    prepared.context("cannot prepare the hosts for faults")?;
    context.progress.phase("start clients");
    let clients =
        Clients::start(context.plan, context.cluster, &context.folder.file("logs")).await?;
    let recorder = &begin_history(context, record, seen)?;
    let run = Run {
        context,
        deployed,
        recorder,
        recording: Recording::new(recorder, &deployed.tally),
    };
    let watchers = Watchers::start(&run, registration).await?;
    injection.turns.set_recorder(recorder);
    let played = play(&run, clients, &mut record.phases, injection, seen).await;
    // The exits count even if the run has failed.
    let watched = watchers.finish(seen).await;
    played.and(watched)?;
    record.phases.end(recorder.now_ns());
    run.finish(seen);
    Ok(())
}

async fn play(
    run: &Run<'_>,
    clients: Clients,
    phases: &mut Phases,
    injection: &mut Injection,
    seen: &mut Observations,
) -> Result<()> {
    let Run {
        context,
        deployed,
        recorder,
        ..
    } = *run;
    let load = Load::start(run, clients, injection)?;

    run.enter(phases, "before", Period::Before);
    run.warm_up(&load).await;

    run.enter(phases, "faults", Period::During);
    match &context.plan.loaded.playbook.nemesis {
        Some(program) => Director::new(context, injection).run(program).await,
        None => Timetable::new(context, injection, recorder).run().await,
    }
    if context.is_taken_over() {
        load.working.stop();
    }

    run.enter(phases, "heal", Period::During);
    injection.turns.end_timed().await;
    let unrecovered = run.take_single_turns(injection, &load).await;
    injection.heal_rest().await;
    let mut members = Membership::ask(context, injection).await;
    let mut recovery = run.begin_recovery(&members, injection).await;
    let healed_ns = recorder.now_ns();

    run.enter(phases, "after", Period::After);
    context
        .ending
        .sleep(context.plan.loaded.playbook.time.after.0)
        .await;
    if context.has_operator_actions() {
        members = Membership::ask(context, injection).await;
        recovery.keep(&members.nodes);
    }
    seen.recovery = match unrecovered {
        Some(observed) => Some(observed),
        None => {
            run.await_recovery(&mut recovery, &mut members, injection, &load)
                .await
        }
    };
    if members.configuration.is_none() {
        members = Membership::ask(context, injection).await;
    }
    seen.departed = members.departed(context);
    run.meet_goals(Period::After, &load, || false).await;
    let (clients, commands) = load.finish(seen).await?;

    run.enter(phases, "final", Period::Final);
    let commands = commands.finish().await?;
    let is_settled = deployed.awaited.has_shown()
        && seen
            .recovery
            .as_ref()
            .is_none_or(|it| !it.problems.is_empty());
    if is_settled {
        // Keeps the run from being valid without its final reads.
        context.ending.add(Cause::Suspicion(
            "a server has the error that the run was to repeat".into(),
        ));
    } else if !context.is_taken_over() {
        // The final reads can add entries to the log, and so free a member that is stuck.
        if let Some(observed) = &mut seen.recovery {
            run.await_catch_up(&mut recovery, observed).await;
        }

        let servers = members.servers(context);
        let sources = run.sources(&servers, seen.recovery.as_ref());
        clients
            .final_reads(context.plan, &sources, Arc::clone(&run.recording))
            .await;
        seen.commands = commands
            .conclude(&servers, healed_ns, context.progress)
            .await;
        seen.errors.append(&mut seen.commands.errors);

        // A member that has not caught up by now has had its time.
        let mut problems = seen.recovery.iter().flat_map(|it| &it.problems);
        let has_laggard = problems.any(|it| it.ailment.is_of_catching_up());
        let limit = if has_laggard {
            Duration::ZERO
        } else {
            replicas::CATCH_UP_TIMEOUT
        };
        match replicas::compare(&context.plan.system, &deployed.probes, &servers, limit).await {
            Ok(property) => seen.replicas = Some(property),
            Err(gap) => seen.gaps.push(*gap),
        }
        seen.collect(setup::record_upgraded(context.plan, &deployed.probes, context.folder).await);
    }
    Ok(())
}

/// Creates the history, and starts the clock of the run.
fn begin_history(
    context: &RunContext<'_>,
    record: &mut RunRecord,
    seen: &mut Observations,
) -> Result<Arc<Recorder>> {
    let (began, on_wall_clock) = both_clocks(Instant::now, SystemTime::now);
    seen.began = Some(began);
    let recorder = Recorder::create(context.folder.path(), began);
    let recorder = recorder.context("cannot create the history")?;
    record.history_began = Some(humantime::format_rfc3339_micros(on_wall_clock).to_string());
    let client_hosts = context.plan.loaded.playbook.client_hosts.len();
    Ok(Arc::new(recorder.merging(client_hosts)))
}

/// One moment on both clocks. A sweep orders the nodes' calls and the clients' operations by these, and a busy
/// machine can pause this thread between two readings. So this is the closest of several pairs.
fn both_clocks(
    mut monotonic: impl FnMut() -> Instant,
    wall: impl Fn() -> SystemTime,
) -> (Instant, SystemTime) {
    let pairs = (0..5).map(|_| {
        let (before, wall) = (monotonic(), wall());
        (monotonic() - before, before, wall)
    });
    let (_, instant, wall) = pairs.min().expect("there are five");
    (instant, wall)
}

/// A run whose history has begun.
struct Run<'a> {
    context: &'a RunContext<'a>,
    deployed: &'a Deployed,
    recorder: &'a Arc<Recorder>,
    recording: Arc<Recording>,
}

impl<'a> Run<'a> {
    fn enter(&self, phases: &mut Phases, name: &str, period: Period) {
        phases.enter(name, self.recorder.now_ns());
        self.deployed.tally.enter(period);
        let shown = if period == Period::Final {
            "final reads"
        } else {
            name
        };
        self.context.progress.phase(shown);
    }

    /// Lets the clients work without faults. The first fault waits for a write that it could lose.
    async fn warm_up(&self, load: &Load) {
        let playbook = &self.context.plan.loaded.playbook;
        self.context.ending.sleep(playbook.time.before.0).await;
        let will_write = !playbook.faults.is_empty() && self.context.plan.has_writers();
        let lacks_write =
            || will_write && self.deployed.tally.read(|it| it.first_write_ns.is_none());
        self.meet_goals(Period::Before, load, lacks_write).await;
    }

    async fn begin_recovery(
        &self,
        members: &Membership<'_>,
        injection: &Injection,
    ) -> Recovery<'a> {
        let within = (self.context, self.deployed, &**self.recorder);
        let changing = injection.changing_members(self.context);
        Recovery::begin(
            within,
            members.configuration.as_ref(),
            changing,
            &injection.records(),
        )
        .await
    }

    /// A node that has just restarted may name earlier members. So the system is asked again once it serves, and
    /// the members that were overlooked must recover too.
    async fn await_recovery(
        &self,
        recovery: &mut Recovery<'a>,
        members: &mut Membership<'a>,
        injection: &Injection,
        load: &Load,
    ) -> Option<Observed> {
        let mut observed = recovery.wait(&load.silencer, || load.is_working()).await?;
        // An operator may be halfway through adding a node.
        if observed.problems.is_empty() && !self.context.has_operator_actions() {
            match recovery.corrected_members().await {
                Ok(None) => {}
                Ok(corrected) => {
                    *members = Membership::of(corrected, self.context, injection);
                    *recovery = self.begin_recovery(members, injection).await;
                    return recovery.wait(&load.silencer, || load.is_working()).await;
                }
                Err(_) if self.context.ending.is_requested() => return None,
                Err(unconfirmed) => observed.problems.push(unconfirmed),
            }
        }
        Some(observed)
    }

    /// Adds the members that do not catch up to the problems of a recovery that has had none. The clients must be silent.
    async fn await_catch_up(&self, recovery: &mut Recovery<'a>, observed: &mut Observed) {
        let is_waived = self.context.plan.loaded.playbook.expect.unrecovered == Tolerance::Allowed;
        if observed.problems.is_empty() && !is_waived {
            recovery.catch_up(observed).await;
        }
    }

    /// Waits for the faults with `from`, and cues those that follow a recovery. Returns a recovery that has
    /// failed: no further fault strikes then.
    async fn take_single_turns(&self, injection: &Injection, load: &Load) -> Option<Observed> {
        let (ending, cues) = (&self.context.ending, injection.turns.cues());
        let playbook = &self.context.plan.loaded.playbook;
        let waits = playbook.faults.iter().filter_map(|it| it.when.within);
        let limit = Time::overtime(playbook.time.during).max(SINGLE_TURN_WAIT_MIN)
            + waits.map(|it| it.0).max().unwrap_or_default();
        let deadline = self.context.plan.deadline.as_ref();
        let (mut first_voters, mut has_lost_voter) = (None, false);
        for at in (0..cues.len()).filter(|at| cues[*at] == Cue::Recovery) {
            let is_left_out = |has_lost_voter| {
                let why = deadline.and_then(|it| it.leaves_out(at, has_lost_voter));
                why.map(|why| injection.turns.leave_out(at, why)).is_some()
            };
            let finishing = self.finish_turns(at, limit, injection, load);
            match ending.unless(finishing).await? {
                TurnsEnd::Over => {}
                TurnsEnd::NeverStruck => return None,
                TurnsEnd::LeftBehind(observed) => return Some(observed),
            }
            if is_left_out(has_lost_voter) {
                continue;
            }
            let mut members = Membership::ask(self.context, injection).await;
            let mut recovery = self.begin_recovery(&members, injection).await;
            let writes = || self.deployed.tally.read(|it| it.workload_writes.clone());
            let mut observed = self
                .await_recovery(&mut recovery, &mut members, injection, load)
                .await?;
            // Commands cannot be paused, and may write.
            if injection.turns.may_hide_lag(at)
                && playbook.commands.is_empty()
                && let Some(_silence) = load.silencer.silence().await
            {
                self.await_catch_up(&mut recovery, &mut observed).await;
            }
            if !observed.problems.is_empty() {
                return Some(observed);
            }
            if let Some(now) = members
                .configuration
                .filter(|_| injection.turns.recasts(at))
            {
                has_lost_voter |= now.voters.len() < *first_voters.get_or_insert(now.voters.len());
                if has_lost_voter && is_left_out(true) {
                    continue;
                }
            }
            let (before, deadline) = (writes(), Instant::now() + limit);
            let has_written = |(workload, now): (usize, Outcomes)| {
                before.get(&workload).is_none_or(|it| now.ok > it.ok)
            };
            while (before.is_empty() || !writes().into_iter().all(has_written))
                && self.context.plan.has_writers()
                && load.is_working()
                && !ending.is_requested()
                && Instant::now() < deadline
            {
                ending.sleep(POLL_INTERVAL).await;
            }
            injection.turns.cue(at);
        }
        let finishing = self.finish_turns(cues.len(), limit, injection, load);
        match ending.unless(finishing).await? {
            TurnsEnd::LeftBehind(observed) => Some(observed),
            TurnsEnd::Over | TurnsEnd::NeverStruck => None,
        }
    }

    /// Waits until the first turns are over. If they end in a `silence`, that goes on until every member has caught up,
    /// because the next write could free one that is stuck.
    async fn finish_turns(
        &self,
        turns: usize,
        limit: Duration,
        injection: &Injection,
        load: &Load,
    ) -> TurnsEnd {
        // Commands cannot be paused, and may write.
        let can_be_silent = self.context.plan.loaded.playbook.commands.is_empty();
        let mut finishing = pin!(injection.turns.finish_first(turns, limit));
        tokio::select! {
            are_over = &mut finishing => {
                return if are_over { TurnsEnd::Over } else { TurnsEnd::NeverStruck };
            }
            () = injection.turns.closing_silence(turns), if can_be_silent => {}
        }

        let (silence, _are_over) = tokio::join!(load.silencer.silence(), finishing);
        if silence.is_none() {
            return TurnsEnd::Over;
        }

        let members = Membership::ask(self.context, injection).await;
        let mut recovery = self.begin_recovery(&members, injection).await;
        let mut observed = Observed {
            members: members.nodes.iter().map(|node| node.name.clone()).collect(),
            ..Observed::default()
        };
        self.await_catch_up(&mut recovery, &mut observed).await;
        if observed.problems.is_empty() {
            TurnsEnd::Over
        } else {
            TurnsEnd::LeftBehind(observed)
        }
    }

    /// Goes into overtime while a period has had too few successful operations, or `lacks_more` is true.
    async fn meet_goals(&self, period: Period, load: &Load, lacks_more: impl Fn() -> bool) {
        let (playbook, ending) = (&self.context.plan.loaded.playbook, &self.context.ending);
        let planned = if period == Period::Before {
            playbook.time.before
        } else {
            playbook.time.after
        };
        let limit = Instant::now() + Time::overtime(planned);
        let is_short =
            || !coverage::short_of_goals(&playbook.expect, period, &self.deployed.tally).is_empty();
        while (is_short() || lacks_more())
            && load.is_working()
            && !ending.is_requested()
            && Instant::now() < limit
        {
            ending.sleep(POLL_INTERVAL).await;
        }
    }

    /// The nodes for the final reads: the members that serve clients, or all if there is none.
    fn sources(&self, servers: &[&Node], recovery: Option<&Observed>) -> Sources {
        let system = &self.context.plan.system;
        let name = |at: &usize| &system.nodes[*at].name;
        let mut members = system.servers();
        members.retain(|at| servers.is_empty() || servers.iter().any(|it| it.name == *name(at)));
        let mut recovered = members.clone();
        recovered.retain(|at| {
            recovery.is_some_and(|it| {
                it.problems
                    .iter()
                    .all(|it| it.node.as_ref() != Some(name(at)))
            }) && self
                .deployed
                .tally
                .read(|counts| counts.service().has_answered(*at))
        });
        Sources { members, recovered }
    }

    fn finish(&self, seen: &mut Observations) {
        self.recorder.finish();
        seen.errors.extend(self.recorder.error());
        seen.clients_failed = self.recording.failure.initialized();
        seen.errors.extend(self.recording.failure.get().cloned());
    }
}

/// How the wait for some turns with `from` has ended.
enum TurnsEnd {
    Over,
    /// The event of one did not come.
    NeverStruck,
    /// A member did not catch up in the silence at their end.
    LeftBehind(Observed),
}

/// The members of the cluster after the faults.
struct Membership<'a> {
    configuration: Option<Configuration>,
    nodes: Vec<&'a Node>,
}

impl<'a> Membership<'a> {
    async fn ask(context: &RunContext<'a>, injection: &Injection) -> Self {
        Self::of(injection.configuration(context).await, context, injection)
    }

    fn of(
        configuration: Option<Configuration>,
        context: &RunContext<'a>,
        injection: &Injection,
    ) -> Self {
        let all = &context.plan.system.nodes;
        let nodes = recovery::members(all, configuration.as_ref(), &injection.records());
        Self {
            configuration,
            nodes,
        }
    }

    fn servers(&self, context: &RunContext<'_>) -> Vec<&'a Node> {
        let nodes = self.nodes.iter().copied();
        nodes
            .filter(|node| context.plan.system.serves_clients(node))
            .collect()
    }

    /// The nodes that the system itself does not count as members.
    fn departed(&self, context: &RunContext<'_>) -> Vec<String> {
        let names = context
            .plan
            .system
            .nodes
            .iter()
            .map(|node| node.name.clone());
        let is_out = |name: &String| {
            self.configuration
                .as_ref()
                .is_some_and(|it| !it.contains(name))
        };
        names.filter(is_out).collect()
    }
}

/// The clients and commands while they work, and what follows their work.
struct Load {
    working: Monitor<Clients>,
    silencer: Silencer,
    commands: Repeating,
    gauges: Monitor<gauges::Polled>,
    contact: Monitor<contact::Contacts>,
    showing: Monitor<()>,
}

impl Load {
    fn start(run: &Run<'_>, clients: Clients, injection: &Injection) -> Result<Load> {
        let Run {
            context,
            deployed,
            recorder,
            recording,
        } = run;
        let total = context.plan.loaded.playbook.time.total().0;
        let (silencer, requests) = Silencer::new(context.plan);
        let pauses = Pauses {
            requests,
            plan: context.plan.clone(),
            probes: Arc::clone(&deployed.probes),
            changing: injection.changing_members(context),
            turns: injection.turns.board(),
        };
        Ok(Load {
            working: Monitor::start(|stop| clients.run(Arc::clone(recording), pauses, stop)),
            silencer,
            commands: Repeating::start(context, recorder, &deployed.assertions)?,
            gauges: gauges::start(context, deployed, recorder),
            contact: contact::start(deployed, recorder, context.plan.has_writers()),
            showing: Monitor::until_stopped(context.progress.show_counts(
                &deployed.tally,
                recorder,
                total,
            )),
        })
    }

    /// False once the clients have no operations left.
    fn is_working(&self) -> bool {
        !self.working.has_ended()
    }

    async fn finish(self, seen: &mut Observations) -> Result<(Clients, Repeating)> {
        self.commands.stop();
        let clients = self.working.finish().await.context("a client panicked")?;
        self.showing.finish().await?;
        seen.contacts = self.contact.finish().await?;
        let polled = self.gauges.finish().await?;
        (seen.gauges, seen.layouts) = (polled.gauges, polled.layouts);
        seen.advances = polled.advances;
        seen.gaps.extend(polled.gap);
        Ok((clients, self.commands))
    }
}

/// The tasks that watch the nodes and the history until the final reads are over.
struct Watchers {
    /// They end a run with `--stop-on-violation`.
    _live_checks: Vec<Monitor<()>>,
    invariants: Option<Monitor<Property>>,
    exits: Monitor<Vec<DaemonExit>>,
    searches: Monitor<Vec<LogSearch>>,
    actions: Monitor<Vec<FaultRecord>>,
    membership_log: Monitor<Option<Gap>>,
    syncing: Monitor<()>,
}

impl Watchers {
    async fn start(run: &Run<'_>, registration: RunRegistration) -> Result<Watchers> {
        let Run {
            context,
            deployed,
            recorder,
            recording,
        } = run;
        let (plan, ending, mut live_checks) = (context.plan, &context.ending, Vec::new());
        if plan.stop_on_violation {
            let history = context.folder.file(segments::FILE);
            let symptom = plan.mark.as_ref().and_then(|mark| mark.symptom.clone());
            let times = plan
                .loaded
                .playbook
                .workloads
                .iter()
                .map(ordeal_system::workload::Load::converge);
            let parts = plan.parts().into_iter().zip(times).collect();
            live_checks.push(live_check::start(history, parts, symptom, ending.clone())?);
            live_checks.push(deployed.assertions.end_on_failure(ending));
        }
        let (watched, log) = (|| Arc::clone(&deployed.deployment), || Arc::clone(recorder));
        let faults = plan.loaded.playbook.faults.0.clone();
        let (awaited, tally) = (Arc::clone(&deployed.awaited), Arc::clone(&deployed.tally));
        Ok(Watchers {
            _live_checks: live_checks,
            invariants: invariants::start(plan, &deployed.probes, recorder, ending).await?,
            exits: Monitor::start(|stop| {
                crashes::watch_exits(watched(), log(), stop, move |exit| {
                    awaited.notice(exit);
                    tally.add_exit(exit.clone());
                })
            }),
            searches: Monitor::start(|stop| crashes::watch_logs(watched(), log(), faults, stop)),
            actions: Monitor::start(|stop| operator_actions::record(registration, log(), stop)),
            membership_log: membership_log::start(context, deployed, recorder)?,
            syncing: Monitor::until_stopped(sync(Arc::clone(recording), ending.clone())),
        })
    }

    async fn finish(self, seen: &mut Observations) -> Result<()> {
        seen.crashes.searches = self.searches.finish().await?;
        seen.crashes.exits.extend(self.exits.finish().await?);
        seen.faults.extend(self.actions.finish().await?);
        if let Some(invariants) = self.invariants {
            seen.invariants = Some(invariants.finish().await?);
        }
        seen.gaps.extend(self.membership_log.finish().await?);
        self.syncing.finish().await
    }
}

/// Syncs the history regularly. Ends the run if that fails, or if a client fails.
async fn sync(recording: Arc<Recording>, ending: Ending) {
    tokio::select! {
        () = Arc::clone(&recording.recorder).sync_until_error() => ending.add(Cause::NotRecorded),
        _ = recording.failure.wait() => ending.add(Cause::ClientFailed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_between_the_two_clocks_is_left_out() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut readings = [0, 90, 100, 101, 110, 115, 120, 125, 130, 135].into_iter();
        let (moment, _) = both_clocks(|| at(readings.next().unwrap()), SystemTime::now);
        assert_eq!(moment, at(100));
    }
}
