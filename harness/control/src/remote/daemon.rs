//! Daemons on hosts.
//!
//! A daemon keeps running when the connection ends. It is identified by its process id and start
//! time. Killing or suspending it affects all its processes, including those that it started in
//! sessions of their own.
//!
//! A node of a system with roles has several. Together they form one [`Daemon`] with `roles`, so that
//! whatever acts on a node acts on all of them. `PIDFILE.roles` on the host lists their pidfiles.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

pub use ordeal_agent::requests::daemons::{Activity, Exit, State};
use ordeal_agent::requests::daemons::{
    AwaitEnd, AwaitExit, DaemonRecords, DaemonSignal, DaemonStatus, ForgetDaemon, ListDaemons,
    MeasureActivity, ReadExitOutput, RecallDaemon, RegisterDaemon, SignalDaemon, StartDaemon,
};
use serde::{Deserialize, Serialize};

use super::{ControlError, Session};

/// While this folder exists, each start of a daemon gets a file in it for its assertions.
pub const ASSERTIONS: &str = "/run/ordeal/assertions";

/// The folder for pidfiles.
const FOLDER: &str = "/run/ordeal/daemons";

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
    /// The daemons that this one stands for, in the order of their start. Their names are `NAME@ROLE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Daemon>,
}

impl Daemon {
    /// Lists all daemons started on a host since it booted. Only names and pidfiles are set.
    pub async fn list(session: &Session) -> Result<Vec<Self>, ControlError> {
        let names = session.ask(ListDaemons).await?;
        let [mut single, mut groups] =
            names.map(|names| names.iter().map(|it| Self::named(it)).collect::<Vec<_>>());
        for group in &mut groups {
            let prefix = format!("{}@", group.name);
            let roles = single.extract_if(.., |it| it.name.starts_with(&prefix));
            group.roles = roles.collect();
        }
        groups.retain(|group| !group.roles.is_empty());
        Ok([single, groups].concat())
    }

    /// The daemon that stands for those of a node's roles. It has the log of the last one.
    pub fn of_roles(name: &str, roles: Vec<Self>) -> Self {
        Self {
            log: roles.last().map(|it| it.log.clone()).unwrap_or_default(),
            roles,
            ..Self::named(name)
        }
    }

    /// The daemons that have a process, each with its role: this one, or those that it stands for.
    pub fn parts(&self) -> Vec<(Option<&str>, &Self)> {
        if self.roles.is_empty() {
            return vec![(None, self)];
        }
        let parts = self.roles.iter();
        parts.map(|it| (it.name.rsplit('@').next(), it)).collect()
    }

    /// The daemon of a role.
    pub fn part(&self, role: &str) -> Option<&Self> {
        let mut parts = self.parts().into_iter();
        parts.find(|part| part.0 == Some(role)).map(|part| part.1)
    }

    /// The logs on a node, by their names: the node's for the last one, and `NODE@ROLE` for the others.
    pub fn logs(&self, node: &str) -> Vec<(String, &str)> {
        let logs = self.parts().into_iter().map(|(role, part)| match role {
            Some(role) if part.log != self.log => (format!("{node}@{role}"), part.log.as_str()),
            _ => (node.to_owned(), part.log.as_str()),
        });
        logs.collect()
    }

    /// The node in a name that [`logs`](Self::logs) gives.
    pub fn node_of_log(name: &str) -> &str {
        name.rsplit_once('@').map_or(name, |(node, _)| node)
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
            roles: Vec::new(),
        }
    }

    pub fn pidfile_of(name: &str) -> String {
        format!("{FOLDER}/{name}.pid")
    }

    /// Starts the daemon if it is not running.
    pub async fn start(&self, session: &Session) -> Result<State, ControlError> {
        if !self.roles.is_empty() {
            // A reboot has removed the list.
            self.register(session).await?;
        }
        let mut state = State::Stopped;
        for (_, part) in self.parts() {
            state = session
                .ask(StartDaemon {
                    pidfile: part.path(),
                    command: part.command(),
                })
                .await?;
        }
        Ok(state)
    }

    /// The log, the working directory and the command line, as the agent records them.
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
        let parts = self
            .parts()
            .iter()
            .map(|(_, it)| (it.path(), it.command()))
            .collect();
        session
            .ask(RegisterDaemon {
                pidfile: self.path(),
                parts,
            })
            .await
    }

    /// The daemon with the command that it was started or registered with. None if there is none.
    pub async fn recall(session: &Session, name: &str) -> Result<Option<Self>, ControlError> {
        let recalled = session.ask(RecallDaemon { name: name.into() }).await?;
        let parts = recalled
            .iter()
            .filter_map(|(name, command)| match &command[..] {
                [log, cwd, _env, argv @ ..] => Some(Self {
                    log: log.clone(),
                    cwd: cwd.clone(),
                    argv: argv.to_vec(),
                    ..Self::named(name)
                }),
                _ => None,
            });
        let mut parts: Vec<Self> = parts.collect();
        Ok(if parts.iter().all(|it| it.name == name) {
            parts.pop()
        } else {
            Some(Self::of_roles(name, parts))
        })
    }

    /// The pidfile, by which requests name a daemon.
    pub fn path(&self) -> PathBuf {
        PathBuf::from(&self.pidfile)
    }

    fn pidfiles_and_logs(&self) -> Vec<(PathBuf, PathBuf)> {
        self.parts()
            .iter()
            .map(|(_, it)| (it.path(), PathBuf::from(&it.log)))
            .collect()
    }

    async fn remove(&self, session: &Session, records: DaemonRecords) -> Result<(), ControlError> {
        session
            .ask(ForgetDaemon {
                pidfile: self.path(),
                parts: self.pidfiles_and_logs(),
                records,
            })
            .await
    }

    /// Sends SIGKILL and waits until all its processes are gone. Returns false if the daemon was not
    /// running.
    pub async fn kill(&self, session: &Session) -> Result<bool, ControlError> {
        Ok(self.signal(session, DaemonSignal::Kill).await? == State::Ended)
    }

    /// Sends SIGTERM and waits until all its processes are gone. Fails after `grace`.
    pub async fn stop(&self, session: &Session, grace: Duration) -> Result<(), ControlError> {
        self.signal(session, DaemonSignal::Stop(grace))
            .await
            .map(drop)
    }

    /// Suspends the daemon with SIGSTOP. Returns false if it was not running.
    pub async fn pause(&self, session: &Session) -> Result<bool, ControlError> {
        Ok(self.signal(session, DaemonSignal::Pause).await? != State::Stopped)
    }

    /// Resumes the daemon with SIGCONT. Does nothing if it is not running.
    pub async fn resume(&self, session: &Session) -> Result<(), ControlError> {
        self.signal(session, DaemonSignal::Resume).await.map(drop)
    }

    /// Waits until the daemon has exited on its own more than `seen` times since it was deployed.
    /// Returns `None` if that does not happen within `seconds`, which are at most 20.
    pub async fn exit(
        &self,
        session: &Session,
        seen: usize,
        seconds: u16,
    ) -> Result<Option<Exit>, ControlError> {
        session
            .ask(AwaitExit {
                pidfile: self.path(),
                log: PathBuf::from(&self.log),
                seen,
                within: Duration::from_secs(seconds.into()),
            })
            .await
    }

    /// The last 256 KiB that the process behind an [exit](Self::exit) has logged.
    pub async fn output(&self, session: &Session, exit: usize) -> Result<String, ControlError> {
        session
            .ask(ReadExitOutput {
                pidfile: self.path(),
                log: PathBuf::from(&self.log),
                index: exit,
            })
            .await
    }

    /// The sum over all its roles.
    pub async fn activity(&self, session: &Session) -> Result<Activity, ControlError> {
        session
            .ask(MeasureActivity {
                daemons: self.pidfiles_and_logs(),
            })
            .await
    }

    /// Deletes the daemon's log, the records of starts and exits, and the roles of an earlier deployment.
    pub async fn forget(&self, session: &Session) -> Result<(), ControlError> {
        self.remove(session, DaemonRecords::Deployment).await
    }

    /// Deletes only the record of its exits.
    pub async fn forget_exits(&self, session: &Session) -> Result<(), ControlError> {
        self.remove(session, DaemonRecords::Exits).await
    }

    /// Prevents restarts until the daemon is redeployed.
    pub async fn set_aside(&self, session: &Session) -> Result<(), ControlError> {
        self.remove(session, DaemonRecords::Commands).await
    }

    /// With roles: paused if any of them is, and stopped only if all are.
    pub async fn status(&self, session: &Session) -> Result<State, ControlError> {
        session
            .ask(DaemonStatus {
                pidfile: self.path(),
            })
            .await
    }

    /// True as soon as its process has ended, and false if that runs for all this time.
    pub async fn ends_within(
        &self,
        session: &Session,
        mut time: Duration,
    ) -> Result<bool, ControlError> {
        const TURN: Duration = Duration::from_secs(20);
        loop {
            let has_ended = session
                .ask(AwaitEnd {
                    pidfile: self.path(),
                    within: time.min(TURN),
                })
                .await?;
            time = time.saturating_sub(TURN);
            if has_ended || time.is_zero() {
                return Ok(has_ended);
            }
        }
    }

    async fn signal(&self, session: &Session, signal: DaemonSignal) -> Result<State, ControlError> {
        session
            .ask(SignalDaemon {
                pidfile: self.path(),
                signal,
            })
            .await
    }
}
