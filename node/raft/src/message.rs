//! Messages between the nodes of a cluster.
//!
//! All fields are public, so that the caller can encode messages as it likes. A message does not
//! name its sender: the receiver's transport knows it and passes it to
//! [`Raft::step`](crate::Raft::step).

use crate::entry::{Entry, Index, NodeId, Position, Term};
use crate::snapshot::SnapshotMeta;

/// A message and its receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: Message,
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The sender's term. In a pre-vote request, and in a reply that grants it: the term in which
    /// the candidate would hold the election.
    pub term: Term,
    /// The contents.
    pub body: Body,
}

/// The two votes of an election (section 9.6 of the thesis).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionStage {
    /// Asks whether the node could win. It is not binding and raises no term.
    PreVote,
    /// The actual vote.
    Vote,
}

/// The contents of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// A candidate asks for a vote.
    VoteRequest {
        /// Pre-vote or vote.
        stage: ElectionStage,
        /// The candidate's last log entry.
        last: Position,
        /// The leader itself asked for this election. Voters grant the vote even if they still hear
        /// from that leader.
        forced: bool,
    },
    /// The answer to [`Body::VoteRequest`].
    VoteReply {
        /// Pre-vote or vote.
        stage: ElectionStage,
        /// True if the vote is granted.
        granted: bool,
    },
    /// The leader replicates entries. Without entries, it only asks whether the logs match.
    Append {
        /// The entry that precedes `entries`.
        previous: Position,
        /// Consecutive entries.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// The follower's log matches the leader's up to here, on stable storage.
    Accepted {
        /// The last matching index.
        matched: Index,
    },
    /// Like [`Body::Accepted`], but from a node that lost its disk. The leader goes on sending
    /// entries but does not count the node towards a quorum.
    AcceptedUncounted {
        /// The last matching index.
        matched: Index,
    },
    /// The follower's log does not contain `previous`.
    Rejected {
        /// The index of the rejected `previous`.
        at: Index,
        /// The last entry of the follower that can match the leader's log, so that the leader can
        /// skip a whole term at once.
        hint: Position,
    },
    /// The leader is alive.
    Heartbeat {
        /// The leader's commit index, limited to the part of the follower's log known to match.
        commit: Index,
        /// The number of this heartbeat round; increases within a term.
        round: u64,
        /// There is nothing left to do: go to sleep until woken.
        sleep: bool,
    },
    /// The follower still follows the leader of this term.
    HeartbeatReply {
        /// The round that is confirmed. 0, which is no round, if the node lost its disk.
        round: u64,
    },
    /// A snapshot was received completely. Not sent over the network: the receiver's own runtime
    /// passes it to [`Raft::step`](crate::Raft::step), with the leader as the sender.
    Snapshot {
        /// The snapshot's metadata.
        meta: Box<SnapshotMeta>,
    },
    /// The leader asks the receiver to start an election at once (section 3.10 of the thesis).
    TimeoutNow,
    /// A follower asks for a read index on behalf of all its waiting reads.
    ReadRequest {
        /// Identifies the request; the reply repeats it.
        request_id: u64,
    },
    /// The answer to [`Body::ReadRequest`].
    ReadReply {
        /// The `request_id` of the request.
        request_id: u64,
        /// The read index: the reads may be served once this entry is applied.
        index: Index,
        /// The leader's commit index, limited to the part of the follower's log known to match.
        commit: Index,
    },
}

impl Body {
    /// True for entries and the answers to them. A transport should queue these apart from the
    /// other messages, which are short and keep the leader in office.
    pub fn is_replication(&self) -> bool {
        matches!(
            self,
            Body::Append { .. }
                | Body::Accepted { .. }
                | Body::AcceptedUncounted { .. }
                | Body::Rejected { .. }
        )
    }

    /// True for messages that only the leader of a term sends.
    pub(crate) fn is_from_leader(&self) -> bool {
        matches!(
            self,
            Body::Append { .. }
                | Body::Heartbeat { .. }
                | Body::Snapshot { .. }
                | Body::TimeoutNow
                | Body::ReadReply { .. }
        )
    }

    /// True if the message promises something that must be on disk before it is sent: a vote, a
    /// term, or entries.
    ///
    /// This includes a candidate's own vote request. If it were sent earlier, the candidate could
    /// crash, lose the end of its log, and then be elected by late replies to the request, although
    /// its log is shorter than it claimed.
    pub(crate) fn waits_for_disk(&self) -> bool {
        matches!(
            self,
            Body::VoteRequest {
                stage: ElectionStage::Vote,
                ..
            } | Body::VoteReply { .. }
                | Body::Accepted { .. }
                | Body::AcceptedUncounted { .. }
                | Body::Rejected { .. }
        )
    }
}
