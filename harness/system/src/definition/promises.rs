//! The keys of `promises`.

use std::collections::BTreeMap;

use ordeal_yaml::units::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Condition;

/// What the system claims. `ordeal hunt --system` and `ordeal sweep --system` test no more than that.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Promises {
    /// Where its documentation makes the promise, for `ordeal report --upstream`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub documented: Option<String>,
    /// The values of parameters with which it claims this.
    pub with: BTreeMap<String, serde_json::Value>,
    /// The sizes of clusters that it supports. The default is one node and three.
    pub nodes: Vec<usize>,
    /// The workloads that it must pass. The default is all those whose operations it defines.
    pub workloads: Vec<String>,
    /// For a workload, an expression over the parameters. It need not pass that workload if this is false.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub only_if: BTreeMap<String, Condition>,
    /// For a workload, the model that checks it in place of the usual one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<String, String>,
    /// The isolation level of its transactions. The default is `strict-serializable`.
    pub level: Option<String>,
    /// The kinds of faults that it need not survive, such as `power-cut`.
    pub except: Vec<String>,
    /// True if a server stops working by design after a call to its disk has failed, until it is restarted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restart_after_disk_error: bool,
    /// True if one voter may return with empty data folders, even while another one lags.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub survives_emptied_disk: bool,
    /// The longest time in which it takes no write, although a majority of its voters reach each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available_within: Option<Span>,
    /// False if it takes no writes by design while a node is down or cut off, such as a primary with replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fails_over: Option<bool>,
    /// Further faults that it must survive, written as in a playbook.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<serde_json::Value>,
    /// Parameters that a hunt varies. Each has a list of values, or a range such as `{from: 10, to: 1000}`.
    /// Parameters that vary together share a key, such as `sessions, retries`, with a list for each combination.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, serde_json::Value>,
    /// For a situation such as `snapshot-taken`, a regular expression for the log lines that show it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub situations: BTreeMap<String, String>,
    /// Situations that a hunt brings about and strikes in, beside the standard ones or in their place.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub scenes: BTreeMap<String, Scene>,
    /// What differs for `ordeal sweep --system`.
    pub sweep: Sweep,
}

impl Promises {
    /// The reason why a search must not choose a kind of fault, if there is one.
    pub fn exception(&self, kind: &str) -> Option<String> {
        let covers = |it: &&String| {
            *it == kind
                || matches!(
                    (it.as_str(), kind),
                    ("kill", "stop" | "restart") | ("pause", "slow")
                )
        };
        let entry = self.except.iter().find(covers)?;
        Some(format!("`promises.except` has {entry}"))
    }
}

/// A situation, and how to bring it about.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scene {
    /// Lists of faults, written as in a playbook. A hunt takes the first list that works. In each, one entry has
    /// `steps: start` or `steps: heal`: the steps of the scene begin when that fault does, or when it ends.
    pub ways: Vec<Vec<serde_json::Map<String, serde_json::Value>>>,
    /// The nodes whose steps are struck, the more important first: `the-follower`, `the-leader`, or both.
    pub parts: Vec<String>,
    /// A situation that the first part must log, unless it makes files of a new kind.
    pub shows: Option<String>,
    /// What would enable the scene, if it does not come about.
    pub needs: Option<String>,
    /// How much sooner than other scenes it is struck. The default is 1.
    pub worth: Option<std::num::NonZero<u8>>,
    /// The number of voters, if it needs more than the usual. `promises.nodes` must have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voters: Option<usize>,
    /// True if a majority stays connected, so that a hunt checks `promises.available_within` in it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_majority: bool,
    /// True if the first pass has it with each listed value of `promises.settings`. Other scenes meet these later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub each_setting: bool,
}

/// The system as a sweep records it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Sweep {
    /// The size of the cluster. The default is the smallest of `nodes`.
    pub nodes: Option<usize>,
    /// More values of parameters, such as those that make it take snapshots within seconds.
    pub with: BTreeMap<String, serde_json::Value>,
}
