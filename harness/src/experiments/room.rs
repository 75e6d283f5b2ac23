//! Measures whether this machine has room for another lab.
//!
//! A run mostly waits: for elections, for timeouts, for a server that hangs. How much differs between systems, so the
//! number of labs follows the load.

use std::fs::read_to_string;
use std::time::Instant;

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
pub(crate) fn labs_max() -> usize {
    (6 * processors()).min(24)
}

/// The labs that keep a sweep going on a machine that is busy with other work.
pub(crate) fn labs_min() -> usize {
    (2 * processors()).min(8)
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// A measurement in progress.
pub(super) struct Meter {
    began: Instant,
    idle_seconds: Option<f64>,
}

impl Meter {
    pub(super) fn start() -> Meter {
        Meter {
            began: Instant::now(),
            idle_seconds: idle_seconds(),
        }
    }

    /// The load since the start. A machine that does not report it counts as full.
    pub(super) fn load(&self) -> Load {
        let idle = idle_seconds().zip(self.idle_seconds);
        let idle = idle.map(|(now, before)| (now - before) / self.began.elapsed().as_secs_f64());
        let memory = read_to_string("/proc/meminfo").unwrap_or_default();
        Load::of(idle, available_share(&memory))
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
    let uptime = read_to_string("/proc/uptime").ok()?;
    uptime.split_whitespace().nth(1)?.parse().ok()
}

fn available_share(meminfo: &str) -> Option<f64> {
    let field = |name| {
        let value = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
        value.split_whitespace().next()?.parse::<f64>().ok()
    };
    Some(field("MemAvailable:")? / field("MemTotal:")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_processors_make_room_unless_memory_is_short() {
        let memory =
            |kib| available_share(&format!("MemTotal:  1000 kB\nMemAvailable: {kib} kB\n"));
        assert_eq!(Load::of(Some(1.5), memory(800)), Load::Light);
        assert_eq!(Load::of(Some(0.2), memory(800)), Load::Right);
        assert_eq!(Load::of(Some(0.0), memory(800)), Load::Full);
        assert_eq!(Load::of(Some(1.5), memory(100)), Load::Full);
        assert_eq!(Load::of(None, memory(800)), Load::Full);
    }
}
