//! Searches the logs of daemons and of the kernel.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use super::files::Extent;
use super::host::{self, paths, tools};
use crate::requests::{Effect, Exchange, Request};

const TAIL_BYTES_MAX: u64 = 64 << 10;

/// The patterns, the offset, and the size and the time of the log.
type SearchInput = (Vec<String>, u64, u64, SystemTime);

/// For each log, the last search that has found nothing. Repeating it starts no program.
static FRUITLESS: Mutex<BTreeMap<PathBuf, SearchInput>> = Mutex::new(BTreeMap::new());

/// Empty for a missing log.
pub(super) fn read(log: &Path, extent: Extent) -> Result<String> {
    let mut bytes = Vec::new();
    if let Some(mut file) = extent.open(log)? {
        file.read_to_end(&mut bytes)?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The last lines of a log, or why they cannot be read.
pub(super) fn tail(log: &Path, count: usize) -> String {
    let end =
        read(log, Extent::LastBytes(TAIL_BYTES_MAX)).unwrap_or_else(|error| format!("({error:#})"));
    let lines: Vec<&str> = end.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// Sends the output of `grep -b -A`, whose dialect the patterns of users have. Replies with the offset at which it began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SearchLog {
    pub log: PathBuf,
    pub patterns: Vec<String>,
    pub lines_after: usize,
    /// The bytes at its start that are not searched.
    pub skip: u64,
}

impl Request for SearchLog {
    type Reply = u64;
    const NAME: &str = "search-log";
    const EFFECT: Effect = Effect::None;

    fn apply(self, exchange: &Exchange) -> Result<u64> {
        // The bytes that a container logged before its start succeeded.
        let offset = paths::read(&paths::suffixed(&self.log, ".from"))?
            .trim()
            .parse()
            .unwrap_or(0)
            .max(self.skip);
        if let Some(file) = (Extent::Range {
            offset,
            bytes: u64::MAX,
        })
        .open(&self.log)?
        {
            let (fruitless, now) = (
                || FRUITLESS.lock().unwrap_or_else(PoisonError::into_inner),
                file.get_ref().metadata()?,
            );
            let input = (self.patterns.clone(), offset, now.len(), now.modified()?);
            if fruitless().get(&self.log) == Some(&input) {
                return Ok(offset);
            }
            let argv = [
                "grep",
                "-abE",
                "-m",
                "50",
                "-A",
                &self.lines_after.to_string(),
                "-e",
                &self.patterns.join("\n"),
            ];
            let found = tools::attempt_on(&argv, file.into_inner())?;
            ensure!(matches!(found.code, Some(0 | 1)), "{}", found.stderr);
            exchange.send_output(&found.stdout[..])?;
            fruitless().extend(found.stdout.is_empty().then_some((self.log, input)));
        }
        Ok(offset)
    }
}

/// Why a log may lack what its daemon has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogDefect {
    /// The file was deleted or renamed.
    Missing,
    DiskFull,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InspectLog {
    pub log: PathBuf,
}

impl Request for InspectLog {
    type Reply = Option<LogDefect>;
    const NAME: &str = "inspect-log";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Option<LogDefect>> {
        /// A disk with less room refuses some writes.
        const FREE_BYTES_MIN: u64 = 64 << 10;
        let log = host::from_login(&self.log);
        if !log.try_exists()? {
            return Ok(Some(LogDefect::Missing));
        }
        // Daemons run as root, or write through a descriptor of root, so the reserved blocks count.
        let disk = rustix::fs::statvfs(&log)?;
        let is_full = disk.f_blocks > 0 && disk.f_bfree * disk.f_frsize < FREE_BYTES_MIN;
        Ok(is_full.then_some(LogDefect::DiskFull))
    }
}

/// The kernel's lines about processes that it has killed for lack of memory, each with its age. Empty if its log cannot be read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindMemoryKills {
    pub within: Duration,
}

impl Request for FindMemoryKills {
    type Reply = Vec<(Duration, String)>;
    const NAME: &str = "memory-kills";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<(Duration, String)>> {
        Ok(memory_kills(self.within))
    }
}

pub(super) fn memory_kills(within: Duration) -> Vec<(Duration, String)> {
    let log = ordeal_sys::kernel_log().unwrap_or_default();
    memory_kills_in(&String::from_utf8_lossy(&log), host::uptime(), within)
}

fn memory_kills_in(log: &str, uptime: Duration, within: Duration) -> Vec<(Duration, String)> {
    let kills = log
        .lines()
        .filter(|it| it.contains("illed process") && it.to_lowercase().contains("out of memory"));
    let aged = kills.filter_map(|line| {
        let line = &line[line.find('[')?..];
        let time =
            Duration::try_from_secs_f64(line[1..].split_once(']')?.0.trim().parse().ok()?).ok()?;
        Some((uptime.saturating_sub(time), line.to_owned()))
    });
    aged.filter(|it| it.0 < within).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_kills_for_memory_are_found() {
        let recent = "[   95.000000] Memory cgroup out of memory: Killed process 8 (db)";
        let log = format!(
            "<3>[    5.000000] Out of memory: Killed process 7 (db)\n<6>[   94.000000] eth0: up\n<3>{recent}\n"
        );
        let [now, within, age] = [100, 60, 5].map(Duration::from_secs);
        assert_eq!(
            memory_kills_in(&log, now, within),
            [(age, recent.to_owned())]
        );
    }
}
