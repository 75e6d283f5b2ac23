//! The processes of a host. Any of them may end at any time.

use std::fmt;
use std::fs;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Instant;

use procfs::FromRead;
use procfs::process::Stat;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};

use super::poll;

const IS_KERNEL_THREAD: u32 = 0x20_0000;

/// A process ID with its start time, so that another process with the same ID is never mistaken for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Process {
    pub(crate) pid: i32,
    pub(crate) born: u64,
}

pub(crate) fn stat(pid: i32) -> Option<Stat> {
    Stat::from_file(format!("/proc/{pid}/stat")).ok()
}

/// The first thread of a process can end before the others, which still hold its files.
fn is_alive(stat: &Stat) -> bool {
    !matches!(stat.state, 'Z' | 'X') || stat.num_threads > 1
}

/// All living processes but those of the kernel.
pub(crate) fn all() -> Vec<Stat> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let stats = entries.filter_map(|it| stat(it.file_name().to_str()?.parse().ok()?));
    stats
        .filter(|it| is_alive(it) && it.flags & IS_KERNEL_THREAD == 0)
        .collect()
}

/// The words of `cmdline` or `environ`.
pub(crate) fn words(pid: i32, file: &str) -> Vec<String> {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes)
        .split_terminator('\0')
        .map(str::to_owned)
        .collect()
}

/// The links in `fd` or `map_files`, each with its target.
pub(crate) fn links(pid: i32, folder: &str) -> Vec<(PathBuf, PathBuf)> {
    let entries = fs::read_dir(format!("/proc/{pid}/{folder}"))
        .into_iter()
        .flatten()
        .flatten();
    entries
        .filter_map(|it| Some((it.path(), it.path().read_link().ok()?)))
        .collect()
}

impl Process {
    pub(crate) fn of(stat: &Stat) -> Self {
        Self {
            pid: stat.pid,
            born: stat.starttime,
        }
    }

    pub(crate) fn with_id(pid: u32) -> Option<Self> {
        stat(pid.try_into().ok()?).as_ref().map(Self::of)
    }

    /// The process that a file names, even if it has ended.
    pub(crate) fn read(file: &Path) -> Option<Self> {
        let text = fs::read_to_string(file).ok()?;
        let mut words = text.split_whitespace();
        Some(Self {
            pid: words.next()?.parse().ok()?,
            born: words.next()?.parse().ok()?,
        })
    }

    /// None if it has ended.
    pub(crate) fn stat(self) -> Option<Stat> {
        stat(self.pid).filter(|it| it.starttime == self.born && is_alive(it))
    }

    pub(crate) fn lives(self) -> bool {
        self.stat().is_some()
    }

    pub(crate) fn signal(self, signal: Signal) {
        if let Some(pid) = Pid::from_raw(self.pid) {
            let _ = kill_process(pid, signal);
        }
    }

    pub(crate) fn signal_group(self, signal: Signal) {
        if let Some(pid) = Pid::from_raw(self.pid).filter(|it| !it.is_init()) {
            let _ = rustix::process::kill_process_group(pid, signal);
        }
    }

    /// Returns false if it still lives at the deadline.
    pub(crate) fn await_end(self, deadline: Instant) -> bool {
        let left = || deadline.saturating_duration_since(Instant::now());
        let handle =
            Pid::from_raw(self.pid).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        if let Some(handle) = handle.filter(|_| self.lives()) {
            ordeal_sys::wait_readable(handle.as_raw_fd(), left());
        }
        // Linux has `pidfd_open` since 5.3.
        poll(left(), || !self.lives())
    }
}

/// As in a pidfile.
impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.pid, self.born)
    }
}
