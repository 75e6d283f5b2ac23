//! Coverage goals: what must happen during a run for its verdict to mean anything.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A coverage goal, and how far a run has met it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")]
#[schemars(rename = "Coverage")]
pub struct Coverage {
    #[serde(default)]
    pub kind: GoalKind,
    /// For the kind `operation`: the name of the operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    pub name: String,
    pub wanted: Value,
    pub got: Value,
    pub met: bool,
    /// Line of the playbook that sets the goal.
    pub line: Option<usize>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GoalKind {
    /// Enough operations succeed, in all or in one period.
    Successes,
    /// One operation of a workload succeeds once.
    Operation,
    /// All keys are read back, from all nodes.
    FinalReads,
    /// The values of successful responses can be read.
    ReadableValues,
    /// Transactions overlap.
    Contention,
    /// A write is acknowledged before the last fault.
    WriteBeforeFault,
    /// An entry under `faults` has an effect once.
    FaultEntry,
    /// A kind of fault has an effect often enough.
    FaultCount,
    /// Faults hit the server, and not only its launcher.
    ServerHit,
    /// Faults move the leadership.
    Failovers,
    /// A limit of `expect` holds: on times, errors or restarts of clients.
    Limit,
    Scene,
    Assertion,
    /// A kind that this release does not know.
    #[default]
    #[serde(other)]
    Other,
}

impl Coverage {
    /// A goal of at least `wanted`.
    pub fn at_least(kind: GoalKind, name: String, wanted: u64, got: u64) -> Coverage {
        Coverage::new(kind, name, (json!(wanted), json!(got)), got >= wanted)
    }

    pub fn new(kind: GoalKind, name: String, (wanted, got): (Value, Value), met: bool) -> Coverage {
        Coverage {
            kind,
            operation: None,
            name,
            wanted,
            got,
            met,
            line: None,
        }
    }

    /// The same goal, set in this line of the playbook.
    #[must_use]
    pub fn at_line(self, line: Option<usize>) -> Coverage {
        Coverage { line, ..self }
    }

    /// True if this goal only asks that a fault was installed.
    pub fn is_about_a_fault(&self) -> bool {
        self.kind == GoalKind::FaultEntry
    }
}
