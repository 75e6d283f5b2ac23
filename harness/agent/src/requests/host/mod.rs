//! What all requests need of a host: its folders, files, mounts, processes and tools.

pub(super) mod bell;
pub(super) mod iptables;
pub(super) mod mounts;
pub(super) mod paths;
pub(super) mod processes;
pub(super) mod tools;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime};

/// Tests give the agent a folder in place of `/`, for its own files.
fn root() -> PathBuf {
    std::env::var_os("ORDEAL_AGENT_ROOT").map_or("/".into(), PathBuf::from)
}

/// A path in the folder that a reboot empties.
pub(super) fn volatile(name: &str) -> PathBuf {
    root().join("run/ordeal").join(name).components().collect()
}

/// A path in the folder that outlasts a reboot.
pub(super) fn lasting(name: &str) -> PathBuf {
    root()
        .join("var/lib/ordeal")
        .join(name)
        .components()
        .collect()
}

static LOGIN_FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// The agent must not keep the disk of the login's folder busy.
pub(super) fn leave_login_folder() -> std::io::Result<()> {
    LOGIN_FOLDER.get_or_init(|| std::env::current_dir().unwrap_or_else(|_| "/".into()));
    std::env::set_current_dir("/")
}

/// A user's relative path begins in the login's folder.
pub(super) fn from_login(path: &Path) -> PathBuf {
    LOGIN_FOLDER
        .get()
        .filter(|it| path.is_relative() && it.is_dir())
        .map_or(Path::new("/"), PathBuf::as_path)
        .join(path)
}

pub(super) fn is_lab() -> bool {
    Path::new("/run/ordeal-lab").is_dir()
}

/// False in a container, even in a privileged one.
pub(super) fn is_first_pid_namespace() -> bool {
    fs::read_link("/proc/self/ns/pid").is_ok_and(|it| it == Path::new("pid:[4026531836]"))
}

pub(super) fn is_capable(capability: rustix::thread::CapabilitySet) -> bool {
    rustix::thread::capabilities(None).is_ok_and(|it| it.effective.contains(capability))
}

/// No fault changes this clock.
pub(super) fn uptime() -> Duration {
    Duration::from_nanos(
        ordeal_sys::clock_ns(libc::CLOCK_BOOTTIME).expect("Linux has this clock") as u64,
    )
}

pub(super) fn unix_time() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Polls for a short-lived condition that the kernel does not announce. Returns false after `limit`.
pub(super) fn poll(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let (start, mut pause) = (Instant::now(), Duration::from_micros(250));
    loop {
        let is_late = start.elapsed() >= limit;
        if holds() {
            return true;
        } else if is_late {
            return false;
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(Duration::from_millis(20));
    }
}
