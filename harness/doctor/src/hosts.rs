//! Checks the hosts of a cluster.

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, bail};
use futures::future::join_all;
use ordeal_agent::requests::facts::{ReadClock, SurveyAddresses, TryHost};
use ordeal_agent::requests::faults::ShapingDevices;
use ordeal_control::cluster::{Access, Cluster, Host, Kind};
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_control::{Control, ControlError, Session, wall_clock};
use ordeal_system::System;

use super::needs::Needs;
use super::{Finding, Grade, fitness, network, ports, requirements};
use crate::consent;

/// With a larger offset, logs of different hosts are hard to compare.
const OFFSET_MAX_MS: i128 = 200;

/// Checks all hosts in parallel. Call [`Cluster::enter`] first.
pub async fn examine_hosts(cluster: &Cluster, needs: &Needs) -> Result<Vec<Finding>> {
    let (control, errors) = Control::connect_reachable(cluster).await?;
    let control = Arc::new(control);
    let unreachable = errors.iter().map(|error| {
        let (found, fix) = error.problem_and_fix();
        Finding::bad(
            error.host().unwrap_or("ssh"),
            "ssh",
            found,
            fix.unwrap_or_default(),
        )
    });
    let mut findings: Vec<Finding> = unreachable.collect();
    // Before the other checks, which would make the round trip longer.
    let offsets = join_all(control.sessions().map(|session| clock_offset(session))).await;
    findings.extend(offsets.into_iter().flatten());
    let (examined, required, open) = tokio::join!(
        join_all(control.sessions().map(|it| examine(it, needs))),
        requirements::examine(&control, needs),
        examine_ports(&control, needs),
    );
    let failed = |place: &str, error: String| {
        let fix = "log in to the host and check its shell";
        vec![Finding::bad(place, "commands", error, fix)]
    };
    for (session, examined) in control.sessions().zip(examined) {
        findings.extend(examined.unwrap_or_else(|it| failed(session.name(), it.to_string())));
    }
    for found in [required, open] {
        findings.extend(found.unwrap_or_else(|error| failed("hosts", format!("{error:#}"))));
    }
    findings.sort_by_key(|finding| cluster.host(&finding.place).map(|host| host.id));
    Ok(findings)
}

/// The test listens on the system's ports, so it must not overlap with a run.
async fn examine_ports(control: &Arc<Control>, needs: &Needs) -> Result<Vec<Finding>> {
    match ClusterLock::acquire(control, Use::Exclusive).await {
        Ok(_lock) => ports::examine(control, needs).await,
        Err(error) => {
            let (found, fix) = (
                format!("not tested: {error}"),
                "run this command again later",
            );
            Ok(vec![Finding::limited("hosts", "firewall", found, fix)])
        }
    }
}

/// Fails unless the hosts have the tools and the room that are needed.
pub async fn require_hosts(control: &Control, needs: &Needs) -> Result<()> {
    require(requirements::examine(control, needs).await?).map(drop)
}

/// Fails if a firewall closes a port that is needed. Returns the lesser problems. The caller must hold the cluster's lock.
pub async fn require_ports(control: &Arc<Control>, needs: &Needs) -> Result<Vec<Finding>> {
    require(ports::examine(control, needs).await?)
}

/// Checks that a system can be installed on these hosts, and asks the user if they are new.
pub async fn admit_system(
    control: &Control,
    system: &Arc<System>,
    hosts: &[&Host],
    needs_consent: bool,
) -> Result<()> {
    let systems = vec![Arc::clone(system)];
    let needs = Needs {
        systems,
        ..Needs::default()
    };
    if control.kind() != Kind::Lab {
        let mut findings = requirements::examine(control, &needs).await?;
        findings.retain(|finding| hosts.iter().any(|host| host.name == finding.place));
        require(findings)?;
    }
    if !needs_consent {
        return Ok(());
    }
    consent::ask(control, &needs.systems).await
}

/// Fails with the bad findings, or returns the limited ones.
fn require(mut findings: Vec<Finding>) -> Result<Vec<Finding>> {
    findings.retain(|finding| finding.grade != Grade::Good);
    findings.dedup();
    let bad = findings.iter().filter(|it| it.grade == Grade::Bad);
    let bad: Vec<String> = bad.map(ToString::to_string).collect();
    if !bad.is_empty() {
        bail!("the hosts are not ready for this run:\n{}", bad.join("\n"));
    }
    Ok(findings)
}

async fn examine(session: &Session, needs: &Needs) -> Result<Vec<Finding>, ControlError> {
    let name = session.name();
    let mut findings = vec![match &session.host().access {
        Access::Ssh(_) => Finding::good(name, "ssh", "connected as root, host key verified"),
        Access::Exec(exec) => Finding::good(name, &exec[0], "commands run as root"),
    }];
    findings.push(match session.control_address() {
        Some(address) if address == session.host().address => Finding::bad(
            name,
            "control address",
            "ordeal runs on this host, so it cannot be partitioned",
            "run ordeal on a host outside the cluster",
        ),
        Some(address) => {
            Finding::good(name, "control address", format!("connected from {address}"))
        }
        None => Finding::bad(
            name,
            "control address",
            "SSH_CONNECTION is not set, so partitions could block ordeal itself",
            "remove the login wrapper that clears the environment",
        ),
    });
    let is_container = matches!(session.host().access, Access::Exec(_));
    let host = requirements::Survey::take(session, vec!["iptables".into()], Vec::new()).await?;
    findings.extend(fitness::findings(
        name,
        session.ask(TryHost).await?,
        host.processor(),
        is_container,
    ));
    findings.extend(network_faults(session, &host, needs).await?);
    Ok(findings)
}

async fn network_faults(
    session: &Session,
    host: &requirements::Survey,
    needs: &Needs,
) -> Result<Vec<Finding>, ControlError> {
    // That is reported with the requirements, and says nothing about the kernel.
    if !host.can_filter_packets() {
        return Ok(Vec::new());
    }
    let subjects = [
        (
            "partition",
            if needs.network_faults {
                Grade::Bad
            } else {
                Grade::Limited
            },
        ),
        ("packet loss", Grade::Limited),
        ("packet delay, reorder, duplicate, rate", Grade::Limited),
        ("message faults", Grade::Limited),
    ];
    let has_netem = !session
        .ask(ShapingDevices {
            to: vec![[127, 0, 0, 1].into()],
        })
        .await?
        .is_empty();
    let mut findings = Vec::new();
    for (trial, subject) in network::trials(session.ask(SurveyAddresses).await?, has_netem)
        .iter()
        .zip(subjects)
    {
        let errors = match session.ask(trial.request.clone()).await {
            Err(ControlError::Rejected { why, .. }) => Some(why.to_string()),
            tried => tried.map(|()| None)?,
        };
        findings.push(trial.finding(
            session.name(),
            subject,
            errors.as_deref(),
            host.distribution(),
            host.can_filter_packets(),
        ));
    }
    Ok(findings)
}

/// Measures the offset between the host's clock and the local clock. Assumes that a response takes
/// half of the round trip.
async fn clock_offset(session: &Session) -> Result<Finding, ControlError> {
    let (before, before_ns) = (Instant::now(), wall_clock::unix_ns());
    let remote = session.ask(ReadClock).await?.as_nanos().cast_signed();
    let round_trip = before.elapsed();
    let local = i128::from(before_ns) + round_trip.as_nanos().cast_signed() / 2;
    let offset_ms = (remote - local) / 1_000_000;
    let found = format!(
        "{offset_ms:+} ms from the local clock (± {} ms)",
        round_trip.as_millis() / 2
    );
    let fix = format!("on {}, run `timedatectl set-ntp true`", session.name());
    let finding = Finding::limited(session.name(), "clock offset", found, fix);
    let error_ms = round_trip.as_millis().cast_signed() / 2;
    Ok(finding.only_if(offset_ms.abs() - error_ms > OFFSET_MAX_MS))
}
