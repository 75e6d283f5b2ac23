//! The work that a node asks its caller to do.

use std::fmt;

use crate::entry::{Entry, HardState, Index, NodeId, Term};
use crate::error::Refused;
use crate::message::Envelope;
use crate::read::{ReadId, ReadReady};
use crate::snapshot::{SnapshotMeta, SnapshotRequest};

/// Everything that the caller must do, in the order of the fields. Returned by
/// [`Raft::ready`](crate::Raft::ready). The [crate's documentation](crate) shows the loop that
/// handles it.
#[derive(Debug, Default)]
#[must_use = "this work is not handed out again"]
pub struct Ready {
    /// Install this snapshot, which [`Body::Snapshot`](crate::Body::Snapshot) announced: make it
    /// durable, drop the log on disk, and load the state machine from it. Then call
    /// [`snapshot_installed`](crate::Raft::snapshot_installed).
    pub install_snapshot: Option<SnapshotMeta>,
    /// Write this to stable storage, then call [`persisted`](crate::Raft::persisted).
    pub write: Option<Write>,
    /// Send these messages. They need not wait for the write.
    pub messages: Vec<Envelope>,
    /// Apply these committed entries to the state machine, then call
    /// [`applied`](crate::Raft::applied). They are on this node's disk already.
    pub apply: Vec<Entry>,
    /// Serve these reads from the state machine as it is now.
    pub reads: Vec<ReadReady>,
    /// These reads failed. They can be retried, on this node or another.
    pub failed_reads: Vec<(ReadId, Refused)>,
    /// Send the latest snapshot to these peers.
    pub send_snapshots: Vec<SnapshotRequest>,
    /// The node's role, term or leader has changed.
    pub role_change: Option<RoleChange>,
}

impl Ready {
    /// True if there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.install_snapshot.is_none()
            && self.write.is_none()
            && self.messages.is_empty()
            && self.apply.is_empty()
            && self.reads.is_empty()
            && self.failed_reads.is_empty()
            && self.send_snapshots.is_empty()
            && self.role_change.is_none()
    }
}

/// Identifies a write. Tags increase with each write of a node, and start again when it restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WriteTag(pub(crate) u64);

/// A write to stable storage: truncate the log, append entries, and replace the hard state.
///
/// It may consist of `messages` alone, which then wait for the earlier writes.
#[derive(Debug)]
pub struct Write {
    /// Pass this to [`persisted`](crate::Raft::persisted) once the write is on stable storage.
    pub tag: WriteTag,
    /// The new hard state, if it has changed.
    pub hard_state: Option<HardState>,
    /// First, remove all entries from this index on.
    pub truncate_from: Option<Index>,
    /// Then, append these entries.
    pub entries: Vec<Entry>,
    /// Send these messages once this write and all earlier ones are on stable storage, never
    /// before.
    pub messages: Vec<Envelope>,
}

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleName {
    /// A voter that does not lead or campaign.
    Follower,
    /// A node that replicates the log but does not vote.
    Learner,
    /// A node that holds a pre-vote.
    PreCandidate,
    /// A node that holds an election.
    Candidate,
    /// The leader of its term.
    Leader,
}

impl fmt::Display for RoleName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            RoleName::Follower => "follower",
            RoleName::Learner => "learner",
            RoleName::PreCandidate => "pre-candidate",
            RoleName::Candidate => "candidate",
            RoleName::Leader => "leader",
        })
    }
}

/// A node's role, term and leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleChange {
    /// The current role.
    pub role: RoleName,
    /// The current term.
    pub term: Term,
    /// The leader of this term, if known.
    pub leader: Option<NodeId>,
}
