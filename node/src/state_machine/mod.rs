//! The replicated state of one group: keys, leases and sessions.
//!
//! Everything here is a pure function of the log: no clock, no randomness, no floating point, no
//! iteration over hash tables. Replicas that applied the same entries have equal states, even if
//! one of them was restored from a snapshot.
//!
//! The maps are persistent data structures, so [`State::clone`] is O(1): a snapshot is written from
//! a clone while the original keeps changing.

mod command;
mod json;
mod key;
mod kv;
mod lease;
mod session;
mod snapshot;
mod transaction;
mod value;

use bytes::Bytes;
use imbl::OrdMap;
use raft::{Index, NodeId, Term};
use serde::{Deserialize, Serialize};

pub(crate) use command::{
    Action, Answer, COMMANDS_VERSION, Command, Expect, Kind, MicroOp, Operation, Outcome, Refusal,
    RequestId, SHARED_LEN_MIN, set_time,
};
pub(crate) use kv::Page;
pub(crate) use value::{Value, is_plain_text};

use key::Key;
use lease::Lease;
use session::Sessions;

// The following limits decide whether a command takes effect. So they are constants, the same on
// every replica, and a transaction is refused before it has changed anything.

/// Maximum total length of the values in the answer to one command, and of a page of keys. Answers
/// of this length fit into a frame between peers, and a session's answers into a snapshot.
pub(crate) const ANSWER_LEN_MAX: usize = 4 << 20;
/// Maximum length of a list that something is appended to.
pub(crate) const LIST_LEN_MAX: usize = 4 << 20;
/// Maximum total length of the lists that one transaction appends to. A list is copied if a snapshot or
/// an answer still refers to it.
pub(crate) const APPEND_LEN_MAX: usize = 64 << 20;

/// The key in group 0 of an unfinished change of the members. It is empty, so no client can name it.
pub(crate) const CHANGE_KEY: &[u8] = b"";

#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    applied: Index,
    clock_ms: u64,
    revision: u64,
    size_bytes: u64,
    records: OrdMap<Key, Record>,
    leases: OrdMap<Bytes, Lease>,
    sessions: Sessions,
    /// The incarnation of each member's data directory, to detect members that lost their disk.
    incarnations: OrdMap<NodeId, u64>,
    /// For the bug `no-dedup`.
    deduplication_disabled: bool,
    /// For the bug `local-clock`.
    skew_ms: u64,
}

/// A value and the revision of its last change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) value: Value,
    /// The group's revision at the last change; unique among the group's changes.
    pub(crate) revision: u64,
}

impl State {
    /// Index of the last applied entry.
    pub(crate) fn applied(&self) -> Index {
        self.applied
    }

    /// Replicated time in milliseconds. It only advances with new commands.
    pub(crate) fn clock_ms(&self) -> u64 {
        self.clock_ms
    }

    /// Total length of keys and values.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Approximate length of a snapshot.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        /// For the lengths and the revision.
        const RECORD_OVERHEAD: u64 = 16;
        self.size_bytes + RECORD_OVERHEAD * self.records.len() as u64 + self.session_bytes()
    }

    /// The bytes that the answers in sessions hold, besides their fixed size.
    pub(crate) fn session_bytes(&self) -> u64 {
        self.sessions.held_bytes
    }

    pub(crate) fn keys(&self) -> usize {
        self.records.len() - usize::from(self.records.contains_key(CHANGE_KEY))
    }

    /// Applies a configuration. Former members are forgotten, so that their IDs can register again.
    pub(crate) fn configure(&mut self, index: Index, is_member: impl Fn(NodeId) -> bool) {
        self.advance(index);
        retain(&mut self.incarnations, |node, _| is_member(*node));
    }

    /// Continues at `index`, which exceeds every number that an earlier history has issued. All
    /// sessions end, and `index` becomes the revision of every key and the token of every lease:
    /// the old numbers may have stood for something else in the part of the history that is lost.
    pub(crate) fn start_history(&mut self, index: Index, is_member: impl Fn(NodeId) -> bool) {
        assert!(
            index > self.applied,
            "a new history starts after the old one"
        );
        self.applied = index - 1;
        self.configure(index, is_member);
        // The new history has its own members.
        self.delete(&Bytes::from_static(CHANGE_KEY));
        self.revision = index;
        self.sessions.close_all();
        update_all(&mut self.records, |record| record.revision = index);
        // A lease still keeps others out until it expires.
        update_all(&mut self.leases, |lease| lease.token = index);
    }

    /// The registered incarnation of a member's data directory.
    pub(crate) fn incarnation(&self, node: NodeId) -> Option<u64> {
        self.incarnations.get(&node).copied()
    }

    /// Applies a command. Fails, on every replica, if it cannot be decoded.
    pub(crate) fn apply(
        &mut self,
        index: Index,
        term: Term,
        bytes: &Bytes,
    ) -> Result<Answer, postcard::Error> {
        self.advance(index);
        let (now_ms, mut command) = Command::decode(bytes)?;
        command.share_value(bytes);
        self.clock_ms = self.clock_ms.max(now_ms.saturating_add(self.skew_ms));
        if self.sessions.remove_expired(self.clock_ms) {
            self.remove_expired_leases();
        }
        let answer = |outcome| Answer {
            index,
            term,
            outcome,
        };
        let request_id = command.request_id.filter(|_| !self.deduplication_disabled);
        if let Some(id) = request_id {
            match self.sessions.find(id, self.clock_ms) {
                Ok(Some(earlier)) => return Ok(earlier),
                Ok(None) => {}
                Err(refusal) => return Ok(answer(Outcome::Refused(refusal))),
            }
        }
        let answer = answer(self.perform(index, command.operation));
        if let Some(id) = request_id {
            self.sessions.remember(id, &answer);
        }
        Ok(answer)
    }

    /// Marks the next entry as applied. An empty entry needs nothing else.
    pub(crate) fn advance(&mut self, index: Index) {
        assert_eq!(index, self.applied + 1, "entries must be applied in order");
        self.applied = index;
    }

    fn perform(&mut self, index: Index, operation: Operation) -> Outcome {
        match operation {
            Operation::Put { key, value } => self.set(key, Some(value)),
            Operation::Delete { key } => self.delete(&key),
            Operation::Cas { key, expect, value } => self.cas(key, &expect, value),
            Operation::Txn(ops) => self.transact(ops),
            Operation::Acquire {
                name,
                owner,
                ttl_ms,
            } => self.acquire(index, name, owner, ttl_ms),
            Operation::Renew { name, owner, token } => self.renew(&name, &owner, token),
            Operation::Release { name, owner, token } => self.release(&name, &owner, token),
            Operation::OpenSession { id } => self.sessions.open(id.unwrap_or(index), self.clock_ms),
            Operation::TouchSession { id } => self.sessions.touch(id, self.clock_ms),
            Operation::TrimSessions { bytes_max } => {
                self.sessions.trim(bytes_max);
                Outcome::Trimmed
            }
            Operation::Register {
                node,
                incarnation,
                readmit,
            } => match self.incarnation(node).filter(|_| !readmit) {
                Some(known) if known != incarnation => Outcome::Refused(Refusal::Wiped),
                _ => {
                    self.incarnations.insert(node, incarnation);
                    Outcome::Registered
                }
            },
        }
    }

    /// Replaces the state by that of a snapshot, and returns the old one. Planted bugs stay on.
    pub(crate) fn install(&mut self, mut snapshot: State) -> State {
        snapshot.deduplication_disabled = self.deduplication_disabled;
        snapshot.skew_ms = self.skew_ms;
        std::mem::replace(self, snapshot)
    }

    /// For the bug `local-clock`.
    pub(crate) fn skew_clock(&mut self, skew_ms: u64) {
        self.skew_ms = skew_ms;
    }

    /// For the bug `applied-twice`: applies a command without advancing the applied index.
    pub(crate) fn apply_unrecorded(&mut self, bytes: &[u8]) {
        if let Ok((_, command)) = Command::decode(bytes) {
            self.perform(self.applied, command.operation);
        }
    }

    /// For the bug `no-dedup`: applies retries within a session again.
    pub(crate) fn disable_deduplication(&mut self) {
        self.deduplication_disabled = true;
    }
}

/// Removes the entries for which `keep` returns false.
fn retain<K: Ord + Clone, V: Clone>(map: &mut OrdMap<K, V>, keep: impl Fn(&K, &V) -> bool) {
    let removed = map.iter().filter(|(key, value)| !keep(key, value));
    for key in removed.map(|(key, _)| key.clone()).collect::<Vec<K>>() {
        map.remove(&key);
    }
}

fn update_all<K: Ord + Clone, V: Clone>(map: &mut OrdMap<K, V>, update: impl Fn(&mut V)) {
    let entries = std::mem::take(map).into_iter();
    map.extend(entries.map(|(key, mut value)| {
        update(&mut value);
        (key, value)
    }));
}

#[cfg(test)]
mod tests;
