//! Tries every operation and probe of a system, to see if its system file and its client are correct.

mod cluster;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_system::generator::{Completion, Invocation};
use ordeal_system::workload::Shared;
use ordeal_system::{
    Client, ClientFailure, Deployment, Exchange, Outcome, Probes, UNREADABLE_VALUE,
};
use serde::Serialize;
use serde_json::Value;

use super::Plan;
use super::plan::PlannedLoad;

/// Maximum number of operations that are sent for a workload.
const OPERATIONS_MAX: u64 = 100;

/// An operation that was tried: the first successful one of its kind, or else the last.
#[derive(Debug, Serialize)]
pub struct TriedOperation {
    /// The kind of a workload, `probe`, or `cluster` for a failover and a restart.
    pub workload: &'static str,
    pub operation: String,
    pub exchange: Exchange,
    pub is_ok: bool,
    /// Its position among the operations of the workload.
    #[serde(skip)]
    position: u64,
    /// True for a read that found nothing, which says little about the format of values.
    #[serde(skip)]
    is_empty: bool,
    /// `ok`, `fail` or `info`, with the result or the error.
    pub outcome: String,
    /// Why the answer cannot be used.
    pub problem: Option<String>,
}

/// Deploys the plan's system, tries its operations, and stops it again. `logs` is the folder for
/// the stderr of client programs.
pub async fn try_operations(
    plan: &Plan,
    cluster: &Cluster,
    logs: &Path,
    progress: &super::Progress,
) -> Result<Vec<TriedOperation>> {
    let control = Arc::new(Control::connect(&plan.hosts_of(cluster)).await?);
    let deployment = Deployment::new(Arc::clone(&plan.system), Arc::clone(&control))?;
    let probes = Probes::new(Arc::clone(&plan.system), Arc::clone(&control));
    let probes = Arc::new(probes.map_err(anyhow::Error::msg)?);
    let trying = async {
        progress.phase("deploy");
        let deployed = deployment.up(&probes).await;
        deployed.context("cannot deploy the system")?;
        progress.phase("try the probes");
        let answers = cluster::probes(plan, &probes).await?;
        let leader = probes.leader().await;
        let servers = plan.system.servers();
        let server = servers
            .iter()
            .find(|at| Some(&plan.system.nodes[**at].name) == leader.as_ref());
        let (server, mut tried) = (*server.unwrap_or(&servers[0]), Vec::new());
        for planned in plan.loads() {
            progress.phase(&format!("try {}", planned.load.kind.name()));
            tried.extend(try_workload(plan, planned, server, logs).await?);
        }
        tried.extend(answers);
        progress.phase("try a restart");
        tried.extend(cluster::restart(plan, &control, &deployment, &probes).await?);
        Ok(tried)
    };
    let tried = trying.await;
    deployment.down().await?;
    tried
}

async fn try_workload(
    plan: &Plan,
    planned: PlannedLoad<'_>,
    server: usize,
    logs: &Path,
) -> Result<Vec<TriedOperation>> {
    let kind = planned.load.kind;
    let client = Client::new(&plan.system, kind.name(), &planned.load.with, logs);
    let client = client.map_err(anyhow::Error::msg)?;
    let slot = planned
        .slots()
        .next()
        .context("the workload has no client")?;
    let mut connection = client.connect(slot.number, server);
    let shared = Shared::default();
    let started = kind.start(planned.context(slot, &shared), logs).await;
    started.map_err(anyhow::Error::msg)?;
    if let Some(trial) = kind.trial(planned.context(slot, &shared)) {
        let started = connection.start(0, &trial).await;
        started.map_err(|failure| failed(&trial, failure))?;
    }
    let wanted = kind.needs(planned.load).count();
    let mut generator = kind.generator(planned.context(slot, &shared));
    let mut tried: BTreeMap<String, TriedOperation> = BTreeMap::new();
    // As in a run, a process keeps its number, and so its locks, until an outcome is unknown.
    let mut process = 0;
    for position in 0..OPERATIONS_MAX {
        if tried.len() == wanted && tried.values().all(|one| one.is_ok && !one.is_empty) {
            break;
        }
        if let Some(preparing) = generator.prepare() {
            preparing.await.map_err(anyhow::Error::msg)?;
        }
        let Some(invocation) = generator.next() else {
            break;
        };
        let mut exchange = Exchange::default();
        let answer = connection
            .call_recording(process, &invocation, Some(&mut exchange))
            .await;
        if let Some(failure) = answer.client_failure.clone().filter(|_| position == 0) {
            return Err(failed(&invocation, failure));
        }
        let leader = answer.refusal.and_then(|it| it.leader);
        if let Some(leader) = leader.filter(|it| plan.system.servers().contains(it)) {
            connection.move_to(leader).await;
        }
        process += u64::from(answer.outcome == Outcome::Info);
        let result = kind.result(&invocation, answer.value.as_ref());
        let is_ok = answer.outcome == Outcome::Ok && result.is_ok();
        generator.completed(
            &invocation,
            match (answer.outcome, result) {
                (Outcome::Ok, Ok(value)) => Completion::Ok(value),
                (Outcome::Fail, _) => Completion::Fail,
                _ => Completion::Info,
            },
        );
        if let (Outcome::Fail, Some(error)) = (answer.outcome, &answer.error) {
            generator.failed_with(&invocation, error);
        }
        let is_empty = kind.reading() == Some(&*invocation.f) && is_empty(answer.value.as_ref());
        let is_enough = |one: &TriedOperation| one.problem.is_some() || one.is_ok && !one.is_empty;
        if tried.get(invocation.f.as_ref()).is_some_and(is_enough) {
            continue;
        }
        let value = answer
            .value
            .as_ref()
            .map_or(String::new(), Value::to_string);
        let error = answer.error.unwrap_or_default();
        let outcome = match answer.outcome {
            Outcome::Ok => format!("ok {value}"),
            Outcome::Fail => format!("fail {error}"),
            Outcome::Info => format!("info {error}"),
        };
        let wrong = result.err().filter(|_| answer.outcome == Outcome::Ok);
        let problem = if error.starts_with(UNREADABLE_VALUE) {
            Some("check `value` in the system file".to_owned())
        } else {
            wrong.map(|expected| format!("expected {expected}"))
        };
        let one = TriedOperation {
            workload: kind.name(),
            operation: describe(&invocation),
            exchange,
            is_ok,
            position,
            is_empty,
            outcome: outcome.trim_end().to_owned(),
            problem,
        };
        tried.insert(invocation.f.to_string(), one);
    }
    connection.close().await;
    let mut tried: Vec<TriedOperation> = tried.into_values().collect();
    tried.sort_by_key(|one| one.position);
    Ok(tried)
}

fn failed(invocation: &Invocation, failure: ClientFailure) -> anyhow::Error {
    let (ClientFailure::Ended(why) | ClientFailure::Invalid(why)) = failure;
    anyhow!("the client failed at `{}`: {why}", describe(invocation))
}

fn is_empty(value: Option<&Value>) -> bool {
    value.is_none_or(|value| value.is_null() || value.as_array().is_some_and(Vec::is_empty))
}

fn describe(invocation: &Invocation) -> String {
    let Invocation { f, key, value } = invocation;
    let words = [
        f.to_string(),
        key.as_deref().unwrap_or_default().to_owned(),
        value.to_string(),
    ];
    let words = words
        .into_iter()
        .filter(|word| !word.is_empty() && word != "null");
    words.collect::<Vec<_>>().join(" ")
}
