//! Passes a container's calls of `sync` and `syncfs` on to the injector, as [`whole_syncs`](super::whole_syncs) does for other daemons.
//!
//! The engine starts a container's processes, so their calls cannot be trapped. They are counted instead, and the injector makes all
//! writes durable a moment after each. A power cut waits for the last count, so it can only keep too much, and never loses what was synced.

use std::collections::BTreeSet;
use std::fs;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result};
use ordeal_sys::counter::Counter;

use super::whole_syncs::{has_folders, note_failure, sync_folders};
use crate::requests::host::processes::{self, Process};
use crate::requests::host::tools;

const INTERVAL: Duration = Duration::from_millis(20);

/// Prints the IDs of both tracepoints. A mount of its own leaves the host's as they are.
const READ_TRACEPOINTS: &str =
    "mountpoint -q /sys/kernel/tracing || mount -t tracefs tracefs /sys/kernel/tracing || exit
cd /sys/kernel/tracing/events/syscalls && cat sys_enter_sync/id sys_enter_syncfs/id";

/// A thread can start another before it has its counter, so the container is searched for new ones this often.
const SEARCHES: usize = 3;

/// Watches one life of a container.
pub(super) struct SyncWatch {
    /// Dropping it ends the thread.
    running: mpsc::Sender<()>,
    thread: JoinHandle<Result<()>>,
}

impl SyncWatch {
    /// None unless the injector has mounted a folder.
    pub(super) fn start(first: Process) -> Result<Option<SyncWatch>> {
        if !has_folders()? {
            return Ok(None);
        }
        let (running, ended) = mpsc::channel();
        let thread =
            thread::spawn(move || watch(first, &ended).or_else(|error| note_failure(&error)));
        Ok(Some(SyncWatch { running, thread }))
    }

    /// Call this when the container has ended.
    pub(super) fn finish(self) -> Result<()> {
        drop(self.running);
        self.thread.join().expect("it does not panic")
    }
}

fn watch(first: Process, ended: &mpsc::Receiver<()>) -> Result<()> {
    let counters = attach(first)?;
    // It may have synced before it had counters.
    sync_folders()?;

    let mut passed_on = 0;
    loop {
        let has_ended = ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Disconnected);
        let calls: u64 = counters.iter().map(Counter::count).sum::<Result<_, _>>()?;
        if calls > passed_on {
            sync_folders()?;
            passed_on = calls;
        }
        if has_ended {
            return Ok(());
        }
    }
}

fn attach(first: Process) -> Result<Vec<Counter>> {
    let ids = tools::run(&["unshare", "--mount", "sh", "-c", READ_TRACEPOINTS]);
    let ids = ids.context("the kernel has no tracepoints for system calls")?;
    let tracepoints: Vec<u64> = ids.lines().map(str::parse).collect::<Result<_, _>>()?;

    let (mut counters, mut seen) = (Vec::new(), BTreeSet::new());
    for _ in 0..SEARCHES {
        for thread in threads_beside(first)
            .into_iter()
            .filter(|thread| seen.insert(*thread))
        {
            for tracepoint in &tracepoints {
                match Counter::attach(*tracepoint, thread) {
                    Ok(counter) => counters.push(counter),
                    // The thread has ended.
                    Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
                    Err(error) => {
                        return Err(error)
                            .context("cannot count the system calls of the container");
                    }
                }
            }
        }
    }
    Ok(counters)
}

/// The threads of all processes that share the mounts of this one. Those that end meanwhile are left out.
fn threads_beside(first: Process) -> Vec<i32> {
    let mounts_of = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
    let Some(mounts) = mounts_of(first.pid) else {
        return Vec::new();
    };
    let mut inside = processes::all();
    inside.retain(|process| mounts_of(process.pid).as_ref() == Some(&mounts));

    let folders = inside
        .iter()
        .flat_map(|process| fs::read_dir(format!("/proc/{}/task", process.pid)));
    let names = folders.flatten().flatten().map(|entry| entry.file_name());
    names
        .filter_map(|name| name.to_str()?.parse().ok())
        .collect()
}
