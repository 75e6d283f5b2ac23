//! The agent: the one process through which the harness acts on a host.
//!
//! It reads [`Request`]s from stdin, answers each on a thread of its own, and ends with its input. All that must outlast it
//! is in files, or in processes of their own: the parent of each daemon, and the watchdog. So it may be killed at any moment,
//! and several can work on a host at once.

pub mod commands;
pub mod daemons;
mod exchange;
pub mod facts;
pub mod faults;
pub mod files;
pub mod footprint;
mod host;
pub mod installation;
pub mod layers;
pub mod locks;
pub mod logs;
pub mod operated;
pub(crate) mod serving;
pub mod wire;

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use exchange::Exchange;
pub use host::iptables::IpVersion;

/// A digest of this crate's sources. The harness only talks to an agent with the same one, so requests need no versions.
pub const BUILD: &str = env!("ORDEAL_AGENT_BUILD");

/// Where a host keeps the agent. It is not in `/var/lib`, which a power cut may unmount.
pub const PROGRAM_PATH: &str = "/opt/ordeal/ordeal-agent";

/// As the program of a command: the agent's own, even if its file has been replaced or deleted.
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// Includes the `sbin` folders, which are missing from the PATH of ordinary users.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Something that the harness asks of a host. `serving.rs` lists all of them.
pub trait Request: Serialize + DeserializeOwned {
    type Reply: Serialize + DeserializeOwned;
    const NAME: &str;
    const EFFECT: Effect;
    /// How long the harness waits for the reply.
    const LIMIT: Duration = Duration::from_secs(60);

    fn apply(self, exchange: &Exchange) -> anyhow::Result<Self::Reply>;
}

/// Decides whether a request is sent again if its reply is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    None,
    /// A second one finds its work done.
    Idempotent,
    /// It is never sent again.
    Once,
}

/// Why a request has no reply. Each variant carries the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The host cannot do this.
    #[error("{0}")]
    Unsupported(String),
    /// The host cannot do this at the moment.
    #[error("{0}")]
    Busy(String),
    #[error("{0}")]
    Failed(String),
    #[error("the daemon did not start: {why}; last lines of its log: {log}")]
    NotStarted { why: String, log: String },
}

fn unsupported(reason: impl Into<String>) -> Rejection {
    Rejection::Unsupported(reason.into())
}

fn busy(reason: impl Into<String>) -> Rejection {
    Rejection::Busy(reason.into())
}
