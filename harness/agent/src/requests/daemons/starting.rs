//! Starts a daemon, through a parent of its own.

use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::pidfile::Pidfile;
use super::{State, login};
use crate::requests::host::paths::{self, FileLock};
use crate::requests::host::{from_login, tools};
use crate::requests::{OWN_PROGRAM, logs};

const START_WITHIN: Duration = Duration::from_secs(25);

impl Pidfile {
    /// `command` has the log, the working directory and the command line.
    pub(crate) fn start(&self, command: &[String]) -> Result<State> {
        let turn = self.take_turn(false)?;
        self.await_parent()?;
        if let Some(first) = self.running() {
            return Ok(State::Running(first.pid as u32));
        }
        self.record_unseen_exit()?;
        paths::remove(&self.file("restarts"))?;
        self.launch(command, &turn)
    }

    /// Starts a daemon that is known not to run.
    pub(super) fn launch(&self, command: &[String], turn: &FileLock) -> Result<State> {
        let [log, folder, _, ..] = command else {
            bail!("the daemon was never started on this host");
        };
        ensure!(
            !command.iter().any(|it| it.contains('\0')),
            "its command contains a zero byte"
        );
        let [log, folder] = [log, folder].map(|it| from_login(it.as_ref()));
        paths::create_folder(&folder)?;
        paths::open_to_append(&log)?;
        let command = [&[paths::text(&log), paths::text(&folder)], &command[2..]].concat();
        paths::replace(&self.file("start"), 0o600, &(command.join("\0") + "\0"))?;
        self.hand_over()?;
        login::outlast()?;
        [self.path(), &self.file("halt")]
            .into_iter()
            .try_for_each(paths::remove)?;
        self.start_parent(turn, &log)
    }

    /// Starts all parts with their previous commands.
    pub(crate) fn start_again(&self) -> Result<State> {
        self.on_parts(true, &|part| {
            part.start(&Self::command_in(&part.file("start"))?)
        })
    }

    /// Starts a mode of this program as a daemon.
    pub(crate) fn start_own(&self, log: &Path, arguments: &[&str]) -> Result<()> {
        let log = paths::text(log);
        let command = [&log, "/", OWN_PROGRAM]
            .into_iter()
            .chain(arguments.iter().copied());
        self.start(&command.map(str::to_owned).collect::<Vec<_>>())
            .map(drop)
    }

    /// The parent's input is a socket for its report, and its output the lock. So the lock holds until the pidfile exists,
    /// even if the agent dies.
    fn start_parent(&self, turn: &FileLock, log: &Path) -> Result<State> {
        let (mut ours, theirs) = UnixStream::pair()?;
        let mode = if self.is_container() {
            "container"
        } else {
            "parent"
        };
        let mut parent = tools::command(&[OWN_PROGRAM, mode, &paths::text(self.path())]);
        parent
            .stdin(OwnedFd::from(theirs))
            .stdout(turn.0.try_clone()?)
            .stderr(Stdio::null());
        tools::start_detached(parent)?;
        ours.set_read_timeout(Some(START_WITHIN))?;
        let mut report = Vec::new();
        // A process that a fault has frozen before its program began counts as started.
        let _ = ours.read_to_end(&mut report);
        let report = String::from_utf8_lossy(&report);
        if let Ok(pid) = report.trim().parse() {
            return Ok(State::Running(pid));
        }
        self.await_parent()?;
        let why = report.lines().last().unwrap_or("no reason is known");
        bail!(crate::requests::Rejection::NotStarted {
            why: why.to_owned(),
            log: logs::tail(log, 3),
        })
    }

    /// The record of an operated daemon names its user, and then the paths that belong to that user.
    fn hand_over(&self) -> Result<()> {
        if let [user, own @ ..] = &self.account()?[..] {
            // The host may have got a new operating system, and kept its data.
            login::provide_user(user)?;
            for path in own
                .iter()
                .flat_map(|it| from_login(it.as_ref()).canonicalize())
            {
                let argv = [
                    "chown",
                    "-hR",
                    "--",
                    &format!("{user}:"),
                    &paths::text(&path),
                ];
                tools::run(&argv)
                    .with_context(|| format!("cannot give {} to {user}", path.display()))?;
            }
        }
        Ok(())
    }

    pub(super) fn account(&self) -> Result<Vec<String>> {
        if self.is_of_system() {
            paths::lines(&self.lasting_file("user"))
        } else {
            Ok(Vec::new())
        }
    }
}
