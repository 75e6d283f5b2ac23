//! Faults of the packets between hosts.
//!
//! A fault covers every address of a host, because the system may use any of them. Its [`rules`] count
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
use ordeal_control::Control;
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::Daemon;
use ordeal_system::injector;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::NemesisError;
use crate::agent::{Agent, Exclusive, Family, Reply};
use ports::ForeignPorts;
pub(crate) use ports::daemon_listens;
use rules::{Rules, Verdict};
pub use trials::NetworkTrials;

/// The network as the hosts have reported it before the first fault.
#[derive(Debug)]
pub(crate) struct Network {
    /// The addresses that identify each host. The inventory's come first.
    pub(crate) addresses: BTreeMap<String, Vec<IpAddr>>,
    surveys: BTreeMap<String, Survey>,
    ports: OnceCell<ForeignPorts>,
    kind: Kind,
    /// The hosts on which the packet engine is ready.
    engines: Mutex<BTreeSet<String>>,
}

/// The network of one host.
#[derive(Debug, Default)]
struct Survey {
    /// The addresses in the inventory, which NAT can hide from the host. The one for peers comes first.
    declared: Vec<IpAddr>,
    found: BTreeSet<IpAddr>,
    forwards: Vec<Family>,
    lacks_ip6tables: bool,
}

impl Survey {
    fn new(mut declared: Vec<IpAddr>, replies: Vec<Reply>) -> Self {
        declared.dedup();
        let mut survey = Self {
            declared,
            ..Self::default()
        };
        for reply in replies {
            match reply {
                // A link-local IPv4 address is a service of the host or of its provider.
                Reply::Address(IpAddr::V4(address)) if address.is_link_local() => {}
                Reply::Address(address) if !address.is_loopback() => {
                    survey.found.insert(address);
                }
                Reply::Forwards(family) => survey.forwards.push(family),
                Reply::NoIp6tables => survey.lacks_ip6tables = true,
                _ => {}
            }
        }
        survey
    }

    fn all(&self) -> impl Iterator<Item = &IpAddr> {
        let others = self.found.iter().filter(|it| !self.declared.contains(it));
        self.declared.iter().chain(others)
    }

    /// The agent's arguments for a fault's rules: each family that has addresses, followed by its lines.
    fn rules(
        &self,
        fault: &str,
        others: &[IpAddr],
        verdict: Verdict,
        foreign: &ForeignPorts,
    ) -> Vec<String> {
        let mut arguments = Vec::new();
        for family in [Family::V4, Family::V6] {
            let mut addresses = others.to_vec();
            addresses.retain(|it| Family::of(*it) == family && self.needs_rule(*it));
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
            arguments.extend([family.to_string(), rules.lines().join("\n")]);
        }
        arguments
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
    /// `replies` has those of each session, in order.
    pub(crate) fn new(control: &Control, replies: Vec<Vec<Reply>>) -> Self {
        let surveys = control.sessions().zip(replies).map(|(session, replies)| {
            let host = session.host();
            (
                host.name.clone(),
                Survey::new(vec![host.peer(), host.address], replies),
            )
        });
        let surveys = surveys.collect();
        Self {
            addresses: identify(&surveys),
            surveys,
            ports: OnceCell::new(),
            kind: control.kind(),
            engines: Mutex::default(),
        }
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
                    asking.push(async move { agent.ask(&["sockets", &daemon.pidfile]).await });
                }
            }
            let replies = try_join_all(asking).await;
            replies.map(|replies| ForeignPorts::of(&replies))
        };
        self.ports.get_or_try_init(survey).await.map(drop)
    }

    /// A reset may have lost the packet engine's program.
    pub(crate) fn forget_engine(&self, host: &str) {
        self.engines.lock().remove(host);
    }

    /// Drops a share of the packets that a host receives from some addresses.
    pub(crate) async fn drop_packets(
        &self,
        agent: Agent<'_>,
        id: u64,
        from: &[IpAddr],
        share: f64,
    ) -> Result<(), NemesisError> {
        let rules = self.rules(agent, id, from, Verdict::Drop(share));
        agent.install("drop", id, &rules, None).await.map(drop)
    }

    /// Applies netem's arguments to the packets that a host sends to some addresses.
    pub(crate) async fn shape_packets(
        &self,
        agent: Agent<'_>,
        id: u64,
        to: &[IpAddr],
        netem: &str,
    ) -> Result<(), NemesisError> {
        let mut arguments = vec![netem.to_owned()];
        let (verb, verdict) = match self.prepare_shaping(agent, to).await? {
            Some(devices) => {
                let addresses: Vec<String> = to.iter().map(ToString::to_string).collect();
                arguments.extend([devices.join(" "), addresses.join(" ")]);
                ("netem", Verdict::Count)
            }
            None => ("queue", Verdict::Queue),
        };
        arguments.extend(self.rules(agent, id, to, verdict));
        let installing = agent.install(verb, id, &arguments, Some(Exclusive::Shaping));
        installing.await.map(drop)
    }

    /// Checks that a host can shape its packets to the other hosts.
    pub(crate) async fn check_shaping(&self, agent: Agent<'_>) -> Result<(), NemesisError> {
        let host = agent.session.name();
        let others = self.addresses.iter().filter(|(other, _)| *other != host);
        let to: Vec<IpAddr> = others.flat_map(|(_, all)| all).copied().collect();
        self.prepare_shaping(agent, &to).await.map(drop)
    }

    /// Returns the devices for netem, or else prepares the packet engine. Netem would replace the queue of
    /// a device, so it is only used where that queue is the kernel's default.
    async fn prepare_shaping(
        &self,
        agent: Agent<'_>,
        to: &[IpAddr],
    ) -> Result<Option<Vec<String>>, NemesisError> {
        let host = agent.session.name();
        let addresses: Vec<String> = to.iter().map(ToString::to_string).collect();
        let mut command = vec!["devices"];
        command.extend(addresses.iter().map(String::as_str));
        let replies = agent.ask(&command).await?.into_iter();
        let plain = replies.map(|reply| match reply {
            Reply::Device { name, is_plain } => is_plain.then_some(name),
            _ => None,
        });
        let plain: Option<Vec<String>> = plain.collect();
        if let Some(devices) = plain.filter(|devices| !devices.is_empty()) {
            return Ok(Some(devices));
        }
        if !self.engines.lock().contains(host) {
            agent.check_support("queue").await?;
            let uploaded = injector::upload(agent.session, self.kind).await;
            uploaded.map_err(|error| NemesisError::Unsupported {
                host: host.to_owned(),
                reason: format!("netem cannot be used (try `modprobe sch_netem`), and {error:#}"),
            })?;
            self.engines.lock().insert(host.to_owned());
        }
        Ok(None)
    }

    fn rules(&self, agent: Agent<'_>, id: u64, others: &[IpAddr], verdict: Verdict) -> Vec<String> {
        let survey = &self.surveys[agent.session.name()];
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
        let found = addresses(found).into_iter().map(Reply::Address);
        Survey::new(addresses(declared), found.collect())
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
