//! Keeps enough of the disk free for new snapshots.
//!
//! Deleting a key frees nothing until a snapshot has replaced the log. So a node that let its log
//! fill the disk could never shrink again. It refuses to grow earlier, and still accepts deletions.

use rustix::io::Errno;
use tokio::sync::oneshot;

use super::Engine;

/// The longest time between two measurements.
const MEASURE_TICKS: u64 = 100;

/// An entry takes space twice: in the log, and in the next snapshot.
const COPIES: u64 = 2;

#[derive(Debug, Default)]
pub(super) struct Space {
    /// The free bytes beyond those that snapshots need, when the last measurement began. `None` before the first.
    spare_bytes: Option<u64>,
    /// The most that the entries since then can take.
    claimed_bytes: u64,
    measurement: Option<Measurement>,
}

#[derive(Debug)]
struct Measurement {
    available: oneshot::Receiver<Result<u64, Errno>>,
    /// The part of `Space::claimed_bytes` that the result accounts for.
    claimed_before: u64,
}

impl Space {
    /// Accounts for new entries of this size.
    pub(super) fn claim(&mut self, entry_bytes: u64) {
        self.claimed_bytes += COPIES * entry_bytes;
    }

    /// True while all free space is needed for snapshots.
    fn is_short(&self) -> bool {
        self.spare_bytes == Some(0)
    }

    /// True if writes may have used all the spare space. A fast disk can be filled between two measurements.
    fn is_overdrawn(&self) -> bool {
        self.spare_bytes
            .is_some_and(|spare| self.claimed_bytes > spare)
    }
}

impl Engine {
    /// True if commands that need more space are refused.
    pub(super) fn is_disk_full(&self) -> bool {
        self.space.is_short() || self.space.is_overdrawn() || self.wal.is_full()
    }

    /// Called at each tick.
    pub(super) fn watch_space(&mut self) {
        let Some(measurement) = &mut self.space.measurement else {
            return self.measure_space_if_due();
        };
        let Ok(result) = measurement.available.try_recv() else {
            return;
        };
        let claimed_before = measurement.claimed_before;
        self.space.measurement = None;
        match result {
            Ok(available) => self.judge_space(available, claimed_before),
            Err(error) => {
                if let Some(similar) = self.warnings.due("space") {
                    tracing::warn!(similar, "cannot measure the free space: {error}");
                }
            }
        }
    }

    fn measure_space_if_due(&mut self) {
        // Measuring at half of the spare space leaves the other half for the time that it takes.
        let may_be_short = self.space.claimed_bytes > self.space.spare_bytes.unwrap_or(0) / 2;
        if !may_be_short && !self.ticks.is_multiple_of(MEASURE_TICKS) {
            return;
        }
        let (sender, receiver) = oneshot::channel();
        self.space.measurement = Some(Measurement {
            available: receiver,
            claimed_before: self.space.claimed_bytes,
        });
        let data = self.config.data.clone();
        tokio::task::spawn_blocking(move || {
            let stat = rustix::fs::statvfs(&data);
            // A file system without blocks, such as a tmpfs without a size, reports no limit.
            sender.send(stat.map(|stat| match stat.f_blocks {
                0 => u64::MAX,
                _ => stat.f_bavail.saturating_mul(stat.f_frsize),
            }))
        });
    }

    fn judge_space(&mut self, available: u64, claimed_before: u64) {
        let snapshots = self.snapshots.space_needed(&self.replicas);
        // The log grows by a segment at a time, and the last write may overdraw the spare space.
        let segment = self.config.limits.segment_bytes;
        let needed = snapshots + segment + snapshots.min(segment);

        // It is not known how much of their space the unfinished snapshots have taken. Within these bounds, the account decides.
        let at_most = available.saturating_sub(needed);
        let at_least = at_most.saturating_sub(self.snapshots.unfinished_bytes());
        let spare_before = self.space.spare_bytes.unwrap_or(0);
        let spare_bytes = spare_before
            .saturating_sub(claimed_before)
            .clamp(at_least, at_most);
        let was_short = self.space.is_short();
        self.space.spare_bytes = Some(spare_bytes);
        self.space.claimed_bytes -= claimed_before;

        let is_short = self.space.is_short();
        if is_short != was_short {
            self.wal.set_frugal(is_short);
            if is_short {
                tracing::error!(
                    available,
                    needed,
                    "the disk is full, apart from the space for snapshots: writes are rejected; \
                     delete keys, or enlarge the disk"
                );
            } else {
                tracing::info!(available, "the disk has space for snapshots again");
            }
        }
        if is_short {
            self.snapshots.reclaim_space(&self.replicas, available);
        }
    }
}
