//! Executes a run: deploy, run the workloads under faults, heal, read back, shut down, check.
//!
//! If a phase fails or the run is interrupted, it still heals all faults, stops the system and checks
//! what was recorded. Errors of the harness are collected and never blamed on the system.

mod assertions;
mod bench;
pub(crate) mod checks;
mod clients;
mod commands;
mod contention;
mod ending;
mod faults;
#[cfg(test)]
mod misbehaviours;
mod monitors;
mod plan;
mod progress;
mod recorder;
mod setup;
mod tally;
mod trial;

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use anyhow::{Context, Result, anyhow, bail};
use futures::FutureExt;
use ordeal_checker::Verdict;
use ordeal_checker::history::segments;
use ordeal_control::Control;
use ordeal_control::cluster::{Cluster, Kind};
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::operator_log::{self, RunRegistration};
use ordeal_system::{Deployment, Node, Probes};

pub use bench::{BenchFigures, BenchOptions, bench};
pub use clients::serve_as_worker;
pub use ending::{Cause, Ending};
pub use plan::Plan;
pub(crate) use plan::placeholders;
pub use progress::Progress;
pub use trial::{TriedOperation, try_operations};

use crate::operator::daemons::clock_offset_ms;
use crate::playbook::Expect;
use crate::store::RunFolder;
use crate::store::record::RunRecord;
use crate::verdict::{FaultRecord, Figures, GaugeSeries, Property, REPLICAS, Results};
use assertions::{Collector, Inbox};
use checks::{availability, coverage, crashes, invariants, judge, live_check, replicas};
use clients::Clients;
use clients::worker::Recording;
use commands::Repeating;
use faults::scheduler::{FaultScheduler, Injection};
use monitors::flight_recorder::FlightRecorder;
use monitors::lifecycle::Monitor;
use monitors::{gauges, membership_log, operator_actions};
use recorder::Recorder;
use tally::{Counts, Period, Tally};

/// The plan of a run, and the environment in which it executes.
#[derive(Debug)]
pub struct RunContext<'a> {
    pub plan: &'a Plan,
    pub cluster: &'a Cluster,
    pub folder: &'a RunFolder,
    pub progress: &'a Progress,
    pub ending: Ending,
    /// The data folders of other systems, left by earlier runs of the same command.
    pub old_data: BTreeSet<String>,
}

impl RunContext<'_> {
    /// True if an operator has run a command on the cluster during this run.
    fn has_operator_actions(&self) -> bool {
        self.folder.file(operator_log::FILE).exists()
    }

    /// True if another command uses the cluster now, and may have changed the data.
    fn is_taken_over(&self) -> bool {
        let is_taken = |cause: &Cause| matches!(cause, Cause::TakenOver(_));
        self.ending.causes().iter().any(is_taken)
    }
}

/// Handles to the running system.
#[derive(Clone)]
pub(crate) struct Deployed {
    control: Arc<Control>,
    deployment: Arc<Deployment>,
    probes: Arc<Probes>,
    tally: Arc<Tally>,
    /// Set if the run collects assertions.
    assertions: Option<Inbox>,
}

/// Observations collected during a run, apart from its history.
#[derive(Debug, Default)]
struct RunOutcome {
    errors: Vec<String>,
    /// The clients did not work, so their history proves nothing about the system.
    clients_failed: bool,
    /// An injector did not work, so the faults that the system saw are unknown.
    injector_failed: bool,
    faults: Vec<FaultRecord>,
    gauges: GaugeSeries,
    crashes: crashes::Evidence,
    /// The members that did not become ready after the final heal.
    unready: Vec<String>,
    /// The comparison of the nodes' data, or the reason why there is none.
    replicas: Option<Result<Property, String>>,
    invariants: Option<Property>,
    assertions: Option<assertions::Judged>,
    commands: commands::Judged,
    /// Time 0 of the history.
    began: Option<Instant>,
}

impl RunOutcome {
    /// Collects an error, so that the run can go on.
    fn collect<T>(&mut self, result: Result<T>) -> Option<T> {
        result
            .map_err(|error| self.errors.push(format!("{error:#}")))
            .ok()
    }

    /// The properties that do not depend on the history.
    fn observed(&self, expect: &Expect, counts: &Counts) -> Vec<Property> {
        let mut properties = self.commands.properties.clone();
        properties.extend(self.assertions.iter().map(|it| it.property.clone()));
        properties.push(crashes::judge(&expect.crashes, &self.crashes, &self.faults));
        properties.extend(self.invariants.clone());
        properties.extend(self.replicas.iter().flatten().cloned());
        if let Some(promise) = &expect.available {
            properties.push(availability::judge(promise, &counts.writes, &self.faults));
        }
        properties
    }
}

/// Executes a plan, checks the recorded history, and writes both into the run's folder.
///
/// Returns an error only if nothing was started yet. Later errors are part of the results.
pub async fn run(context: RunContext<'_>) -> Result<(RunRecord, Results)> {
    let RunContext { plan, folder, .. } = &context;
    plan.save(folder)?;
    setup::record_plan(plan, folder)?;
    let mut record = plan.record(context.cluster);
    folder.write_json("run.json", &record)?;
    let tally = Arc::new(Tally::new(plan.system.nodes.len()));
    let mut outcome = RunOutcome::default();
    let result = execute(&context, &mut record, &tally, &mut outcome).await;
    outcome.collect(result);
    let seconds = record.phases.working_seconds();
    let counts = tally.counts();
    let mut interrupted = None;
    for cause in context.ending.causes() {
        match cause {
            Cause::Signal(name) => {
                let planned = plan.loaded.playbook.time.total();
                interrupted = Some(format!("{name} after {seconds:.1} s of {planned}"));
            }
            Cause::TakenOver(by) => outcome
                .errors
                .insert(0, format!("the cluster was taken over by {by}")),
            Cause::Violation(reason) => record.ended_early = Some(reason),
            // These are reported already.
            Cause::NotRecorded | Cause::ClientFailed => {}
        }
    }
    let unreliable = if context.is_taken_over() {
        Some("another command took the cluster over")
    } else if outcome.injector_failed {
        Some("the fault injector failed")
    } else {
        outcome.clients_failed.then_some("the clients did not work")
    };
    for part in &mut record.parts {
        part.unreliable = unreliable.map(str::to_owned);
        if let Some(bounds) = &mut part.uncertainty_ns {
            bounds.clone_from(&counts.clock_uncertainty_ns);
        }
    }
    outcome.collect(folder.write_json("run.json", &record));

    let path = folder.path().to_owned();
    let properties = if segments::exists(&path) && unreliable.is_none() {
        context.progress.phase("check");
        let parts = record.parts.clone();
        let judging = tokio::task::spawn_blocking(move || judge::judge(&path, &parts));
        let judged = judging.await.context("the check panicked");
        let mut properties = outcome.collect(judged.flatten()).unwrap_or_default();
        outcome.errors.extend(judge::failures(&properties));
        properties.extend(outcome.observed(&plan.loaded.playbook.expect, &counts));
        properties
    } else {
        Vec::new()
    };
    let is_invalid = properties.iter().any(|it| it.verdict == Verdict::Invalid);
    if let Some(violation) = record.ended_early.as_ref().filter(|_| !is_invalid) {
        outcome.errors.push(format!(
            "the run ended early because of a violation that the final check does not confirm: \
             {violation}"
        ));
    }
    let mut coverage = coverage::measure(plan, &counts, &outcome.faults);
    coverage.extend(crashes::never_recovered(&outcome.unready, &outcome.faults));
    let assertions = outcome.assertions.map(|it| (it.coverage, it.records));
    let (required, assertions) = assertions.unwrap_or_default();
    coverage.extend(required);
    let figures = Figures {
        daemon_exits: outcome.crashes.exits,
        gauges: outcome.gauges,
        ..counts.figures(seconds)
    };
    if interrupted.is_none() && outcome.errors.is_empty() {
        outcome.errors.extend(never_worked(&figures));
    }
    let mut results = Results::new(
        properties,
        coverage,
        outcome.errors,
        figures,
        outcome.faults,
        interrupted,
    );
    (results.assertions, results.commands) = (assertions, outcome.commands.records);
    if let Some(Err(why)) = outcome.replicas {
        results.not_checked.insert(REPLICAS.to_owned(), why);
    }
    let written = folder.write_json("results.json", &results);
    let results = match written {
        Ok(()) => results,
        Err(error) => results.with_error(format!("{error:#}")),
    };
    Ok((record, results))
}

/// The error of a run in which the daemons ran, but not a single operation succeeded.
fn never_worked(figures: &Figures) -> Option<String> {
    if figures.ok > 0 || !figures.daemon_exits.is_empty() {
        return None;
    }
    let (error, _) = figures.errors.iter().max_by_key(|(_, count)| **count)?;
    Some(format!(
        "no operation succeeded, and most ended with {error:?}: the system file may not fit this \
         version of the system; run `ordeal try` on it to see the requests and the answers"
    ))
}

/// Deploys the system, runs the workloads and faults, and stops the system again.
async fn execute(
    context: &RunContext<'_>,
    record: &mut RunRecord,
    tally: &Arc<Tally>,
    outcome: &mut RunOutcome,
) -> Result<()> {
    let (plan, folder, progress) = (context.plan, context.folder, context.progress);
    let started = Instant::now();
    progress.phase("connect");
    let control = Control::connect(&plan.hosts_of(context.cluster)).await?;
    let control = Arc::new(control);
    for session in control.sessions() {
        if let Some(offset) = clock_offset_ms(session).await {
            let offsets = &mut record.clock_offsets_ms;
            offsets.insert(session.name().into(), offset);
        }
    }
    let mut deployment = Deployment::new(Arc::clone(&plan.system), Arc::clone(&control))?;
    let messages = FlightRecorder::start(plan, &mut deployment).await?;
    let deployment = Arc::new(deployment.with_layers(plan.loaded.playbook.faults.layers()));
    record.digests = plan.upload_digests(control.kind(), &mut deployment.digests.clone())?;
    let probes = Probes::new(Arc::clone(&plan.system), Arc::clone(&control));
    let probes = Arc::new(probes.map_err(anyhow::Error::msg)?);
    stop_others(context).await?;
    delete_old_data(context, &control).await?;
    progress.phase("deploy");
    let collector = Collector::start(context, &control).await?;
    let deployed = tokio::select! {
        deployed = deployment.up(&probes) => Some(deployed),
        () = context.ending.wait() => None,
    };
    record.versions.extend(deployment.package_versions().await);
    let result = match deployed {
        Some(Ok(())) => {
            outcome.collect(setup::record_deployed(plan, &probes, folder).await);
            let deployed = Deployed {
                control: Arc::clone(&control),
                deployment: Arc::clone(&deployment),
                probes,
                tally: Arc::clone(tally),
                assertions: collector.as_ref().map(|it| it.inbox.clone()),
            };
            test(context, &deployed, record, outcome).await
        }
        Some(Err(error)) => Err(error.context("cannot deploy the system")),
        None => Ok(()),
    };
    if context.is_taken_over() {
        // The daemons belong to another command now.
        return result;
    }
    progress.phase("shut down");
    outcome.injector_failed = outcome
        .collect(deployment.check_injectors().await)
        .is_none();
    let patterns = crashes::patterns(&plan.system.definition.crash_log());
    let errors = outcome.collect(deployment.search_logs(&patterns).await);
    outcome.crashes.errors = errors.unwrap_or_default();
    outcome.crashes.memory_kills = deployment.memory_kills(started.elapsed()).await;
    outcome.collect(deployment.fetch_logs(&folder.file("logs")).await);
    outcome.collect(messages.finish(context, &deployment, record).await);
    outcome.collect(deployment.down().await);
    if let Some(collector) = collector {
        let judged = collector.finish(&plan.loaded, outcome.began).await;
        outcome.assertions = outcome.collect(judged);
    }
    result
}

/// Makes sure that no daemon of an earlier cluster runs on the hosts that the run does not use: it could
/// join the cluster under test. In a lab they are stopped; on real hosts, somebody may need them.
async fn stop_others(context: &RunContext<'_>) -> Result<()> {
    let system = &context.plan.system;
    let mut others = context.cluster.clone();
    others.hosts.drain(..system.nodes.len());
    if others.hosts.is_empty() {
        return Ok(());
    }
    let is_lab = others.kind == Kind::Lab;
    let (control, _) = Control::connect_responsive(&others).await?;
    let mut running = Vec::new();
    for session in control.sessions() {
        for daemon in Daemon::list(session).await? {
            if is_lab {
                daemon.kill(session).await?;
            } else if daemon.name == system.definition.name
                && matches!(
                    daemon.status(session).await?,
                    State::Running(_) | State::Paused(_)
                )
            {
                running.push(session.name());
            }
        }
    }
    if running.is_empty() {
        return Ok(());
    }
    let name = &system.definition.name;
    let (list, words) = (running.join(", "), running.join(" "));
    bail!(
        "{name} is running on {list}, which the run does not use, and could join the cluster under \
         test; stop it with `ordeal cluster stop {words} --force`"
    )
}

/// Frees the small disks of a lab, which a campaign over several systems would fill up.
async fn delete_old_data(context: &RunContext<'_>, control: &Control) -> Result<()> {
    if control.kind() != Kind::Lab || context.old_data.is_empty() {
        return Ok(());
    }
    let remove = || {
        let folders = context.old_data.iter().map(String::as_str);
        ["rm", "-rf", "--one-file-system", "--"]
            .into_iter()
            .chain(folders)
    };
    let removing = control.sessions().map(|session| session.run(remove()));
    let removed = futures::future::try_join_all(removing).await;
    removed.context("cannot delete the data of earlier runs")?;
    Ok(())
}

/// Tests the deployed system, and heals all faults whatever happens.
async fn test(
    context: &RunContext<'_>,
    deployed: &Deployed,
    record: &mut RunRecord,
    outcome: &mut RunOutcome,
) -> Result<()> {
    let mut injection = Injection::new(context, deployed)?;
    let running = run_workloads(context, deployed, record, &mut injection, outcome);
    let result = AssertUnwindSafe(running).catch_unwind().await;
    let (faults, errors) = injection.close().await;
    outcome.faults.extend(faults);
    outcome.errors.extend(errors);
    result.unwrap_or_else(|_| Err(anyhow!("the run panicked; see stderr")))
}

/// Runs the clients and the nemesis, from the first operation to the final reads.
async fn run_workloads(
    context: &RunContext<'_>,
    deployed: &Deployed,
    record: &mut RunRecord,
    injection: &mut Injection,
    outcome: &mut RunOutcome,
) -> Result<()> {
    let (plan, folder, progress) = (context.plan, context.folder, context.progress);
    let (deployment, probes, tally) = (&deployed.deployment, &deployed.probes, &deployed.tally);
    let registration = RunRegistration::new(context.cluster, folder.path())?;
    let prepared = injection.prepare(&plan.loaded.playbook.faults).await;
    prepared.context("cannot prepare the hosts for faults")?;
    progress.phase("start clients");
    let clients = Clients::start(plan, context.cluster, &folder.file("logs")).await?;
    let recorder = begin_history(context, record, outcome)?;
    let (ending, assertions) = (&context.ending, deployed.assertions.as_ref());
    let _live_checks = start_live_checks(context, assertions)?;
    let invariants = invariants::start(plan, &recorder, ending).await?;
    let (watched, log) = (|| Arc::clone(deployment), || Arc::clone(&recorder));
    let faults = plan.loaded.playbook.faults.0.clone();
    let exits = Monitor::start(|stop| crashes::watch(watched(), log(), stop));
    let searches = Monitor::start(|stop| crashes::watch_logs(watched(), log(), faults, stop));
    let actions = Monitor::start(|stop| operator_actions::record(registration, log(), stop));
    let recording = Recording::new(&recorder, tally);
    let syncing = Monitor::until_stopped(sync(Arc::clone(&recording), ending.clone()));
    let working = Monitor::start(|stop| clients.run(Arc::clone(&recording), stop));
    let commands = Repeating::start(context, &recorder, assertions)?;

    let nodes = &plan.system.nodes;
    let time = &plan.loaded.playbook.time;
    let gauges = gauges::start(context, probes, &recorder);
    let membership_log = membership_log::start(context, probes, &recorder);
    let showing = Monitor::until_stopped(progress.show_counts(tally, &recorder, time.total().0));
    let mut enter = |name: &str| {
        record.phases.enter(name, recorder.now_ns());
        progress.phase(if name == "final" { "final reads" } else { name });
    };
    enter("before");
    ending.sleep(time.before.0).await;

    enter("faults");
    tally.enter(Period::During);
    let mut scheduler = FaultScheduler::new(context, injection, &recorder);
    scheduler.run().await;

    if context.is_taken_over() {
        working.stop();
    }
    enter("heal");
    scheduler.heal().await;
    let mut members = injection.members(context).await;
    // An operator may want a node to stay down.
    if !context.has_operator_actions() && !context.is_taken_over() {
        injection.revive(deployment, &members).await;
    }
    for (at, node) in nodes.iter().enumerate() {
        if members.iter().all(|member| member.name != node.name)
            || !plan.system.serves_clients(node)
        {
            tally.exclude_from_recovery(at);
        }
    }
    let healed_ns = recorder.now_ns();
    tally.healed(healed_ns);

    tally.enter(Period::After);
    enter("after");
    ending.sleep(time.after.0).await;
    tally.close(recorder.now_ns());
    commands.stop();
    let clients = working.finish().await.context("a client panicked")?;
    showing.finish().await?;
    outcome.gauges = gauges.finish().await?;

    enter("final");
    tally.enter(Period::Final);
    let commands = commands.finish().await?;
    if context.has_operator_actions() {
        members = injection.members(context).await;
    }
    if !ending.is_requested() {
        outcome.unready = wait_ready(probes, &members).await;
    }
    members.retain(|node| plan.system.serves_clients(node));
    if !context.is_taken_over() {
        clients
            .final_reads(plan, &members, Arc::clone(&recording))
            .await;
        outcome.commands = commands.conclude(&members, healed_ns, progress).await;
        outcome.errors.append(&mut outcome.commands.errors);
        outcome.replicas = Some(replicas::compare(probes, &members).await);
        outcome.collect(setup::record_upgraded(plan, probes, folder).await);
        if let Some(invariants) = invariants {
            outcome.invariants = Some(invariants.finish().await?);
        }
    }
    outcome.crashes.searches = searches.finish().await?;
    outcome.crashes.exits = exits.finish().await?;
    outcome.faults.extend(actions.finish().await?);
    membership_log.finish().await?;
    record.phases.end(recorder.now_ns());
    syncing.finish().await?;
    recorder.finish();
    outcome.errors.extend(recorder.error());
    outcome.clients_failed = recording.failure.initialized();
    outcome.errors.extend(recording.failure.get().cloned());
    Ok(())
}

/// Creates the history, and starts the clock of the run.
fn begin_history(
    context: &RunContext<'_>,
    record: &mut RunRecord,
    outcome: &mut RunOutcome,
) -> Result<Arc<Recorder>> {
    let began = *outcome.began.insert(Instant::now());
    let recorder = Recorder::create(context.folder.path(), began);
    let recorder = recorder.context("cannot create the history")?;
    let now = humantime::format_rfc3339_micros(SystemTime::now());
    record.history_began = Some(now.to_string());
    let client_hosts = context.plan.loaded.playbook.client_hosts.len();
    Ok(Arc::new(recorder.merging(client_hosts)))
}

/// The monitors that end a run with `--stop-on-violation`.
fn start_live_checks(
    context: &RunContext<'_>,
    assertions: Option<&Inbox>,
) -> Result<Vec<Monitor<()>>> {
    let (plan, ending, mut checks) = (context.plan, &context.ending, Vec::new());
    if plan.stop_on_violation {
        let history = context.folder.file(segments::FILE);
        let symptom = plan.mark.as_ref().and_then(|mark| mark.symptom.clone());
        let check = live_check::start(history, plan.parts(), symptom, ending.clone());
        checks.push(check?);
        checks.extend(assertions.map(|inbox| inbox.end_on_failure(ending)));
    }
    Ok(checks)
}

/// Waits until the nodes are ready, and returns the names of those that time out.
async fn wait_ready(probes: &Probes, nodes: &[&Node]) -> Vec<String> {
    let waiting = nodes.iter().map(async |node| {
        let why = probes.wait_ready(node).await.err()?;
        tracing::warn!("{why}; see logs/{}.log in the run's folder", node.name);
        Some(node.name.clone())
    });
    let unready = futures::future::join_all(waiting).await;
    unready.into_iter().flatten().collect()
}

/// Syncs the history regularly. Ends the run if that fails, or if a client fails.
async fn sync(recording: Arc<Recording>, ending: Ending) {
    tokio::select! {
        () = Arc::clone(&recording.recorder).sync_until_error() => ending.add(Cause::NotRecorded),
        _ = recording.failure.wait() => ending.add(Cause::ClientFailed),
    }
}
