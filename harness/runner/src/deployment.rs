//! The life of the system under test in a run: it is deployed, tested, searched for crashes and stopped.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use futures::FutureExt;
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::{Control, names};
use ordeal_nemesis::Strain;
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::FaultRecord;
use ordeal_system::injector::Layer;
use ordeal_system::{Deployment, Probes};

use super::assertions::Collector;
use super::awaited::Awaited;
use super::checks::crashes;
use super::faults::injection::Injection;
use super::faults::launchers::Launchers;
use super::monitors::flight_recorder::FlightRecorder;
use super::observations::Observations;
use super::tally::Tally;
use super::{Deployed, RunContext, calls, first_start, gaps, phases, setup};
use crate::clock::clock_offset_ms;

const NOT_DEPLOYED: &str = "cannot deploy the system";

/// The time for a clean stop after a run that has been judged without it. A leader may wait seconds for a successor.
const BRIEF_STOP: Duration = Duration::from_millis(100);

/// Deploys the system, runs the workloads and faults, and stops the system again.
pub(super) async fn execute(
    context: &RunContext<'_>,
    record: &mut RunRecord,
    tally: &Arc<Tally>,
    seen: &mut Observations,
) -> Result<()> {
    let (plan, folder, progress) = (context.plan, context.folder, context.progress);
    let started = Instant::now();
    progress.phase("deploy");
    let control = context
        .control
        .with_hosts(&plan.hosts_of(context.cluster))
        .await?;
    let control = Arc::new(control);
    for session in control.sessions() {
        if let Some(offset) = clock_offset_ms(session).await {
            let offsets = &mut record.clock_offsets_ms;
            offsets.insert(session.name().into(), offset);
        }
    }
    let mut deployment = Deployment::new(Arc::clone(&plan.system), Arc::clone(&control))?;
    let messages = FlightRecorder::start(plan, &mut deployment).await?;
    let mut layers = plan.loaded.playbook.faults.layers();
    layers.extend(plan.records_calls.map(|_| Layer::Recording));
    let deployment = Arc::new(deployment.with_layers(layers));
    record.digests = plan.upload_digests(control.kind(), &mut deployment.digests.clone())?;
    let probes = Probes::new(Arc::clone(&plan.system), Arc::clone(&control));
    let probes = Arc::new(probes.map_err(anyhow::Error::msg)?);
    stop_others(context).await?;
    delete_old_data(context, &control).await?;
    let launchers = Launchers::candidates(plan, &probes).await;
    let collector = Collector::start(context, &control).await?;
    let deployed = Deployed {
        control: Arc::clone(&control),
        deployment: Arc::clone(&deployment),
        probes,
        tally: Arc::clone(tally),
        awaited: Arc::new(Awaited::new(plan, &context.ending)),
        assertions: collector.inbox.clone(),
    };
    let installing = async {
        deployment.install().await?;
        deployment.note_earlier_logs().await
    };
    let installed = context.ending.unless(installing).await;
    record.versions.extend(deployment.package_versions().await);
    let result = match installed {
        Some(Ok(())) => test(context, &deployed, launchers, record, seen).await,
        Some(Err(error)) => Err(error.context(NOT_DEPLOYED)),
        None => Ok(()),
    };
    let is_up = seen.has_been_ready;
    if context.is_taken_over() {
        // The daemons belong to another command now.
        return result;
    }
    progress.phase("shut down");
    if seen.collect(deployment.check_injectors().await).is_none() {
        seen.disturbance
            .get_or_insert_with(|| "the fault injector failed".into());
    }
    // A system that never became ready may only be configured wrongly.
    if is_up {
        search_for_crashes(&deployment, started, result.is_ok(), seen).await;
        super::jobs::add_late_exits(&deployment, seen).await;
        collect_gaps(context, &deployed, seen).await;
    }
    seen.collect(deployment.fetch_logs(&folder.file("logs")).await);
    seen.collect(messages.finish(context, &deployment, record).await);
    let stopped = seen.collect(if plan.is_frugal {
        deployment.down_within(BRIEF_STOP).await
    } else {
        deployment.down().await
    });
    seen.gaps
        .extend(stopped.is_none().then(|| gaps::of_unstopped(plan)));
    if let Some(purpose) = plan.records_calls
        && result.is_ok()
        && seen.errors.is_empty()
    {
        seen.collect(calls::fetch(&control, folder, purpose).await);
    }
    let judged = collector.finish(&plan.loaded, seen.began).await;
    seen.assertions = seen.collect(judged).flatten().filter(|_| is_up);
    result
}

/// Starts the installed system and tests it, and heals all faults whatever happens.
async fn test(
    context: &RunContext<'_>,
    deployed: &Deployed,
    launchers: Launchers,
    record: &mut RunRecord,
    seen: &mut Observations,
) -> Result<()> {
    let (mut injection, mut hosts) = (
        Injection::new(context, deployed, launchers)?,
        BTreeMap::new(),
    );
    let running = async {
        let booting = Box::pin(first_start::boot(deployed, &mut injection.turns, seen));
        let booted = context.ending.unless(booting).await.transpose();
        seen.has_been_ready = booted.context(NOT_DEPLOYED)? == Some(true);
        if !seen.has_been_ready {
            return Ok(());
        }
        seen.collect(setup::record_deployed(context.plan, &deployed.probes, context.folder).await);
        hosts = deployed.deployment.incarnations().await;
        phases::run(context, deployed, record, &mut injection, seen).await
    };
    let result = AssertUnwindSafe(running).catch_unwind().await;
    injection.heal_rest().await;
    // The boots that faults have caused are expected.
    for (host, known) in &mut hosts {
        if let Some(boot) = injection.last_boot(host).await {
            *known = boot;
        }
    }
    let has_failed_to_heal = injection.has_failed_to_heal();
    let (faults, errors) = injection.close().await;
    if has_failed_to_heal {
        seen.gaps.extend(gaps::of_unhealed(&faults));
    }
    seen.faults.extend(faults);
    seen.errors.extend(errors);
    notice_reboots(&hosts, &deployed.deployment.incarnations().await, seen);
    result.unwrap_or_else(|_| Err(anyhow!("the run panicked; see stderr")))
}

/// A host that has rebooted has lost what no fault of the plan may lose, unless an operator did that.
fn notice_reboots(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    seen: &mut Observations,
) {
    let is_new = |host: &&String| {
        before
            .get(*host)
            .is_some_and(|it| !after[*host].starts_with(it))
    };
    let hosts = names::join(after.keys().filter(is_new), ", ");
    let mut turns = seen.faults.iter().filter(|it| it.has_struck());
    if !hosts.is_empty() && !turns.any(|it| it.strain() == Strain::Operator) {
        let what = format!("{hosts} rebooted or was replaced during the run");
        seen.errors.insert(
            0,
            format!("{what}, which is not the system's fault; run it again"),
        );
        seen.disturbance = Some(what);
    }
}

async fn collect_gaps(context: &RunContext<'_>, deployed: &Deployed, seen: &mut Observations) {
    let failures = deployed.probes.failures();
    // The property `replicas` reports the failure of its own probe.
    let failures = failures.iter().filter(|it| it.path != ["state"]);
    let has_failed_probe = failures.clone().next().is_some();
    seen.gaps
        .extend(failures.map(|it| gaps::of_probe(context.plan, it)));
    let of_logs = seen.collect(gaps::of_logs(&deployed.deployment).await);
    seen.gaps.extend(of_logs.into_iter().flatten());
    let unwritten = seen.collect(deployed.deployment.unwritten_logs().await);
    seen.gaps.extend(
        unwritten
            .into_iter()
            .flatten()
            .map(|it| gaps::of_unwritten_log(it)),
    );
    let outputs = deployed.probes.failed_outputs();
    let has_failed = |it: &FaultRecord| it.chore().is_some() && !it.is_effective();
    if !outputs.is_empty() && (has_failed_probe || seen.faults.iter().any(has_failed)) {
        seen.collect(context.folder.write(gaps::OUTPUTS, &outputs));
    }
}

async fn search_for_crashes(
    deployment: &Deployment,
    started: Instant,
    is_complete: bool,
    seen: &mut Observations,
) {
    seen.crashes.crash_log = deployment.system().definition.crash_log();
    let patterns = crashes::patterns(&seen.crashes.crash_log);
    let errors = seen.collect(deployment.search_logs(&patterns).await);
    seen.crashes.errors = errors.unwrap_or_default();
    let elapsed = seen.began.map(|began| began.elapsed()).unwrap_or_default();
    // After a panic, the watch has lost its exits. Without their times, no fault could explain them.
    if is_complete || seen.began.is_none() {
        // Those of the first start come first, have no time, and are forgotten on the nodes.
        let exits = &mut seen.crashes.exits;
        let watched = &exits[exits.partition_point(|it| it.time_ns == 0)..];
        let further = crashes::further_exits(deployment, watched, elapsed.as_nanos() as u64).await;
        exits.extend(further);
    }
    for (node, kills) in deployment.memory_kills(started.elapsed()).await {
        let timed = kills
            .into_iter()
            .map(|(age, line)| (elapsed.saturating_sub(age).as_nanos() as u64, line));
        seen.crashes.memory_kills.insert(node, timed.collect());
    }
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
