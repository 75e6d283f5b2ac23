//! Controls the daemons of a cluster over SSH.

use std::fmt;

use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Session};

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
    let size = session.attempt(Call::new(["stat", "-c", "%s", "--", &daemon.log]));
    let size = size
        .await
        .ok()
        .and_then(|size| size.stdout.trim().parse().ok());
    size.unwrap_or(0)
}

/// The lines of a daemon's log after this offset. Of many, the first few and the last ones: a complaint about a
/// flag comes before a long usage text.
pub async fn log_since(session: &Session, daemon: &Daemon, bytes: u64) -> String {
    let script = r#"tail -c "+$2" -- "$1" | awk 'NR <= 3 { print; next } { last[NR % 10] = $0 }
        END { if (NR > 13) print "..."; for (n = (NR > 13 ? NR - 9 : 4); n <= NR; n++) print last[n % 10] }'"#;
    let call = Call::script(script, [daemon.log.clone(), (bytes + 1).to_string()]);
    match session.attempt(call).await {
        Ok(output) if output.stdout.trim().is_empty() => "it wrote nothing to its log".into(),
        Ok(output) => format!("last lines of its log:\n{}", output.stdout.trim_end()),
        Err(error) => format!("its log cannot be read: {error}"),
    }
}
