//! The parts of proofs: cycles of transactions, orders that get stuck, and orders that are legal.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::history::Process;
use crate::level::Level;

/// A transaction in a proof.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Transaction {
    /// Its name in the explanation, such as `T1`.
    pub name: String,
    /// The client.
    pub process: Process,
    /// The index of its invocation.
    pub invoked: Option<u64>,
    /// The index of its completion, if there is one.
    pub completed: Option<u64>,
    /// True if only its writes matter. Only proofs that come from a search say so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrote_only: Option<bool>,
}

/// The reason why one transaction precedes another. Transactions are given by their positions in
/// [`Finding::transactions`](crate::findings::Finding::transactions).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Dependency {
    /// `ww`, `wr`, `rw`, `seen`, `process` or `realtime`.
    pub kind: String,
    /// The earlier transaction.
    pub from: Option<usize>,
    /// The later transaction.
    pub to: Option<usize>,
    /// For `seen`: the transaction that saw both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<usize>,
    /// The key, unless the order is one of time or of a process.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The version that was written or read. Null is the initial one.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The version that replaced it.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<Value>,
    /// The filter, if a predicate was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predicate: Option<Value>,
}

/// A few transactions that no order explains at some level.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refutation {
    /// The level.
    pub level: Level,
    /// The transactions.
    pub transactions: Vec<Transaction>,
    /// The dependencies that hold in every order.
    #[serde(default)]
    pub steps: Vec<Dependency>,
    /// The reads of values that were written more than once.
    #[serde(default)]
    pub ambiguous_reads: Vec<AmbiguousRead>,
    /// Whether a second engine agrees. None if it did not finish.
    pub confirmed_by_second_engine: Option<bool>,
}

/// A read of a value that several transactions have written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AmbiguousRead {
    /// The writers.
    pub from: Vec<Option<usize>>,
    /// The reader.
    pub to: Option<usize>,
    /// Always `wr`.
    pub kind: String,
    /// The key.
    #[serde(default)]
    pub key: Value,
    /// The value that was read.
    #[serde(default)]
    pub value: Value,
    /// The filter, if a predicate was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predicate: Option<Value>,
}

/// Tells a null from a missing field.
pub(super) fn present<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// A legal order of some operations that cannot be continued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartialOrder {
    /// The indexes of their invocations.
    pub order: Vec<u64>,
    /// The index of the operation that must take effect next, and cannot.
    pub stuck: u64,
    /// The state of the object after them.
    #[serde(default)]
    pub state: Value,
    /// The position of the step of the explanation that tells it, if one does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
}

/// An operation in a proof that an object is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ShownOperation {
    /// The index of its invocation.
    pub index: u64,
    /// The operation in words, such as `read → 5`.
    pub text: String,
    /// True if its outcome is known, but does not matter.
    pub weakened: bool,
}

/// The proof of a valid verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Certificate {
    /// A legal order for each object.
    Linearizations(Vec<Linearization>),
    /// An order in which the transactions can have started and committed.
    Transactions {
        /// The level that it proves.
        level: Level,
        /// Each event, with the index of its transaction's invocation.
        order: Vec<(TransactionEvent, u64)>,
    },
}

/// A legal order of the operations on one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Linearization {
    /// The object.
    pub key: Value,
    /// The indexes of their invocations.
    pub linearization: Vec<u64>,
}

/// A moment in the life of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TransactionEvent {
    /// It takes its snapshot.
    Start,
    /// Its writes take effect.
    Commit,
}
