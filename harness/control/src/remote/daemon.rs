//! Daemons on hosts.
//!
//! A daemon keeps running when the connection ends. It is identified by its process id and start
//! time. Killing or suspending it affects all its processes, including those that it started in
//! sessions of their own.
//!
//! A node of a system with roles has several. Together they form one [`Daemon`] with `roles`, so that
//! whatever acts on a node acts on all of them. `PIDFILE.roles` on the host lists their pidfiles.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Call, ControlError, Session};

pub const SCRIPT: &str = include_str!("daemon.sh");

/// While this folder exists, each start of a daemon gets a file in it for its assertions.
pub const ASSERTIONS: &str = "/run/ordeal/assertions";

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
    /// The daemons that this one stands for, in the order of their start. Their names are `NAME@ROLE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Daemon>,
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

/// The work that the threads of a daemon have done since they started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// The time on a processor.
    pub run_ms: u64,
    /// The time in which they could run, but had no processor.
    pub wait_ms: u64,
    /// The number of threads that wait for a disk now.
    pub blocked: u64,
    /// Changes when the log has something new. A message that only repeats, such as the answer to a
    /// probe, is not new.
    pub log_digest: u64,
}

impl Daemon {
    /// Lists all daemons started on a host since it booted. Only names and pidfiles are set.
    pub async fn list(session: &Session) -> Result<Vec<Self>, ControlError> {
        let call = Call::script("ls -1 \"$1\" 2>/dev/null || :", [FOLDER]);
        let files = session.run_with(call).await?.stdout;
        let named = |suffix| -> Vec<Self> {
            let names = files.lines().filter_map(|file| file.strip_suffix(suffix));
            names.map(Self::named).collect()
        };
        let (mut single, mut groups) = (named(".pid.start"), named(".pid.roles"));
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
            state = part.script(session, "start", part.command()).await?;
        }
        Ok(state)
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
            tee -- \"$2.new\" >\"$1.new\"; mv -f -- \"$2.new\" \"$2\"; mv -f -- \"$1.new\" \"$1\"";
        for (_, part) in self.parts() {
            let command = part.command().join("\0") + "\0";
            let call = Call::script(script, part.records("start")).stdin(command);
            session.run_with(call).await?;
        }
        if !self.roles.is_empty() {
            let pidfiles = self.roles.iter().map(|it| it.pidfile.clone() + "\n");
            let call = Call::script(script, self.records("roles"));
            session
                .run_with(call.stdin(pidfiles.collect::<String>()))
                .await?;
        }
        Ok(())
    }

    /// The daemon with the command that it was started or registered with. None if there is none.
    pub async fn recall(session: &Session, name: &str) -> Result<Option<Self>, ControlError> {
        if let Some(single) = Self::recall_single(session, name).await? {
            return Ok(Some(single));
        }
        let mut roles = Vec::new();
        for pidfile in Self::named(name)
            .read_record(session, "roles")
            .await?
            .lines()
        {
            let file = pidfile.rsplit('/').next().unwrap_or(pidfile);
            let part = file.strip_suffix(".pid").unwrap_or(file);
            roles.extend(Self::recall_single(session, part).await?);
        }
        Ok((!roles.is_empty()).then(|| Self::of_roles(name, roles)))
    }

    async fn read_record(&self, session: &Session, kind: &str) -> Result<String, ControlError> {
        let call = Call::script("cat -- \"$1\" || cat -- \"$2\" || :", self.records(kind));
        Ok(session.run_with(call).await?.stdout)
    }

    async fn recall_single(session: &Session, name: &str) -> Result<Option<Self>, ControlError> {
        let daemon = Self::named(name);
        let record = daemon.read_record(session, "start").await?;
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

    /// A file about the daemon, and its copy: `start` has its command, and `roles` its parts.
    fn records(&self, kind: &str) -> [String; 2] {
        [
            format!("{}.{kind}", self.pidfile),
            format!("{PERSISTENT_FOLDER}/{}.{kind}", self.name),
        ]
    }

    /// Deletes some files, and the commands of all roles that the daemon has ever had.
    async fn remove(&self, session: &Session, files: Vec<String>) -> Result<(), ControlError> {
        let script = "rm -f -- \"$1\"@*.start \"$2\"@*.start && shift 2 && rm -f -- \"$@\"";
        let stems = [FOLDER, PERSISTENT_FOLDER].map(|folder| format!("{folder}/{}", self.name));
        let call = Call::script(script, stems.into_iter().chain(files));
        session.run_with(call).await.map(drop)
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

    /// The last 256 KiB that the process behind an [exit](Self::exit) has logged.
    pub async fn output(&self, session: &Session, exit: usize) -> Result<String, ControlError> {
        let script = r#"log=$1
            set -- $(grep -s "^$3 " "$2.spans" | tail -n 1)
            [ $# = 3 ] && [ "$2" -le "$3" ] || exec tail -c 262144 -- "$log"
            from=$(($3 - $2 > 262144 ? $3 - 262144 : $2))
            tail -c "+$((from + 1))" -- "$log" | head -c "$(($3 - from))""#;
        let exit = exit.to_string();
        let call = Call::script(script, [&*self.log, &self.pidfile, &exit]);
        Ok(session.run_with(call).await?.stdout)
    }

    /// The sum over all its roles.
    pub async fn activity(&self, session: &Session) -> Result<Activity, ControlError> {
        let mut sum = Activity::default();
        for (_, part) in self.parts() {
            let call = Call::script(SCRIPT, ["activity", &part.pidfile, &part.log]);
            let output = session.run_with(call).await?.stdout;
            let Activity {
                run_ms,
                wait_ms,
                blocked,
                log_digest,
            } = &mut sum;
            for (total, number) in [run_ms, wait_ms, blocked, log_digest]
                .into_iter()
                .zip(output.split_whitespace())
            {
                *total += number.parse().unwrap_or(0);
            }
        }
        Ok(sum)
    }

    /// Deletes the daemon's log, the records of starts and exits, and the roles of an earlier deployment.
    pub async fn forget(&self, session: &Session) -> Result<(), ControlError> {
        let mut files = [self.records("roles"), self.records("user")].concat();
        files.push(super::starts::FILE.into());
        if !self.roles.is_empty() {
            files.extend(self.records("start"));
        }
        for (_, part) in self.parts() {
            files.extend([part.log.clone(), format!("{}.exits", part.pidfile)]);
        }
        self.remove(session, files).await
    }

    /// Deletes only the record of its exits.
    pub async fn forget_exits(&self, session: &Session) -> Result<(), ControlError> {
        let files = self
            .parts()
            .into_iter()
            .map(|(_, it)| format!("{}.exits", it.pidfile));
        let argv = ["rm", "-f", "--"]
            .map(str::to_owned)
            .into_iter()
            .chain(files);
        session.run(argv).await.map(drop)
    }

    /// Prevents restarts until the daemon is redeployed.
    pub async fn set_aside(&self, session: &Session) -> Result<(), ControlError> {
        self.remove(session, self.records("start").to_vec()).await
    }

    /// With roles: paused if any of them is, and stopped only if all are.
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
