//! Snapshot metadata.
//!
//! This crate only tracks what a snapshot covers and which peers need one. The caller writes, sends
//! and loads the snapshots themselves.

use crate::entry::{Configuration, Index, NodeId, Position, Term};

/// The last entry that a snapshot covers, and the configuration at that entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// Index of the last entry that the snapshot includes.
    pub index: Index,
    /// Term of that entry.
    pub term: Term,
    /// The configuration in force at that entry.
    pub configuration: Configuration,
}

impl SnapshotMeta {
    pub(crate) fn position(&self) -> Position {
        Position {
            index: self.index,
            term: self.term,
        }
    }
}

/// A request to send the latest snapshot to a follower, whose missing entries were compacted away.
///
/// Report the outcome with [`Raft::snapshot_sent`](crate::Raft::snapshot_sent).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRequest {
    /// The follower.
    pub to: NodeId,
    /// The leader's term. The follower needs it for its [`Body::Snapshot`](crate::Body::Snapshot).
    pub term: Term,
    /// The follower needs a snapshot that covers at least this index.
    pub min_index: Index,
}
