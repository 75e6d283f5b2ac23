//! Takes the snapshots on which the planner decides.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_control::cluster::Host;
use ordeal_system::Observation;

use super::evidence::HostEvidence;
use crate::Operator;
use crate::identity::Standing;
use crate::identity::clusters::Origin;
use crate::plan::{Abilities, Commit, HostState, Presence, Snapshot};
use crate::raft_node::survivors::Survivors;
use crate::raft_node::{Installation, Membership, statuses};

/// How long a node that responds may take to become ready, before it counts as cut off.
const READY_GRACE: Duration = Duration::from_secs(3);

/// How long a majority may take to elect a leader.
const ELECTION_GRACE: Duration = Duration::from_secs(8);

/// Each member connects to each other one, so the links of a larger cluster are not tested.
const PROBED_MEMBERS_MAX: usize = 15;

impl Operator<'_> {
    /// The state of the cluster now.
    pub async fn snapshot(&self) -> Snapshot {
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

    /// The state on which a change is judged: any election has ended, and a commit has shown which members work.
    pub async fn settled_snapshot(&self) -> Snapshot {
        Box::pin(Self::settled(async || self.proven_snapshot().await)).await
    }

    /// Takes snapshots until an election has ended.
    pub(crate) async fn settled(take: impl AsyncFn() -> Snapshot) -> Snapshot {
        let start = Instant::now();
        loop {
            let seen = take().await;
            if !seen.has_quorum() || seen.is_confirmed() || start.elapsed() > ELECTION_GRACE {
                return seen;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Adds the logs on the disks to a snapshot without a quorum, each read for at most `limit`.
    pub(crate) async fn read_disks(&self, seen: &mut Snapshot, limit: Duration) {
        if !seen.has_quorum() && Installation::planned(&self.system).is_ok() {
            let nodes = seen.nodes(|_, host| {
                (host.has_data || !host.presence.has_ssh()) && !host.is_known_foreign()
            });
            seen.disks = Some(Survivors::read(self, &self.hosts(&nodes), limit).await);
        }
    }

    /// Advice for an unhealthy cluster.
    pub async fn advice(&self, seen: &Snapshot) -> Vec<String> {
        let mut seen = seen.clone();
        if seen.way_without_loss().is_none() {
            // A status must not wait long for a large disk.
            self.read_disks(&mut seen, Duration::from_secs(10)).await;
        }
        let mut advice = seen.advice();
        if seen
            .members
            .as_ref()
            .is_some_and(|members| members.changing)
        {
            advice.extend(self.pending_change().await.map(|change| {
                format!(
                    "a change of members has reached {} of {} groups, and goes on by itself",
                    change.groups_done, change.groups
                )
            }));
        }
        advice
    }

    /// The change that `ordeal-node` is carrying through its groups, according to the node that knows most.
    pub(crate) async fn pending_change(&self) -> Option<Membership> {
        if !self.is_raft_node {
            return None;
        }
        let own = self
            .system
            .nodes
            .iter()
            .filter(|node| !self.site.is_foreign(&node.name));
        let answers = statuses(&self.system, own)
            .await
            .into_iter()
            .map(|(_, status)| status);
        let latest = answers.max_by_key(|status| status.group(0).map(|group| group.applied))?;
        latest.membership.filter(|change| change.target.is_some())
    }

    async fn look(&self) -> Snapshot {
        let all = &self.cluster.hosts;
        let seen = self.observe().await;
        let is_active = |host: &Host| {
            let mut members = seen.configuration.iter();
            members.any(|now| now.contains(&host.name) && now.reachable.contains(&host.name))
        };
        let mut peers: Vec<_> = all
            .iter()
            .filter(|it| is_active(it))
            .map(|it| (it, it.peer()))
            .collect();
        if peers.len() > PROBED_MEMBERS_MAX {
            peers.clear();
        }
        let asking = all.iter().map(async |host| {
            let mut targets = if is_active(host) {
                peers.clone()
            } else {
                Vec::new()
            };
            targets.extend(self.vacated_address(host).map(|address| (host, address)));
            let alarms = async {
                let node = is_active(host).then(|| self.node(host))?;
                self.probes.alarms(node).await?.ok()
            };
            let (mut evidence, alarms) = tokio::join!(self.evidence(host, &targets), alarms);
            let mut state = self.host_state(host, &evidence, &seen).await;
            state.has_checked_alarms = alarms.is_some();
            let alarms = alarms
                .filter(|all| !all.is_empty())
                .map(|all| all.join(", "));
            let is_deleted = state.responds && self.writes_to_deleted_files(host, &evidence, &seen);
            let deleted = is_deleted.then(|| "its files were deleted while it runs".to_owned());
            evidence.unwritable = evidence.unwritable.or(alarms).or(deleted);
            (host, state, evidence)
        });
        let (mut hosts, unready) = tokio::join!(join_all(asking), self.unready_voters(&seen));
        // A port that not even its own host reaches says nothing about the links.
        peers.retain(|(_, address)| hosts.iter().any(|it| it.2.reaches(*address) == Some(true)));
        let mut members = seen.configuration.clone();
        if let Some(now) = &mut members {
            now.unready = unready;
            // A voter that has only now heard from its peers may have learned that it lost its data.
            let informed = &(&seen.uninformed & &now.voters) - &now.unready;
            if !informed.is_empty() && now.has_quorum() {
                let later = Box::pin(self.observe())
                    .await
                    .configuration
                    .unwrap_or_default();
                now.wiped.extend(&informed & &later.wiped);
                now.unready.extend(&informed - &later.reachable);
            }
            now.never_leading
                .clone_from(&self.site.never_leading.borrow());
            now.reachable.clear();
            for (host, state, evidence) in &mut hosts {
                let name = || host.name.clone();
                now.reachable
                    .extend((state.responds && !state.is_foreign).then(name));
                let unwritable = evidence
                    .unwritable
                    .take()
                    .filter(|_| now.contains(&host.name));
                now.unwritable.extend(unwritable.map(|why| (name(), why)));
                if evidence.reached.is_some()
                    && peers.iter().any(|(peer, _)| peer.name == host.name)
                {
                    state.has_checked_links = true;
                    let others = peers.iter().filter(|(peer, _)| peer.name != host.name);
                    let cut =
                        others.filter(|(_, address)| evidence.reaches(*address) == Some(false));
                    now.cut_links
                        .extend(cut.map(|(peer, _)| (name(), peer.name.clone())));
                }
            }
        }
        Snapshot {
            system: Abilities {
                founds_once: self.founds_once(),
                accepts_tests: self.site.accepts_tests(),
                ..Abilities::of(&self.system)
            },
            hosts: hosts
                .iter()
                .map(|(host, state, _)| (host.name.clone(), *state))
                .collect(),
            members,
            other_groups: seen.other_groups,
            leader: seen.leader,
            lags: seen.lags,
            commit: Commit::Unproven,
            disks: None,
        }
    }

    /// The old peer address of a node that seems to have moved, unless another listed host has it now. If a node
    /// still answers there, this one is a clone.
    fn vacated_address(&self, host: &Host) -> Option<IpAddr> {
        let identity = self.site.identity(&host.name);
        let [_, old] = identity.entry.addresses.filter(|_| identity.has_moved())?;
        self.cluster
            .hosts
            .iter()
            .all(|other| other.peer() != old)
            .then_some(old)
    }

    /// True if the cluster knows another member by a host's present address.
    fn is_address_taken(&self, host: &Host) -> bool {
        let identities = self.site.identities.borrow();
        let mut others = identities
            .iter()
            .filter(|it| it.host != host.name && it.entry.is_member);
        others.any(|other| {
            other
                .entry
                .addresses
                .is_some_and(|[_, peer]| peer == host.peer())
        })
    }

    async fn host_state(
        &self,
        host: &Host,
        evidence: &HostEvidence,
        seen: &Observation,
    ) -> HostState {
        let HostEvidence {
            presence, has_data, ..
        } = *evidence;
        let is_clone = self
            .vacated_address(host)
            .is_some_and(|old| evidence.reaches(old) == Some(true));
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
        // A node that is ready has a leader, and so a cluster of its own.
        let was_removed = identity.standing == Standing::Deployed
            && !identity.entry.is_member
            && now.is_some_and(|now| now.foreign_nodes.contains(name) && !now.contains(name))
            && !self.probes.is_ready(node).await;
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
                || is_clone
                // Another command has deployed it meanwhile, with an id that this one does not know.
                || identity.standing == Standing::Blank && presence.is_deployed()
                || now.is_some_and(|now| now.foreign_nodes.contains(name)),
            origin: if is_clone {
                Origin::Clone
            } else if was_removed {
                Origin::Removed
            } else {
                self.site.origins.get(name).copied().unwrap_or_default()
            },
            has_moved: identity.has_moved() && !is_clone,
            is_address_taken: self.is_address_taken(host),
            was_wiped: self.site.record.borrow().is_wiped,
            is_auxiliary: !node.roles.is_empty() && !has_member_roles,
            may_be_member: identity.entry.is_member,
            is_unrecorded: self.site.unrecorded.contains(name),
            pending: identity.entry.pending,
            ..HostState::default()
        }
    }

    /// Such a voter still acknowledges writes, and forgets all of them when it stops. A system file
    /// without `health` does not promise that voters have files.
    fn writes_to_deleted_files(
        &self,
        host: &Host,
        evidence: &HostEvidence,
        seen: &Observation,
    ) -> bool {
        let (system, name) = (&self.system.definition, &host.name);
        let votes = seen
            .configuration
            .iter()
            .any(|now| now.voters.contains(name) && !now.wiped.contains(name));
        let needs_files = votes && system.health.is_some() && !system.data.is_empty();
        needs_files && evidence.presence == Presence::Running && !evidence.has_data
    }

    /// The voters that answer this machine, but cannot serve clients.
    async fn unready_voters(&self, seen: &Observation) -> BTreeSet<String> {
        match &seen.configuration {
            Some(now) if now.has_quorum() => {
                self.unready(&(&(&now.voters & &now.reachable) - &now.wiped))
                    .await
            }
            // Without a quorum, no node is ready.
            _ => BTreeSet::new(),
        }
    }

    /// The nodes among `names` that are not ready for clients.
    pub async fn unready(&self, names: &BTreeSet<String>) -> BTreeSet<String> {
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
