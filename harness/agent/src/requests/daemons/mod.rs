//! Starts, stops and watches daemons.
//!
//! Each daemon has a [parent] that only waits for it, so it runs on and its exit is recorded whatever happens to the agent.
//! [`pidfile`] lists the files through which they all cooperate.

pub(crate) mod container;
mod container_syncs;
mod exits;
mod family;
pub(crate) mod login;
pub(crate) mod parent;
mod pidfile;
mod private_files;
mod records;
mod restarts;
mod starting;
mod stopping;
pub(super) mod whole_syncs;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

pub use container::AgeOfJob;
pub use exits::{AwaitEnd, AwaitExit, Exit, ReadExitOutput};
pub use family::{Activity, MeasureActivity};
pub(crate) use pidfile::Pidfile;
pub use private_files::WriteDaemonFile;
pub use records::{DaemonRecords, ForgetDaemon, ListDaemons, RecallDaemon, RegisterDaemon};

use crate::requests::{Effect, Exchange, Request};
pub use crate::supervision::SUPERVISED;

/// The state of a daemon, with its process id while it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    Running(u32),
    /// Suspended with SIGSTOP.
    Paused(u32),
    Stopped,
    /// Terminated by this command.
    Ended,
}

/// Starts a daemon that does not run. It has started once its program runs, however soon it exits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StartDaemon {
    pub pidfile: PathBuf,
    /// The log, the working directory and the command line.
    pub command: Vec<String>,
}

impl Request for StartDaemon {
    type Reply = State;
    const NAME: &str = "start";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<State> {
        Pidfile::new(self.pidfile).start(&self.command)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DaemonSignal {
    Kill,
    /// SIGTERM. It is an error if the daemon takes longer than this to end.
    Stop(Duration),
    Pause,
    Resume,
}

/// Signals a daemon, and waits for the effect on all its processes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignalDaemon {
    pub pidfile: PathBuf,
    pub signal: DaemonSignal,
}

impl Request for SignalDaemon {
    type Reply = State;
    const NAME: &str = "signal";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<State> {
        Pidfile::new(self.pidfile).signal(self.signal)
    }
}

/// With roles: paused if any of them is, and stopped only if all are.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DaemonStatus {
    pub pidfile: PathBuf,
}

impl Request for DaemonStatus {
    type Reply = State;
    const NAME: &str = "status";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<State> {
        Pidfile::new(self.pidfile).status()
    }
}
