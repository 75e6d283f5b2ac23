//! Checks the hosts of a cluster.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_control::cluster::{Access, Cluster};
use ordeal_control::{Call, Control, ControlError, Session, wall_clock};

use super::{Finding, Grade};

const SCRIPT: &str = include_str!("host.sh");

/// With a larger offset, logs of different hosts are hard to compare.
const OFFSET_MAX_MS: i128 = 200;

/// Checks all hosts in parallel. Call [`Cluster::enter`] first.
pub async fn examine_hosts(cluster: &Cluster) -> Result<Vec<Finding>, ControlError> {
    let (control, errors) = Control::connect_reachable(cluster).await?;
    let unreachable = errors.iter().map(|error| {
        let text = error.to_string();
        let (found, fix) = text.rsplit_once("; ").unwrap_or((&text, ""));
        Finding::bad(error.host().unwrap_or("ssh"), "ssh", found, fix)
    });
    let mut findings: Vec<Finding> = unreachable.collect();
    let examining = control.sessions().map(|session| examine(session));
    for (session, examined) in control.sessions().zip(join_all(examining).await) {
        match examined {
            Ok(found) => findings.extend(found),
            Err(error) => {
                let fix = "log in to the host and check its shell";
                findings.push(Finding::bad(
                    session.name(),
                    "commands",
                    error.to_string(),
                    fix,
                ));
            }
        }
    }
    Ok(findings)
}

async fn examine(session: &Session) -> Result<Vec<Finding>, ControlError> {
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
    findings.push(clock_offset(session).await?);
    let call = Call::script(SCRIPT, [] as [&str; 0]).limit(Duration::from_secs(60));
    let output = session.run_with(call).await?.stdout;
    findings.extend(output.lines().filter_map(|line| finding(name, line)));
    Ok(findings)
}

fn finding(place: &str, line: &str) -> Option<Finding> {
    let mut parts = line.splitn(4, '|');
    let (subject, grade, found) = (parts.next()?, parts.next()?, parts.next()?);
    let grade = match grade {
        "good" => Grade::Good,
        "limited" => Grade::Limited,
        _ => Grade::Bad,
    };
    let fix = parts
        .next()
        .filter(|fix| !fix.is_empty())
        .map(str::to_owned);
    Some(Finding {
        grade,
        fix,
        ..Finding::good(place, subject, found)
    })
}

/// Measures the offset between the host's clock and the local clock. Assumes that a response takes
/// half of the round trip.
async fn clock_offset(session: &Session) -> Result<Finding, ControlError> {
    let (before, before_ns) = (Instant::now(), wall_clock::unix_ns());
    let output = session.run(["date", "+%s%N"]).await?.stdout;
    let round_trip = before.elapsed();
    let local = i128::from(before_ns) + round_trip.as_nanos().cast_signed() / 2;
    let remote: i128 = output.trim().parse().unwrap_or_default();
    let offset_ms = (remote - local) / 1_000_000;
    let found = format!(
        "{offset_ms:+} ms from the local clock (± {} ms)",
        round_trip.as_millis() / 2
    );
    let fix = format!("on {}, run `timedatectl set-ntp true`", session.name());
    let finding = Finding::limited(session.name(), "clock offset", found, fix);
    Ok(finding.only_if(offset_ms.abs() > OFFSET_MAX_MS))
}
