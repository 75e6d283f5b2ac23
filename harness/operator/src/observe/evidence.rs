//! Asks a host for the state of its node: the daemon, the disk, and the links to its peers.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use ordeal_agent::requests::facts::ExamineNode;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::State;

use crate::Operator;
use crate::identity::Standing;
use crate::plan::Presence;

#[derive(Debug, Default)]
pub(super) struct HostEvidence {
    pub(super) presence: Presence,
    pub(super) has_data: bool,
    /// The reason why the node cannot write to its disk.
    pub(super) unwritable: Option<String>,
    /// The addresses at which it reaches a port for peers. None if that was not tested.
    pub(super) reached: Option<BTreeSet<IpAddr>>,
}

impl HostEvidence {
    pub(super) fn reaches(&self, address: IpAddr) -> Option<bool> {
        Some(self.reached.as_ref()?.contains(&address))
    }
}

impl Operator<'_> {
    /// The state of a host's daemon, and whether it has data.
    pub async fn presence(&self, host: &Host) -> (Presence, bool) {
        let evidence = self.evidence(host, &[]).await;
        (evidence.presence, evidence.has_data)
    }

    /// `peers` are the nodes to connect to, each at an address.
    pub(super) async fn evidence(&self, host: &Host, peers: &[(&Host, IpAddr)]) -> HostEvidence {
        let without_ssh = |presence| HostEvidence {
            presence,
            ..HostEvidence::default()
        };
        let session = match (self.site.identity(&host.name).standing, self.session(host)) {
            (Standing::Unlisted, _) => return without_ssh(Presence::Unlisted),
            (Standing::Unreachable, _) | (_, Err(_)) => return without_ssh(Presence::Unreachable),
            (_, Ok(session)) => session,
        };
        let ports = peers.iter().flat_map(|(peer, address)| {
            let ports = self
                .system
                .message_ports(self.node(peer))
                .unwrap_or_default();
            ports
                .into_iter()
                .map(move |port| SocketAddr::new(*address, port))
        });
        let (system, peers) = (&self.system.definition, ports.collect::<Vec<_>>());
        let has_peers = !peers.is_empty();
        let Ok(found) = session
            .ask(ExamineNode {
                system: system.name.clone(),
                data: system.data.clone(),
                peers,
            })
            .await
        else {
            return without_ssh(Presence::Unreachable);
        };
        HostEvidence {
            presence: match found.state {
                Some(State::Running(_)) => Presence::Running,
                Some(State::Paused(_)) => Presence::Paused,
                Some(State::Stopped | State::Ended) => Presence::Stopped,
                None => Presence::Absent,
            },
            has_data: found.has_data,
            unwritable: found.unwritable,
            reached: has_peers.then_some(found.reached),
        }
    }
}
