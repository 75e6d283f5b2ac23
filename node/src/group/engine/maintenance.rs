//! Periodic work of the engine: leadership balance, departed members, adaptive timeouts, the disk,
//! and the node's status.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft::{NodeId, Priority};

use super::Engine;
use crate::config::Member;
use crate::group::status::{GroupStatus, NodeStatus, RefusedPeer};
use crate::group::timeouts::Ticks;
use crate::group::{GroupId, GroupMembers, MembersSummary, PendingChange};
use crate::storage::Append;

/// Checks after which a node that is a member of no group is forgotten.
const NON_MEMBER_CHECKS: u32 = 5;
/// Maximum number of groups whose leadership is moved at a time.
const REBALANCE_MAX: usize = 32;

impl Engine {
    /// Forgets the addresses of nodes that have been members of no group for a while. Until then
    /// they may still have to learn that they were removed, or to get responses.
    pub(super) fn forget_non_members(&mut self) {
        let configurations = || {
            self.replicas
                .iter()
                .map(|replica| replica.raft.configuration())
        };
        if configurations().all(|configuration| configuration.voters.is_empty()) {
            return;
        }
        let mut non_members = self.addresses.all();
        non_members.retain(|id, _| !configurations().any(|members| members.is_member(*id)));
        self.non_members
            .retain(|id, _| non_members.contains_key(id));
        for id in non_members.into_keys() {
            *self.non_members.entry(id).or_default() += 1;
        }
        let expired = |id: &NodeId| self.non_members.get(id) >= Some(&NON_MEMBER_CHECKS);
        if self.non_members.keys().any(expired) {
            self.addresses.retain(|id| !expired(&id));
            self.transport.set_peers(&self.addresses.peers());
        }
    }

    /// Lets a node that had lost its disk vote again in a group, once it has applied the entry that
    /// readmits it: by then it also has every entry that was committed before.
    pub(super) fn restore_vote(&mut self, group: GroupId) {
        let replica = &mut self.replicas[group as usize];
        let registered = || replica.shared.state.read().incarnation(self.config.id);
        if replica.wiped && registered() == Some(self.identity.incarnation) {
            tracing::info!(parent: &replica.span(), "readmitted: this node votes again");
            replica.wiped = false;
            replica.raft.readmit();
            let append = Append {
                wiped: Some(false),
                ..Append::default()
            };
            self.wal.append(group, append, || {});
        }
    }

    /// Moves leadership of some groups to the connected voter with the highest priority and, among
    /// those, the fewest groups. A node with priority `never` keeps the groups that it was asked to
    /// lead. Nothing moves while the groups have different voters: no balance may exist then.
    pub(super) fn rebalance(&mut self) {
        let (own, own_priority) = (self.config.id, self.config.priority);
        if !self.has_settled_voters() {
            return;
        }
        let mut led: BTreeMap<NodeId, usize> = BTreeMap::new();
        for replica in &self.replicas {
            for voter in &replica.raft.configuration().voters {
                led.entry(*voter).or_default();
            }
            if let Some(leader) = replica.leader {
                *led.entry(leader).or_default() += 1;
            }
        }
        led.retain(|id, _| *id == own || self.transport.is_connected(*id));
        let own_count = led.get(&own).copied().unwrap_or(0);
        let priority_of = |id| {
            if id == own {
                own_priority
            } else {
                self.transport.priority(id)
            }
        };
        let candidates = led
            .into_iter()
            .map(|(id, count)| (priority_of(id), count, id));
        let Some((priority, count, target)) = candidates.min() else {
            return;
        };
        if priority == Priority::Never {
            return;
        }
        let moves = if priority < own_priority {
            own_count
        } else {
            own_count.saturating_sub(count) / 2
        };
        // The first group goes last. Its leader counts as the cluster's, so an operator may just have brought it here, and wait to see it.
        let led_here = self.replicas.iter().filter(|replica| replica.leads);
        let movable = led_here
            .filter(|replica| own_priority != Priority::Never || replica.raft.is_stand_in());
        let groups = movable.map(|replica| replica.id).rev();
        for group in groups
            .take(moves.min(REBALANCE_MAX))
            .collect::<Vec<GroupId>>()
        {
            let replica = self.touch(group);
            let status = replica.raft.status();
            let up_to_date =
                |peer: &raft::PeerStatus| peer.id == target && peer.active && peer.lag == 0;
            if status.progress.iter().any(up_to_date) {
                tracing::debug!(parent: &replica.span(), to = target, "rebalancing");
                let _ = replica.raft.transfer_leadership(target);
            }
        }
    }

    /// With `--timeouts auto`: sets the timeouts again if round trips have become longer or
    /// shorter.
    pub(super) fn adapt_timeouts(&mut self) {
        let Some((round_trips, current)) = &mut self.round_trips else {
            return;
        };
        let slowest = *round_trips.borrow();
        let ticks = Ticks::for_round_trip(slowest, &self.config.times);
        if std::mem::replace(current, ticks) == ticks {
            return;
        }
        tracing::info!(
            round_trip_ms = slowest.as_millis() as u64,
            heartbeat_ticks = ticks.heartbeat,
            election_ticks = ticks.election_min,
            "timeouts adapted to the slowest peer"
        );
        self.for_each_raft(|raft| {
            raft.set_ticks(ticks.heartbeat, ticks.election_min, ticks.election_max)
                .expect("never below the configured ticks");
        });
    }

    /// Transfers leadership away if a write has been in progress for an election timeout:
    /// heartbeats alone do not make a useful leader.
    pub(super) fn check_disk_stall(&mut self) {
        let stalled = self.wal.is_stalled(self.election_timeout());
        if stalled && !self.disk_stalled && self.replicas.iter().any(|replica| replica.leads) {
            tracing::warn!("the disk does not respond: handing leadership over");
            self.transfer_all();
        }
        self.disk_stalled = stalled;
    }

    /// Measures the size of the data directory in the background.
    pub(super) fn measure_disk_usage(&self) {
        let (data, bytes) = (self.config.data.clone(), Arc::clone(&self.disk_bytes));
        tokio::task::spawn_blocking(move || bytes.store(directory_len(&data), Ordering::Relaxed));
    }

    /// Transfers leadership because the node is stopping. Groups that no other voter can lead are
    /// given up.
    pub(super) fn give_up_leadership(&mut self) {
        for group in self.transfer_all() {
            self.replicas[group as usize].leads = false;
        }
    }

    /// Starts to transfer leadership of each group that this node leads to the active voter with
    /// the highest priority and the longest log. Returns the groups that have no such voter.
    fn transfer_all(&mut self) -> Vec<GroupId> {
        let own = self.config.id;
        let mut without_candidate = Vec::new();
        for group in 0..self.replicas.len() as GroupId {
            if !self.replicas[group as usize].raft.is_leader() {
                continue;
            }
            let transport = Arc::clone(&self.transport);
            let replica = self.touch(group);
            let status = replica.raft.status();
            let successor = status
                .progress
                .iter()
                .filter(|peer| peer.active && peer.id != own)
                .filter(|peer| status.configuration.voters.contains(&peer.id))
                .map(|peer| (transport.priority(peer.id), Reverse(peer.matched), peer.id))
                .filter(|(priority, ..)| *priority != Priority::Never)
                .min();
            if let Some((.., successor)) = successor {
                tracing::info!(parent: &replica.span(), to = successor, "handing leadership over");
                let _ = replica.raft.transfer_leadership(successor);
            } else {
                without_candidate.push(group);
            }
        }
        without_candidate
    }

    fn members_summary(&self) -> MembersSummary {
        let groups: Vec<GroupMembers> = self.replicas.iter().map(GroupMembers::of).collect();
        MembersSummary::of(&groups, self.pending_change().as_ref())
    }

    fn pending_change(&self) -> Option<PendingChange> {
        PendingChange::stored_in(&self.replicas[0].shared.state.read())
    }

    /// True if all groups have the same voters, and no change is on its way through them.
    fn has_settled_voters(&self) -> bool {
        let first = &self.replicas[0].raft.configuration().voters;
        let mut configurations = self
            .replicas
            .iter()
            .map(|replica| replica.raft.configuration());
        configurations.all(|members| !members.is_joint() && members.voters == *first)
            && self.pending_change().is_none()
    }

    pub(super) fn status(&self) -> NodeStatus {
        let groups: Vec<GroupStatus> = self.replicas.iter().map(GroupStatus::of).collect();
        let members = self.addresses.all().into_iter();
        let members = members.map(|(id, addresses)| Member { id, addresses });
        let first = &groups[0];
        let refused = self.transport.refused().into_iter();
        let refused = refused.map(|(id, lineage)| RefusedPeer {
            id,
            lineage: lineage.to_string(),
        });
        NodeStatus {
            id: self.config.id,
            cluster: self.config.cluster.clone(),
            lineage: self.identity.lineage.map(|lineage| lineage.to_string()),
            incarnation: format!("{:016x}", self.identity.incarnation),
            refused_peers: refused.collect(),
            version: env!("CARGO_PKG_VERSION"),
            role: first.role.clone(),
            term: first.term,
            leader: first.leader,
            commit: first.commit,
            applied: first.applied,
            members: members.collect(),
            membership: self.members_summary(),
            uptime_ms: self.started.elapsed().as_millis() as u64,
            disk_bytes: self.disk_bytes.load(Ordering::Relaxed),
            disk_full: self.is_disk_full(),
            groups,
        }
    }
}

/// Total size of all files in a directory tree, in bytes.
fn directory_len(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)))
        .map(|(path, meta)| {
            if meta.is_dir() {
                directory_len(&path)
            } else {
                meta.len()
            }
        })
        .sum()
}
