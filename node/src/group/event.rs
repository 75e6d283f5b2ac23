//! Events that background tasks report to the engine.

use raft::{Index, NodeId, SnapshotMeta, Term};
use tokio::sync::mpsc;

use super::GroupId;
use crate::state_machine::State;

pub(super) type EventSender = mpsc::UnboundedSender<(GroupId, Event)>;

#[derive(Debug)]
pub(super) enum Event {
    /// The state machine has applied all entries up to `index`.
    Applied { index: Index, clock_ms: u64 },
    /// The state of a received snapshot has replaced the state machine's.
    Installed { index: Index, clock_ms: u64 },
    /// A snapshot of the node's own state was written and synced; `None` if that failed.
    SnapshotWritten(Option<SnapshotMeta>),
    /// The log has recorded the snapshot at this index, so older ones can be deleted.
    SnapshotRecorded(Index),
    /// A transfer to a follower ended; `None` if it failed.
    SnapshotSent(NodeId, Option<SnapshotMeta>),
    /// A snapshot from the leader is complete and verified.
    SnapshotReceived {
        from: NodeId,
        term: Term,
        meta: SnapshotMeta,
    },
    /// The state of a received snapshot was read into memory.
    SnapshotLoaded(Box<State>),
}
