//! Commands in the log, and the results of applying them.
//!
//! A command starts with eight bytes of replicated time in milliseconds, which the leader sets when
//! it proposes the command. The expiry of leases and sessions depends on this time and not on a
//! clock, so every replica expires them at the same log index.

use bytes::{BufMut, Bytes, BytesMut};
use raft::{Index, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::CHANGE_KEY;
use super::value::Value;

/// Grows with each new kind of [`Operation`], which a node proposes only if its peers know it.
pub(crate) const COMMANDS_VERSION: u32 = 1;
/// Length of the replicated time at the start of a command.
const TIME_LEN: usize = 8;
/// From this length on, the value of a put shares its memory with the log entry. So a command of
/// this length must not be part of a larger buffer, which the value would keep in memory.
pub(crate) const SHARED_LEN_MIN: usize = 4 << 10;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Command {
    /// Set if the client asked for exactly-once semantics.
    pub(crate) request_id: Option<RequestId>,
    pub(crate) operation: Operation,
}

/// Identifies a request within a client's session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestId {
    pub(crate) session: u64,
    /// A retry has the sequence number of the original request.
    pub(crate) sequence: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Operation {
    Put {
        key: Bytes,
        value: Value,
    },
    Delete {
        key: Bytes,
    },
    /// Compare-and-set.
    Cas {
        key: Bytes,
        expect: Expect,
        /// The new value; `None` deletes the key.
        value: Option<Value>,
    },
    /// Executes micro-operations atomically.
    Txn(Vec<MicroOp>),
    /// Acquires a lease, or extends it if `owner` already holds it.
    Acquire {
        name: Bytes,
        owner: String,
        ttl_ms: u64,
    },
    /// Extends a lease.
    Renew {
        name: Bytes,
        owner: String,
        /// The fencing token that `Acquire` returned.
        token: u64,
    },
    Release {
        name: Bytes,
        owner: String,
        token: u64,
    },
    /// Opens a session with the given ID, or with the log index of this command.
    OpenSession {
        id: Option<u64>,
    },
    /// Keeps an idle session from expiring.
    TouchSession {
        id: u64,
    },
    /// Registers the incarnation of a member's data directory.
    Register {
        node: NodeId,
        incarnation: u64,
        /// Accept the incarnation although the member is registered with another one.
        readmit: bool,
    },
    /// Forgets the longest answers in sessions, until the rest holds at most this many bytes.
    TrimSessions {
        bytes_max: u64,
    },
}

impl Operation {
    /// True if the operation only removes data, or is part of moving the cluster to larger disks.
    pub(crate) fn helps_a_full_disk(&self) -> bool {
        match self {
            Operation::Delete { .. }
            | Operation::Release { .. }
            | Operation::TrimSessions { .. }
            | Operation::Register { .. } => true,
            Operation::Cas { key, value, .. } => value.is_none() || key == CHANGE_KEY,
            Operation::Txn(ops) => {
                let deletes =
                    |op: &MicroOp| op.action == Action::Write(None) || op.key == CHANGE_KEY;
                let looks = |op: &MicroOp| matches!(op.action, Action::Read | Action::Compare(_));
                ops.iter().any(deletes) && ops.iter().all(|op| deletes(op) || looks(op))
            }
            _ => false,
        }
    }
}

/// Condition of a compare-and-set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Expect {
    Value(Value),
    Absent,
    /// The revision of the last change; 0 if the key is absent.
    Revision(u64),
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct MicroOp {
    pub(crate) key: Bytes,
    pub(crate) action: Action,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Action {
    Read,
    /// Sets the key; `None` deletes it.
    Write(Option<Value>),
    /// Appends to a list. An absent key counts as an empty list.
    Append(Value),
    /// Adds to an integer. An absent key counts as 0.
    Add(i64),
    /// Aborts the transaction unless the key has this value; `None` means absent.
    Compare(Option<Value>),
}

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// Log index at which the command took effect.
    pub(crate) index: Index,
    pub(crate) term: Term,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// The key was set, or deleted by a compare-and-set.
    Written {
        /// The group's revision after the change.
        revision: u64,
    },
    Deleted {
        existed: bool,
    },
    /// The transaction was committed: the result of each [`Action::Read`] and [`Action::Add`].
    /// `None` for absent keys, and for the other actions, whose values the client knows.
    Committed(Vec<Option<Value>>),
    /// The lease was acquired or renewed.
    Held {
        /// Fencing token: increases with every new owner, so that a resource can reject old ones.
        token: u64,
        ttl_ms: u64,
    },
    /// The lease was released.
    Released,
    /// The session was opened or touched.
    Session {
        id: u64,
    },
    /// The incarnation was registered.
    Registered,
    /// Nothing was changed.
    Refused(Refusal),
    /// The sessions were trimmed.
    Trimmed,
}

impl Outcome {
    /// Total length of the values.
    pub(crate) fn values_len(&self) -> usize {
        let len = |value: &Option<Value>| value.as_ref().map_or(0, |value| value.bytes().len());
        match self {
            Outcome::Committed(results) => results.iter().map(len).sum(),
            Outcome::Refused(Refusal::Mismatch { actual, .. }) => len(actual),
            _ => 0,
        }
    }

    /// The bytes that the outcome holds besides its fixed size. The same on every platform.
    pub(super) fn held_bytes(&self) -> u64 {
        /// The memory of one result of a transaction, without its value.
        const RESULT_LEN: usize = 40;
        let others = match self {
            Outcome::Committed(results) => RESULT_LEN * results.len(),
            Outcome::Refused(
                Refusal::Mismatch { key, .. }
                | Refusal::WrongKind { key, .. }
                | Refusal::ListTooLong { key },
            ) => key.len(),
            Outcome::Refused(Refusal::LeaseHeld { owner, .. }) => owner.len(),
            _ => 0,
        };
        (self.values_len() + others) as u64
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut Value> {
        let values = match self {
            Outcome::Committed(results) => results.as_mut_slice(),
            Outcome::Refused(Refusal::Mismatch { actual, .. }) => std::slice::from_mut(actual),
            _ => &mut [],
        };
        values.iter_mut().flatten()
    }
}

/// Why a command was refused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Refusal {
    /// A key does not have the expected value.
    Mismatch {
        key: Bytes,
        /// `None` if the key is absent, or if the value is longer than [`ANSWER_LEN_MAX`].
        ///
        /// [`ANSWER_LEN_MAX`]: super::ANSWER_LEN_MAX
        actual: Option<Value>,
        /// The revision of the actual value; 0 if the key is absent.
        revision: u64,
    },
    /// A micro-operation requires another kind of value.
    WrongKind {
        key: Bytes,
        wanted: Kind,
    },
    /// Another owner holds the lease.
    LeaseHeld {
        owner: String,
        remaining_ms: u64,
    },
    /// The caller does not hold the lease any more.
    LeaseLost,
    /// The session has expired or never existed.
    SessionExpired,
    /// The answer to this request was too long to be kept, or dropped in favour of later ones.
    SequenceForgotten,
    TooManySessions,
    /// The member is registered with another incarnation: it lost its disk.
    Wiped,
    /// The transaction reads more than [`ANSWER_LEN_MAX`], or appends to lists of more than
    /// [`APPEND_LEN_MAX`].
    ///
    /// [`ANSWER_LEN_MAX`]: super::ANSWER_LEN_MAX
    /// [`APPEND_LEN_MAX`]: super::APPEND_LEN_MAX
    TransactionTooLarge,
    /// The list would become longer than [`LIST_LEN_MAX`](super::LIST_LEN_MAX).
    ListTooLong {
        key: Bytes,
    },
}

/// The kind of value that a micro-operation requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    List,
    /// An integer that does not overflow when the operand is added.
    Integer,
}

impl Command {
    /// Encodes the command for the log, with a time of 0.
    pub(crate) fn encode(&self) -> BytesMut {
        // Encoded puts stay in memory with the log, so allocate them once and without slack.
        let content = match &self.operation {
            Operation::Put { key, value } => key.len() + value.bytes().len(),
            _ => 0,
        };
        let mut bytes = BytesMut::with_capacity(TIME_LEN + 32 + content);
        bytes.put_u64_le(0);
        let mut writer = bytes.writer();
        postcard::to_io(self, &mut writer).expect("a command always encodes");
        writer.into_inner()
    }

    /// Decodes a command and its replicated time.
    pub(crate) fn decode(bytes: &[u8]) -> Result<(u64, Command), postcard::Error> {
        let (time, rest) = bytes
            .split_first_chunk()
            .ok_or(postcard::Error::DeserializeUnexpectedEnd)?;
        Ok((u64::from_le_bytes(*time), postcard::from_bytes(rest)?))
    }

    /// Makes the long value of a put refer to the encoded command, which ends with it.
    pub(super) fn share_value(&mut self, encoded: &Bytes) {
        if let Operation::Put { value, .. } = &mut self.operation {
            let (Value::Json(bytes) | Value::Raw(bytes)) = value;
            if bytes.len() >= SHARED_LEN_MIN && encoded.ends_with(&bytes[..]) {
                *bytes = encoded.slice(encoded.len() - bytes.len()..);
            }
        }
    }

    /// The member and its incarnation, if an encoded command registers one.
    pub(crate) fn registration(bytes: &[u8]) -> Option<(NodeId, u64)> {
        /// No registration is longer. Decoding other commands would copy their values.
        const LEN_MAX: usize = 64;
        if bytes.len() > LEN_MAX {
            return None;
        }
        match Command::decode(bytes).ok()?.1.operation {
            Operation::Register {
                node, incarnation, ..
            } => Some((node, incarnation)),
            _ => None,
        }
    }
}

/// Sets the replicated time of an encoded command. Returns false if the command is too short.
pub(crate) fn set_time(command: &mut [u8], now_ms: u64) -> bool {
    let Some(time) = command.first_chunk_mut::<TIME_LEN>() else {
        return false;
    };
    *time = now_ms.to_le_bytes();
    true
}
