//! The contents of the log: positions, entries, and configurations.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::quorum::{self, VoteResult};

/// Identifies a node. Starts at 1, and is never reused for another node.
pub type NodeId = u64;
/// An election period with at most one leader. 0 is the term before the first.
pub type Term = u64;
/// The index of a log entry. The first entry has index 1; 0 means "none".
pub type Index = u64;

/// The highest valid term and index. A healthy cluster never reaches it, and two valid numbers can
/// be added without overflow.
pub(crate) const NUMBER_MAX: u64 = 1 << 62;

/// Size of an entry apart from its payload, in all limits that count bytes.
const ENTRY_OVERHEAD_BYTES: usize = 24;

/// A log entry. Index and term together identify it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Position in the log.
    pub index: Index,
    /// Term of the leader that created the entry.
    pub term: Term,
    /// Contents.
    pub payload: Payload,
}

/// The contents of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// A no-op: the first entry of each new leader.
    Empty,
    /// A command for the state machine, opaque to this crate.
    Command(Bytes),
    /// The configuration in force from this entry on.
    Configuration(Box<Configuration>),
}

impl Entry {
    /// Approximate size, as counted by all limits in [`Config`](crate::Config).
    pub fn size_bytes(&self) -> usize {
        let payload = match &self.payload {
            Payload::Empty => 0,
            Payload::Command(bytes) => bytes.len(),
            Payload::Configuration(configuration) => 32 * configuration.members().count(),
        };
        payload + ENTRY_OVERHEAD_BYTES
    }

    /// Index and term.
    pub fn position(&self) -> Position {
        Position {
            index: self.index,
            term: self.term,
        }
    }
}

/// Index and term of an entry.
///
/// Ordered by term, then index: of two logs, the one with the greater last position is more
/// up-to-date (section 5.4.1 of the Raft paper).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Index of the entry.
    pub index: Index,
    /// Term of the entry.
    pub term: Term,
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.term, self.index).cmp(&(other.term, other.index))
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// State that a node must keep on disk in addition to its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The current term.
    pub term: Term,
    /// The node that this node voted for in that term.
    pub vote: Option<NodeId>,
}

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// Nodes that vote and count towards a quorum. In a joint configuration: the new voters.
    pub voters: BTreeSet<NodeId>,
    /// The old voters of a joint configuration; otherwise empty.
    pub outgoing: BTreeSet<NodeId>,
    /// Nodes that receive the log but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// Outgoing voters that become learners when the joint configuration is left.
    pub learners_next: BTreeSet<NodeId>,
    /// Learners, current or next, that the leader promotes as soon as they have caught up.
    pub joining: BTreeSet<NodeId>,
    /// The leader leaves this joint configuration automatically.
    pub auto_leave: bool,
    /// Data that the caller keeps for each member, such as its addresses; opaque to this crate.
    pub context: BTreeMap<NodeId, Bytes>,
}

impl Configuration {
    /// A configuration with these voters and nothing else.
    pub fn of_voters(voters: impl IntoIterator<Item = NodeId>) -> Configuration {
        Configuration {
            voters: voters.into_iter().collect(),
            ..Configuration::default()
        }
    }

    /// True if a quorum needs a majority of the old voters and a majority of the new voters.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// True if the node votes; in a joint configuration, in either half.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// True if the node is a voter or a learner.
    pub fn is_member(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// All voters and learners, in ascending order.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        let all: BTreeSet<NodeId> = self
            .voters
            .iter()
            .chain(&self.outgoing)
            .chain(&self.learners)
            .copied()
            .collect();
        all.into_iter()
    }

    /// The greatest value that a quorum has reached.
    pub(crate) fn reached_by_quorum(&self, value_of: impl Fn(NodeId) -> u64) -> u64 {
        quorum::reached_by_majority(&self.voters, &value_of)
            .min(quorum::reached_by_majority(&self.outgoing, &value_of))
    }

    /// The result of a vote. `vote_of` returns `None` for nodes that have not answered.
    pub(crate) fn vote_result(&self, vote_of: impl Fn(NodeId) -> Option<bool>) -> VoteResult {
        quorum::vote_result(&self.voters, &vote_of)
            .and(quorum::vote_result(&self.outgoing, &vote_of))
    }

    /// The configuration that follows this one if it is joint, and otherwise this one.
    #[must_use]
    pub fn leave_joint(&self) -> Configuration {
        let mut next = self.clone();
        next.outgoing.clear();
        next.learners.append(&mut next.learners_next);
        next.auto_leave = false;
        let members: BTreeSet<NodeId> = next.members().collect();
        next.context.retain(|id, _| members.contains(id));
        next
    }
}
