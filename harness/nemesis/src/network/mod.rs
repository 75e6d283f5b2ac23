//! Faults of the packets between hosts.
//!
//! A fault covers every address that a host has when it begins, because the system may use any of them. Its [`rules`] count
//! the packets that it touches, apart from those on the [`ports`] of other programs.
//!
//! An address that several hosts have, such as that of Docker's bridge, is left out. A partition covers
//! ports that a host forwards through NAT, but not packets that it only routes. ARP and neighbour
//! discovery pass. In a tunnel between the nodes, a fault affects both the inner and the outer packet.

pub(crate) mod netem;
mod ports;
mod rules;
mod trials;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use futures::future::try_join_all;
use ordeal_agent::requests::IpVersion;
use ordeal_agent::requests::facts::{HostAddresses, SurveyAddresses, SurveySockets};
use ordeal_agent::requests::faults::{Ability, Chains, NetworkChange, ShapingDevices};
use ordeal_control::daemon::Daemon;
use ordeal_control::{Control, ControlError, Session};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::NemesisError;
use crate::agent::Agent;
use ports::ForeignPorts;
pub(crate) use ports::daemon_listens;
use rules::{Rules, Verdict};
pub use trials::network_trials;

/// The network as the hosts have last reported it.
#[derive(Debug)]
pub(crate) struct Network {
    surveys: Mutex<BTreeMap<String, Survey>>,
    ports: OnceCell<ForeignPorts>,
}

/// The network of one host.
#[derive(Debug, Default)]
struct Survey {
    /// The addresses in the inventory, which NAT can hide from the host. The one for peers comes first.
    declared: Vec<IpAddr>,
    found: BTreeSet<IpAddr>,
    forwards: Vec<IpVersion>,
    lacks_ip6tables: bool,
}

impl Survey {
    fn new(
        mut declared: Vec<IpAddr>,
        HostAddresses {
            all: mut found,
            forwards,
            lacks_ip6tables,
        }: HostAddresses,
    ) -> Self {
        declared.dedup();
        // A link-local IPv4 address is a service of the host or of its provider.
        found.retain(|it| !it.is_loopback() && !matches!(it, IpAddr::V4(it) if it.is_link_local()));
        Self {
            declared,
            found,
            forwards,
            lacks_ip6tables,
        }
    }

    fn all(&self) -> impl Iterator<Item = &IpAddr> {
        let others = self.found.iter().filter(|it| !self.declared.contains(it));
        self.declared.iter().chain(others)
    }

    /// A fault's rules, for each family that has addresses.
    fn rules(
        &self,
        fault: &str,
        others: &[IpAddr],
        verdict: Verdict,
        foreign: &ForeignPorts,
    ) -> Chains {
        let mut chains = Vec::new();
        for family in IpVersion::BOTH {
            let mut addresses = others.to_vec();
            addresses.retain(|it| IpVersion::of(*it) == family && self.needs_rule(*it));
            if addresses.is_empty() {
                continue;
            }
            let rules = Rules {
                fault,
                family,
                addresses: &addresses,
                verdict,
                is_forwarding: self.forwards.contains(&family),
                foreign,
            };
            chains.push((family, rules.lines()));
        }
        chains
    }

    /// True if this host needs a rule for another host's address. A host without `ip6tables` only fails
    /// if the other has more than the link-local address that every card gets.
    fn needs_rule(&self, other: IpAddr) -> bool {
        match other {
            IpAddr::V4(_) => true,
            IpAddr::V6(other) if other.is_unicast_link_local() && self.lacks_ip6tables => false,
            IpAddr::V6(_) => self.all().any(IpAddr::is_ipv6),
        }
    }
}

/// The addresses that identify each host. One that several hosts have, such as that of Docker's bridge,
/// identifies none.
fn identify(surveys: &BTreeMap<String, Survey>) -> BTreeMap<String, Vec<IpAddr>> {
    let mut owners: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for address in surveys.values().flat_map(Survey::all) {
        *owners.entry(*address).or_default() += 1;
    }
    let own = |survey: &Survey| {
        let all = survey.all().copied();
        all.filter(|it| survey.declared.first() == Some(it) || owners[it] == 1)
            .collect()
    };
    let each = surveys.iter().map(|(host, it)| (host.clone(), own(it)));
    each.collect()
}

impl Network {
    pub(crate) async fn survey(control: &Control) -> Result<Self, ControlError> {
        let network = Self {
            surveys: Mutex::default(),
            ports: OnceCell::new(),
        };
        try_join_all(control.sessions().map(|it| network.survey_host(it))).await?;
        Ok(network)
    }

    /// Asks a host for its addresses. A system can take or move one at any time, as keepalived does.
    pub(crate) async fn survey_host(&self, session: &Session) -> Result<(), ControlError> {
        let host = session.host();
        let survey = Survey::new(
            vec![host.peer(), host.address],
            session.ask(SurveyAddresses).await?,
        );
        self.surveys.lock().insert(host.name.clone(), survey);
        Ok(())
    }

    /// The addresses that identify each host. The inventory's come first.
    pub(crate) fn addresses(&self) -> BTreeMap<String, Vec<IpAddr>> {
        identify(&self.surveys.lock())
    }

    /// Finds the ports of other programs, once. Until then, only SSH counts as one.
    pub(crate) async fn survey_ports(
        &self,
        agents: Vec<Agent<'_>>,
        daemons: &BTreeMap<String, Daemon>,
    ) -> Result<(), NemesisError> {
        let survey = || async {
            let mut asking = Vec::new();
            for agent in &agents {
                if let Some(daemon) = daemons.get(agent.session.name()) {
                    asking.push(agent.session.ask(SurveySockets {
                        pidfile: daemon.path(),
                    }));
                }
            }
            let replies = try_join_all(asking).await;
            replies.map(|replies| ForeignPorts::of(&replies))
        };
        self.ports.get_or_try_init(survey).await?;
        Ok(())
    }

    /// Drops a share of the packets that a host receives from some addresses.
    pub(crate) fn dropping(
        &self,
        agent: Agent<'_>,
        id: u64,
        from: &[IpAddr],
        share: f64,
    ) -> NetworkChange {
        NetworkChange::Drop(self.rules(agent, id, from, Verdict::Drop(share)))
    }

    /// Applies netem's arguments to the packets that a host sends to some addresses: with netem, or else with the packet engine.
    pub(crate) async fn shaping(
        &self,
        agent: Agent<'_>,
        id: u64,
        to: &[IpAddr],
        netem: &str,
        prefers_engine: bool,
    ) -> Result<NetworkChange, NemesisError> {
        let arguments = netem.to_owned();
        let devices = agent
            .session
            .ask(ShapingDevices { to: to.to_vec() })
            .await?;
        if devices.is_empty() || prefers_engine {
            match agent.check_support(Ability::QueuePackets).await {
                Ok(()) => {
                    let chains = self.rules(agent, id, to, Verdict::Queue);
                    return Ok(NetworkChange::Queue { arguments, chains });
                }
                Err(NemesisError::Unsupported { .. }) if !devices.is_empty() => {}
                Err(error) => return Err(error),
            }
        }

        Ok(NetworkChange::Netem {
            arguments,
            devices,
            to: to.to_vec(),
            chains: self.rules(agent, id, to, Verdict::Count),
        })
    }

    /// Checks that a host can shape its packets to the other hosts.
    pub(crate) async fn check_shaping(&self, agent: Agent<'_>) -> Result<(), NemesisError> {
        let host = agent.session.name();
        let others = self
            .addresses()
            .into_iter()
            .filter(|(other, _)| other != host);
        let to: Vec<IpAddr> = others.flat_map(|(_, all)| all).collect();
        self.shaping(agent, 0, &to, "", false).await.map(drop)
    }

    fn rules(&self, agent: Agent<'_>, id: u64, others: &[IpAddr], verdict: Verdict) -> Chains {
        let surveys = self.surveys.lock();
        let survey = &surveys[agent.session.name()];
        let only_ssh = ForeignPorts::of(&[]);
        let foreign = self.ports.get().unwrap_or(&only_ssh);
        survey.rules(&agent.fault(id), others, verdict, foreign)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(text: &str) -> Vec<IpAddr> {
        text.split(' ').map(|it| it.parse().unwrap()).collect()
    }

    fn survey(declared: &str, found: &str) -> Survey {
        let all = addresses(found).into_iter().collect();
        Survey::new(
            addresses(declared),
            HostAddresses {
                all,
                ..HostAddresses::default()
            },
        )
    }

    #[test]
    fn a_host_is_identified_by_the_addresses_that_no_other_has() {
        let first = "127.0.0.1 ::1 172.17.0.1 10.0.0.1 fd00::1 169.254.20.10";
        let surveys = BTreeMap::from([
            ("n1".to_owned(), survey("192.0.2.1", first)),
            ("n2".to_owned(), survey("10.0.0.2", "172.17.0.1 10.0.0.2")),
        ]);
        let identified = identify(&surveys);
        assert_eq!(identified["n1"], addresses("192.0.2.1 10.0.0.1 fd00::1"));
        assert_eq!(identified["n2"], addresses("10.0.0.2"));
    }

    #[test]
    fn ipv6_rules_are_only_left_out_where_they_cannot_matter() {
        let needs = |survey: &Survey, other: &str| survey.needs_rule(other.parse().unwrap());
        assert!(!needs(&survey("10.0.0.1", "::1"), "fd00::2"));
        let mut dual = survey("10.0.0.1", "fe80::1");
        assert!(needs(&dual, "fe80::2"));
        dual.lacks_ip6tables = true;
        assert!(!needs(&dual, "fe80::2") && needs(&dual, "fd00::2"));
    }
}
