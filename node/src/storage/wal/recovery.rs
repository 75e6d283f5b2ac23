//! Recovery: reads the log after a restart and finds out where to continue.
//!
//! Two cases look alike and must be distinguished. A crash may have torn the batch that was being
//! written: it was never acknowledged, so it is removed. But if the disk lost acknowledged data,
//! removing it would revoke a vote or an entry, so the node must not start. As [`record`] explains,
//! only the batch with the next number can be torn, and [`synced`] shows whether that batch was
//! complete after all.

use super::live_records::LiveRecords;
use super::record::{self, ReadResult, Record};
use super::{segment, synced};
use crate::encoding::{GroupId, copy_commands};
use crate::storage::error::StorageError;
use bytes::Bytes;
use raft::Restored;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Position of an incomplete batch that is removed from the end of the log.
#[derive(Clone, Debug)]
pub(crate) struct TornBatch {
    pub(crate) path: PathBuf,
    pub(crate) offset: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RecoveryReport {
    /// Number of segments that contain records.
    pub(crate) segments: usize,
    pub(crate) records: u64,
    /// Size of the records.
    pub(crate) bytes: u64,
    pub(crate) torn: Option<TornBatch>,
    /// True if the node was stopped and did not crash.
    pub(crate) closed: bool,
}

/// The end of the log, where writing continues.
#[derive(Debug)]
pub(crate) struct LogEnd {
    /// The full segments.
    pub(crate) sealed: Vec<u64>,
    /// The segment to continue in, which may not exist yet.
    pub(crate) active: u64,
    pub(crate) offset: u64,
    /// Number of the next batch.
    pub(crate) batch: u64,
    /// Intact records of the torn batch follow the end. The rest of the segment must be cleared, so
    /// that they are never read as part of a later batch.
    pub(crate) has_torn_records: bool,
    /// Later segments, prepared but unused.
    pub(crate) prepared: Vec<u64>,
}

#[derive(Debug)]
pub(crate) struct Recovered {
    pub(crate) restored: BTreeMap<GroupId, Restored>,
    pub(crate) records: LiveRecords,
    pub(crate) end: LogEnd,
    pub(crate) report: RecoveryReport,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordPosition {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
    pub(crate) batch: u64,
}

/// Reads the whole log, and calls `visit` for each record of a complete batch.
pub(crate) fn recover(
    dir: &Path,
    mut visit: impl FnMut(RecordPosition, GroupId, &Record),
) -> Result<Recovered, StorageError> {
    let (sequences, _) = segment::list(dir)?;
    for pair in sequences.windows(2) {
        if pair[1] != pair[0] + 1 {
            return Err(StorageError::Missing {
                path: segment::path(dir, pair[0] + 1),
            });
        }
    }
    let first = sequences.first().copied().unwrap_or(1);
    let mut recovered = Recovered {
        restored: BTreeMap::new(),
        records: LiveRecords::default(),
        end: LogEnd {
            sealed: Vec::new(),
            active: first,
            offset: segment::HEADER_LEN,
            batch: 1,
            has_torn_records: false,
            prepared: Vec::new(),
        },
        report: RecoveryReport::default(),
    };
    let mut batch = None;
    for (position, &sequence) in sequences.iter().enumerate() {
        let path = segment::path(dir, sequence);
        let bytes = read_segment(&path, sequence)?;
        let scan = scan(&bytes, sequence, batch, &mut recovered, &mut visit);
        batch = scan.next_batch;
        recovered.end.batch = batch.unwrap_or(1);
        if scan.sealed {
            recovered.end.sealed.push(sequence);
            recovered.end.active = sequence + 1;
            continue;
        }
        let later = &sequences[position + 1..];
        find_end(dir, sequence, later, &bytes, &scan, &mut recovered)?;
        break;
    }
    let all_sealed = recovered.end.sealed.len() == sequences.len();
    if all_sealed && synced::read(dir) >= recovered.end.batch {
        return Err(StorageError::Missing {
            path: segment::path(dir, recovered.end.active),
        });
    }
    recovered.restored = recovered.records.restored().map_err(|group| {
        tracing::error!(group, "entries are missing in the log");
        StorageError::damaged(dir, 0, "entries are missing")
    })?;
    Ok(recovered)
}

fn read_segment(path: &Path, sequence: u64) -> Result<Bytes, StorageError> {
    let bytes = fs::read(path).map_err(|e| StorageError::io("read", path, e))?;
    segment::check_header(path, sequence, &bytes)?;
    Ok(bytes.into())
}

struct Scan {
    /// End of the last complete batch.
    end: usize,
    /// Offset of the first record that is not intact, and its defect; `None` for unused space.
    stopped: (usize, Option<&'static str>),
    next_batch: Option<u64>,
    sealed: bool,
}

/// Reads the complete batches of a segment.
fn scan(
    bytes: &Bytes,
    segment: u64,
    mut next_batch: Option<u64>,
    recovered: &mut Recovered,
    visit: &mut impl FnMut(RecordPosition, GroupId, &Record),
) -> Scan {
    let mut end = segment::HEADER_LEN as usize;
    let mut offset = end;
    let mut sealed = false;
    let mut pending = Vec::new();
    let what = loop {
        let mut found = match record::read(bytes, segment, offset) {
            ReadResult::Record(found) => found,
            ReadResult::Unused => break None,
            ReadResult::Damaged(what) => break Some(what),
        };
        if next_batch.is_some_and(|next| found.batch != next) {
            break Some("a record of another batch");
        }
        next_batch = Some(found.batch);
        if let Record::Entries(entries) | Record::CopiedEntries(entries) = &mut found.record {
            copy_commands(entries, 0);
        }
        let (start, last) = (offset, found.last);
        offset = found.end;
        pending.push((start, found));
        if !last {
            continue;
        }
        if end == segment::HEADER_LEN as usize {
            recovered.report.segments += 1;
        }
        for (start, found) in pending.drain(..) {
            let position = RecordPosition {
                segment,
                offset: start as u64,
                batch: found.batch,
            };
            visit(position, found.group, &found.record);
            recovered.records.add(found.group, &found.record, segment);
            recovered.report.records += 1;
            recovered.report.closed = found.record == Record::Closed;
            sealed |= found.record == Record::Sealed;
        }
        recovered.report.bytes += (offset - end) as u64;
        end = offset;
        next_batch = next_batch.map(|batch| batch + 1);
        if sealed {
            break None;
        }
    };
    Scan {
        end,
        stopped: (offset, what),
        next_batch,
        sealed,
    }
}

/// Handles the first segment that is not sealed, which must be the last one in use: finds the end
/// of the log, or fails if the log is damaged there.
fn find_end(
    dir: &Path,
    sequence: u64,
    later: &[u64],
    bytes: &Bytes,
    scan: &Scan,
    recovered: &mut Recovered,
) -> Result<(), StorageError> {
    let path = segment::path(dir, sequence);
    let (stopped, what) = scan.stopped;
    let damaged = || {
        let what = what.unwrap_or("a synced write is missing");
        Err(StorageError::damaged(&path, stopped as u64, what))
    };
    // If not even the first batch of the log is intact, any later record proves damage.
    let torn_batch = scan.next_batch.unwrap_or(0);
    if synced::read(dir) >= torn_batch.max(1) {
        return damaged();
    }
    match record::find_latest(bytes, sequence, scan.end, torn_batch.max(1)) {
        Some(batch) if batch > torn_batch => return damaged(),
        Some(_) => recovered.end.has_torn_records = true,
        None => {}
    }
    for &sequence in later {
        let bytes = read_segment(&segment::path(dir, sequence), sequence)?;
        let start = segment::HEADER_LEN as usize;
        if record::find_latest(&bytes, sequence, start, torn_batch.max(1)).is_some() {
            return damaged();
        }
        recovered.end.prepared.push(sequence);
    }
    let offset = scan.end as u64;
    if stopped != scan.end || recovered.end.has_torn_records || what.is_some() {
        recovered.report.torn = Some(TornBatch { path, offset });
    }
    recovered.end.active = sequence;
    recovered.end.offset = offset;
    Ok(())
}
