//! Inspects and stops processes through `/proc`. Any of them may end at any time.

use std::fs::{read_dir, read_link, read_to_string};

use procfs::process::{Process, Status};

fn status(thread: i32) -> Option<Status> {
    Process::new(thread).ok()?.status().ok()
}

pub(crate) fn process_of(thread: i32) -> Option<i32> {
    Some(status(thread)?.tgid)
}

/// True if a thread runs this program, as the agent does.
pub(crate) fn runs_this_program(thread: i32) -> bool {
    let own = read_link("/proc/self/exe");
    read_link(format!("/proc/{thread}/exe"))
        .is_ok_and(|program| own.is_ok_and(|own| own == program))
}

fn has(signals: u64, signal: i32) -> bool {
    signals >> (signal - 1) & 1 == 1
}

/// True if a thread will end as soon as its system call returns.
pub(crate) fn is_killed(thread: i32) -> bool {
    status(thread).is_some_and(|it| has(it.sigpnd, libc::SIGKILL))
}

/// True if a thread's process has received SIGKILL, also while it exits.
pub(crate) fn was_killed(thread: i32) -> bool {
    status(thread).is_some_and(|it| has(it.shdpnd, libc::SIGKILL))
}

/// True if a thread's process has received SIGSTOP, but no thread has acted on it.
pub(crate) fn is_stop_pending(thread: i32) -> bool {
    status(thread).is_some_and(|it| has(it.shdpnd, libc::SIGSTOP))
}

/// The process of a daemon, or those of its roles.
pub(crate) fn daemons(pidfile: &str) -> Vec<i32> {
    let pidfiles = read_to_string(format!("{pidfile}.roles"));
    let pidfiles = pidfiles.as_deref().unwrap_or(pidfile);
    pidfiles.lines().filter_map(daemon).collect()
}

/// The process in a pidfile, unless its ID has been reused.
fn daemon(pidfile: &str) -> Option<i32> {
    let recorded = read_to_string(pidfile).ok()?;
    let (pid, started) = recorded.trim().split_once(' ')?;
    let stat = Process::new(pid.parse().ok()?).ok()?.stat().ok()?;
    (started.parse() == Ok(stat.starttime)).then_some(stat.pid)
}

/// Stops a process and its descendants. Each thread gets a signal of its own, because a single one
/// could go to a thread that waits for the file system.
pub(crate) fn freeze(process: i32) {
    let threads = read_dir(format!("/proc/{process}/task"))
        .into_iter()
        .flatten();
    let threads = threads.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let threads: Vec<i32> = threads.collect();
    for thread in &threads {
        let _ = ordeal_sys::stop_thread(process, *thread);
    }
    for thread in threads {
        let children = read_to_string(format!("/proc/{process}/task/{thread}/children"));
        for child in children
            .unwrap_or_default()
            .split_whitespace()
            .flat_map(str::parse)
        {
            freeze(child);
        }
    }
}
