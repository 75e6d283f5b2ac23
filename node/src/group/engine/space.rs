//! Keeps enough of the disk free for new snapshots.
//!
//! Deleting a key frees nothing until a snapshot has replaced the log. So a node that let its log
//! fill the disk could never shrink again. It refuses to grow earlier, and still accepts deletions.

use rustix::io::Errno;
use tokio::sync::oneshot;

use super::Engine;

/// The longest time between two measurements.
const MEASURE_TICKS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct Space {
    /// True while the free space is needed for snapshots.
    is_short: bool,
    /// The free bytes beyond that, at the last measurement.
    spare_bytes: u64,
    /// Size of the entries that were written since then.
    pub(super) written_bytes: u64,
    measurement: Option<oneshot::Receiver<Result<u64, Errno>>>,
}

impl Engine {
    /// True if commands that need more space are refused.
    pub(super) fn is_disk_full(&self) -> bool {
        self.space.is_short || self.wal.is_full()
    }

    /// Called at each tick.
    pub(super) fn watch_space(&mut self) {
        let Some(measurement) = &mut self.space.measurement else {
            return self.measure_space_if_due();
        };
        let Ok(result) = measurement.try_recv() else {
            return;
        };
        self.space.measurement = None;
        match result {
            Ok(available) => self.judge_space(available),
            Err(error) => {
                if let Some(similar) = self.warnings.due("space") {
                    tracing::warn!(similar, "cannot measure the free space: {error}");
                }
            }
        }
    }

    fn measure_space_if_due(&mut self) {
        // An entry takes space twice, in the log and in the next snapshot. Half may be used unmeasured.
        let may_be_short = 4 * self.space.written_bytes > self.space.spare_bytes;
        if !may_be_short && !self.ticks.is_multiple_of(MEASURE_TICKS) {
            return;
        }
        let (sender, receiver) = oneshot::channel();
        self.space.measurement = Some(receiver);
        self.space.written_bytes = 0;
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

    fn judge_space(&mut self, available: u64) {
        let snapshots = self.snapshots.space_needed(&self.replicas);
        // The log grows by a segment at a time, and writes go on until the next measurement.
        let segment = self.config.limits.segment_bytes;
        let needed = snapshots + segment + snapshots.min(segment);
        self.space.spare_bytes = available.saturating_sub(needed);

        // Snapshots that are being written will take more space.
        let is_short = available < needed || (self.space.is_short && self.snapshots.is_writing());
        if is_short != self.space.is_short {
            self.space.is_short = is_short;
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
