//! Controls the daemons of a cluster over SSH.

use std::fmt;

use ordeal_agent::requests::files::Extent;
use ordeal_control::Session;
use ordeal_control::daemon::{Daemon, State};

/// An action on a node's daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Start it with the same arguments as before.
    Start,
    /// SIGTERM.
    Stop,
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
}

impl Verb {
    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Resume => "resume",
        }
    }
}

/// The state of a system's daemon on a host, with its process ID if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaemonState {
    Running(u32),
    Paused(u32),
    Stopped,
    NeverStarted,
}

impl DaemonState {
    /// `state` is `None` for a daemon that was never deployed.
    pub fn of(state: Option<State>) -> Self {
        match state {
            Some(State::Running(pid)) => Self::Running(pid),
            Some(State::Paused(pid)) => Self::Paused(pid),
            Some(State::Stopped | State::Ended) => Self::Stopped,
            None => Self::NeverStarted,
        }
    }

    /// The state for people. Programs get it without the label of the process ID.
    pub fn labelled(self) -> String {
        match self {
            Self::Running(pid) => format!("running, pid {pid}"),
            Self::Paused(pid) => format!("paused, pid {pid}"),
            other => other.to_string(),
        }
    }

    pub fn is_up(self) -> bool {
        matches!(self, Self::Running(_) | Self::Paused(_))
    }
}

impl fmt::Display for DaemonState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Running(pid) => write!(f, "running {pid}"),
            Self::Paused(pid) => write!(f, "paused {pid}"),
            Self::Stopped => f.write_str("stopped"),
            Self::NeverStarted => f.write_str("none"),
        }
    }
}

/// The length of a daemon's log.
pub async fn log_bytes(session: &Session, daemon: &Daemon) -> u64 {
    session
        .file_size(&daemon.log)
        .await
        .ok()
        .flatten()
        .unwrap_or(0)
}

/// The lines of a daemon's log after this offset. Of many, the first few and the last ones: a complaint about a
/// flag comes before a long usage text.
pub async fn log_since(session: &Session, daemon: &Daemon, bytes: u64) -> String {
    let log = match session
        .read_file(
            &daemon.log,
            Extent::Range {
                offset: bytes,
                bytes: u64::MAX,
            },
        )
        .await
    {
        Ok(Some(log)) if !log.trim().is_empty() => log,
        Ok(_) => return "it wrote nothing to its log".into(),
        Err(error) => return format!("its log cannot be read: {error}"),
    };
    let mut lines: Vec<&str> = log.trim_end().lines().collect();
    if lines.len() > 13 {
        lines.splice(3..lines.len() - 10, ["..."]);
    }
    format!("last lines of its log:\n{}", lines.join("\n"))
}
