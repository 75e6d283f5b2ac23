//! The times in which a cluster did not serve: outages, and stalls, in which it could have.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A time in which clients kept waiting for the reads or the writes of a workload, in the whole cluster or in one group, and
/// none succeeded. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutageRecord {
    pub kind: OperationKind,
    pub from_ns: u64,
    pub until_ns: u64,
    /// False if it lasted until the clients stopped.
    pub has_ended: bool,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum OperationKind {
    Reads,
    Writes,
}

impl OutageRecord {
    pub fn length(&self) -> Duration {
        Duration::from_nanos(self.until_ns - self.from_ns)
    }

    pub fn is_of_writes(&self) -> bool {
        self.kind == OperationKind::Writes
    }
}

/// A time in which a cluster could have taken writes, and did not. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Stall {
    pub from_ns: u64,
    pub until_ns: u64,
    /// The part of it in which Ordeal or a node waited for a processor. It does not count against the system.
    pub starved_ns: u64,
    /// The voters that ran on working disks and reached each other throughout. Empty if its promise does not depend on them.
    pub nodes: Vec<String>,
    /// Set if only the writes of this key, and maybe of others, have failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Set if only the writes of this group, and maybe of others, have failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// True if all nodes of the cluster ran and reached each other.
    #[serde(default)]
    pub is_undisturbed: bool,
    /// False if no such write succeeded again.
    pub has_ended: bool,
    /// The errors of the writes between the last success and the next one, each with its count.
    pub errors: BTreeMap<String, u64>,
    /// The share of a processor that the busiest of the nodes used. None if it was not measured.
    pub processor_share: Option<f64>,
    /// Set if the outage may have another cause than the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<StallDoubt>,
    /// The promise that covers it, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<StallPromise>,
}

/// The longest stall that a file allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StallPromise {
    pub by: Promiser,
    pub within_ns: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Promiser {
    /// With `expect.available`.
    Playbook,
    /// With `promises.available_within`.
    System,
}

/// Why an outage does not prove a stall.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StallDoubt {
    /// The clients have not kept asking each node of the majority, and one of these may have taken writes.
    NotAsked,
    /// It is not known which nodes have the key.
    GroupOfKey,
    /// A manual step, or a fault whose effect is not known, may be the cause.
    Fault,
}

impl Stall {
    pub fn period(&self) -> Range<u64> {
        self.from_ns..self.until_ns
    }

    /// Its promise, if it is proven to have broken that.
    pub fn broken_promise(&self) -> Option<StallPromise> {
        self.promise
            .filter(|promise| self.doubt.is_none() && self.counted_ns() > promise.within_ns)
    }

    /// The time that counts against the system.
    pub fn counted_ns(&self) -> u64 {
        (self.until_ns - self.from_ns).saturating_sub(self.starved_ns)
    }
}
