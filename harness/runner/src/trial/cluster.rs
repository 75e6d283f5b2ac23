//! The trial of all that is no operation: each probe on each node, the chores, a failover and a restart.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::join_all;
use ordeal_control::{Control, names};
use ordeal_system::{Deployment, Group, Members, Node, ProbeError, Probes, RaftProbe};
use ordeal_yaml::source::shortened;

use super::TriedOperation;
use crate::Plan;

/// How long a probe may take to work, such as until there is a leader.
const PROBE_WITHIN: Duration = Duration::from_secs(5);
/// How long to wait for a new leader, unless the system promises a time.
const FAILOVER_WITHIN: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_millis(100);

/// A probe's key in the system file, and the answer of a node.
type Answer = (&'static str, Result<String, ProbeError>);

/// Names the probe `ready` after a deployment has failed, if a node answers it without passing.
pub(super) async fn hint_on_readiness(plan: &Plan, probes: &Probes) -> String {
    if probes.refutes_readiness(plan.system.first_server()).await {
        return format!(", and {} may be wrong", plan.system.name_key(&["ready"]));
    }
    String::new()
}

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
        let named = all.iter().flatten().filter(|(key, _)| *key == "leader");
        let named = named
            .flat_map(|(_, answer)| answer)
            .filter(|name| plan.system.node(name).is_some());
        let mut leaders: BTreeSet<String> = named.cloned().collect();
        // A monitor or a witness has no rows, but its claim counts in a run.
        leaders.extend(leaders_named_without_clients(plan, probes).await);
        let is_done =
            failures.is_empty() && leaders.len() <= 1 && all.iter().flatten().all(|it| works(it.0));
        if !is_done && start.elapsed() < PROBE_WITHIN {
            tokio::time::sleep(INTERVAL).await;
            continue;
        }
        let mut rows = Vec::new();
        for (node, answers) in nodes.iter().zip(&all) {
            for (key, answer) in answers {
                let mut row = TriedOperation::new(
                    "probe",
                    format!("{key} on {}", node.name),
                    answer.as_ref(),
                );
                let failures: Vec<_> = failures.iter().filter(|it| it.path[0] == *key).collect();
                row.is_ok = works(key) && failures.is_empty();
                let mut causes = Vec::new();
                for failure in failures.iter().filter(|it| it.node == node.name) {
                    causes.push(format!(
                        "{}: {}",
                        plan.system.name_key(&failure.path),
                        failure.error
                    ));
                    if matches!(failure.error, ProbeError::Mistake(_)) {
                        row.problem = Some("correct the system file".into());
                    }
                }
                if let (false, true) = (row.is_ok, causes.is_empty()) {
                    let key = plan.system.name_key(&key.split('.').collect::<Vec<_>>());
                    causes.push(answer.clone().unwrap_or_else(|why| format!("{key}: {why}")));
                }
                if !row.is_ok {
                    row.outcome = format!("fail {}", causes.join("\n"));
                } else if *key == "leader" && leaders.len() > 1 {
                    row.is_limited = true;
                    row.outcome = format!(
                        "{}\nother nodes name another leader ({}): check {}, and that the nodes form one cluster; shards need `groups`",
                        row.outcome,
                        names::join(&leaders, " or "),
                        plan.system.name_key(&["leader", "answer"])
                    );
                }
                rows.push((*key, row));
            }
        }
        rows.sort_by_key(|(key, _)| *key);
        return Ok(rows.into_iter().map(|(_, row)| row).collect());
    }
}

async fn answers(plan: &Plan, probes: &Arc<Probes>, node: &Node) -> Vec<Answer> {
    let (definition, mut answers) = (&plan.system.definition, Vec::new());
    answers.extend(probes.version(node).await.map(|it| ("version", it)));
    if definition.groups.is_some() {
        let groups = probes.groups_known_to(node).await;
        answers.push((
            "groups",
            groups.map(|it| describe_groups(probes.merge(&[(node.name.clone(), it)]).groups)),
        ));
    } else if definition.leader.is_some() {
        let leader = |groups: Vec<Group>| groups.into_iter().next()?.leader;
        let groups = probes.groups_known_to(node).await;
        answers.push((
            "leader",
            groups.map(|it| leader(it).unwrap_or("none".into())),
        ));
    }
    if definition.gauges.is_some() {
        let gauges = probes.gauges(node).await.map(|gauges| {
            let each = gauges.iter().map(|(name, value)| format!("{name}={value}"));
            each.collect::<Vec<_>>().join(" ")
        });
        answers.push(("gauges", gauges));
    }
    if let Some(state) = probes.state(node).await {
        answers.push(("state", state.map(describe_state)));
    }
    let alarms = probes.alarms(node).await.map(|alarms| match &alarms?[..] {
        [] => Ok("none".into()),
        alarms => Err(alarms.join(", ")),
    });
    let health = [
        ("health.alarms", alarms),
        (
            "health.commit",
            probes
                .commit(node)
                .await
                .map(|it| it.map(|()| "committed".into())),
        ),
        (
            "health.stored",
            probes
                .stored(node)
                .await
                .map(|it| it.map(|index| index.to_string())),
        ),
        (
            "health.state",
            probes
                .replica_hash(node)
                .await
                .map(|it| it.map(describe_state)),
        ),
    ];
    for (key, answer) in health {
        answers.extend(answer.map(|answer| (key, answer.map_err(ProbeError::Unanswered))));
    }
    let raft = match RaftProbe::new(probes, node) {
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

/// Such as `1: n1 (n4), 2: n5 (n2)`, with the followers in brackets.
fn describe_groups(groups: Vec<Group>) -> String {
    let each = groups.into_iter().map(|mut group| {
        group.nodes.retain(|it| Some(it) != group.leader.as_ref());
        let leader = group.leader.as_deref().unwrap_or("no leader");
        let followers = format!(" ({})", group.nodes.join(" "));
        let followers = if group.nodes.is_empty() {
            ""
        } else {
            &followers
        };
        format!("{}: {leader}{followers}", group.name)
    });
    shortened(each.collect::<Vec<_>>().join(", "), 200)
}

fn describe_state((position, hash): (String, String)) -> String {
    format!("{} at {position}", shortened(hash, 24))
}

/// A row for each chore on one node.
pub(super) async fn chores(plan: &Plan, probes: &Probes, node: &Node) -> Vec<TriedOperation> {
    let mut rows = Vec::new();
    for name in plan.system.definition.chores.keys() {
        let done = probes.do_chore(name, node).await.map(|()| "done");
        let done =
            done.map_err(|why| format!("{}: {why}", plan.system.name_key(&["chores", name])));
        rows.push(TriedOperation::new(
            "chore",
            format!("{name} on {}", node.name),
            done,
        ));
    }
    rows
}

/// The sections that only a run or an operator can try.
pub(super) fn untried(plan: &Plan) -> impl Iterator<Item = TriedOperation> {
    let definition = &plan.system.definition;
    let sections = [
        (
            definition.members.is_some(),
            "changes of members",
            "the fault `membership`",
        ),
        (
            !definition.faults.is_empty(),
            "its own faults",
            "the fault `command`",
        ),
        (
            definition.backup.is_some(),
            "backups",
            "`ordeal cluster backup`",
        ),
    ];
    let present = sections.into_iter().filter(|(is_present, ..)| *is_present);
    present.map(|(_, what, how)| {
        TriedOperation::skipped("cluster", what, &format!("try them with {how}"))
    })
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
    if let Some(why) = promises.exception("kill") {
        return Ok(vec![TriedOperation::skipped(
            "cluster",
            "failover and restart",
            &why,
        )]);
    }
    let group = probes
        .layout()
        .await
        .groups
        .into_iter()
        .find(|it| it.leader.is_some());
    let leader = group
        .as_ref()
        .and_then(|it| system.node(it.leader.as_ref()?));
    let node = leader.unwrap_or(system.first_server());
    let name = &node.name;
    deployment.daemons()[name].kill(control.host(name)).await?;
    let obstacles = [
        (
            promises.fails_over == Some(false),
            "`promises.fails_over` is false, so no run expects one either",
        ),
        (
            !system.definition.has_leader(),
            "the system file has no `leader`",
        ),
        (leader.is_none(), "no node names a leader"),
        (
            system.nodes.len() < 3,
            "it needs three nodes: set `promises.nodes`, or use --nodes",
        ),
        // Two are enough, because the other nodes can decide between them.
        (
            system.servers().len() < 2,
            "it needs two nodes that serve clients: set `promises.nodes`, or use --nodes",
        ),
    ];
    if let Some((_, why)) = obstacles.iter().find(|(applies, _)| *applies) {
        rows.push(TriedOperation::skipped("cluster", "failover", why));
    } else {
        let within = promises.available_within.map_or(FAILOVER_WITHIN, |it| it.0);
        let elected = async {
            let start = Instant::now();
            loop {
                let layout = probes.layout().await;
                let next = group
                    .as_ref()
                    .and_then(|it| layout.named(&it.name)?.leader.as_ref());
                if let Some(next) = next.filter(|it| *it != name) {
                    return format!("{next} leads after {:.1} s", start.elapsed().as_secs_f64());
                }
                tokio::time::sleep(INTERVAL).await;
            }
        };
        let elected = tokio::time::timeout(within, elected).await.map_err(|_| {
            let seconds = within.as_secs();
            format!("no new leader in {seconds} s; check that `ready` waits until a node has joined, or set `promises.fails_over: false` if this is by design")
        });
        let mut row =
            TriedOperation::new("cluster", format!("failover from {name}"), elected.as_ref());
        // That may be a bug of the system, and is no mistake in its file.
        row.is_limited = !row.is_ok;
        row.is_ok |= promises.available_within.is_none();
        rows.push(row);
    }
    deployment.revive(node).await?;
    let ready = deployment
        .while_running(node, probes.wait_ready(node))
        .await;
    let ready = ready.map(|()| "ready").map_err(|it| format!("{it:#}"));
    rows.push(TriedOperation::new(
        "cluster",
        format!("restart of {name}"),
        ready,
    ));
    Ok(rows)
}

/// The leaders according to the nodes that serve no clients. These need not answer the probe.
async fn leaders_named_without_clients(plan: &Plan, probes: &Probes) -> Vec<String> {
    if plan.system.definition.is_sharded() {
        return Vec::new();
    }
    let nodes = plan.system.nodes.iter();
    let others = nodes.filter(|node| !plan.system.serves_clients(node));
    let views = join_all(others.map(|node| probes.groups_known_to(node))).await;
    let groups = views.into_iter().flatten().flatten();
    groups.filter_map(|group| group.leader).collect()
}
