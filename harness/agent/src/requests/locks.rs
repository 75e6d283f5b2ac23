//! Locks a host for a command of the harness.
//!
//! A lock is a file `USE.NAME` with a description of the command. It is stale unless a process has `flock` on it.
//! Release 0.2 uses the same files, with the holder's process ID as the name.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::host::bell::{self, Bell};
use super::host::paths::{self, FileLock};
use super::host::processes::Process;
use super::host::volatile;
use super::wire::FrameKind;
use crate::requests::{Effect, Exchange, Request};

/// A lock ends after this time without a heartbeat.
pub const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A command that has just finished needs a moment to release its lock.
const RELEASE_WITHIN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockMode {
    Take,
    /// Without waiting for a holder that is about to end.
    Try,
    /// Takes the lock away from its holder.
    Seize,
    /// After a lost connection. Even a stale lock is in the way, because another command has come and gone.
    Resume,
}

/// Sends output once it has the lock, and holds that for as long as input arrives. Replies with the description of the
/// holder that is in the way, or with `None` when it has lost the lock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HoldLock {
    pub purpose: String,
    /// The purposes that exclude this one.
    pub conflicting: Vec<String>,
    pub holder: String,
    pub mode: LockMode,
}

impl Request for HoldLock {
    type Reply = Option<String>;
    const NAME: &str = "lock";
    const EFFECT: Effect = Effect::None;

    fn apply(self, exchange: &Exchange) -> Result<Option<String>> {
        let bell = Bell::new()?;
        let (file, _lock) = match self.take(&volatile("locks"))? {
            Ok(taken) => taken,
            Err(other) => return Ok(Some(other)),
        };
        if self.mode == LockMode::Seize {
            bell::ring_all();
        }
        exchange.send(FrameKind::Stdout, b"locked")?;
        let is_released = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                // Without the folder, Ordeal has been uninstalled, and nobody else has the lock.
                while !is_released.load(Ordering::SeqCst) && !is_taken_over(&file) {
                    bell.wait(SILENCE_MAX / 4);
                }
                exchange.cut_input();
            });
            while let Ok(Some(_)) = exchange.receive(SILENCE_MAX) {}
            is_released.store(true, Ordering::SeqCst);
            bell.close();
        });
        Ok(None)
    }
}

fn is_taken_over(file: &Path) -> bool {
    !file.exists() && paths::parent(file).exists()
}

impl HoldLock {
    /// The inner error describes the holder that is in the way.
    fn take(&self, folder: &Path) -> Result<Result<(PathBuf, FileLock), String>> {
        let _turn = FileLock::exclusive(&folder.join(".mutex"))?;
        for file in paths::entries(folder)? {
            let name = paths::name(&file);
            let (purpose, name) = name.rsplit_once('.').unwrap_or_default();
            if !self.conflicting.iter().any(|it| it == purpose) {
                continue;
            }
            let is_held = |patience| {
                anyhow::Ok(FileLock::within(File::open(&file)?, false, patience).is_none())
            };
            let other = paths::read(&file)?.trim_end().to_owned();
            if self.mode == LockMode::Seize || other == self.holder {
                if let Some(script) = name.parse().ok().and_then(Process::with_id)
                    && is_held(Duration::ZERO)?
                {
                    script.signal(Signal::KILL);
                }
            } else if self.mode == LockMode::Resume
                || is_held(if self.mode == LockMode::Try {
                    Duration::ZERO
                } else {
                    RELEASE_WITHIN
                })?
            {
                return Ok(Err(other));
            }
            paths::remove(&file)?;
        }
        let file = folder.join(format!("{}.agent-{}", self.purpose, paths::random_name()));
        let lock = FileLock::exclusive(&file)?;
        paths::append(&file, &format!("{}\n", self.holder))?;
        Ok(Ok((file, lock)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_excludes_others_until_it_is_released_or_seized() {
        let folder = tempfile::tempdir().unwrap();
        let take = |holder: &str, purpose: &str, mode| {
            let request = HoldLock {
                purpose: purpose.into(),
                conflicting: vec![purpose.into()],
                holder: holder.into(),
                mode,
            };
            request.take(folder.path()).unwrap()
        };
        let (first, _held) = take("ann", "run", LockMode::Take).unwrap();
        assert_eq!(take("bob", "run", LockMode::Try).err().unwrap(), "ann");
        assert!(take("bob", "step", LockMode::Try).is_ok() && !is_taken_over(&first));
        assert!(take("bob", "run", LockMode::Seize).is_ok() && is_taken_over(&first));
        assert_eq!(take("ann", "run", LockMode::Resume).err().unwrap(), "bob");
        assert!(take("ann", "run", LockMode::Try).is_ok());
    }
}
