//! Tries every operation and probe of a system, to see if its system file and its client are correct.

mod cluster;
mod operations;

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_system::{DaemonExited, Deployment, Exchange, Probes};
use serde::Serialize;

use super::Plan;

/// An operation that was tried: the first successful one of its kind, or else the last.
#[derive(Debug, Serialize)]
pub struct TriedOperation {
    /// The kind of a workload, `probe`, `chore`, `hunt`, or `cluster` for a failover and a restart.
    pub workload: &'static str,
    pub operation: String,
    pub exchange: Exchange,
    pub is_ok: bool,
    /// True for something that need not be a mistake, but is doubtful or stays untested.
    pub is_limited: bool,
    /// True if it was not tried.
    pub is_skipped: bool,
    /// `ok`, `fail` or `info`, with the result or the error.
    pub outcome: String,
    /// Why the answer cannot be used.
    pub problem: Option<String>,
}

impl TriedOperation {
    pub fn new(
        kind: &'static str,
        operation: String,
        answer: Result<impl Display, impl Display>,
    ) -> Self {
        Self {
            workload: kind,
            operation,
            exchange: Exchange::default(),
            is_ok: answer.is_ok(),
            is_limited: false,
            is_skipped: false,
            outcome: answer.map_or_else(|why| format!("fail {why}"), |it| format!("ok {it}")),
            problem: None,
        }
    }

    pub fn skipped(kind: &'static str, what: &str, why: &str) -> Self {
        Self {
            is_limited: true,
            is_skipped: true,
            outcome: format!("info skipped: {why}"),
            ..Self::new(kind, what.into(), Ok::<_, &str>(""))
        }
    }
}

/// Deploys the plan's system, tries its operations, and stops it again. `logs` is the folder for
/// the stderr of client programs, and for the logs of the nodes if anything fails.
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
        if let Err(error) = deployment.up(&probes).await {
            let hint = if error.is::<DaemonExited>() {
                String::new()
            } else {
                cluster::hint_on_readiness(plan, &probes).await
            };
            // The node that has failed may only have waited for another one, whose log has the cause.
            let others = plan
                .system
                .nodes
                .iter()
                .filter(|_| !plan.system.definition.roles.is_empty());
            let error = deployment.with_logs(format!("{error:#}"), others).await;
            return Err(error.context(format!("cannot deploy the system{hint}")));
        }
        progress.phase("try the probes");
        let answers = cluster::probes(plan, &probes).await?;
        let leader = probes.leader().await;
        let servers = plan.system.servers();
        let server = servers
            .iter()
            .find(|at| Some(&plan.system.nodes[**at].name) == leader.as_ref());
        let (server, mut tried) = (*server.unwrap_or(&servers[0]), Vec::new());
        for (index, planned) in plan.loads().into_iter().enumerate() {
            progress.phase(&format!("try {}", planned.load.kind.name()));
            // The rules for a node that does not lead are the same in all workloads.
            let other = servers.iter().find(|at| **at != server && index == 0);
            tried.extend(
                operations::try_workload(plan, planned, server, other.copied(), logs).await?,
            );
        }
        tried.extend(answers);
        tried.extend(cluster::chores(plan, &probes, &plan.system.nodes[server]).await);
        progress.phase("try a restart");
        tried.extend(cluster::restart(plan, &control, &deployment, &probes).await?);
        tried.extend(cluster::untried(plan));
        Ok(tried)
    };
    let tried: Result<Vec<TriedOperation>> = trying.await;
    let has_failed = !tried
        .as_ref()
        .is_ok_and(|rows| rows.iter().all(|it| it.is_ok));
    if has_failed && let Err(why) = deployment.fetch_logs(logs).await {
        progress.log(&format!("cannot copy the logs of the nodes: {why:#}"));
    }
    deployment.down().await?;
    tried
}
