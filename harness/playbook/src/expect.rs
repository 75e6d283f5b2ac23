//! The coverage that a run needs for a meaningful verdict.

use std::collections::BTreeMap;

use ordeal_yaml::units::{Share, Span};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The coverage that the run needs. Everything is optional, but a run without any ok operation
/// never passes.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Expect {
    /// The minimum number of ok operations of each kind, for each part of the run.
    #[serde(skip_serializing_if = "MinimumOk::is_empty")]
    pub ok: MinimumOk,
    /// The minimum number of faults of each kind that were installed and verified.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, u64>,
    /// The minimum number of faults on the leader after which another node was the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failovers: Option<u64>,
    /// The maximum time from the final heal until the clients of every node have an ok operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Span>,
    /// The maximum time without any ok operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Span>,
    /// The system's promise of availability. Unlike a missed `outage`, breaking it makes the run invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available: Option<Availability>,
    /// The minimum share of transactions that overlap with another on a key that one of them writes.
    /// By default, a workload with several clients needs one such transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contention: Option<Share>,
    /// The maximum share of operations that end as `fail`, as `info`, or with a named error.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, Share>,
    /// How often client programs may exit and be restarted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_restarts: Option<u64>,
    /// Accepts this much uncertainty in the times that `client_hosts` record, although it may hide
    /// a violation. By default, the verdict is unknown if it may.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_uncertainty: Option<Span>,
    /// If a node crashes, the run is invalid.
    #[serde(skip_serializing_if = "Tolerance::is_none")]
    pub crashes: Tolerance,
    /// If a member does not serve again after the faults, the run is invalid.
    #[serde(skip_serializing_if = "Tolerance::is_none")]
    pub unrecovered: Tolerance,
    /// The assertions that must be reached, and those that may fail.
    #[serde(skip_serializing_if = "ExpectedAssertions::is_empty")]
    pub assertions: ExpectedAssertions,
}

impl Expect {
    /// Only the promises of the system, without the coverage goals.
    #[must_use]
    pub fn without_coverage(&self) -> Expect {
        Expect {
            available: self.available.clone(),
            crashes: self.crashes,
            unrecovered: self.unrecovered,
            assertions: ExpectedAssertions {
                required: Required::default(),
                ignored: self.assertions.ignored.clone(),
            },
            // Kept, because the default is stricter.
            clock_uncertainty: self.clock_uncertainty,
            ..Expect::default()
        }
    }
}

/// Assertions that get special treatment, by their messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ExpectedAssertions {
    /// These must be true at least once. `all` stands for every `sometimes`, `reachable` and `always`
    /// that is declared or evaluated.
    pub required: Required,
    /// These are reported, but do not affect the verdict.
    pub ignored: Vec<String>,
}

impl ExpectedAssertions {
    pub(super) fn is_empty(&self) -> bool {
        *self == ExpectedAssertions::default()
    }
}

/// The assertions that must be true at least once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected `all`, or a list of messages")]
pub enum Required {
    All(All),
    These(Vec<String>),
}

impl Default for Required {
    fn default() -> Self {
        Required::These(Vec::new())
    }
}

/// The word `all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum All {
    All,
}

/// A promise that writes succeed while no fault is active, or while a majority is connected.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Availability {
    /// The longest time in which every write may fail.
    pub within: Span,
    /// Kinds of faults during which the promise holds, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<String>,
    /// The promise holds whenever this is true of the cluster, whichever faults are active.
    #[serde(default, rename = "while", skip_serializing_if = "Option::is_none")]
    pub during: Option<While>,
    /// Delay the heal of a fault under which writes have stopped although a majority is connected, until they resume or
    /// the promise is broken.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold_faults: bool,
}

/// A state of the cluster in which it must take writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum While {
    /// A majority of the voters run on working disks, and reach each other.
    Majority,
    /// All nodes do. This suits a system that does not fail over.
    All,
}

/// Whether a run may have a kind of failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Tolerance {
    #[default]
    None,
    /// Such failures are reported, but do not affect the verdict.
    Allowed,
}

impl Tolerance {
    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    fn is_none(&self) -> bool {
        *self == Tolerance::None
    }
}

/// The minimum number of ok operations of each kind.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct MinimumOk {
    /// Before the first fault.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub before: BTreeMap<String, u64>,
    /// While faults are installed and healed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub during: BTreeMap<String, u64>,
    /// After the final heal.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub after: BTreeMap<String, u64>,
}

impl MinimumOk {
    pub(super) fn is_empty(&self) -> bool {
        self.before.is_empty() && self.during.is_empty() && self.after.is_empty()
    }
}
