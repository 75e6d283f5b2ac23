//! A daemon, named by the file with its process ID and start time.
//!
//! | file | content |
//! | --- | --- |
//! | `PIDFILE.start` | the log, the working directory and the command line, each followed by a zero byte |
//! | `PIDFILE.roles` | the pidfiles of the daemons that this one stands for |
//! | `PIDFILE.parent` | the process that waits for it, until that has recorded its end |
//! | `PIDFILE.told` | the process that is being stopped, and the only exit code that this explains, if there is one |
//! | `PIDFILE.exits` | the code of each exit that nobody asked for |
//! | `PIDFILE.spans` | for each of these: its index, the size of the log at the start and at the end, and the uptime in ms |
//! | `PIDFILE.halt` | exists from a stop or a kill to the next start, and prevents restarts |
//! | `PIDFILE.restarts` | the number of restarts after crashes |
//! | `PIDFILE.launcher` | exists if it is to run on the virtual clock |
//! | `starts` | for each start on the host: the daemon's exits so far, the size of its log, and its pidfile |

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use procfs::process::Stat;

use super::State;
use crate::requests::host::paths::{self, FileLock};
use crate::requests::host::processes::Process;
use crate::requests::host::{poll, volatile};

/// A traced daemon seems paused whenever it waits for its tracer, but not for this long.
const TRACER_WITHIN: Duration = Duration::from_millis(300);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pidfile(PathBuf);

impl Pidfile {
    pub(crate) fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// The daemon of a system, or of a role as `SYSTEM@ROLE`.
    pub(crate) fn named(name: &str) -> Self {
        Self(volatile(&format!("daemons/{name}.pid")))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn name(&self) -> String {
        self.0
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    }

    pub(crate) fn file(&self, kind: &str) -> PathBuf {
        paths::suffixed(&self.0, &format!(".{kind}"))
    }

    /// The copy of a [`file`](Self::file) that outlasts a reboot.
    pub(crate) fn lasting_file(&self, kind: &str) -> PathBuf {
        crate::requests::host::lasting(&format!("daemons/{}.{kind}", self.name()))
    }

    /// False for a process that serves a fault.
    pub(super) fn is_of_system(&self) -> bool {
        paths::parent(&self.0) == volatile("daemons")
    }

    /// The value of `ORDEAL_DAEMON` in its processes. The hosts of services share one table of processes.
    pub(super) fn mark(&self) -> String {
        paths::text(&self.0) + &std::env::var("ORDEAL_CONTAINER").unwrap_or_default()
    }

    /// The daemons of its roles in the order of their start, or else itself.
    pub(crate) fn parts(&self) -> Result<Vec<Self>> {
        let roles: Vec<Self> = paths::lines(&self.file("roles"))?
            .into_iter()
            .map(Self::new)
            .collect();
        Ok(if roles.is_empty() {
            vec![self.clone()]
        } else {
            roles
        })
    }

    /// Acts on all parts, even if one fails. Returns the state of the whole.
    pub(super) fn on_parts(
        &self,
        is_in_order: bool,
        act: &dyn Fn(&Self) -> Result<State>,
    ) -> Result<State> {
        let mut parts = self.parts()?;
        if !is_in_order {
            parts.reverse();
        }
        let states: Vec<Result<State>> = parts.iter().map(act).collect();
        let rank = |state: &State| match state {
            State::Paused(_) => 0,
            State::Running(_) => 1,
            State::Ended => 2,
            State::Stopped => 3,
        };
        Ok(states
            .into_iter()
            .collect::<Result<Vec<_>>>()?
            .into_iter()
            .min_by_key(rank)
            .unwrap_or(State::Stopped))
    }

    pub(crate) fn running(&self) -> Option<Stat> {
        Process::read(&self.0)?.stat().filter(|it| it.state != 'Z')
    }

    /// The process that waits for the daemon.
    pub(super) fn parent(&self) -> Option<Process> {
        Process::read(&self.file("parent")).filter(|it| it.lives())
    }

    pub(crate) fn status(&self) -> Result<State> {
        self.on_parts(false, &|part| {
            let mut process = None;
            poll(TRACER_WITHIN, || {
                process = part.running();
                process.as_ref().is_none_or(|it| it.state != 't')
            });
            Ok(match process {
                Some(it) if matches!(it.state, 'T' | 't') => State::Paused(it.pid as u32),
                Some(it) => State::Running(it.pid as u32),
                None => State::Stopped,
            })
        })
    }

    /// A start excludes other starts, stops and kills. Otherwise one of them could remove the pidfile of a running daemon.
    pub(super) fn take_turn(&self, is_shared: bool) -> Result<FileLock> {
        let turn = FileLock::within(
            paths::open_to_append(&self.file("lock"))?,
            is_shared,
            Duration::from_secs(30),
        );
        turn.context("another command is starting or stopping the daemon")
    }

    /// The words of a file such as `PIDFILE.start`.
    pub(crate) fn command_in(file: &Path) -> Result<Vec<String>> {
        Ok(paths::read(file)?
            .split_terminator('\0')
            .map(str::to_owned)
            .collect())
    }

    /// The log, the working directory and the command line of its last start.
    pub(super) fn command(&self) -> Result<(PathBuf, PathBuf, Vec<String>)> {
        match &Self::command_in(&self.file("start"))?[..] {
            [log, folder, argv @ ..] if !argv.is_empty() => {
                Ok((log.into(), folder.into(), argv.to_vec()))
            }
            _ => anyhow::bail!("the daemon was never started on this host"),
        }
    }
}
