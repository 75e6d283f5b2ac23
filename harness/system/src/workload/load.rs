//! The workload section of a playbook.

use std::collections::BTreeMap;

use ordeal_control::yaml::units::{Count, Rate};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Kind;

/// A workload as described in a playbook: its operations and their rate.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Load {
    /// The guarantee to test.
    pub kind: Kind,
    /// The number of logical processes. Each runs one operation at a time.
    #[serde(default = "two_per_node")]
    pub clients: Count,
    /// The number of clients that only read. They keep reading from an isolated node while its
    /// other clients wait for writes to time out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readers: Option<Count>,
    /// The number of keys. The default depends on the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    /// How operations are distributed over the keys. Defaults to `zipf` for `kv`, else `uniform`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<Spread>,
    /// The relative weight of each operation. The default depends on the kind.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mix: BTreeMap<String, u32>,
    /// The total rate of all clients (open loop; latency counts from the intended start). By
    /// default, each client starts the next operation when the previous one completes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<Rate>,
    /// Clients whose node refuses an operation, because it is not the leader, switch to the leader.
    /// If false, they stay with their node.
    #[serde(default = "yes")]
    pub follow_leader: bool,
    /// The maximum number of operations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<u64>,
    /// The maximum number of micro-operations in a transaction.
    #[serde(default = "four")]
    pub transaction_length: usize,
    /// The checker's model. The default depends on the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The isolation level that transactions must satisfy. Defaults to `strict-serializable`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// Overrides of the system's parameters for this workload.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub with: BTreeMap<String, serde_json::Value>,
}

impl Load {
    /// The name of the model that checks this workload.
    pub fn model(&self) -> &str {
        self.check.as_deref().unwrap_or(self.kind.model())
    }
}

fn two_per_node() -> Count {
    "2n".parse().expect("a count")
}

fn yes() -> bool {
    true
}

fn four() -> usize {
    4
}

/// How operations are distributed over the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Spread {
    /// All keys are equally likely.
    Uniform,
    /// The n-th key has a weight of 1/n.
    Zipf,
    /// Half of all operations use the first key.
    Hot,
}
