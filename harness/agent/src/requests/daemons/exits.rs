//! Records the starts and the exits of a daemon, and reports them.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use super::pidfile::Pidfile;
use crate::requests::files::Extent;
use crate::requests::host::bell::Bell;
use crate::requests::host::processes::Process;
use crate::requests::host::{self, paths};
use crate::requests::logs;
use crate::requests::{Effect, Exchange, Request};

const KILLED: u8 = 137;
const OUTPUT_BYTES_MAX: u64 = 256 << 10;

/// An exit of a daemon that the harness did not cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The exit code, or 128 plus the number of the signal that killed the daemon. 255 if its parent was killed before.
    pub code: u8,
    /// The last lines of its log.
    pub log: String,
    /// The time since the exit.
    pub age: Duration,
}

impl Pidfile {
    fn exit_codes(&self) -> Result<Vec<String>> {
        paths::lines(&self.file("exits"))
    }

    /// Returns the size of the log.
    pub(super) fn record_start(&self, log: &Path) -> Result<u64> {
        let bytes = paths::size(log);
        if self.is_of_system() {
            let line = format!(
                "{} {bytes} {}\n",
                self.exit_codes()?.len(),
                self.path().display()
            );
            paths::append(&host::volatile("daemons/starts"), &line)?;
        }
        Ok(bytes)
    }

    /// `logged` is the part of the log that the process has written.
    pub(super) fn record_exit(&self, code: u8, logged: Range<u64>) -> Result<()> {
        let (index, now_ms) = (self.exit_codes()?.len(), host::uptime().as_millis());
        paths::append(
            &self.file("spans"),
            &format!("{index} {} {} {now_ms}\n", logged.start, logged.end),
        )?;
        paths::append(&self.file("exits"), &format!("{code}\n"))
    }

    pub(super) fn was_told(&self, process: Process, code: u8) -> bool {
        paths::read(&self.file("told"))
            .is_ok_and(|it| it == format!("{process}\n") || it == format!("{process} {code}\n"))
    }

    /// Waits while the parent is about to start the daemon, or to record its end.
    pub(super) fn await_parent(&self) -> Result<()> {
        let is_settled = host::poll(Duration::from_secs(25), || {
            self.running().is_some() || self.parent().is_none()
        });
        ensure!(
            is_settled,
            "{} does not respond",
            if self.is_container() {
                "the container engine"
            } else {
                "the daemon's parent"
            }
        );
        Ok(())
    }

    /// Records the exit of a daemon that has outlived its parent.
    pub(super) fn record_unseen_exit(&self) -> Result<()> {
        let is_unseen = || {
            Process::read(&self.file("parent")).is_some_and(|it| !it.lives())
                && self.running().is_none()
        };
        if !is_unseen() {
            return Ok(());
        }
        let _turn = paths::FileLock::exclusive(&self.file("spans"))?;
        if is_unseen() {
            if Process::read(self.path()).is_some_and(|it| !self.was_told(it, KILLED)) {
                self.record_exit(
                    u8::MAX,
                    0..self.command().map_or(0, |it| paths::size(&it.0)),
                )?;
            }
            paths::remove(&self.file("parent"))?;
        }
        Ok(())
    }

    /// The numbers after the index in an exit's line of `PIDFILE.spans`.
    fn span(&self, index: usize) -> Result<Vec<u64>> {
        let spans = paths::read(&self.file("spans"))?;
        let line = spans
            .lines()
            .rev()
            .find_map(|it| it.strip_prefix(&format!("{index} ")));
        Ok(line
            .unwrap_or_default()
            .split(' ')
            .flat_map(str::parse)
            .collect())
    }
}

/// Waits until a daemon has exited on its own more than `seen` times. The reply comes at the moment of the exit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AwaitExit {
    pub pidfile: PathBuf,
    pub log: PathBuf,
    pub seen: usize,
    pub within: Duration,
}

impl Request for AwaitExit {
    type Reply = Option<Exit>;
    const NAME: &str = "await-exit";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<Option<Exit>> {
        let (daemon, start) = (Pidfile::new(self.pidfile), Instant::now());
        let bell = (!self.within.is_zero()).then(Bell::new).transpose()?;
        let code = loop {
            if !daemon.is_container() {
                daemon.await_parent()?;
            }
            daemon.record_unseen_exit()?;
            match (
                daemon.exit_codes()?.get(self.seen),
                &bell,
                self.within.checked_sub(start.elapsed()),
            ) {
                (Some(code), ..) => break code.parse().unwrap_or(u8::MAX),
                (None, Some(bell), Some(left)) => bell.wait(left),
                _ => return Ok(None),
            }
        };
        let mut log = logs::tail(&self.log, 20).trim_end().to_owned();
        if code == KILLED
            && let Some((_, reason)) = logs::memory_kills(Duration::from_secs(60)).pop()
        {
            log = format!("{reason}\n{log}");
        }
        let age = daemon
            .span(self.seen)?
            .get(2)
            .map(|ms| host::uptime().saturating_sub(Duration::from_millis(*ms)));
        Ok(Some(Exit {
            code,
            log,
            age: age.unwrap_or_default(),
        }))
    }
}

/// The last 256 KiB that the process behind an exit has logged.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadExitOutput {
    pub pidfile: PathBuf,
    pub log: PathBuf,
    pub index: usize,
}

impl Request for ReadExitOutput {
    type Reply = String;
    const NAME: &str = "exit-output";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<String> {
        let extent = match Pidfile::new(self.pidfile).span(self.index)?[..] {
            [from, to, ..] if from <= to => {
                let bytes = (to - from).min(OUTPUT_BYTES_MAX);
                Extent::Range {
                    offset: to - bytes,
                    bytes,
                }
            }
            _ => Extent::LastBytes(OUTPUT_BYTES_MAX),
        };
        logs::read(&self.log, extent)
    }
}

/// Waits until a daemon's process ends, for whatever reason. Replies with true if it has, or if there is none.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AwaitEnd {
    pub pidfile: PathBuf,
    pub within: Duration,
}

impl Request for AwaitEnd {
    type Reply = bool;
    const NAME: &str = "await-end";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<bool> {
        Ok(
            Process::read(&self.pidfile)
                .is_none_or(|it| it.await_end(Instant::now() + self.within)),
        )
    }
}
