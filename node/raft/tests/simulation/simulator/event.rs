//! The events of a simulation.

use raft::{Message, NodeId, SnapshotMeta, Term};

use super::disk::Snapshot;

#[derive(Debug)]
pub(crate) enum Event {
    Tick {
        node: NodeId,
        epoch: u64,
    },
    /// A message arrives.
    Deliver {
        from: NodeId,
        to: NodeId,
        /// The generation of the sender's disk.
        generation: u8,
        message: Message,
    },
    /// A sync is complete.
    Synced {
        node: NodeId,
        epoch: u64,
    },
    /// The state machine applies some entries.
    Apply {
        node: NodeId,
        epoch: u64,
    },
    SnapshotArrives {
        from: NodeId,
        to: NodeId,
        term: Term,
        snapshot: Snapshot,
    },
    /// The leader learns whether its snapshot has arrived.
    SnapshotSent {
        from: NodeId,
        epoch: u64,
        to: NodeId,
        meta: Option<SnapshotMeta>,
    },
    Restart {
        node: NodeId,
    },
    /// A node notices that the connection to a peer is broken.
    PeerUnreachable {
        node: NodeId,
        peer: NodeId,
    },
    /// A client's request arrives at a node.
    Request {
        node: NodeId,
        operation: u64,
        attempt: u64,
    },
    /// A client starts its next operation.
    ClientStarts {
        client: usize,
    },
    ClientTimesOut {
        client: usize,
        operation: u64,
    },
    /// A fault is injected, or an operator acts.
    Fault,
}

impl Event {
    /// The node that handles the event, if it is running.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match *self {
            Event::Tick { node, .. }
            | Event::Synced { node, .. }
            | Event::Apply { node, .. }
            | Event::PeerUnreachable { node, .. }
            | Event::Request { node, .. } => Some(node),
            Event::Deliver { to, .. } | Event::SnapshotArrives { to, .. } => Some(to),
            Event::SnapshotSent { from, .. } => Some(from),
            _ => None,
        }
    }

    /// The epoch of the process that scheduled the event, if only that process may handle it.
    pub(crate) fn epoch(&self) -> Option<u64> {
        match *self {
            Event::Tick { epoch, .. }
            | Event::Synced { epoch, .. }
            | Event::Apply { epoch, .. }
            | Event::SnapshotSent { epoch, .. } => Some(epoch),
            _ => None,
        }
    }
}
