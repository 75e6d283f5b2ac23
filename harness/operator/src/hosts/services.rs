//! Finds the hosts that belong to a cluster in service, for commands that take whole hosts: runs, and `uninstall`.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use ordeal_agent::requests::facts::{ClusterTraces, SurveyClusters};
use ordeal_control::Control;
use ordeal_control::cluster::Kind;

use crate::record::Record;

/// What a host shows of a system that no test run has deployed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// Its record says that the host has a member.
    Member,
    /// Its record cannot be read, or its daemon runs without one.
    Unknown,
    /// It has a stopped daemon, and neither a record nor the mark of a run.
    Dormant,
}

/// The hosts of each system.
type Services = BTreeMap<(String, Claim), Vec<String>>;

fn claims(traces: &ClusterTraces) -> Vec<(String, Claim)> {
    let mut claims = Vec::new();
    for (system, text) in &traces.records {
        match Record::parse(text.as_bytes()) {
            Ok(record) if record.needs_this_host() => claims.push((system.clone(), Claim::Member)),
            Ok(_) => {}
            Err(_) => claims.push((system.clone(), Claim::Unknown)),
        }
    }

    // A cluster gets its record with its first change, so an old one may have none.
    if traces.records.is_empty() && traces.tested.is_empty() {
        claims.extend(traces.daemons.iter().map(|(name, daemon)| {
            let claim = if daemon.is_running {
                Claim::Unknown
            } else {
                Claim::Dormant
            };
            (name.clone(), claim)
        }));
    }
    claims
}

async fn find(control: &Control) -> anyhow::Result<Services> {
    let mut services = Services::new();
    if control.kind() == Kind::Services {
        return Ok(services);
    }
    let answers = try_join_all(
        control
            .sessions()
            .map(|session| session.ask(SurveyClusters)),
    )
    .await?;
    for (session, traces) in control.sessions().zip(&answers) {
        for claim in claims(traces) {
            services
                .entry(claim)
                .or_default()
                .push(session.name().to_owned());
        }
    }
    Ok(services)
}

fn describe(system: &str, claim: Claim, hosts: &[String]) -> String {
    let hosts = hosts.join(", ");
    match claim {
        Claim::Member => format!("a cluster of {system} is deployed on {hosts}"),
        Claim::Unknown | Claim::Dormant => {
            format!(
                "{system} is deployed on {hosts}, and Ordeal cannot tell whether that is a cluster in service"
            )
        }
    }
}

/// The risks of deleting all that is on these hosts.
pub(super) async fn objections_to_uninstall(control: &Control) -> anyhow::Result<Vec<String>> {
    let services = find(control).await?;
    let objections = services.iter().map(|((system, claim), hosts)| {
        format!(
            "{}; its data there would be deleted",
            describe(system, *claim, hosts)
        )
    });
    Ok(objections.collect())
}

/// The reason against a test run on these hosts. Nothing overrides it.
pub async fn objection_to_run(control: &Control) -> anyhow::Result<Option<String>> {
    // No fault disturbs a daemon that is stopped, and the deployment checks each data folder before it empties it.
    let services = find(control).await?;
    let found: Vec<String> = services
        .iter()
        .filter(|((_, claim), _)| *claim != Claim::Dormant)
        .map(|((system, claim), hosts)| describe(system, *claim, hosts))
        .collect();
    Ok((!found.is_empty()).then(|| {
        format!(
            "refused: {}, and a test would destroy it; use other hosts, or delete it with `ordeal uninstall --force --on {}`",
            found.join("; "),
            control.selector()
        )
    }))
}

#[cfg(test)]
mod tests {
    use ordeal_agent::requests::facts::DaemonTraces;

    use super::*;
    use crate::record::{Entry, Setup};

    fn with_record(change: fn(&mut Record)) -> ClusterTraces {
        let mut record = Record::new(Setup::default(), vec![Entry::member(1, "n1", None)]);
        record.node = 1;
        change(&mut record);
        let text = serde_json::to_string(&record).unwrap();
        ClusterTraces {
            records: [("db".into(), text)].into(),
            ..ClusterTraces::default()
        }
    }

    fn claim(traces: &ClusterTraces) -> Option<Claim> {
        claims(traces).pop().map(|(_, claim)| claim)
    }

    #[test]
    fn a_record_claims_its_host_until_the_node_has_left_or_all_data_is_wiped() {
        assert_eq!(claim(&with_record(|_| ())), Some(Claim::Member));
        assert_eq!(
            claim(&with_record(|record| record.nodes[0].is_member = false)),
            None
        );
        assert_eq!(claim(&with_record(|record| record.is_wiped = true)), None);

        let mut damaged = with_record(|_| ());
        damaged.records.insert("db".into(), "{".into());
        assert_eq!(claim(&damaged), Some(Claim::Unknown));
    }

    #[test]
    fn a_daemon_is_only_a_test_with_the_mark_of_a_run() {
        let daemon = DaemonTraces {
            is_running: true,
            command: Vec::new(),
            deployed_s: 0,
            identity: None,
        };
        let mut traces = ClusterTraces {
            daemons: [("db".into(), daemon)].into(),
            ..ClusterTraces::default()
        };
        assert_eq!(claim(&traces), Some(Claim::Unknown));

        traces.tested.push("/var/lib/db".into());
        assert_eq!(claim(&traces), None);
    }
}
