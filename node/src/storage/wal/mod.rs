//! The write-ahead log of all groups, and the thread that writes it.
//!
//! Groups hand their writes over to the thread. It takes all that are waiting, writes and syncs
//! them in batches of some megabytes, and then calls their callbacks in order. So the number of syncs does not grow
//! with the number of writes. Votes, entries and snapshot markers share one file and therefore have one order.

pub(super) mod disk;
pub(super) mod live_records;
pub(super) mod record;
pub(super) mod recovery;
pub(super) mod segment;
mod synced;
pub(super) mod writer;

use crate::encoding::GroupId;
use crate::storage::error::StorageError;
use disk::{Disk, RealDisk};
use live_records::LiveRecords;
use parking_lot::{Condvar, Mutex};
use raft::{Entry, HardState, Index, SnapshotMeta};
use record::Record;
use recovery::LogEnd;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use writer::{Flags, Writer};

pub(crate) struct WalOptions {
    pub(crate) disk: Arc<dyn Disk>,
    /// Length of a segment in bytes, which limits the size of an entry.
    pub(crate) segment_len: u64,
    /// Called by the log's thread when a write failed. No callback of a write runs after that. The
    /// process should exit: after a failed fsync the contents of the disk are unknown, and another
    /// fsync would report success.
    pub(crate) on_failure: Box<dyn FnOnce(&StorageError) + Send>,
}

impl Default for WalOptions {
    fn default() -> WalOptions {
        WalOptions {
            disk: Arc::new(RealDisk),
            segment_len: 16 << 20,
            on_failure: Box::new(|_| {}),
        }
    }
}

/// A write of one group. Its parts are written together, in this order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Append {
    pub(crate) hard_state: Option<HardState>,
    /// Marks that the log starts after this snapshot.
    pub(crate) snapshot: Option<SnapshotMeta>,
    /// Removes the entries from this index on.
    pub(crate) truncate_from: Option<Index>,
    /// Contiguous entries, which replace all existing ones from the first index on.
    pub(crate) entries: Vec<Entry>,
    /// True if the node lost its disk and must not vote until it is readmitted.
    pub(crate) wiped: Option<bool>,
}

impl Append {
    /// Removes the entries that a snapshot of this node covers.
    pub(crate) fn compacted(snapshot: SnapshotMeta) -> Append {
        Append {
            snapshot: Some(snapshot),
            ..Append::default()
        }
    }

    /// Replaces the whole log by a snapshot from the leader.
    pub(crate) fn installed(snapshot: SnapshotMeta) -> Append {
        let truncate_from = Some(snapshot.index + 1);
        Append {
            snapshot: Some(snapshot),
            truncate_from,
            ..Append::default()
        }
    }

    pub(super) fn records(self, group: GroupId, out: &mut Vec<(GroupId, Record)>) {
        let mut push = |record: Option<Record>| out.extend(record.map(|record| (group, record)));
        push(self.hard_state.map(Record::HardState));
        push(self.snapshot.map(Record::Snapshot));
        push(self.truncate_from.map(Record::Truncate));
        push((!self.entries.is_empty()).then_some(Record::Entries(self.entries)));
        push(self.wiped.map(Record::Wiped));
    }
}

type Callback = Box<dyn FnOnce() + Send>;

type Queue = Vec<(GroupId, Append, Callback)>;

/// The writes that the log's thread has taken at once.
#[derive(Clone, Copy)]
struct Batch {
    started: Instant,
    entry_bytes: usize,
}

struct Shared {
    queue: Mutex<Queue>,
    wake: Condvar,
    after_batch: OnceLock<Box<dyn Fn() + Send + Sync>>,
    in_progress: Mutex<Option<Batch>>,
    /// Size of all entries that were written since the start.
    entry_bytes: AtomicU64,
    flags: Arc<Flags>,
    command_len_max: usize,
}

/// A handle to the log. Clones refer to the same log.
#[derive(Clone)]
pub(crate) struct Wal {
    shared: Arc<Shared>,
    thread: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl Wal {
    /// Starts the log's thread, which continues at the end that recovery found.
    pub(crate) fn start(
        dir: &Path,
        end: &LogEnd,
        records: LiveRecords,
        options: WalOptions,
    ) -> Result<Wal, StorageError> {
        let writer = Writer::open(dir, options.disk, options.segment_len, end, records)?;
        let shared = Arc::new(Shared {
            queue: Mutex::default(),
            wake: Condvar::new(),
            after_batch: OnceLock::new(),
            in_progress: Mutex::new(None),
            entry_bytes: AtomicU64::new(0),
            flags: Arc::clone(&writer.flags),
            command_len_max: writer.record_len_max() / 2,
        });
        let (thread_shared, span) = (Arc::clone(&shared), tracing::Span::current());
        let thread = std::thread::Builder::new()
            .name("log-sync".into())
            .spawn(move || span.in_scope(|| run(&thread_shared, writer, options.on_failure)))
            .map_err(|e| StorageError::io("start a thread for", dir, e))?;
        Ok(Wal {
            shared,
            thread: Arc::new(Mutex::new(Some(thread))),
        })
    }

    /// Queues a write. The log's thread calls `done` once this and all earlier writes are
    /// synced, or drops it if that fails. The next sync waits for `done`, so it should be short.
    pub(crate) fn append(
        &self,
        group: GroupId,
        append: Append,
        done: impl FnOnce() + Send + 'static,
    ) {
        self.queue(group, append, done);
        self.submit();
    }

    /// Like [`append`](Self::append), but the write may wait until the next [`submit`](Self::submit).
    ///
    /// A thread that is woken for the first of many groups would sync that one alone, while the others are still being queued.
    pub(crate) fn queue(
        &self,
        group: GroupId,
        append: Append,
        done: impl FnOnce() + Send + 'static,
    ) {
        self.shared
            .queue
            .lock()
            .push((group, append, Box::new(done)));
    }

    pub(crate) fn submit(&self) {
        if !self.shared.queue.lock().is_empty() {
            self.shared.wake.notify_one();
        }
    }

    /// Sets a function that runs after the callbacks of each batch, for work that they share.
    pub(crate) fn after_each_batch(&self, hook: impl Fn() + Send + Sync + 'static) {
        let is_first = self.shared.after_batch.set(Box::new(hook)).is_ok();
        assert!(is_first, "the log has only one hook");
    }

    /// Maximum length of a command in an entry, in bytes.
    pub(crate) fn command_len_max(&self) -> usize {
        self.shared.command_len_max
    }

    /// True if there is no space for another segment. New commands should be rejected then, to
    /// leave the remaining space to Raft itself.
    pub(crate) fn is_full(&self) -> bool {
        self.shared.flags.full.load(Ordering::Relaxed)
    }

    /// While this is set, the log keeps no spare segments, and deletes old ones after each snapshot.
    pub(crate) fn set_frugal(&self, is_frugal: bool) {
        self.shared.flags.frugal.store(is_frugal, Ordering::Relaxed);
        // Wakes the log's thread.
        self.append(0, Append::default(), || {});
    }

    /// The size of the segments that snapshots of all groups would free.
    pub(crate) fn sealed_bytes(&self) -> u64 {
        self.shared.flags.sealed_bytes.load(Ordering::Relaxed)
    }

    /// True if the write in progress has taken longer than even a slow disk would.
    pub(crate) fn is_stalled(&self, election_timeout: Duration) -> bool {
        let timeout_ms = election_timeout.as_millis() as u64;
        self.shared.in_progress.lock().is_some_and(|batch| {
            let allowed_ms = raft::time_to_write(batch.entry_bytes, timeout_ms);
            batch.started.elapsed() > Duration::from_millis(allowed_ms)
        })
    }

    /// Grows whenever a group writes entries.
    pub(crate) fn entry_bytes(&self) -> u64 {
        self.shared.entry_bytes.load(Ordering::Relaxed)
    }

    /// Completes the waiting writes, marks the log as closed, and ends the thread. If the disk is
    /// full, the waiting writes are dropped.
    pub(crate) fn close(&self) {
        // Set under the lock, so that the thread cannot miss it on its way to sleep.
        let queue = self.shared.queue.lock();
        self.shared.flags.closing.store(true, Ordering::Relaxed);
        drop(queue);
        self.shared.wake.notify_one();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            // A panic of the thread has already been printed.
            let _ = thread.join();
        }
    }
}

impl std::fmt::Debug for Wal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wal")
            .field("full", &self.is_full())
            .finish_non_exhaustive()
    }
}

fn run(shared: &Shared, mut writer: Writer, on_failure: Box<dyn FnOnce(&StorageError) + Send>) {
    match serve(shared, &mut writer) {
        Ok(()) => tracing::debug!("log closed"),
        Err(error @ StorageError::ClosedWhileFull) => tracing::warn!("{error}"),
        Err(error) => {
            let causes: Vec<_> = anyhow::Chain::new(&error)
                .map(ToString::to_string)
                .collect();
            tracing::error!(error = %causes.join(": "), "log write failed: stopping");
            on_failure(&error);
        }
    }
}

fn serve(shared: &Shared, writer: &mut Writer) -> Result<(), StorageError> {
    let mut records = Vec::new();
    let mut appends = Vec::new();
    let mut more_cleaning = false;
    loop {
        let closing = wait(shared, more_cleaning, writer, &mut appends);
        if appends.is_empty() && closing {
            writer.write([(0, Record::Closed)])?;
            return writer.sync_mark();
        }
        if appends.is_empty() && !more_cleaning {
            writer.sync_mark()?;
        }
        loop {
            write_batch(shared, writer, &mut appends, &mut records)?;
            if appends.is_empty() {
                break;
            }
        }
        more_cleaning = writer.clean()?;
        writer.meters.segments.set(writer.segments() as f64);
    }
}

/// Takes the first of the `appends`, syncs them together, and calls their callbacks. `records` is an empty buffer.
fn write_batch(
    shared: &Shared,
    writer: &mut Writer,
    appends: &mut Queue,
    records: &mut Vec<(GroupId, Record)>,
) -> Result<(), StorageError> {
    /// A batch ends with the write that reaches this size. A longer one would save little, and until its end the leader would
    /// get no acknowledgement that lets it send more.
    const ENTRY_BYTES_ENOUGH: usize = 2 << 20;

    let mut count = 0;
    let mut entry_bytes = 0;
    while count < appends.len() && entry_bytes < ENTRY_BYTES_ENOUGH {
        let (_, append, _) = &appends[count];
        entry_bytes += append.entries.iter().map(Entry::size_bytes).sum::<usize>();
        count += 1;
    }
    let mut callbacks = Vec::with_capacity(count);
    for (group, append, callback) in appends.drain(..count) {
        append.records(group, records);
        callbacks.push(callback);
    }

    let started = Instant::now();
    *shared.in_progress.lock() = Some(Batch {
        started,
        entry_bytes,
    });
    shared
        .entry_bytes
        .fetch_add(entry_bytes as u64, Ordering::Relaxed);
    let len_max = writer.record_len_max();
    writer.write(writer::split(records.drain(..), len_max))?;
    *shared.in_progress.lock() = None;

    for callback in callbacks {
        callback();
    }
    if let Some(hook) = shared.after_batch.get() {
        hook();
    }
    Ok(())
}

/// Waits for writes, unless there is other work, and takes them. Returns true if the log is
/// closing.
fn wait(shared: &Shared, other_work: bool, writer: &Writer, appends: &mut Queue) -> bool {
    /// How often to check whether a full disk has space again.
    const FULL_CHECK_INTERVAL: Duration = Duration::from_millis(250);
    /// The log is idle after this time without writes.
    const IDLE_AFTER: Duration = Duration::from_secs(1);
    let mut queue = shared.queue.lock();
    if queue.is_empty() && !shared.flags.closing.load(Ordering::Relaxed) && !other_work {
        if shared.flags.full.load(Ordering::Relaxed) {
            shared.wake.wait_for(&mut queue, FULL_CHECK_INTERVAL);
        } else if writer.has_unsynced_mark() {
            shared.wake.wait_for(&mut queue, IDLE_AFTER);
        } else {
            shared.wake.wait(&mut queue);
        }
    }
    std::mem::swap(&mut *queue, appends);
    shared.flags.closing.load(Ordering::Relaxed)
}
