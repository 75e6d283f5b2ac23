//! Writes batches into log segments, and recycles old segments.
//!
//! The next segment is prepared in advance by a thread of its own, so that switching to it costs
//! only one additional sync.

use super::disk::Disk;
use super::live_records::LiveRecords;
use super::record::{BatchEncoder, HEADER_LEN as RECORD_HEADER_LEN, Record};
use super::recovery::LogEnd;
use super::segment::{self, Allocation};
use super::synced::SyncedMark;
use crate::bugs::failpoint::Failpoint;
use crate::encoding::{self, GroupId};
use crate::storage::error::StorageError;
use crate::storage::file::{file_len, sync_dir};
use metrics::{Counter, Gauge, Histogram};
use raft::Entry;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Space reserved in a segment for the record that seals it and the empty header after that.
const RESERVE_LEN: u64 = 3 * RECORD_HEADER_LEN as u64;
/// Number of old segments kept to be recycled; more are deleted.
const SPARES_MAX: usize = 2;
/// The same while batches are large. They fill this many within seconds, and deleting a file holds the log up.
const SPARES_MAX_FOR_LARGE_BATCHES: usize = 16;
/// Shorter logs are not cleaned.
const CLEAN_SEGMENTS_MIN: usize = 4;
/// Bytes copied at a time, since other writes have to wait.
const COPY_LEN_MAX: u64 = 1 << 20;
/// Segments removed at a time, since other writes have to wait.
const RECYCLE_SEGMENTS_MAX: u64 = 8;
/// How long to wait before retrying on a full disk.
const FULL_RETRY: Duration = Duration::from_millis(100);
/// A larger buffer is freed once a batch has no use for its size.
const BUFFER_LEN_MAX: usize = 4 << 20;

/// State that the writer shares with other threads.
#[derive(Default)]
pub(crate) struct Flags {
    /// Set by the writer while there is no space for another segment.
    pub(super) full: AtomicBool,
    /// The disk is nearly full, so the writer gives back all the space that it can.
    pub(in crate::storage) frugal: AtomicBool,
    /// Set by the writer: the size of the segments before the one being written.
    pub(super) sealed_bytes: AtomicU64,
    /// The log is closing, so the writer must not wait for space.
    pub(super) closing: AtomicBool,
}

/// The segment being written.
struct Active {
    file: File,
    sequence: u64,
    offset: u64,
    len: u64,
    /// The number of its first batch since the log was opened.
    first_batch: u64,
}

pub(crate) struct Writer {
    dir: PathBuf,
    disk: Arc<dyn Disk>,
    segment_len: u64,
    active: Active,
    sealed: VecDeque<u64>,
    spares: Vec<PathBuf>,
    preparer: Preparer,
    batch: u64,
    synced: SyncedMark,
    records: LiveRecords,
    buffer: Vec<u8>,
    /// Live records up to this segment are being copied, so that their segments can be recycled.
    cleaning: Option<u64>,
    was_frugal: bool,
    pub(in crate::storage) flags: Arc<Flags>,
    pub(super) meters: Meters,
}

impl Writer {
    /// Continues at the end of the log, and records there that the log was opened.
    ///
    /// This first batch fits into a disk sector, so a crash cannot tear it. From then on recovery
    /// can tell the number of a torn batch.
    pub(crate) fn open(
        dir: &Path,
        disk: Arc<dyn Disk>,
        mut segment_len: u64,
        end: &LogEnd,
        records: LiveRecords,
    ) -> Result<Writer, StorageError> {
        let (existing, mut spares) = segment::list(dir)?;
        // Cleaning copies old records into new segments, so these must not be smaller.
        for &sequence in &existing {
            let path = segment::path(dir, sequence);
            segment_len = segment_len.max(file_len(&segment::open(&path)?, &path)?);
        }
        if let Some(&sealed) = end.sealed.last() {
            // The process may have died between writing and syncing the seal. A power failure
            // would then leave a gap before everything that is written from now on.
            let path = segment::path(dir, sealed);
            let synced = File::open(&path).and_then(|file| file.sync_data());
            synced.map_err(|e| StorageError::io("sync", &path, e))?;
        }
        let path = segment::path(dir, end.active);
        let file = if existing.contains(&end.active) {
            segment::open(&path)?
        } else {
            disk.prepare(
                dir,
                end.active,
                segment_len,
                spares.pop().as_deref(),
                Allocation::Written,
            )?
        };
        let len = file_len(&file, &path)?;
        if end.has_torn_records {
            clear(&*disk, &file, end.offset, len)
                .map_err(|e| StorageError::io("clear the end of", &path, e))?;
        }
        // Before the next segment, which can fill the disk for a moment.
        let synced = SyncedMark::open(dir)?;
        let mut preparer = Preparer::start(dir.to_owned(), Arc::clone(&disk), segment_len);
        match end.prepared.first() {
            Some(&next) => preparer.ready = Some(segment::open(&segment::path(dir, next))?),
            None => preparer.request(end.active + 1, spares.pop()),
        }
        let mut writer = Writer {
            dir: dir.to_owned(),
            disk,
            segment_len,
            active: Active {
                file,
                sequence: end.active,
                offset: end.offset,
                len,
                first_batch: end.batch,
            },
            sealed: end.sealed.iter().copied().collect(),
            spares,
            preparer,
            batch: end.batch,
            synced,
            records,
            buffer: Vec::new(),
            cleaning: None,
            was_frugal: false,
            flags: Arc::default(),
            meters: Meters::new(),
        };
        let opened = Record::Opened(env!("CARGO_PKG_VERSION").into());
        writer.write([(0, opened)])?;
        Ok(writer)
    }

    /// Maximum size of a record.
    pub(crate) fn record_len_max(&self) -> usize {
        (self.segment_len - segment::HEADER_LEN - RESERVE_LEN) as usize
    }

    /// Writes and syncs records. After an error the contents of the disk are unknown, so nothing
    /// more may be written.
    pub(crate) fn write(
        &mut self,
        records: impl IntoIterator<Item = (GroupId, Record)>,
    ) -> Result<(), StorageError> {
        let mut encoder = self.encoder();
        for (group, record) in records {
            let (len, max) = (record.len_max(), self.record_len_max());
            if len > max {
                return Err(StorageError::TooLarge { len, max });
            }
            if self.active.offset + (encoder.len() + len) as u64 + RESERVE_LEN > self.active.len {
                encoder.push(0, &Record::Sealed);
                self.flush(encoder)?;
                self.next_segment()?;
                encoder = self.encoder();
            }
            encoder.push(group, &record);
            self.track(group, &record);
        }
        if encoder.is_empty() {
            return Ok(());
        }
        self.flush(encoder)
    }

    /// Updates the live records. If a snapshot replaces many segments, starts to clean them: one
    /// old vote would keep them all, and a restart would have to read them.
    fn track(&mut self, group: GroupId, record: &Record) {
        let before = matches!(record, Record::Snapshot(_)).then(|| self.records.len());
        self.records.add(group, record, self.active.sequence);
        let freed = before.map_or(0, |len| len.saturating_sub(self.records.len()));
        let is_urgent = before.is_some() && self.is_frugal();
        if is_urgent || freed >= CLEAN_SEGMENTS_MIN as u64 * self.segment_len {
            self.clean_up_to_entries();
        }
    }

    /// Starts to clean all segments before the oldest that has a live entry.
    fn clean_up_to_entries(&mut self) {
        let needed = self.records.oldest_entry_segment();
        let last = needed.unwrap_or(self.active.sequence) - 1;
        self.cleaning = self.cleaning.max(Some(last));
    }

    /// Gives space back if the disk is nearly full.
    fn economize(&mut self) -> Result<(), StorageError> {
        let is_frugal = self.is_frugal();
        if !std::mem::replace(&mut self.was_frugal, is_frugal) && is_frugal {
            self.clean_up_to_entries();
        }
        while is_frugal && let Some(spare) = self.spares.pop() {
            fs::remove_file(&spare).map_err(|e| StorageError::io("delete", &spare, e))?;
        }
        Ok(())
    }

    /// Does some of the work that keeps the log short: copies live records from the oldest segment
    /// to the end of the log. Returns true if there is more to do.
    pub(crate) fn clean(&mut self) -> Result<bool, StorageError> {
        self.poll_preparer(Duration::ZERO)?;
        self.report_size();
        self.economize()?;
        let Some(last) = self.cleaning else {
            return Ok(false);
        };
        let records = self.records.copies(last, COPY_LEN_MAX);
        if records.is_empty() {
            self.recycle()?;
            let more = self.sealed.front().is_some_and(|&first| first <= last);
            self.cleaning = more.then_some(last);
            return Ok(more);
        }
        self.write(split(records, self.record_len_max()))?;
        Ok(true)
    }

    /// True if [`sync_mark`](Self::sync_mark) has something to do.
    pub(crate) fn has_unsynced_mark(&self) -> bool {
        self.synced.is_unsynced
    }

    /// Syncs the record of how far the log was synced.
    pub(crate) fn sync_mark(&mut self) -> Result<(), StorageError> {
        self.synced.sync(&*self.disk)
    }

    /// Number of segments in use.
    pub(crate) fn segments(&self) -> usize {
        self.sealed.len() + 1
    }

    fn is_frugal(&self) -> bool {
        self.flags.frugal.load(Ordering::Relaxed)
    }

    fn encoder(&mut self) -> BatchEncoder {
        BatchEncoder::new(
            std::mem::take(&mut self.buffer),
            self.active.sequence,
            self.batch,
        )
    }

    fn flush(&mut self, encoder: BatchEncoder) -> Result<(), StorageError> {
        let (bytes, len) = encoder.finish();
        let started = Instant::now();
        Failpoint::LogWrite.pass_blocking();
        let active = &self.active;
        let path = || segment::path(&self.dir, active.sequence);
        let written = self.disk.write(&active.file, &bytes, active.offset);
        written.map_err(|e| StorageError::io("write", &path(), e))?;
        let synced = self.disk.sync(&active.file);
        synced.map_err(|e| StorageError::io("sync", &path(), e))?;
        self.synced.set(&*self.disk, self.batch)?;
        self.meters.sync_seconds.record(started.elapsed());
        self.meters.batch_bytes.record(len as f64);
        self.meters.bytes.increment(len as u64);
        self.active.offset += len as u64;
        self.batch += 1;
        if bytes.capacity() <= BUFFER_LEN_MAX.max(16 * len) {
            self.buffer = bytes;
        }
        Ok(())
    }

    /// Switches to the next segment, waiting until it is prepared.
    fn next_segment(&mut self) -> Result<(), StorageError> {
        self.sealed.push_back(self.active.sequence);
        self.recycle()?;
        let file = loop {
            if let Some(file) = self.preparer.ready.take() {
                break file;
            }
            if self.preparer.full_since.is_some() && self.flags.closing.load(Ordering::Relaxed) {
                return Err(StorageError::ClosedWhileFull);
            }
            self.poll_preparer(FULL_RETRY)?;
        };
        let batches = self.batch - self.active.first_batch;
        self.preparer.allocation = Allocation::after(batches, self.active.offset);

        let sequence = self.active.sequence + 1;
        let path = segment::path(&self.dir, sequence);
        let len = file_len(&file, &path)?;
        self.active = Active {
            file,
            sequence,
            offset: segment::HEADER_LEN,
            len,
            first_batch: self.batch,
        };
        self.preparer.request(sequence + 1, self.spares.pop());
        self.start_cleaning();
        Ok(())
    }

    /// Checks whether the next segment is prepared, and tries again if the disk was full.
    fn poll_preparer(&mut self, wait: Duration) -> Result<(), StorageError> {
        self.preparer.poll(wait)?;
        let full = &self.flags.full;
        if let Some(since) = self.preparer.full_since {
            if !full.swap(true, Ordering::Relaxed) {
                tracing::error!("the disk is full: writes are rejected until there is space");
            }
            self.recycle()?;
            if !self.spares.is_empty() || since.elapsed() >= FULL_RETRY {
                self.preparer
                    .request(self.active.sequence + 1, self.spares.pop());
            }
        } else if self.preparer.ready.is_some() && full.load(Ordering::Relaxed) {
            full.store(false, Ordering::Relaxed);
            tracing::info!("the disk has space again");
        }
        Ok(())
    }

    /// Removes a few of the oldest segments from the log, if they contain no live records.
    fn recycle(&mut self) -> Result<(), StorageError> {
        // The usual case needs no pass over all entries.
        let first = self.sealed.front();
        if first.is_none_or(|&first| self.records.uses(first)) {
            return Ok(());
        }
        let oldest = self
            .records
            .oldest_segment()
            .unwrap_or(self.active.sequence);
        if oldest <= self.sealed[0] {
            return Ok(());
        }
        let spares_max = match self.preparer.allocation {
            Allocation::Written => SPARES_MAX,
            Allocation::Reserved => SPARES_MAX_FOR_LARGE_BATCHES,
        };
        let end = oldest.min(self.sealed[0] + RECYCLE_SEGMENTS_MAX);
        while let Some(&sequence) = self.sealed.front().filter(|&&sequence| sequence < end) {
            let path = segment::path(&self.dir, sequence);
            if self.spares.len() < spares_max && !self.is_frugal() {
                let spare = segment::spare_path(&self.dir, sequence);
                fs::rename(&path, &spare).map_err(|e| StorageError::io("rename", &path, e))?;
                self.spares.push(spare);
            } else {
                fs::remove_file(&path).map_err(|e| StorageError::io("delete", &path, e))?;
            }
            self.sealed.pop_front();
        }
        self.report_size();
        sync_dir(&self.dir)
    }

    fn report_size(&self) {
        let sealed_bytes = self.sealed.len() as u64 * self.segment_len;
        self.flags
            .sealed_bytes
            .store(sealed_bytes, Ordering::Relaxed);
    }

    /// Starts to clean the oldest segment if less than half of the log is live. Since this happens
    /// for each segment that is filled, the log stays below about twice the size of its live
    /// records.
    fn start_cleaning(&mut self) {
        let len = self.segments() as u64 * self.segment_len;
        let worthwhile = self.segments() >= CLEAN_SEGMENTS_MIN && len > 2 * self.records.len();
        if self.cleaning.is_none() && worthwhile {
            self.cleaning = self.sealed.front().copied();
        }
    }
}

/// Splits records with many entries so that each fits into a segment.
pub(crate) fn split(
    records: impl IntoIterator<Item = (GroupId, Record)>,
    len_max: usize,
) -> impl Iterator<Item = (GroupId, Record)> {
    records.into_iter().flat_map(move |(group, record)| {
        let is_too_long = record.len_max() > len_max;
        let runs = |entries| split_entries(entries, len_max / 2);
        let parts = match record {
            Record::Entries(all) if is_too_long => runs(all).map(Record::Entries).collect(),
            Record::CopiedEntries(all) if is_too_long => {
                runs(all).map(Record::CopiedEntries).collect()
            }
            other => vec![other],
        };
        parts.into_iter().map(move |part| (group, part))
    })
}

/// Splits entries into runs of at most `len_max` bytes, but at least one entry.
fn split_entries(entries: Vec<Entry>, len_max: usize) -> impl Iterator<Item = Vec<Entry>> {
    let mut entries = entries.into_iter().peekable();
    std::iter::from_fn(move || {
        let mut run = vec![entries.next()?];
        let mut len = encoding::entry_len(&run[0]);
        while let Some(entry) = entries.next_if(|entry| len + encoding::entry_len(entry) <= len_max)
        {
            len += encoding::entry_len(&entry);
            run.push(entry);
        }
        Some(run)
    })
}

fn clear(disk: &dyn Disk, file: &File, from: u64, to: u64) -> std::io::Result<()> {
    let zeros = vec![0; (to - from) as usize];
    disk.write(file, &zeros, from)?;
    disk.sync(file)
}

/// Prepares segments in a thread of its own, one at a time.
struct Preparer {
    /// `None` ends the thread.
    requests: Option<Sender<(u64, Option<PathBuf>, Allocation)>>,
    thread: Option<JoinHandle<()>>,
    results: Receiver<Result<File, StorageError>>,
    ready: Option<File>,
    full_since: Option<Instant>,
    /// For the segments that are requested from now on.
    allocation: Allocation,
}

impl Preparer {
    fn start(dir: PathBuf, disk: Arc<dyn Disk>, segment_len: u64) -> Preparer {
        let (requests, requested) = channel::<(u64, Option<PathBuf>, Allocation)>();
        let (send, results) = channel();
        let thread = std::thread::Builder::new()
            .name("log-segments".into())
            .spawn(move || {
                while let Ok((sequence, spare, allocation)) = requested.recv() {
                    let file =
                        disk.prepare(&dir, sequence, segment_len, spare.as_deref(), allocation);
                    if send.send(file).is_err() {
                        return;
                    }
                }
            })
            .expect("a thread can be started");
        Preparer {
            requests: Some(requests),
            thread: Some(thread),
            results,
            ready: None,
            full_since: None,
            allocation: Allocation::Written,
        }
    }

    fn request(&mut self, sequence: u64, spare: Option<PathBuf>) {
        self.full_since = None;
        let requests = self.requests.as_ref().expect("only taken on drop");
        let sent = requests.send((sequence, spare, self.allocation));
        sent.expect("the thread lives as long as the sender");
    }

    /// Waits for the thread for at most `wait`.
    fn poll(&mut self, wait: Duration) -> Result<(), StorageError> {
        match self.results.recv_timeout(wait).ok() {
            Some(Err(error)) if error.is_full() => self.full_since = Some(Instant::now()),
            Some(result) => self.ready = Some(result?),
            None => {}
        }
        Ok(())
    }
}

impl Drop for Preparer {
    /// Waits for the thread, so that nothing accesses the directory afterwards.
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            // A panic of the thread has already been printed.
            let _ = thread.join();
        }
    }
}

pub(super) struct Meters {
    sync_seconds: Histogram,
    batch_bytes: Histogram,
    bytes: Counter,
    pub(super) segments: Gauge,
}

impl Meters {
    fn new() -> Meters {
        metrics::describe_histogram!(
            "ordeal_wal_sync_seconds",
            metrics::Unit::Seconds,
            "duration of a write and sync of the log"
        );
        metrics::describe_histogram!(
            "ordeal_wal_batch_bytes",
            metrics::Unit::Bytes,
            "size of the batches written to the log"
        );
        metrics::describe_counter!(
            "ordeal_wal_bytes_total",
            metrics::Unit::Bytes,
            "bytes written to the log"
        );
        metrics::describe_gauge!("ordeal_wal_segments", "log segments in use");
        Meters {
            sync_seconds: metrics::histogram!("ordeal_wal_sync_seconds"),
            batch_bytes: metrics::histogram!("ordeal_wal_batch_bytes"),
            bytes: metrics::counter!("ordeal_wal_bytes_total"),
            segments: metrics::gauge!("ordeal_wal_segments"),
        }
    }
}
