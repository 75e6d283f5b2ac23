//! The node's status as `GET /status` returns it.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use raft::{Index, NodeId, Term};
use serde::Serialize;

use super::replica::Replica;
use super::{GroupId, MembersSummary};
use crate::config::Member;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct NodeStatus {
    pub(crate) id: NodeId,
    pub(crate) cluster: String,
    /// Identifies the cluster: changes when it is restored or recovered.
    /// Missing until the node has data.
    pub(crate) lineage: Option<String>,
    /// Identifies the data directory: changes when it is replaced.
    pub(crate) incarnation: String,
    /// Peers that are refused because their data has another lineage.
    pub(crate) refused_peers: Vec<RefusedPeer>,
    pub(crate) version: &'static str,
    // The next five fields are copied from group 0.
    pub(crate) role: String,
    pub(crate) term: Term,
    pub(crate) leader: Option<NodeId>,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    pub(crate) groups: Vec<GroupStatus>,
    pub(crate) members: Vec<Member>,
    pub(crate) membership: MembersSummary,
    pub(crate) uptime_ms: u64,
    /// Size of the data directory.
    pub(crate) disk_bytes: u64,
    /// True while the node refuses writes for lack of space.
    pub(crate) disk_full: bool,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct RefusedPeer {
    pub(crate) id: NodeId,
    pub(crate) lineage: String,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct GroupStatus {
    pub(crate) group: GroupId,
    pub(crate) role: String,
    pub(crate) term: Term,
    pub(crate) leader: Option<NodeId>,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    /// Index of the first entry in the log.
    pub(crate) first_index: Index,
    /// Index of the last entry in the log.
    pub(crate) last_index: Index,
    /// The latest terms in the log, each with the index of its first entry.
    pub(crate) terms: Vec<(Index, Term)>,
    pub(crate) vote: Option<NodeId>,
    pub(crate) synced: SyncedStatus,
    pub(crate) configuration: ConfigurationStatus,
    /// Replication to each peer; empty unless this node leads.
    pub(crate) progress: Vec<PeerProgress>,
    /// Index of the latest snapshot.
    pub(crate) snapshot_index: Index,
    /// True if the group is idle and sends no heartbeats.
    pub(crate) asleep: bool,
    /// True if this node lost its disk and has no vote until it is readmitted.
    pub(crate) wiped: bool,
    /// True if this node has caught up with the current leader, and is not installing a snapshot.
    pub(crate) ready: bool,
}

/// The state on stable storage.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SyncedStatus {
    pub(crate) term: Term,
    pub(crate) vote: Option<NodeId>,
    pub(crate) index: Index,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct ConfigurationStatus {
    pub(crate) voters: BTreeSet<NodeId>,
    /// Voters of the previous configuration, while the change is in progress.
    pub(crate) outgoing: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
    /// Learners that become voters as soon as they have caught up.
    pub(crate) joining: BTreeSet<NodeId>,
    /// Index of the configuration's entry.
    pub(crate) index: Index,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct PeerProgress {
    pub(crate) id: NodeId,
    /// The peer's log matches the leader's up to this index.
    #[serde(rename = "match")]
    pub(crate) matched: Index,
    /// Index of the next entry to send.
    pub(crate) next: Index,
    /// The replication state: `probe`, `replicate` or `snapshot`.
    pub(crate) state: String,
    /// Committed entries that the peer has not acknowledged.
    pub(crate) lag: u64,
    /// True if the peer responded within the last election timeout.
    pub(crate) active: bool,
}

impl GroupStatus {
    pub(super) fn of(replica: &Replica) -> GroupStatus {
        let synced_index = replica.synced_index.load(Ordering::Acquire);
        let status = replica.raft.status();
        let configuration = ConfigurationStatus {
            voters: status.configuration.voters,
            outgoing: status.configuration.outgoing,
            learners: status.configuration.learners,
            joining: status.configuration.joining,
            index: status.configuration_index,
        };
        let progress = status
            .progress
            .iter()
            .map(|peer| PeerProgress {
                id: peer.id,
                matched: peer.matched,
                next: peer.next,
                state: format!("{:?}", peer.state).to_lowercase(),
                lag: peer.lag,
                active: peer.active,
            })
            .collect();
        GroupStatus {
            group: replica.id,
            role: status.role.to_string(),
            term: status.term,
            leader: status.leader,
            commit: status.commit,
            applied: status.applied,
            first_index: status.first,
            last_index: status.last,
            terms: status
                .term_starts
                .iter()
                .map(|start| (start.index, start.term))
                .collect(),
            vote: status.vote,
            synced: SyncedStatus {
                term: status.durable.term,
                vote: status.durable.vote,
                index: status.stable.max(synced_index),
            },
            configuration,
            progress,
            snapshot_index: status.snapshot,
            asleep: status.asleep,
            wiped: status.wiped,
            ready: replica.has_caught_up() && status.applied + 1 >= status.first,
        }
    }
}
