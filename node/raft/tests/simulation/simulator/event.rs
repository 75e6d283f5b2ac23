//! The events of a simulation.

use raft::{Message, NodeId, SnapshotMeta, Term};

use super::disk::Snapshot;

#[derive(Debug)]
pub(crate) enum Event {
    /// An input for a node, with the node's epoch at the time of scheduling.
    Input(NodeId, u64, Input),
    Restart(NodeId),
    /// A client starts its next operation.
    ClientStarts(usize),
    OperationTimesOut(u64),
    /// A fault is injected, or an operator acts.
    Fault,
}

/// An event that a running node handles.
#[derive(Debug)]
pub(crate) enum Input {
    Tick,
    Message {
        from: NodeId,
        /// The generation of the sender's disk.
        generation: u8,
        message: Message,
    },
    /// A sync is complete.
    Synced,
    /// The state machine applies some entries.
    Apply,
    /// A snapshot arrives from the leader of a term.
    Snapshot(NodeId, Term, Box<Snapshot>),
    /// The leader learns whether its snapshot has arrived at a peer.
    SnapshotSent(NodeId, Option<SnapshotMeta>),
    /// The connection to a peer is broken.
    PeerUnreachable(NodeId),
    /// A client's request arrives.
    Request(Attempt),
}

impl Input {
    /// True if the input belongs to one process of the node, and is lost when that crashes.
    pub(crate) fn is_local(&self) -> bool {
        matches!(
            self,
            Input::Tick | Input::Synced | Input::Apply | Input::SnapshotSent(..)
        )
    }
}

/// One attempt to execute a client's operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    /// Unique among the attempts of all operations.
    pub(crate) id: u64,
    pub(crate) operation: u64,
}
