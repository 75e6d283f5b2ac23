//! Asks a host for the state of its node: the daemon, the disk, and the links to its peers.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ordeal_control::Call;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::{self, Daemon};

use crate::operator::Operator;
use crate::operator::identity::Standing;
use crate::operator::plan::Presence;

const SCRIPT: &str = include_str!("evidence.sh");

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
    fn parse(output: &str) -> Self {
        let facts = output
            .lines()
            .map(|line| line.split_once(' ').unwrap_or((line, "")));
        let values =
            |kind: &'static str| facts.clone().filter(move |it| it.0 == kind).map(|it| it.1);
        let has = |kind| values(kind).next().is_some();
        let states = [
            ("running", Presence::Running),
            ("paused", Presence::Paused),
            ("deployed", Presence::Stopped),
        ];
        let state = states.into_iter().find(|(kind, _)| has(kind));
        let describe = |kind| Some(format!("the disk of {} is {kind}", values(kind).next()?));
        let reached = values("open").filter_map(|to| to.split_once('/')?.0.parse().ok());
        Self {
            presence: state.map_or(Presence::Absent, |(_, presence)| presence),
            has_data: has("data"),
            unwritable: describe("read-only").or_else(|| describe("full")),
            reached: has("probed").then(|| reached.collect()),
        }
    }

    pub(super) fn reaches(&self, address: IpAddr) -> Option<bool> {
        Some(self.reached.as_ref()?.contains(&address))
    }
}

impl Operator<'_> {
    /// The state of a host's daemon, and whether it has data.
    pub(crate) async fn presence(&self, host: &Host) -> (Presence, bool) {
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
                .map(move |port| format!("{address}/{port}"))
        });
        let ports = ports.collect::<Vec<_>>().join(" ");
        let system = &self.system.definition;
        let pidfile = Daemon::pidfile_of(&system.name);
        let arguments = [&pidfile, &system.name, &ports]
            .into_iter()
            .chain(&system.data);
        match session
            .run_with(Call::script(SCRIPT, arguments).stdin(daemon::SCRIPT))
            .await
        {
            Ok(output) => HostEvidence::parse(&output.stdout),
            Err(_) => without_ssh(Presence::Unreachable),
        }
    }
}
