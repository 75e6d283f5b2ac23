//! What is counted of each operation.

use std::time::Duration;

use ordeal_system::Outcome;
use serde::{Deserialize, Serialize};

/// A failure that takes this long is a timeout, whatever the client calls it.
const TIMEOUT_NS_MIN: u64 = 900_000_000;

/// The part of a run that an operation is counted for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Period {
    /// Before the first fault.
    #[default]
    Before,
    /// While faults are injected.
    During,
    /// After the final heal.
    After,
    /// The final reads.
    Final,
}

/// What an operation asks of the system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Access {
    Read,
    Write,
    /// A write that a working system refuses if its condition does not hold.
    Conditional,
}

/// The facts about a completed operation that are counted, but are not part of the history.
// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Measurement {
    /// Index of the workload.
    pub workload: usize,
    pub access: Access,
    /// False if a success only repeats the argument.
    pub(crate) has_result: bool,
    pub outcome: Outcome,
    /// True for a failure that only says that a condition did not hold.
    pub(crate) is_unmet: bool,
    /// Index of the node that was called.
    pub node: usize,
    /// Index of the node that has answered. It differs if the client has turned to another one, and is None if the client does not know.
    pub(crate) answered_by: Option<usize>,
    /// The [number](super::KeyGroups) of the group that has its key. The tally sets it.
    #[serde(skip)]
    pub(crate) group: Option<usize>,
    /// Index of the worker's own node.
    pub home: usize,
    /// The node refused the operation and named the leader.
    pub refused: bool,
    /// The node refused the operation because it is not the leader, whether or not it named one.
    pub is_refusal: bool,
    /// The time of the invocation.
    pub(crate) invoked_ns: u64,
    /// Time since the operation was due or, without a rate, since it was invoked.
    pub latency: Duration,
}

impl Measurement {
    /// True if the system did what it was asked, or rightly declined.
    pub(super) fn is_answered(&self) -> bool {
        self.outcome == Outcome::Ok || self.is_unmet
    }

    pub(super) fn has_timed_out(&self, completed_ns: u64) -> bool {
        completed_ns.saturating_sub(self.invoked_ns) >= TIMEOUT_NS_MIN
    }
}

/// True for an error that the client or the system file has caused, rather than the system.
pub(super) fn is_our_error(error: &str) -> bool {
    let ours = [
        ordeal_system::UNREADABLE_VALUE,
        "outcome rule failed",
        "client-failure",
    ];
    ours.iter().any(|start| error.starts_with(start))
}

#[cfg(test)]
impl Measurement {
    /// An operation of the first workload that is answered at once.
    pub(crate) fn example(access: Access, outcome: Outcome, node: usize, time_ns: u64) -> Self {
        Measurement {
            workload: 0,
            access,
            has_result: access == Access::Read,
            outcome,
            is_unmet: false,
            node,
            answered_by: Some(node),
            group: None,
            home: node,
            refused: false,
            is_refusal: false,
            invoked_ns: time_ns,
            latency: Duration::from_millis(1),
        }
    }
}
