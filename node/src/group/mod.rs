//! The Raft groups of the node, driven by one loop.
//!
//! In each iteration the [`engine`] takes everything that has arrived (requests of clients,
//! messages of peers, completed writes, ticks), passes it to the groups' Raft state machines, and
//! processes their output: entries go to the log and to the peers at the same time, committed
//! entries go to the [`apply`] task, which answers the clients. Everything that arrives together is
//! written together, so batching needs no timer.
//!
//! ```text
//! http ── ClientRequest ─┐                       ┌─ log (own thread) ── completion ─┐
//! peers ─── Inbound ─────┼─► engine ─► raft ─► ready ─► peers                       ├─► engine
//! ticks ─────────────────┘                       └─ apply (own task) ──── event ────┘
//! ```
//!
//! Nothing here blocks. All queues are bounded: a full queue of requests rejects them, and Raft
//! limits how many entries are proposed but not committed, and committed but not applied.

mod address_book;
mod apply;
mod checkpoint;
mod clock;
mod completions;
mod engine;
mod event;
mod inbox;
mod members;
mod peer_request;
mod replica;
mod snapshot_transfer;
mod snapshots;
mod status;
mod timeouts;

use std::ops::Range;
use std::sync::Arc;

use bytes::BytesMut;
use parking_lot::RwLock;
use raft::{Index, MembershipChange, NodeId, Refused, Term};
use serde::{Deserialize, Serialize};
use tokio::sync::{oneshot, watch};

use crate::config::ReadMode;
pub(crate) use crate::encoding::GroupId;
use crate::state_machine::{Answer, State};
pub(crate) use address_book::AddressBook;
pub(crate) use apply::apply_entry;
pub(crate) use checkpoint::Checkpoint;
pub(crate) use engine::{Engine, EngineParts};
pub(crate) use inbox::Inbox;
pub(crate) use members::{GroupMembers, MembersSummary, PendingChange, check_lineages};
pub(crate) use peer_request::{PeerRequest, decode_response};
pub(crate) use snapshots::load as load_snapshot;
pub(crate) use status::{GroupStatus, NodeStatus};

/// The tracing span for log messages about a group.
fn group_span(group: GroupId, term: Term) -> tracing::Span {
    tracing::info_span!("group", group, term)
}

/// The part of a group that other tasks can read without asking the engine.
#[derive(Debug, Default)]
pub(crate) struct SharedGroup {
    /// The applied state.
    pub(crate) state: RwLock<State>,
    /// Registered incarnations in the log that the node started with. They may not be applied yet.
    pub(crate) registrations: Vec<(Index, NodeId, u64)>,
    /// A committed entry that is not older than the applied state.
    pub(crate) commit: RwLock<(Term, Index)>,
    /// The known leader.
    pub(crate) leader: watch::Sender<Option<NodeId>>,
}

impl SharedGroup {
    /// True if the group has registered a different incarnation of a member's data directory.
    fn has_other_incarnation(&self, node: NodeId, incarnation: u64) -> bool {
        let state = self.state.read();
        let logged = self.registrations.iter();
        let logged = logged.filter(|(index, id, _)| *index > state.applied() && *id == node);
        let mut known = logged
            .map(|(.., known)| *known)
            .chain(state.incarnation(node));
        known.any(|known| known != incarnation)
    }
}

/// All groups; a [`GroupId`] is an index into it.
pub(crate) type Groups = Vec<Arc<SharedGroup>>;

/// Whether a node that is not the leader may forward a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Forward {
    /// To the leader, once.
    #[default]
    ToLeader,
    /// No: reject the request and name the leader.
    No,
}

/// An administrative operation on one group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum AdminCommand {
    /// Completes when the final configuration is committed.
    Change(MembershipChange),
    /// Transfers leadership to this voter. Completes when it leads.
    Transfer(NodeId),
    /// Makes this node stand for election.
    Campaign,
    /// Writes a snapshot. Completes when it is synced.
    Snapshot,
}

/// A client's request to the engine.
#[derive(Debug)]
pub(crate) enum ClientRequest {
    /// Propose an encoded command.
    Propose {
        group: GroupId,
        command: BytesMut,
        reply: Reply<Answer>,
    },
    /// Report when the applied state is recent enough for a read.
    Read {
        group: GroupId,
        mode: ReadMode,
        forward: Forward,
        reply: Reply<()>,
    },
    Admin {
        group: GroupId,
        command: AdminCommand,
        /// Gets the log index at which the command took effect, or 0 if it has none.
        reply: Reply<u64>,
    },
    Status {
        reply: oneshot::Sender<NodeStatus>,
    },
    /// Report this node's view of the members of these groups.
    Members {
        groups: Range<GroupId>,
        reply: oneshot::Sender<Vec<GroupMembers>>,
    },
    Checkpoint {
        /// Gets `None` while a group installs a snapshot.
        reply: oneshot::Sender<Option<Checkpoint>>,
    },
}

pub(crate) type Reply<T> = oneshot::Sender<Result<T, Failure>>;

/// Why a request failed. Some failures leave open whether the operation took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Failure {
    #[error("this node is not the leader of the group")]
    NotLeader { leader: Option<NodeId> },
    #[error("the group has no leader at the moment; try again")]
    NoLeader,
    #[error("leadership is being transferred; try again")]
    Transferring,
    #[error("too many requests are waiting; try again later")]
    Overloaded,
    #[error("the disk is full: writes are rejected until there is space; deletions are accepted")]
    DiskFull,
    #[error("the node is stopping")]
    Stopping,
    /// Another leader's entry was committed in place of the command.
    #[error("leadership changed and the command was discarded")]
    Superseded,
    /// The leader stepped down before it could confirm a read.
    #[error("leadership changed before the read was confirmed; try again")]
    Deposed,
    #[error("{0}")]
    Refused(String),
    /// The operation may have taken effect, or still may.
    #[error("timed out: the operation may or may not take effect")]
    Timeout,
    /// The operation may have taken effect: its result was lost with the leader, or a snapshot
    /// replaced its entry.
    #[error("the answer was lost: the operation may or may not have taken effect")]
    Lost,
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Failure {
        match refused {
            Refused::NotLeader { leader } => Failure::NotLeader { leader },
            Refused::Transferring { .. } => Failure::Transferring,
            Refused::Overloaded => Failure::Overloaded,
            other => Failure::Refused(other.to_string()),
        }
    }
}
