//! The trial of all that is no operation: each probe on each node, a failover and a restart.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::join_all;
use ordeal_control::Control;
use ordeal_system::{Deployment, Exchange, Members, Node, ProbeError, Probes, RaftProbe};

use super::TriedOperation;
use crate::{Plan, gaps};

/// How long a probe may take to work, such as until there is a leader.
const PROBE_WITHIN: Duration = Duration::from_secs(5);
/// How long to wait for a new leader, unless the system promises a time.
const FAILOVER_WITHIN: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_millis(100);

/// A probe's key in the system file, and the answer of a node.
type Answer = (&'static str, Result<String, ProbeError>);

/// A row for each probe and node. A probe passes if it works on one node: followers may know less.
pub(super) async fn probes(plan: &Plan, probes: &Arc<Probes>) -> Result<Vec<TriedOperation>> {
    let members = Members::new(Arc::clone(&plan.system), Arc::clone(probes), None);
    let (members, start) = (members.map_err(anyhow::Error::msg)?, Instant::now());
    let servers = plan.system.servers().into_iter();
    let nodes: Vec<&Node> = servers.map(|at| &plan.system.nodes[at]).collect();
    loop {
        let asked = nodes.iter().map(|node| answers(plan, probes, node));
        let mut all: Vec<Vec<Answer>> = join_all(asked).await;
        if let Some(members) = &members {
            for (name, view) in members.views().await {
                let view = view.map(|it| format!("voters {}", Vec::from_iter(it.voters).join(" ")));
                if let Some(at) = nodes.iter().position(|it| it.name == name) {
                    all[at].push(("members", view.map_err(ProbeError::Unanswered)));
                }
            }
        }
        let works = |key| all.iter().flatten().any(|it| it.0 == key && it.1.is_ok());
        let failures = probes.failures();
        let is_done = failures.is_empty() && all.iter().flatten().all(|it| works(it.0));
        if !is_done && start.elapsed() < PROBE_WITHIN {
            tokio::time::sleep(INTERVAL).await;
            continue;
        }
        let mut rows = Vec::new();
        for (node, answers) in nodes.iter().zip(&all) {
            for (key, answer) in answers {
                let mut row = row("probe", format!("{key} on {}", node.name), answer.as_ref());
                let failure = failures.iter().find(|it| it.path[0] == *key);
                row.is_ok = works(key) && failure.is_none();
                let own = failure.filter(|it| it.node == node.name);
                if let Some(failure) = own {
                    let gap = gaps::of_probe(plan, failure);
                    row.outcome =
                        format!("fail {} ({}): {}", gap.subject, gap.place(), failure.error);
                    let is_mistake = matches!(failure.error, ProbeError::Mistake(_));
                    row.problem = is_mistake.then(|| "correct the system file".into());
                }
                if let (false, Ok(answer), None) = (row.is_ok, answer, own) {
                    row.outcome = format!("fail {answer}");
                }
                rows.push((*key, row));
            }
        }
        rows.sort_by_key(|(key, _)| *key);
        return Ok(rows.into_iter().map(|(_, row)| row).collect());
    }
}

async fn answers(plan: &Plan, probes: &Probes, node: &Node) -> Vec<Answer> {
    let (definition, mut answers) = (&plan.system.definition, Vec::new());
    answers.extend(probes.version(node).await.map(|it| ("version", it)));
    if definition.leader.is_some() {
        let leader = probes.leader_known_to(node).await;
        let name = |it: Option<&Node>| it.map_or("none".into(), |it| it.name.clone());
        answers.push(("leader", leader.map(name)));
    }
    if definition.gauges.is_some() {
        let gauges = probes.gauges(node).await.map(|gauges| {
            let each = gauges.iter().map(|(name, value)| format!("{name}={value}"));
            each.collect::<Vec<_>>().join(" ")
        });
        answers.push(("gauges", gauges));
    }
    if let Some(state) = probes.state(node).await {
        answers.push(("state", state.map(|(at, hash)| format!("{hash} at {at}"))));
    }
    let raft = match RaftProbe::new(&plan.system, node) {
        Ok(Some(mut probe)) => probe.ask().await.map_err(ProbeError::Unanswered),
        Ok(None) => return answers,
        Err(why) => Err(ProbeError::Mistake(why)),
    };
    let terms = |groups: Vec<ordeal_system::RaftState>| {
        let terms = groups.iter().map(|it| format!("term {}", it.term));
        terms.collect::<Vec<_>>().join(", ")
    };
    answers.push(("raft", raft.map(terms)));
    answers
}

/// Kills the leader, or else the first server, and starts it again.
pub(super) async fn restart(
    plan: &Plan,
    control: &Control,
    deployment: &Deployment,
    probes: &Probes,
) -> Result<Vec<TriedOperation>> {
    let (system, mut rows) = (&plan.system, Vec::new());
    let promises = &system.definition.promises;
    if promises.exception("kill").is_some() {
        return Ok(rows);
    }
    let leader = probes.leader().await.and_then(|it| system.node(&it));
    let node = leader.unwrap_or(system.first_server());
    let name = &node.name;
    deployment.daemons()[name].kill(control.host(name)).await?;
    if leader.is_some() && system.servers().len() > 2 && promises.fails_over != Some(false) {
        let within = promises.available_within.map_or(FAILOVER_WITHIN, |it| it.0);
        let elected = async {
            let start = Instant::now();
            loop {
                if let Some(next) = probes.leader().await.filter(|it| it != name) {
                    return format!("{next} leads after {:.1} s", start.elapsed().as_secs_f64());
                }
                tokio::time::sleep(INTERVAL).await;
            }
        };
        let elected = tokio::time::timeout(within, elected).await.map_err(|_| {
            let seconds = within.as_secs();
            format!("no new leader in {seconds} s; if that is by design, set `promises.fails_over: false`")
        });
        let mut row = row("cluster", format!("failover from {name}"), elected.as_ref());
        // That may be a bug of the system, and is no mistake in its file.
        row.is_ok |= promises.available_within.is_none();
        rows.push(row);
    }
    deployment.revive(node).await?;
    let ready = deployment
        .while_running(node, probes.wait_ready(node))
        .await;
    let ready = ready.map(|()| "ready").map_err(|it| format!("{it:#}"));
    rows.push(row("cluster", format!("restart of {name}"), ready));
    Ok(rows)
}

fn row(
    kind: &'static str,
    operation: String,
    answer: Result<impl Display, impl Display>,
) -> TriedOperation {
    TriedOperation {
        workload: kind,
        operation,
        exchange: Exchange::default(),
        is_ok: answer.is_ok(),
        position: 0,
        is_empty: false,
        outcome: answer.map_or_else(|why| format!("fail {why}"), |it| format!("ok {it}")),
        problem: None,
    }
}
