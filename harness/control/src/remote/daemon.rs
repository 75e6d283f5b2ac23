//! Daemons on hosts.
//!
//! A daemon keeps running when the connection ends. It is identified by its process id and start
//! time. Killing or suspending it affects all its processes, including those that it started in
//! sessions of their own.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Call, ControlError, Session};

pub const SCRIPT: &str = include_str!("daemon.sh");

/// Added to the time that a command waits for a daemon to end, for slow hosts.
const EXIT_GRACE: Duration = Duration::from_secs(10);

/// The folder for pidfiles.
const FOLDER: &str = "/run/ordeal/daemons";

/// The folder for copies of the daemons' commands. Unlike [`FOLDER`], it survives a reboot.
const PERSISTENT_FOLDER: &str = "/var/lib/ordeal/daemons";

/// A program that runs in the foreground until it is stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Daemon {
    pub name: String,
    /// The program and its arguments, without shell expansion.
    pub argv: Vec<String>,
    /// Additional environment variables.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The working directory. Created if missing.
    pub cwd: String,
    /// The file that its output is appended to.
    pub log: String,
    /// The file with its process id and start time.
    pub pidfile: String,
}

/// The state of a daemon, with its process id while it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Running(u32),
    /// Suspended with SIGSTOP.
    Paused(u32),
    Stopped,
    /// Terminated by this command.
    Ended,
}

/// An exit of a daemon that the harness did not cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The exit code, or 128 plus the number of the signal that killed the daemon.
    pub code: u8,
    /// The last lines of its log.
    pub log: String,
}

impl Daemon {
    /// Lists all daemons started on a host since it booted. Only `name` and `pidfile` are set.
    pub async fn list(session: &Session) -> Result<Vec<Self>, ControlError> {
        let call = Call::script("ls -1 \"$1\" 2>/dev/null || :", [FOLDER]);
        let files = session.run_with(call).await?.stdout;
        let names = files
            .lines()
            .filter_map(|file| file.strip_suffix(".pid.start"));
        Ok(names.map(Self::named).collect())
    }

    /// A daemon that was started by another process. Only `name` and `pidfile` are set.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            argv: Vec::new(),
            env: BTreeMap::new(),
            cwd: String::new(),
            log: String::new(),
            pidfile: Self::pidfile_of(name),
        }
    }

    pub fn pidfile_of(name: &str) -> String {
        format!("{FOLDER}/{name}.pid")
    }

    /// Starts the daemon if it is not running.
    pub async fn start(&self, session: &Session) -> Result<State, ControlError> {
        self.script(session, "start", self.command()).await
    }

    /// The log, the working directory and the command line, as the script records them.
    fn command(&self) -> Vec<String> {
        let mut words = vec![self.log.clone(), self.cwd.clone(), "env".into()];
        words.extend(
            self.env
                .iter()
                .map(|(name, value)| format!("{name}={value}")),
        );
        words.extend(self.argv.iter().cloned());
        words
    }

    /// Makes this the command with which the daemon starts again, also after a
    /// reboot. A running daemon is not affected.
    pub async fn register(&self, session: &Session) -> Result<(), ControlError> {
        let script = "set -e; mkdir -p -- \"${1%/*}\" \"${2%/*}\"; umask 077
            tee -- \"$2\" >\"$1.new\"; mv -f -- \"$1.new\" \"$1\"";
        let call = Call::script(script, self.records()).stdin(self.command().join("\0") + "\0");
        session.run_with(call).await.map(drop)
    }

    /// The daemon with the command that it was started or registered with. None if there is none.
    pub async fn recall(session: &Session, name: &str) -> Result<Option<Self>, ControlError> {
        let daemon = Self::named(name);
        let call = Call::script("cat -- \"$1\" || cat -- \"$2\" || :", daemon.records());
        let record = session.run_with(call).await?.stdout;
        let words: Vec<String> = record.split_terminator('\0').map(str::to_owned).collect();
        let [log, cwd, _env, argv @ ..] = &words[..] else {
            return Ok(None);
        };
        Ok(Some(Self {
            log: log.clone(),
            cwd: cwd.clone(),
            argv: argv.to_vec(),
            ..daemon
        }))
    }

    /// The file with the daemon's command, and its copy.
    fn records(&self) -> [String; 2] {
        [
            format!("{}.start", self.pidfile),
            format!("{PERSISTENT_FOLDER}/{}.start", self.name),
        ]
    }

    /// Sends SIGKILL and waits until all its processes are gone. Returns false if the daemon was not
    /// running.
    pub async fn kill(&self, session: &Session) -> Result<bool, ControlError> {
        Ok(self.script(session, "kill", []).await? == State::Ended)
    }

    /// Sends SIGTERM and waits until all its processes are gone. Fails after `grace`.
    pub async fn stop(&self, session: &Session, grace: Duration) -> Result<(), ControlError> {
        let hundredths = (grace.as_millis() / 10).to_string();
        self.script(session, "stop", [hundredths]).await.map(drop)
    }

    /// Suspends the daemon with SIGSTOP. Returns false if it was not running.
    pub async fn pause(&self, session: &Session) -> Result<bool, ControlError> {
        Ok(self.script(session, "pause", []).await? != State::Stopped)
    }

    /// Resumes the daemon with SIGCONT. Does nothing if it is not running.
    pub async fn resume(&self, session: &Session) -> Result<(), ControlError> {
        self.script(session, "resume", []).await.map(drop)
    }

    /// Waits until the daemon has exited on its own more than `seen` times since it was deployed.
    /// Returns `None` if that does not happen within `seconds`.
    pub async fn exit(
        &self,
        session: &Session,
        seen: usize,
        seconds: u16,
    ) -> Result<Option<Exit>, ControlError> {
        let limit = Duration::from_secs(u64::from(seconds)) + EXIT_GRACE;
        let (seen, seconds) = (seen.to_string(), seconds.to_string());
        let call = Call::script(SCRIPT, ["exits", &self.pidfile, &seen, &seconds, &self.log]);
        let output = session.run_with(call.limit(limit)).await?.stdout;
        Ok(output.split_once('\n').map(|(code, log)| Exit {
            code: code.parse().unwrap_or(u8::MAX),
            log: log.trim_end().to_owned(),
        }))
    }

    /// Deletes the daemon's log and the record of its exits.
    pub async fn forget(&self, session: &Session) -> Result<(), ControlError> {
        let exits = format!("{}.exits", self.pidfile);
        session.run(["rm", "-f", "--", &self.log, &exits]).await?;
        Ok(())
    }

    /// Prevents restarts until the daemon is redeployed.
    pub async fn set_aside(&self, session: &Session) -> Result<(), ControlError> {
        let [record, copy] = self.records();
        session.run(["rm", "-f", "--", &record, &copy]).await?;
        Ok(())
    }

    pub async fn status(&self, session: &Session) -> Result<State, ControlError> {
        self.script(session, "status", []).await
    }

    async fn script(
        &self,
        session: &Session,
        verb: &str,
        arguments: impl IntoIterator<Item = String>,
    ) -> Result<State, ControlError> {
        let start = [verb.to_owned(), self.pidfile.clone()];
        let call = Call::script(SCRIPT, start.into_iter().chain(arguments));
        let output = session.run_with(call).await.map_err(|mut error| {
            if let ControlError::Failed { command, .. } = &mut error {
                *command = format!("{verb} {}", self.name);
            }
            error
        })?;
        let (word, pid) = output.stdout.trim().split_once(' ').unwrap_or_default();
        Ok(match (word, pid.parse()) {
            ("paused", Ok(pid)) => State::Paused(pid),
            ("already" | "started" | "running", Ok(pid)) => State::Running(pid),
            ("killed" | "ended", _) => State::Ended,
            _ => State::Stopped,
        })
    }
}
