//! Takes processor time and memory away from a daemon.

use std::io::{self, Read};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, bail};
use procfs::{Current, Meminfo};

use super::claims::require_running;
use super::undo::{UndoLog, UndoStep};
use crate::requests::daemons::{DaemonSignal, Pidfile};
use crate::requests::host::{paths, volatile};
use crate::requests::unsupported;

/// The process that serves a fault until it is healed.
pub(super) fn helper_of(log: &UndoLog) -> Pidfile {
    Pidfile::new(volatile("helpers").join(&log.id))
}

pub(super) fn end_helper(helper: &Pidfile) -> Result<()> {
    helper.kill()?;
    let own = paths::matching(
        paths::parent(helper.path()),
        &format!("{}.", paths::name(helper.path())),
        "",
    )?;
    own.iter()
        .try_for_each(|it| paths::remove(it))
        .and(paths::remove(helper.path()))
}

pub(super) fn start_pulse(
    log: &UndoLog,
    daemon: &Pidfile,
    paused: Duration,
    running: Duration,
) -> Result<()> {
    require_running(daemon)?;
    let (helper, [paused, running]) = (
        helper_of(log),
        [paused, running].map(|it| it.as_micros().to_string()),
    );
    log.add(&UndoStep::End(helper.clone()))?;
    log.add_for(daemon, UndoStep::Wake)?;
    helper.start_own(
        &helper.file("log"),
        &[
            "pulse",
            &log.id,
            &paths::text(daemon.path()),
            &paused,
            &running,
        ],
    )
}

/// It takes no lock, whose holder may be waiting for the daemon to respond.
pub(crate) fn pulse(id: &str, pidfile: &str, paused_us: &str, running_us: &str) -> Result<()> {
    let (log, daemon) = (UndoLog::of(id)?, Pidfile::new(pidfile));
    loop {
        if daemon.signal(DaemonSignal::Pause).is_ok() {
            sleep(Duration::from_micros(paused_us.parse()?));
        }
        log.resume_unless_held(&daemon)?;
        sleep(Duration::from_micros(running_us.parse()?));
    }
}

pub(super) fn start_burning(log: &UndoLog, threads: u8) -> Result<()> {
    let threads = if threads == 0 {
        rustix::thread::sched_getaffinity(None)?.count()
    } else {
        threads.into()
    };
    let helper = helper_of(log);
    log.add(&UndoStep::End(helper.clone()))?;
    helper.start_own(&helper.file("log"), &["burn", &threads.to_string()])
}

pub(crate) fn burn(threads: &str) -> Result<()> {
    let work = || loop {
        std::hint::black_box(());
    };
    for _ in 1..threads.parse()? {
        std::thread::spawn(work);
    }
    work()
}

/// Other programs keep a tenth, up to 1 GB, so that the kernel kills none of them.
fn spare_mb(total_bytes: u64, free_bytes: u64, kept_mb_min: u64) -> u64 {
    free_bytes.saturating_sub((total_bytes / 10).clamp(kept_mb_min << 20, 1 << 30)) >> 20
}

fn spare_of_container_mb() -> Option<u64> {
    let [limit, usage] = ["memory.max", "memory.stat"]
        .map(|it| paths::read(&Path::new("/sys/fs/cgroup").join(it)).unwrap_or_default());
    let used = usage.lines().filter_map(|it| {
        it.strip_prefix("anon ")
            .or(it.strip_prefix("shmem "))?
            .parse::<u64>()
            .ok()
    });
    let limit: u64 = limit.trim().parse().ok()?;
    Some(spare_mb(limit, limit.saturating_sub(used.sum()), 64))
}

/// Takes memory with a file in `/dev/shm`.
pub(super) fn take_memory(log: &UndoLog, size_mb: u64) -> Result<()> {
    let (folder, memory) = (Path::new("/dev/shm"), Meminfo::current()?);
    let disk = rustix::fs::statvfs(folder)?;
    let spare = spare_mb(
        memory.mem_total,
        memory.mem_available.unwrap_or(memory.mem_free),
        64,
    )
    .min(spare_mb(
        disk.f_blocks * disk.f_frsize,
        disk.f_bavail * disk.f_frsize,
        0,
    ))
    .min(spare_of_container_mb().unwrap_or(u64::MAX));
    if spare < size_mb {
        bail!(unsupported(format!(
            "only {spare} MB of memory can be taken without harm to other programs"
        )));
    }
    let file = folder.join(format!("ordeal.{}", log.id));
    log.add(&UndoStep::Remove(file.clone()))?;
    io::copy(
        &mut io::repeat(0).take(size_mb << 20),
        &mut paths::create_new(&file)?,
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn other_programs_keep_a_tenth_within_limits() {
        let spare = |(total, free): (u64, u64)| super::spare_mb(total << 20, free << 20, 64);
        assert_eq!(
            [(512, 60), (512, 100), (2000, 1000), (64_000, 3000)].map(spare),
            [0, 36, 800, 1976]
        );
    }
}
