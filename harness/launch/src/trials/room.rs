//! Measures whether this machine has room for another lab.
//!
//! A run mostly waits: for elections, for timeouts, for a server that hangs. How much differs between systems, so the
//! number of labs follows the load. In a container, the limits of its cgroup count too.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use procfs::Current as _;

/// There is room for another run while this many processors are idle.
const IDLE_MIN: f64 = 0.4;

/// The machine is full if fewer processors than this are idle.
const IDLE_WHEN_FULL: f64 = 0.05;

/// It is also full if less than this share of its memory is available.
const MEMORY_SHARE_MIN: f64 = 0.2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Load {
    /// Another run would not slow the others down.
    Light,
    Right,
    Full,
}

/// The most labs that work side by side, unless the user sets a number.
pub fn labs_max() -> usize {
    (6 * processors()).min(24)
}

/// The labs that keep a sweep going on a machine that is busy with other work.
pub fn labs_min() -> usize {
    (2 * processors()).min(8)
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// A measurement in progress.
pub(super) struct Meter {
    began: Instant,
    idle_seconds: Option<f64>,
    /// The cgroups around this process, each with the processor time that it had used.
    groups: Vec<(Group, Option<f64>)>,
}

impl Meter {
    pub(super) fn start() -> Meter {
        let groups = Group::all().into_iter().map(|it| (it.used_seconds(), it));
        Meter {
            began: Instant::now(),
            idle_seconds: idle_seconds(),
            groups: groups.map(|(used, it)| (it, used)).collect(),
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// The load since the start. A machine that does not report it counts as full.
    pub(super) fn load(&self) -> Load {
        let rate = |now: Option<f64>, before: Option<f64>| {
            Some((now? - before?) / self.elapsed().as_secs_f64())
        };
        let unused = self
            .groups
            .iter()
            .filter_map(|(it, before)| Some(it.processors()? - rate(it.used_seconds(), *before)?));
        let idle = rate(idle_seconds(), self.idle_seconds).map(|idle| unused.fold(idle, f64::min));
        let of_machine = available_share();
        let shares = self.groups.iter().filter_map(|it| it.0.available_share());
        Load::of(idle, shares.chain(of_machine).reduce(f64::min))
    }
}

/// The folder of a cgroup of version 2.
struct Group(PathBuf);

impl Group {
    fn all() -> Vec<Group> {
        let own = read_to_string("/proc/self/cgroup").unwrap_or_default();
        let own = own.lines().filter_map(|it| it.strip_prefix("0::/"));
        own.flat_map(|it| Path::new(it).ancestors())
            .map(|it| Group(Path::new("/sys/fs/cgroup").join(it)))
            .collect()
    }

    /// A word of the first line with a prefix.
    fn number(&self, file: &str, prefix: &str, word: usize) -> Option<f64> {
        let text = read_to_string(self.0.join(file)).ok()?;
        text.lines()
            .find(|it| it.starts_with(prefix))?
            .split(' ')
            .nth(word)?
            .parse()
            .ok()
    }

    /// None without a quota.
    fn processors(&self) -> Option<f64> {
        Some(self.number("cpu.max", "", 0)? / self.number("cpu.max", "", 1)?)
    }

    fn used_seconds(&self) -> Option<f64> {
        Some(self.number("cpu.stat", "usage_usec ", 1)? / 1e6)
    }

    fn available_share(&self) -> Option<f64> {
        Some(1.0 - self.number("memory.stat", "anon ", 1)? / self.number("memory.max", "", 0)?)
    }
}

impl Load {
    fn of(idle_processors: Option<f64>, memory_share: Option<f64>) -> Load {
        match idle_processors.filter(|_| memory_share.is_none_or(|it| it >= MEMORY_SHARE_MIN)) {
            Some(IDLE_MIN..) => Load::Light,
            Some(IDLE_WHEN_FULL..) => Load::Right,
            _ => Load::Full,
        }
    }
}

/// The time that all processors have been idle since the boot.
fn idle_seconds() -> Option<f64> {
    Some(procfs::Uptime::current().ok()?.idle)
}

fn available_share() -> Option<f64> {
    let memory = procfs::Meminfo::current().ok()?;
    Some(memory.mem_available? as f64 / memory.mem_total as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cgroup_that_has_used_its_quota_is_full_on_an_idle_machine() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("cpu.stat"), "usage_usec 9000000000\n").unwrap();
        let meter = Meter {
            began: Instant::now(),
            idle_seconds: Some(-1e9),
            groups: vec![(Group(folder.path().into()), Some(0.0))],
        };
        std::fs::write(folder.path().join("cpu.max"), "50000 100000\n").unwrap();
        assert_eq!(
            (meter.groups[0].0.processors(), meter.load()),
            (Some(0.5), Load::Full)
        );
        std::fs::write(folder.path().join("cpu.max"), "max 100000\n").unwrap();
        assert_eq!(meter.groups[0].0.processors(), None);
    }

    #[test]
    fn idle_processors_make_room_unless_memory_is_short() {
        assert!(available_share().is_some_and(|it| (0.0..=1.0).contains(&it)));
        let memory = |permille| Some(f64::from(permille) / 1000.0);
        assert_eq!(Load::of(Some(1.5), memory(800)), Load::Light);
        assert_eq!(Load::of(Some(0.2), memory(800)), Load::Right);
        assert_eq!(Load::of(Some(0.0), memory(800)), Load::Full);
        assert_eq!(Load::of(Some(1.5), memory(100)), Load::Full);
        assert_eq!(Load::of(None, memory(800)), Load::Full);
    }
}
