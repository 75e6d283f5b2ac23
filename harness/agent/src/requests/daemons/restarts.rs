//! Restarts a daemon that has crashed, with a growing delay.
//!
//! Its parent waits, and then starts a new parent as the agent would. A stop, a kill or a start in the meantime
//! cancels that. They all take the daemon's lock, so a daemon that was stopped never comes back.

use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::family::Family;
use super::pidfile::Pidfile;
use crate::requests::files::Extent;
use crate::requests::host::paths;
use crate::requests::host::processes::Process;

const DELAY_MAX: Duration = Duration::from_secs(60);
/// After a daemon has run for this long, the delay begins at one second again.
const STABLE_AFTER: Duration = Duration::from_secs(60);
const CANCEL_INTERVAL: Duration = Duration::from_millis(200);
/// How much a daemon may log while it shuts down.
const LAST_WORDS_BYTES: u64 = 256 << 10;

/// False if somebody has ended the daemon on purpose, or if its disk has failed: after a failed sync, the page cache
/// would show it data that the disk lacks.
pub(super) fn is_worth_a_restart(code: u8) -> bool {
    const EX_IOERR: u8 = 74;
    let signal = i32::from(code) - 128;
    !matches!(code, 0 | EX_IOERR) && !matches!(signal, libc::SIGINT | libc::SIGTERM)
}

/// The restarts since the last start by a command or a boot.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Restarts {
    pub(crate) total: u64,
    /// Those since the daemon was last stable.
    in_a_row: u32,
}

impl Restarts {
    fn after_crash(self, uptime: Duration) -> Self {
        Self {
            total: self.total + 1,
            in_a_row: if uptime < STABLE_AFTER {
                self.in_a_row + 1
            } else {
                1
            },
        }
    }

    fn delay(self) -> Duration {
        Duration::from_secs(2_u64.saturating_pow(self.in_a_row - 1)).min(DELAY_MAX)
    }

    pub(crate) fn is_crash_loop(self, uptime: Duration) -> bool {
        self.in_a_row >= 3 && uptime < STABLE_AFTER
    }
}

impl Pidfile {
    pub(crate) fn restarts(&self) -> Result<Restarts> {
        match &*paths::read(&self.file("restarts"))? {
            "" => Ok(Restarts::default()),
            text => Ok(serde_json::from_str(text)?),
        }
    }

    /// The name of the system, without that of a role.
    fn system(&self) -> String {
        let name = self.name();
        name.split('@').next().unwrap_or_default().to_owned()
    }

    /// True if the daemon has logged, at the end of the life that began at `from`, that it was told to stop. Only the daemon
    /// sees a signal that it handles, and some then exit with the code of a failure.
    pub(super) fn has_logged_stop(&self, log: &Path, from: u64) -> Result<bool> {
        let signs = paths::lines(&Self::named(&self.system()).lasting_file("stop-log"))?;
        if signs.is_empty() {
            return Ok(false);
        }
        let size = paths::size(log);
        // A log that has shrunk was rotated.
        let bytes = size.checked_sub(from).unwrap_or(size).min(LAST_WORDS_BYTES);
        let mut end = Vec::new();
        if let Some(mut file) = Extent::LastBytes(bytes).open(log)? {
            file.read_to_end(&mut end)?;
        }
        let end = String::from_utf8_lossy(&end);
        Ok(signs.iter().any(|sign| end.contains(sign)))
    }

    /// For a daemon that expects a supervisor. It is also restarted in tests, and always after the shortest delay.
    pub(super) fn restart_after_exit(&self, exited: Process) -> Result<()> {
        self.restart(exited, STABLE_AFTER, |_| Ok(true), "is supervised")
    }

    pub(super) fn restart_after_crash(
        &self,
        crashed: Process,
        uptime: Duration,
        is_meant_to_run: fn(&str) -> Result<bool>,
    ) -> Result<()> {
        self.restart(crashed, uptime, is_meant_to_run, "has crashed")
    }

    fn restart(
        &self,
        crashed: Process,
        mut uptime: Duration,
        is_meant_to_run: fn(&str) -> Result<bool>,
        why: &str,
    ) -> Result<()> {
        let system = &self.system();
        let is_due = || {
            let is_untouched =
                Process::read(self.path()) == Some(crashed) && !self.file("halt").exists();
            anyhow::Ok(is_untouched && is_meant_to_run(system)?)
        };
        // A start that fails before it has a process is repeated here. Any other has a parent of its own.
        while is_due()? {
            let restarts = self.restarts()?.after_crash(std::mem::take(&mut uptime));
            self.note(&format!(
                "the daemon {why}, and is restarted in {:?}",
                restarts.delay()
            ));
            let deadline = Instant::now() + restarts.delay();
            while Instant::now() < deadline {
                std::thread::sleep(CANCEL_INTERVAL);
                if !is_due()? {
                    return Ok(());
                }
            }
            let turn = self.take_turn(false)?;
            if is_due()? {
                Family::adopted(self).kill();
                paths::replace(
                    &self.file("restarts"),
                    0o644,
                    &serde_json::to_string(&restarts)?,
                )?;
                if let Err(error) = self.launch(&Self::command_in(&self.file("start"))?, &turn) {
                    self.note(&format!("cannot restart the daemon: {error}"));
                }
            }
        }
        Ok(())
    }

    /// Adds a line to the daemon's log.
    fn note(&self, line: &str) {
        // The disk may be full, and that must not prevent the restart.
        let _ = self
            .command()
            .and_then(|(log, ..)| paths::append(&log, &format!("ordeal: {line}\n")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_grows_until_the_daemon_is_stable() {
        let mut restarts = Restarts::default();
        let delays = [9, 9, 9, 9, 9, 9, 9, 9, 60, 9].map(|uptime_s| {
            restarts = restarts.after_crash(Duration::from_secs(uptime_s));
            restarts.delay().as_secs()
        });
        assert_eq!(
            (delays, restarts.total),
            ([1, 2, 4, 8, 16, 32, 60, 60, 1, 2], 10)
        );
    }

    #[test]
    fn a_clean_end_and_a_failed_disk_are_not_followed_by_a_restart() {
        assert_eq!([0, 74, 130, 143].map(is_worth_a_restart), [false; 4]);
        assert_eq!([1, 101, 137, 139].map(is_worth_a_restart), [true; 4]);
    }
}
