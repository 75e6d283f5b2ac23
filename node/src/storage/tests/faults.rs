//! Disks that fail or are full.

use super::*;
use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// Fails on demand, and counts the syncs.
#[derive(Default)]
struct Faulty {
    sync_fails: AtomicBool,
    full: AtomicBool,
    syncs: AtomicU32,
}

impl Disk for Faulty {
    fn sync(&self, file: &File) -> io::Result<()> {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        if self.sync_fails.swap(false, Ordering::Relaxed) {
            // Like a kernel, which reports an error once and then claims success.
            return Err(io::Error::other("input/output error"));
        }
        RealDisk.sync(file)
    }

    fn prepare(
        &self,
        dir: &Path,
        sequence: u64,
        len: u64,
        spare: Option<&Path>,
        allocation: segment::Allocation,
    ) -> Result<File, StorageError> {
        // Recycling a spare needs no space.
        if spare.is_none() && self.full.load(Ordering::Relaxed) {
            let path = segment::path(dir, sequence);
            let error = io::Error::from(io::ErrorKind::StorageFull);
            return Err(StorageError::io("prepare", &path, error));
        }
        RealDisk.prepare(dir, sequence, len, spare, allocation)
    }
}

fn start(dir: &Path, disk: &Arc<impl Disk>, options: WalOptions) -> Wal {
    let recovered = recover(dir).expect("valid");
    let disk: Arc<dyn Disk> = disk.clone();
    let options = WalOptions { disk, ..options };
    Wal::start(dir, &recovered.end, recovered.records, options).expect("starts")
}

#[test]
fn nothing_is_written_or_acknowledged_after_a_failed_fsync() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = Arc::new(Faulty::default());
    let (failed, failure) = mpsc::channel();
    let on_failure = Box::new(move |error: &StorageError| {
        failed.send(error.to_string()).expect("the test waits");
    });
    let options = WalOptions {
        on_failure,
        ..options(64 << 10)
    };
    let wal = start(dir.path(), &disk, options);
    append(&wal, 1, entries(vec![entry(1, 1, 10)]));
    disk.sync_fails.store(true, Ordering::Relaxed);
    let (done, stable) = mpsc::channel();
    for index in 2..=3 {
        let done = done.clone();
        wal.append(1, entries(vec![entry(index, 1, 10)]), move || {
            done.send(index).expect("the test waits");
        });
    }
    assert!(failure.recv().expect("is reported").contains(".wal"));
    let syncs = disk.syncs.load(Ordering::Relaxed);
    wal.append(1, entries(vec![entry(4, 1, 10)]), move || {
        done.send(4).expect("the test waits");
    });
    wal.close();
    assert_eq!(disk.syncs.load(Ordering::Relaxed), syncs);
    drop(wal);
    assert_eq!(stable.iter().collect::<Vec<_>>(), [0; 0]);
}

/// Shows the bug `sync-error-ignored`: a write that was never synced is acknowledged.
#[test]
fn ignoring_a_failed_fsync_acknowledges_a_write_that_is_not_stable() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = Arc::new(IgnoreSyncErrors(Faulty::default()));
    let (failed, failure) = mpsc::channel();
    let options = WalOptions {
        on_failure: Box::new(move |_| failed.send(()).expect("the test waits")),
        ..options(64 << 10)
    };
    let wal = start(dir.path(), &disk, options);
    disk.0.sync_fails.store(true, Ordering::Relaxed);
    append(&wal, 1, entries(vec![entry(1, 1, 10)]));
    wal.close();
    assert!(failure.recv().is_err(), "no failure is reported");
}

#[test]
fn a_full_disk_is_reported_in_advance_and_writes_continue_when_there_is_space() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = Arc::new(Faulty::default());
    let wal = start(dir.path(), &disk, options(16 << 10));
    disk.full.store(true, Ordering::Relaxed);
    let mut index = 0;
    while !wal.is_full() {
        index += 1;
        append(&wal, 1, entries(vec![entry(index, 1, 100)]));
    }
    // Raft can still write, for example a vote.
    let vote = voted(9, 3);
    let write = Append {
        hard_state: Some(vote),
        ..Append::default()
    };
    append(&wal, 1, write);
    // Writes that do not fit have to wait, but are not lost.
    let (done, stable) = mpsc::channel();
    for _ in 0..400 {
        index += 1;
        let (index, done) = (index, done.clone());
        wal.append(1, entries(vec![entry(index, 1, 100)]), move || {
            done.send(index).expect("the test waits");
        });
    }
    disk.full.store(false, Ordering::Relaxed);
    assert_eq!(stable.iter().take(400).last(), Some(index));
    wal.close();
    assert!(!wal.is_full());
    let restored = &recover(dir.path()).expect("valid").restored[&1];
    assert_eq!(restored.entries.len() as u64, index);
    assert_eq!(restored.hard_state, vote);
}

#[test]
fn compaction_frees_space_on_a_full_disk() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = Arc::new(Faulty::default());
    let wal = start(dir.path(), &disk, options(16 << 10));
    let mut index = 0;
    for _ in 0..1000 {
        index += 1;
        append(&wal, 1, entries(vec![entry(index, 1, 100)]));
    }
    disk.full.store(true, Ordering::Relaxed);
    while !wal.is_full() {
        index += 1;
        append(&wal, 1, entries(vec![entry(index, 1, 100)]));
    }
    append(&wal, 1, Append::compacted(meta(index, 1)));
    while wal.is_full() {
        std::thread::yield_now();
    }
    for _ in 0..1000 {
        index += 1;
        append(&wal, 1, entries(vec![entry(index, 1, 100)]));
        append(&wal, 1, Append::compacted(meta(index, 1)));
    }
    wal.close();
}

#[test]
fn closing_waits_for_the_next_segment_unless_the_disk_is_full() {
    for full in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let disk = Arc::new(Faulty::default());
        let wal = start(dir.path(), &disk, options(16 << 10));
        disk.full.store(full, Ordering::Relaxed);
        for index in 1..=1000 {
            wal.append(1, entries(vec![entry(index, 1, 100)]), || {});
        }
        wal.close();
        let restored = recover(dir.path()).expect("valid").restored;
        assert_eq!(restored[&1].entries.len() < 1000, full);
    }
}

/// Its syncs wait while the lock is held.
#[derive(Default)]
struct Hanging(parking_lot::Mutex<()>);

impl Disk for Hanging {
    fn sync(&self, file: &File) -> io::Result<()> {
        drop(self.0.lock());
        RealDisk.sync(file)
    }
}

#[test]
fn a_large_batch_only_counts_as_a_stall_once_a_slow_disk_would_have_written_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = Arc::new(Hanging::default());
    let wal = start(dir.path(), &disk, options(16 << 20));
    let batch = entries((1..=10).map(|index| entry(index, 1, 1_000_000)).collect());

    let (hang, began) = (disk.0.lock(), std::time::Instant::now());
    wal.append(1, batch, || {});
    // Ten megabytes get nearly a second timeout.
    while !wal.is_stalled(std::time::Duration::from_millis(260)) {
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    let waited = began.elapsed();
    drop(hang);
    wal.close();

    // A busy machine can only make this longer.
    assert!(waited.as_millis() >= 499, "{waited:?}");
}
