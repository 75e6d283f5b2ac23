//! Takes the snapshots on which the planner decides.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_control::Call;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::{self, Daemon};
use ordeal_system::Observation;

use crate::operator::Operator;
use crate::operator::identity::Standing;
use crate::operator::plan::{Abilities, HostState, Presence, Snapshot};
use crate::operator::raft_node::Installation;
use crate::operator::survivors::Survivors;

/// How long a node that responds may take to become ready, before it counts as cut off.
const READY_GRACE: Duration = Duration::from_secs(3);

/// How long a majority may take to elect a leader.
const ELECTION_GRACE: Duration = Duration::from_secs(8);

/// Prints the state of the daemon `$2` with the pidfile `$1`, with the script on stdin. Then prints `deployed`
/// if it has a command, and `data` unless all further arguments are known to be empty folders.
const STATE: &str = "sh -s status \"$1\" || exit
for file in \"$1.start\" \"/var/lib/ordeal/daemons/$2.start\" \"/var/lib/ordeal/daemons/$2\"@*.start; do
    [ ! -s \"$file\" ] || echo deployed
done
shift 2
for folder; do
    [ ! -e \"$folder\" ] || [ -z \"$(ls -A -I lost+found -- \"$folder\" 2>&1)\" ] || echo data
done";

impl Operator<'_> {
    /// The state of the cluster now.
    pub(crate) async fn snapshot(&self) -> Snapshot {
        let seen = self.look().await;
        // A daemon that starts or ends between two questions looks like somebody else's.
        if seen
            .hosts
            .values()
            .any(|host| host.presence == Presence::Unmanaged)
        {
            return self.look().await;
        }
        seen
    }

    /// Like [`snapshot`](Self::snapshot), but waits for the end of an election.
    pub(crate) async fn settled_snapshot(&self) -> Snapshot {
        let start = Instant::now();
        loop {
            let seen = self.snapshot().await;
            if !seen.has_quorum() || seen.is_confirmed() || start.elapsed() > ELECTION_GRACE {
                return seen;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Adds the logs on the disks to a snapshot without a quorum, each read for at most `limit`.
    pub(crate) async fn read_disks(&self, seen: &mut Snapshot, limit: Duration) {
        if !seen.has_quorum() && Installation::planned(&self.system).is_ok() {
            let nodes = seen.nodes(|_, host| host.has_data || !host.presence.has_ssh());
            seen.disks = Some(Survivors::read(self, &self.hosts(&nodes), limit).await);
        }
    }

    /// Advice for an unhealthy cluster.
    pub(crate) async fn advice(&self, seen: &Snapshot) -> Vec<String> {
        let mut seen = seen.clone();
        if seen.way_without_loss().is_none() {
            // A status must not wait long for a large disk.
            self.read_disks(&mut seen, Duration::from_secs(10)).await;
        }
        seen.advice()
    }

    async fn look(&self) -> Snapshot {
        let all = &self.cluster.hosts;
        let (daemons, seen) = tokio::join!(
            join_all(all.iter().map(|host| self.presence(host))),
            self.examine()
        );
        let states = all.iter().zip(daemons).map(async |(host, daemon)| {
            (
                host.name.clone(),
                self.host_state(host, daemon, &seen).await,
            )
        });
        let hosts = join_all(states).await;
        let mut members = seen.configuration;
        if let Some(now) = &mut members {
            let working = hosts.iter().filter(|(_, it)| it.responds && !it.is_foreign);
            now.reachable = working.map(|(name, _)| name.clone()).collect();
        }
        Snapshot {
            system: Abilities::of(&self.system),
            hosts: hosts.into_iter().collect(),
            members,
            other_groups: seen.other_groups,
            leader: seen.leader,
            lags: seen.lags,
            disks: None,
        }
    }

    /// The state of a host's daemon, and whether it has data.
    pub(crate) async fn presence(&self, host: &Host) -> (Presence, bool) {
        let session = match (self.site.identity(&host.name).standing, self.session(host)) {
            (Standing::Unlisted, _) => return (Presence::Unlisted, false),
            (Standing::Unreachable, _) | (_, Err(_)) => return (Presence::Unreachable, false),
            (_, Ok(session)) => session,
        };
        let system = &self.system.definition;
        let pidfile = Daemon::pidfile_of(&system.name);
        let call = Call::script(
            STATE,
            [&pidfile, &system.name].into_iter().chain(&system.data),
        );
        let Ok(output) = session.run_with(call.stdin(daemon::SCRIPT)).await else {
            return (Presence::Unreachable, false);
        };
        let has = |word| output.stdout.split_whitespace().any(|it| it == word);
        let states = [
            ("running", Presence::Running),
            ("paused", Presence::Paused),
            ("deployed", Presence::Stopped),
        ];
        let state = states.into_iter().find(|(word, _)| has(*word));
        (state.map_or(Presence::Absent, |(_, it)| it), has("data"))
    }

    async fn host_state(
        &self,
        host: &Host,
        (presence, has_data): (Presence, bool),
        seen: &Observation,
    ) -> HostState {
        let (name, node, now) = (&host.name, self.node(host), seen.configuration.as_ref());
        let is_down = matches!(presence, Presence::Absent | Presence::Stopped);
        let responds = if seen.responding.contains(name) {
            true
        } else if now.is_some_and(|now| now.learners.contains(name))
            && self.system.starts_when_added()
        {
            // The learners of etcd do not list the members.
            self.probes
                .gauges(node)
                .await
                .is_ok_and(|it| !it.is_empty())
        } else {
            let is_asked = is_down && self.members.is_none() && node.roles.is_empty();
            is_asked && !self.probes.is_probed_by_command(None) && self.probes.is_ready(node).await
        };
        let identity = self.site.identity(name);
        let has_member_roles = now.is_none_or(|now| {
            self.system
                .nodes
                .iter()
                .any(|it| it.roles == node.roles && now.contains(&it.name))
        });
        HostState {
            id: host.id,
            presence: if responds && is_down {
                Presence::Unmanaged
            } else {
                presence
            },
            has_data,
            responds: responds && presence != Presence::Paused,
            is_foreign: identity.standing == Standing::Foreign && (has_data || presence.is_up())
                // Another command has deployed it meanwhile, with an id that this one does not know.
                || identity.standing == Standing::Blank && presence.is_deployed()
                || now.is_some_and(|now| now.foreign_nodes.contains(name)),
            has_moved: identity.has_moved(),
            is_auxiliary: !node.roles.is_empty() && !has_member_roles,
            may_be_member: identity.entry.is_member,
            pending: identity.entry.pending,
        }
    }

    /// Asks the nodes for their members, and finds the voters that answer this machine but cannot serve
    /// clients. A partition between the nodes is invisible otherwise.
    async fn examine(&self) -> Observation {
        let mut seen = self.observe().await;
        // Without a quorum, no node is ready.
        if let Some(now) = seen.configuration.as_mut().filter(|now| now.has_quorum()) {
            let voters = &(&now.voters & &now.reachable) - &now.wiped;
            now.unready = self.unready(&voters).await;
        }
        seen
    }

    /// The nodes among `names` that are not ready for clients.
    pub(crate) async fn unready(&self, names: &BTreeSet<String>) -> BTreeSet<String> {
        let nodes = self
            .system
            .nodes
            .iter()
            .filter(|node| names.contains(&node.name));
        let checks = nodes.map(async |node| {
            match tokio::time::timeout(READY_GRACE, self.probes.wait_ready(node)).await {
                Ok(Ok(())) => None,
                _ => Some(node.name.clone()),
            }
        });
        join_all(checks).await.into_iter().flatten().collect()
    }
}
