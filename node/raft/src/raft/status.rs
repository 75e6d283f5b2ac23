//! Introspection.

use super::{Raft, Role};
use crate::entry::{Configuration, HardState, Index, NodeId, Position, Term};
use crate::message::ElectionStage;
use crate::ready::RoleName;
use crate::role::candidate::Candidate;
use crate::role::progress::{Progress, ReplicationState};

/// A snapshot of a node's state, for operators and tests.
#[derive(Clone, Debug)]
pub struct Status {
    /// The node.
    pub id: NodeId,
    /// Its role.
    pub role: RoleName,
    /// The current term.
    pub term: Term,
    /// The node that it voted for in this term.
    pub vote: Option<NodeId>,
    /// The term and vote on this node's disk.
    pub durable: HardState,
    /// The leader of this term, if known.
    pub leader: Option<NodeId>,
    /// The last committed index.
    pub commit: Index,
    /// The last applied index.
    pub applied: Index,
    /// The first index in the log.
    pub first: Index,
    /// The last index in the log.
    pub last: Index,
    /// Where each of the log's latest 16 terms starts, oldest first.
    pub term_starts: Vec<Position>,
    /// The last index on this node's disk.
    pub stable: Index,
    /// The last index that the latest snapshot covers.
    pub snapshot: Index,
    /// The configuration in force.
    pub configuration: Configuration,
    /// The index of its log entry.
    pub configuration_index: Index,
    /// On the leader: the state of each peer.
    pub progress: Vec<PeerStatus>,
    /// The group is asleep; see [`Raft::is_asleep`].
    pub asleep: bool,
    /// The node lost its disk and does not vote until it is readmitted.
    pub wiped: bool,
}

/// The state of a peer, as its leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer.
    pub id: NodeId,
    /// The last index up to which its log is known to match the leader's.
    pub matched: Index,
    /// The next index to send.
    pub next: Index,
    /// How the leader replicates to it.
    pub state: ReplicationState,
    /// The number of committed entries that it may lack.
    pub lag: u64,
    /// The leader has heard from it within an election timeout.
    pub active: bool,
}

impl Raft {
    /// The complete state of this node.
    pub fn status(&self) -> Status {
        let core = &self.core;
        Status {
            id: core.id(),
            role: self.role_name(),
            term: core.term(),
            vote: core.vote(),
            durable: core.durable(),
            leader: self.leader(),
            commit: core.commit,
            applied: core.applying.applied,
            first: core.log.first_index(),
            last: core.log.last_index(),
            term_starts: core.log.term_starts(16),
            stable: core.log.stable(),
            snapshot: core.snapshot.index,
            configuration: core.configuration().clone(),
            configuration_index: core.membership.index(),
            progress: self.progress(),
            asleep: core.asleep,
            wiped: core.wiped,
        }
    }

    /// On a leader, the first entry that a connected, responding peer may still need.
    ///
    /// Keep the log from there on when you [`compact`](Self::compact) it, as far as memory allows.
    /// Otherwise a peer whose snapshot takes longer than the time between two snapshots needs
    /// another one, and never catches up.
    pub fn first_needed(&self, is_connected: impl Fn(NodeId) -> bool) -> Option<Index> {
        match &self.role {
            Role::Leader(leader) => leader.first_needed(&self.core, is_connected),
            Role::Follower(_) | Role::Candidate(_) => None,
        }
    }

    /// The size of the entries in memory from `first` on, in bytes. Takes linear time.
    pub fn log_bytes_from(&self, first: Index) -> usize {
        let log = &self.core.log;
        log.range_bytes(first.max(log.first_index()) - 1, log.last_index())
    }

    fn progress(&self) -> Vec<PeerStatus> {
        let Role::Leader(leader) = &self.role else {
            return Vec::new();
        };
        let status = |(&id, peer): (&NodeId, &Progress)| PeerStatus {
            id,
            matched: peer.matched,
            next: peer.next,
            state: peer.state,
            lag: self.core.commit.saturating_sub(peer.matched),
            active: leader.is_active(&self.core, id),
        };
        leader.progress.iter().map(status).collect()
    }

    pub(super) fn role_name(&self) -> RoleName {
        match &self.role {
            Role::Follower(_) if self.core.configuration().is_voter(self.core.id()) => {
                RoleName::Follower
            }
            Role::Follower(_) => RoleName::Learner,
            Role::Candidate(Candidate {
                stage: ElectionStage::PreVote,
                ..
            }) => RoleName::PreCandidate,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
        }
    }
}
