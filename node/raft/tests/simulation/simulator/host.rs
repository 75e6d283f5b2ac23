//! A host: its disk, its clock, and the node process that runs on it.

use std::collections::{BTreeMap, VecDeque};

use raft::{Entry, Index, Message, NodeId, Raft, Term};

use super::disk::{Disk, Log, Snapshot};
use super::event::Attempt;
use super::state_machine::StateMachine;

#[derive(Debug)]
pub(crate) struct Clock {
    /// The actual length of a tick. It differs between hosts.
    pub(crate) tick_us: u64,
    pub(crate) next_tick_us: u64,
}

/// A running node. Everything here is lost in a crash.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) raft: Raft,
    pub(crate) state_machine: StateMachine,
    /// The log after all writes so far, synced or not.
    pub(crate) log: Log,
    /// Entries that wait to be applied.
    pub(crate) applying: VecDeque<Entry>,
    pub(crate) apply_scheduled: bool,
    /// A snapshot from the leader that is not installed yet.
    pub(crate) received_snapshot: Option<Snapshot>,
    /// The latest known disk generation of each peer.
    pub(crate) peer_disks: BTreeMap<NodeId, u8>,
    /// Proposals that wait for their entry to be applied.
    pub(crate) proposals: BTreeMap<Index, (Term, Attempt)>,
    /// The term and commit index after the last event.
    pub(crate) last_term: Term,
    pub(crate) last_commit: Index,
    /// The index of the last snapshot taken.
    pub(crate) snapshot_index: Index,
}

impl Process {
    /// Receives a message. Reports a peer's lost disk before its first message from the new one,
    /// and drops later messages from the old one, as the caller of `raft` must.
    pub(crate) fn receive(&mut self, from: NodeId, generation: u8, message: Message) {
        let known = self.peer_disks.entry(from).or_insert(generation);
        if generation < *known {
            return;
        }
        if generation > *known {
            *known = generation;
            self.raft.peer_lost_disk(from);
        }
        let valid = self.raft.step(from, message);
        valid.expect("nodes send valid messages only");
    }
}

pub(crate) type Hosts = BTreeMap<NodeId, Host>;

#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) id: NodeId,
    pub(crate) disk: Disk,
    /// Increases with each start and crash. Events scheduled by an earlier process are ignored.
    pub(crate) epoch: u64,
    /// `None` while the node is down.
    pub(crate) process: Option<Process>,
    pub(crate) clock: Clock,
    /// The process is suspended until this time.
    pub(crate) paused_until_us: u64,
}

impl Host {
    /// The process of a running node.
    pub(crate) fn running(&self) -> &Process {
        self.process.as_ref().expect("a running node")
    }

    /// True if the node believes that it leads.
    pub(crate) fn is_leader(&self) -> bool {
        self.process
            .as_ref()
            .is_some_and(|process| process.raft.is_leader())
    }
}
