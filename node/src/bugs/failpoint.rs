//! Named points at which `ordeal-node-bugs` waits, so that a fault can hit a window that is
//! normally microseconds wide. A correct node stays correct with any delay.
//!
//! Without the feature `bugs`, the compiler removes them.

#![cfg_attr(not(feature = "bugs"), allow(dead_code))]

use std::str::FromStr;
use std::sync::OnceLock;
use std::time::Duration;

use clap::ValueEnum;
use raft::NodeId;

static ENABLED: OnceLock<Vec<Delay>> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Failpoint {
    /// Before a batch is written to the log.
    LogWrite,
    /// While a snapshot file is incomplete.
    SnapshotWrite,
    /// Before committed entries are applied.
    Apply,
    /// Before data from a peer is processed.
    Receive,
}

/// A `--failpoint` flag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    point: Failpoint,
    duration: Duration,
    node: Option<NodeId>,
}

impl FromStr for Delay {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Delay, Self::Err> {
        let parse = || {
            let (name, rest) = text.split_once('=')?;
            let (ms, node) = match rest.split_once('@') {
                Some((ms, node)) => (ms, Some(node.parse().ok()?)),
                None => (rest, None),
            };
            Some(Delay {
                point: Failpoint::from_str(name, false).ok()?,
                duration: Duration::from_millis(ms.parse().ok()?),
                node,
            })
        };
        parse().ok_or(
            "expected NAME=MS or NAME=MS@ID, such as log-write=200@1; --help lists the names",
        )
    }
}

/// Enables the delays that apply to this node, for the rest of the process.
pub(crate) fn enable(delays: &[Delay], node: NodeId) {
    let own = delays
        .iter()
        .filter(|delay| delay.node.is_none_or(|id| id == node));
    ENABLED.get_or_init(|| own.copied().collect());
}

impl Failpoint {
    pub(crate) fn delay(self) -> Option<Duration> {
        if !cfg!(feature = "bugs") {
            return None;
        }
        let delay = ENABLED.get()?.iter().find(|delay| delay.point == self)?;
        Some(delay.duration)
    }

    pub(crate) async fn pass(self) {
        if let Some(delay) = self.delay() {
            tokio::time::sleep(delay).await;
        }
    }

    pub(crate) fn pass_blocking(self) {
        if let Some(delay) = self.delay() {
            std::thread::sleep(delay);
        }
    }
}
