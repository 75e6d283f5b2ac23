//! `ordeal cluster status` and `health`.

use std::collections::BTreeMap;

use anyhow::anyhow;
use futures::future::join_all;
use ordeal_system::Observation;
use serde_json::{Value, json};

use crate::cli::table::{fit, table};
use crate::cli::{Context, Exit};
use crate::clock::clock_offset_ms;
use crate::operator::{Operator, daemons};

/// Columns that are hidden on a narrow terminal, starting with the least important one.
const OPTIONAL: [&str; 6] = ["clock", "address", "up", "disk", "applied", "term"];

/// Queries every node and every host. Returns the result as JSON and as a table.
pub(super) async fn status(operator: &Operator<'_>) -> (Value, String) {
    let system = &operator.system.definition;
    let hosts = operator.cluster.hosts.iter().map(|host| async move {
        let node = operator.probes.gauges(operator.node(host));
        let daemon = async {
            let session = operator.control.get(&host.name)?;
            Some(tokio::join!(
                operator.state(host),
                daemons::gauges(session, &system.name, &system.data),
                clock_offset_ms(session)
            ))
        };
        tokio::join!(node, daemon, operator.role_states(host))
    });
    let (seen, hosts) = tokio::join!(operator.examine(), join_all(hosts));
    let now = seen.configuration.clone().unwrap_or_default();

    let gauge_names = system.gauges.iter();
    let gauge_names: Vec<&str> = gauge_names
        .flat_map(|gauges| gauges.answers.keys().map(String::as_str))
        .collect();
    let columns = [
        &["node", "address", "daemon", "role"][..],
        &gauge_names,
        &["lag", "disk", "up", "clock"],
    ];
    let mut table = table(columns.concat());
    let (mut rows, mut notes) = (Vec::new(), Vec::new());
    for (host, (gauges, daemon, roles)) in operator.cluster.hosts.iter().zip(hosts) {
        let name = &host.name;
        let (state, (disk, uptime), clock) =
            daemon.unwrap_or_else(|| (Err(anyhow!("no SSH")), (None, None), None));
        let is_up = state.as_ref().is_ok_and(|state| state.is_up());
        let daemon = state.map_or_else(|error| error.to_string(), |state| state.to_string());
        let states = roles.iter().map(|(role, state)| (*role, state.to_string()));
        let states: Vec<(&str, String)> = states.collect();
        let each = states.iter().map(|(role, state)| format!("{role} {state}"));
        let shown = if states.is_empty() {
            daemon.clone()
        } else {
            each.collect::<Vec<_>>().join("\n")
        };
        let role = role(name, &seen, is_up);
        let gauges = gauges.unwrap_or_else(|why| {
            if now.contains(name) || is_up {
                notes.push(format!("{name}: {why}"));
            }
            BTreeMap::new()
        });
        let lag = seen.lags.get(name).filter(|_| now.contains(name));
        let text = |value: Option<String>| value.unwrap_or_default();
        let start = [name.clone(), host.address.to_string(), shown, role.into()];
        let numbers = gauge_names
            .iter()
            .map(|gauge| text(gauges.get(*gauge).map(|value| format!("{value:.0}"))));
        let end = [
            text(lag.map(ToString::to_string)),
            text(disk.map(|bytes| format!("{:.1} MB", bytes as f64 / 1e6))),
            text(uptime.clone()),
            text(clock.map(|ms| format!("{ms:+.0} ms"))),
        ];
        table.add_row(start.into_iter().chain(numbers).chain(end));
        rows.push(
            json!({"node": name, "address": host.address, "daemon": daemon, "role": role,
                         "gauges": gauges, "lag": lag, "disk_bytes": disk,
                         "uptime": uptime, "clock_offset_ms": clock}),
        );
        if let Some(row) = rows.last_mut().filter(|_| !states.is_empty()) {
            row["roles"] = Value::from_iter(states);
        }
    }
    fit(&mut table, &OPTIONAL);
    if let Some(now) = &seen.configuration {
        let leader = match (&system.leader, &seen.leader) {
            (None, _) => String::new(),
            (_, Some(leader)) if role(leader, &seen, false) == UNREACHABLE => {
                format!("last known leader {leader}; ")
            }
            (_, leader) => format!("leader {}; ", leader.as_deref().unwrap_or("none")),
        };
        notes.insert(0, leader + &now.summary());
    }
    notes.extend(operator.advice(seen.configuration.as_ref()).await);
    notes.extend(operator.unreachable.iter().map(ToString::to_string));
    let result = json!({"cluster": operator.cluster.name, "system": system.name,
                        "leader": seen.leader, "nodes": rows, "notes": notes});
    (result, format!("{table}\n\n{}", notes.join("\n")))
}

const UNREACHABLE: &str = "unreachable";

fn role(node: &str, seen: &Observation, is_up: bool) -> &'static str {
    match &seen.configuration {
        Some(now) if now.foreign_nodes.contains(node) => "other cluster",
        Some(now) if now.contains(node) && !now.reachable.contains(node) => UNREACHABLE,
        Some(now) if now.wiped.contains(node) => "no vote",
        Some(now) if now.unready.contains(node) => "not ready",
        _ if seen.leader.as_deref() == Some(node) => "leader",
        Some(now) if now.voters.contains(node) && seen.leader.is_none() => "voter",
        Some(now) if now.voters.contains(node) => "follower",
        Some(now) if now.learners.contains(node) => "learner",
        Some(_) if is_up => "no member",
        _ => "",
    }
}

/// Prints the health of the cluster, for scripts. The exit code follows the convention of Nagios.
pub(super) async fn health(context: &Context, operator: &Operator<'_>) -> anyhow::Result<Exit> {
    let seen = operator.examine().await;
    let ((state, exit), problems) = if operator.members().is_ok() {
        let (health, mut problems) = assess(&seen, operator.system.definition.leader.is_some());
        problems.extend(operator.advice(seen.configuration.as_ref()).await);
        (health, problems)
    } else {
        assess_readiness(operator).await?
    };
    let members = seen.configuration.map(|now| now.summary());
    let result = json!({"state": state, "problems": problems, "leader": seen.leader,
                        "members": members});
    let mut text = format!(
        "{state}: {}",
        members
            .as_deref()
            .unwrap_or(&operator.system.definition.name)
    );
    text.extend(problems.iter().map(|problem| format!("\n  {problem}")));
    context.print(&result, text)?;
    Ok(exit)
}

/// The state of a cluster, and its exit code.
type Health = (&'static str, Exit);
const HEALTHY: Health = ("healthy", Exit::Valid);
const DEGRADED: Health = ("degraded", Exit::Invalid);
const CRITICAL: Health = ("critical", Exit::Unknown);

/// The health of a system that does not describe its members.
async fn assess_readiness(operator: &Operator<'_>) -> anyhow::Result<(Health, Vec<String>)> {
    let hosts = operator.started_hosts().await?;
    let names = hosts.iter().map(|host| host.name.clone()).collect();
    let unready = operator.unready(&names).await;
    let problems = unready
        .iter()
        .map(|node| format!("{node} is not ready"))
        .collect();
    Ok(match unready.len() {
        0 => (HEALTHY, problems),
        count if count < hosts.len() => (DEGRADED, problems),
        _ => (CRITICAL, problems),
    })
}

fn assess(seen: &Observation, needs_leader: bool) -> (Health, Vec<String>) {
    let Some(now) = &seen.configuration else {
        let why = "no node reports its members; run `ordeal cluster status`";
        return (CRITICAL, vec![why.into()]);
    };
    let has_leader = seen
        .leader
        .as_ref()
        .is_some_and(|leader| now.reachable.contains(leader));
    let mut problems = Vec::new();
    let members = now.voters.iter().chain(&now.learners);
    let silent =
        members.filter(|node| !now.reachable.contains(*node) && !now.foreign_nodes.contains(*node));
    problems.extend(silent.map(|node| format!("{node} does not respond")));
    if !now.has_quorum() {
        problems.insert(0, format!("no quorum: {}", now.votes()));
        (CRITICAL, problems)
    } else if needs_leader && !has_leader {
        problems.insert(0, "there is no leader".into());
        (CRITICAL, problems)
    } else if !now.foreign_nodes.is_empty() {
        (CRITICAL, problems)
    } else if problems.is_empty() && now.wiped.is_empty() && now.unready.is_empty() {
        (HEALTHY, problems)
    } else {
        (DEGRADED, problems)
    }
}

#[cfg(test)]
mod tests {
    use ordeal_system::Configuration;

    use super::*;

    #[test]
    fn health_is_critical_without_a_quorum_or_a_leader() {
        let set = |names: &str| names.split_whitespace().map(str::to_owned).collect();
        let state = |reachable: &str, wiped: &str, leader: Option<&str>| {
            let seen = Observation {
                configuration: Some(Configuration {
                    voters: set("n1 n2 n3"),
                    reachable: set(reachable),
                    wiped: set(wiped),
                    ..Configuration::default()
                }),
                leader: leader.map(str::to_owned),
                ..Observation::default()
            };
            assess(&seen, true).0
        };
        assert_eq!(state("n1 n2 n3", "", Some("n1")), HEALTHY);
        assert_eq!(state("n1 n2", "", Some("n1")), DEGRADED);
        assert_eq!(state("n1 n2 n3", "n3", Some("n1")), DEGRADED);
        assert_eq!(state("n1 n2", "n2", Some("n1")), CRITICAL);
        assert_eq!(state("n1 n2 n3", "", None), CRITICAL);
        assert_eq!(assess(&Observation::default(), true).0, CRITICAL);
    }
}
