//! The times in which a cluster could have taken writes, and did not.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Stall {
    pub from_ns: u64,
    pub until_ns: u64,
    /// The part of it in which Ordeal or a node waited for a processor. It does not count against the system.
    pub starved_ns: u64,
    /// The voters that ran on working disks and reached each other throughout.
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
}

/// Why an outage does not prove a stall.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StallDoubt {
    /// The clients have not kept asking each node of the majority, and one of these may have taken writes.
    NotAsked,
    /// It is not known which nodes have the key.
    GroupOfKey,
}

impl Stall {
    /// The time that counts against the system.
    pub fn counted_ns(&self) -> u64 {
        (self.until_ns - self.from_ns).saturating_sub(self.starved_ns)
    }
}
