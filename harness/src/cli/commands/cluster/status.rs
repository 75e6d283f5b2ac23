//! `ordeal cluster status` and `health`.

use std::collections::BTreeMap;

use futures::future::join_all;
use ordeal_operator::daemons::DaemonState;
use ordeal_operator::health::HealthState;
use ordeal_operator::plan::{Presence, Snapshot};
use ordeal_operator::{Facts, Operator};
use ordeal_system::Deployment;
use serde_json::{Value, json};

use crate::cli::table::{fit, table};
use crate::cli::{Context, Exit};

/// Columns that are hidden on a narrow terminal, starting with the least important one.
const OPTIONAL: [&str; 9] = [
    "clock", "address", "up", "disk", "applied", "term", "version", "free", "restarts",
];

/// The usual advice would be about a test run's nodes, if those have replaced a cluster.
async fn advice(operator: &Operator<'_>, seen: &Snapshot, has_set_aside: bool) -> Vec<String> {
    let sessions = operator.control.sessions().filter(|_| has_set_aside);
    let displaced = join_all(sessions.map(|it| Deployment::displaced(it))).await;
    if displaced.iter().flatten().all(Vec::is_empty) {
        return operator.advice(seen).await;
    }
    vec!["a test run has replaced a cluster; `ordeal cluster bring-back` restores that one".into()]
}

/// Queries every node and every host. Returns the result as JSON and as a table.
pub(super) async fn status(operator: &Operator<'_>) -> (Value, String) {
    let system = &operator.system.definition;
    let hosts = operator.cluster.hosts.iter().map(async |host| {
        let node = async {
            let gauges = operator.probes.gauges(operator.node(host)).await?;
            let version = operator.probes.version(operator.node(host)).await;
            Ok::<_, String>((gauges, version.and_then(Result::ok)))
        };
        tokio::join!(node, Box::pin(operator.facts(host)))
    });
    let (seen, hosts) = tokio::join!(operator.snapshot(), join_all(hosts));

    let gauge_names = system.gauges.iter();
    let gauge_names: Vec<&str> = gauge_names
        .flat_map(|gauges| gauges.answers.keys().map(String::as_str))
        .collect();
    let columns = [
        &["node", "address", "daemon", "role", "version"][..],
        &gauge_names,
        &["lag", "disk", "free", "up", "restarts", "clock"],
    ];
    let mut table = table(columns.concat());
    let (mut rows, mut notes, mut has_set_aside) = (Vec::new(), Vec::new(), false);
    for (host, (node, facts)) in operator.cluster.hosts.iter().zip(hosts) {
        let (name, presence) = (&host.name, seen.host(&host.name).presence);
        let Facts {
            daemon,
            roles,
            disk,
            free,
            restarts,
            uptime,
            clock,
            set_aside,
        } = facts;
        let daemon = match presence {
            Presence::Unlisted if !seen.may_be_member(name) => continue,
            Presence::Unlisted => Err("not in the inventory".into()),
            Presence::Unmanaged => Err("not ours".into()),
            _ => daemon.unwrap_or_else(|| Err("no SSH".into())),
        };
        let shown = daemon_cell(&daemon, &roles);
        let daemon = daemon.map_or_else(|why| why, |state| state.to_string());
        let role = role(name, &seen);
        let (gauges, version) = node.unwrap_or_else(|why| {
            if seen.is_member(name) || presence.is_up() {
                notes.push(format!("{name}: {why}"));
            }
            (BTreeMap::new(), None)
        });
        if !set_aside.is_empty() {
            has_set_aside = true;
            notes.push(format!(
                "{name} has data that was set aside: {}",
                set_aside.join(", ")
            ));
        }
        let lag = seen.lags.get(name).filter(|_| seen.is_member(name));
        let text = |value: Option<String>| value.unwrap_or_default();
        let address = (!host.address.is_unspecified()).then(|| host.address.to_string());
        let start = [
            name.clone(),
            text(address.clone()),
            shown,
            role.into(),
            text(version.clone()),
        ];
        let numbers = gauge_names
            .iter()
            .map(|gauge| text(gauges.get(*gauge).map(|value| format!("{value:.0}"))));
        let end = [
            // A new leader takes a node that it has never heard from for empty.
            text(lag.filter(|_| role != UNREACHABLE).map(ToString::to_string)),
            text(disk.map(|bytes| format!("{:.1} MB", bytes as f64 / 1e6))),
            text(free.map(|bytes| indicatif::DecimalBytes(bytes).to_string())),
            text(uptime.clone()),
            text(restarts.map(|count| count.to_string())),
            text(clock.map(|ms| format!("{ms:+.0} ms"))),
        ];
        table.add_row(start.into_iter().chain(numbers).chain(end));
        rows.push(
            json!({"node": name, "address": address, "daemon": daemon, "role": role,
                         "gauges": gauges, "lag": lag, "disk_bytes": disk, "free_bytes": free,
                         "restarts": restarts, "uptime": uptime, "clock_offset_ms": clock,
                         "id": host.id, "version": version, "set_aside": set_aside}),
        );
        if let Some(row) = rows.last_mut().filter(|_| !roles.is_empty()) {
            row["roles"] = roles
                .into_iter()
                .map(|(role, state)| (role, state.to_string()))
                .collect();
        }
    }
    fit(&mut table, &OPTIONAL);
    notes.splice(..0, summary(&seen));
    notes.extend(advice(operator, &seen, has_set_aside).await);
    notes.extend(operator.site.unreachable.clone());
    let result = json!({"cluster": operator.cluster.name, "system": system.name,
                        "leader": seen.leader, "nodes": rows, "notes": notes});
    (result, format!("{table}\n\n{}", notes.join("\n")))
}

/// The state of a node's daemon, or of each of its roles.
fn daemon_cell(daemon: &Result<DaemonState, String>, roles: &[(String, DaemonState)]) -> String {
    let each = roles
        .iter()
        .map(|(role, state)| format!("{role} {}", state.labelled()));
    each.reduce(|all, next| all + "\n" + &next)
        .unwrap_or_else(|| daemon.clone().map_or_else(|why| why, DaemonState::labelled))
}

/// The leader and the members.
fn summary(seen: &Snapshot) -> Option<String> {
    let leader = match &seen.leader {
        _ if !seen.system.has_leader => String::new(),
        Some(leader) if role(leader, seen) == UNREACHABLE => {
            format!("last known leader {leader}; ")
        }
        leader => format!("leader {}; ", leader.as_deref().unwrap_or("none")),
    };
    Some(leader + &seen.summary()?)
}

const UNREACHABLE: &str = "unreachable";

fn role(node: &str, seen: &Snapshot) -> &'static str {
    match &seen.members {
        _ if seen.host(node).is_foreign => "other cluster",
        _ if seen.is_uncommitted(node) => "not committed",
        Some(now) if now.contains(node) && !now.reachable.contains(node) => UNREACHABLE,
        Some(now) if now.wiped.contains(node) => "no vote",
        Some(now) if now.unready.contains(node) => "not ready",
        _ if seen.leader.as_deref() == Some(node) => "leader",
        Some(now) if now.voters.contains(node) && seen.leader.is_none() => "voter",
        Some(now) if now.voters.contains(node) => "follower",
        Some(now) if now.learners.contains(node) => "learner",
        Some(_) if seen.host(node).presence.is_up() => "no member",
        _ => "",
    }
}

/// Prints the health of the cluster, for scripts. The exit code follows the convention of Nagios.
pub(super) async fn health(context: &Context, operator: &Operator<'_>) -> anyhow::Result<Exit> {
    let mut seen = operator.snapshot().await;
    let advise =
        async |seen: &Snapshot, state| advice(operator, seen, state != HealthState::Healthy).await;
    let health = operator.health(&mut seen, advise).await?;
    let (state, exit) = match health.state {
        HealthState::Healthy => ("healthy", Exit::Valid),
        HealthState::Degraded => ("degraded", Exit::Invalid),
        HealthState::Critical => ("critical", Exit::Unknown),
    };
    let members = seen.summary();
    let mut text = format!("{state}: {}", members.as_ref().unwrap_or(&seen.system.name));
    text.extend(
        health
            .problems
            .iter()
            .map(|problem| format!("\n  {problem}")),
    );
    text.extend(
        health
            .unchecked
            .iter()
            .map(|what| format!("\n  unchecked: {what}")),
    );
    let mut result = json!(health);
    result["leader"] = json!(seen.leader);
    result["members"] = json!(members);
    context.print(&result, text)?;
    Ok(exit)
}
