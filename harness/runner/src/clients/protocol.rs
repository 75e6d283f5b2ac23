//! The JSON lines between a run and `ordeal worker` on a client host.
//!
//! The run sends an [`Assignment`], and the host answers [`Event::Ready`]. Two rounds follow, the
//! workloads and the final reads. In each, the host asks for the time again and again, reports its
//! operations, and ends with [`Event::Done`]. The host exits when its input is closed.

use ordeal_system::gate::{Report, Rules};
use ordeal_system::{ClientFailure, Node};
use serde::{Deserialize, Serialize};

use super::final_reads::Sources;
use crate::tally::Measurement;

/// The folder on a client host for the program, the system's files and the logs of client programs.
pub(crate) const FOLDER: &str = "/opt/ordeal-worker";

/// The folder in [`FOLDER`] for the certificates of clients.
pub(super) const CERTIFICATES: &str = "tls";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Assignment {
    /// The text of the playbook.
    pub(super) playbook: String,
    pub(super) seed: u64,
    pub(super) nodes: Vec<Node>,
    /// Index of the host in `client_hosts`.
    pub(super) host: usize,
}

/// For each workload, how far its transactions have advanced through their keys.
pub(super) type Writes = Vec<Vec<u64>>;

/// A message from a client host. `L` is a line of the history, borrowed or owned.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Event<L> {
    Ready,
    /// Asks for a [`Tick`], and promises that no later line has a time before `watermark_ns`.
    AskTime {
        watermark_ns: u64,
        writes: Writes,
        gate: Report,
    },
    /// Has the earliest possible time of the invocation.
    Invoked(Timestamp, L),
    /// Has the latest possible time of the completion, if intervals are widened.
    Completed(Timestamp, L, Measurement),
    Failed(ClientFailure),
    Done,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Timestamp {
    pub(super) time_ns: u64,
    pub(super) uncertainty_ns: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Tick {
    /// Nanoseconds since the start of the run.
    pub(super) time_ns: u64,
    /// True if the workloads must stop.
    pub(super) stop: bool,
    /// The sum over all other hosts, so that all use the same keys.
    pub(super) writes_elsewhere: Writes,
    /// True once all faults are healed.
    pub(super) is_healed: bool,
    /// The nodes for the final reads. Empty before that round.
    pub(super) sources: Sources,
    /// The faults of clients.
    pub(super) gate: Rules,
}
