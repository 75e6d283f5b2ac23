//! The format of the log: records, grouped into batches.
//!
//! ```text
//! record  = crc32c u32 | payload length u32 | batch u64 | group u32 | kind u8 | flags u8 | 0 u16
//!           | payload | zeros up to a multiple of 8                          (little endian)
//! batch   = record+ , the last one flagged LAST
//! ```
//!
//! A **batch** is written and synced at once: after a crash it counts only if it is complete.
//! Batches are numbered consecutively, and the next one is written only after the last one was
//! synced. This distinguishes torn writes from damage: after a crash only the batch with the next
//! number can be incomplete. So if an intact record of a *later* batch follows a broken one,
//! acknowledged data was damaged.
//!
//! The checksum includes the segment's number, so that the old records in a recycled file are never
//! valid.

use crate::encoding::{self, GroupId, Malformed, Reader};
use bytes::Bytes;
use raft::{Entry, HardState, Index, SnapshotMeta};

/// Length of a record's header.
pub(crate) const HEADER_LEN: usize = 24;
/// Records start at multiples of this.
pub(crate) const ALIGNMENT: usize = 8;
/// Flag of the last record in a batch.
const LAST: u8 = 1;

/// A record of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    HardState(HardState),
    /// Removes the group's entries from this index on.
    Truncate(Index),
    /// Adds entries, which replace all existing ones from the first index on.
    Entries(Vec<Entry>),
    /// Copies of entries in an old segment, so that it can be recycled. They replace nothing.
    CopiedEntries(Vec<Entry>),
    /// Marks that a snapshot was written to its own file. It replaces the entries up to its index.
    Snapshot(SnapshotMeta),
    /// True if the node lost its disk and must not vote in this group until it is readmitted.
    Wiped(bool),
    /// Marks that a process opened the log. Contains the version of the program.
    Opened(String),
    /// Marks that the process closed the log cleanly.
    Closed,
    /// Marks the end of a full segment.
    Sealed,
}

impl Record {
    fn kind(&self) -> u8 {
        match self {
            Record::HardState(_) => 1,
            Record::Truncate(_) => 2,
            Record::Entries(_) => 3,
            Record::CopiedEntries(_) => 4,
            Record::Snapshot(_) => 5,
            Record::Wiped(_) => 6,
            Record::Opened(_) => 7,
            Record::Closed => 8,
            Record::Sealed => 9,
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Record::HardState(hard_state) => encoding::put_hard_state(out, *hard_state),
            Record::Truncate(from) => encoding::put_varint(out, *from),
            Record::Entries(entries) | Record::CopiedEntries(entries) => {
                encoding::put_entries(out, entries);
            }
            Record::Snapshot(meta) => encoding::put_snapshot_meta(out, meta),
            Record::Wiped(wiped) => out.push(u8::from(*wiped)),
            Record::Opened(version) => out.extend_from_slice(version.as_bytes()),
            Record::Closed | Record::Sealed => {}
        }
    }

    fn decode(kind: u8, payload: Bytes) -> Result<Record, Malformed> {
        let mut reader = Reader::new(payload);
        let record = match kind {
            1 => Record::HardState(encoding::hard_state(&mut reader)?),
            2 => Record::Truncate(reader.varint()?),
            3 => Record::Entries(encoding::entries(&mut reader)?),
            4 => Record::CopiedEntries(encoding::entries(&mut reader)?),
            5 => Record::Snapshot(encoding::snapshot_meta(&mut reader)?),
            6 => Record::Wiped(reader.flag()?),
            7 => Record::Opened(
                String::from_utf8(reader.rest().to_vec()).map_err(|_| Malformed("version"))?,
            ),
            8 => Record::Closed,
            9 => Record::Sealed,
            _ => return Err(Malformed("record kind")),
        };
        reader.finish()?;
        Ok(record)
    }

    /// Upper bound of the record's size in a segment.
    pub(crate) fn len_max(&self) -> usize {
        let payload = match self {
            Record::Entries(entries) | Record::CopiedEntries(entries) => {
                20 + entries.iter().map(encoding::entry_len).sum::<usize>()
            }
            Record::Snapshot(_) => {
                let mut out = Vec::new();
                self.encode(&mut out);
                out.len()
            }
            Record::Opened(version) => version.len(),
            _ => 24,
        };
        HEADER_LEN + payload.next_multiple_of(ALIGNMENT)
    }
}

/// Encodes a batch.
#[derive(Debug)]
pub(crate) struct BatchEncoder {
    bytes: Vec<u8>,
    segment: u64,
    batch: u64,
    /// Offset of the last record, whose header is completed by the next record or the end.
    open: Option<usize>,
}

impl BatchEncoder {
    /// Starts a batch in a buffer that is reused.
    pub(crate) fn new(mut buffer: Vec<u8>, segment: u64, batch: u64) -> BatchEncoder {
        buffer.clear();
        BatchEncoder {
            bytes: buffer,
            segment,
            batch,
            open: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    pub(crate) fn push(&mut self, group: GroupId, record: &Record) {
        self.close(0);
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&[0; HEADER_LEN]);
        record.encode(&mut self.bytes);
        let len = (self.bytes.len() - start - HEADER_LEN) as u32;
        self.bytes
            .resize(self.bytes.len().next_multiple_of(ALIGNMENT), 0);
        let header = &mut self.bytes[start..start + HEADER_LEN];
        header[4..8].copy_from_slice(&len.to_le_bytes());
        header[8..16].copy_from_slice(&self.batch.to_le_bytes());
        header[16..20].copy_from_slice(&group.to_le_bytes());
        header[20] = record.kind();
        self.open = Some(start);
    }

    /// Completes the batch. Returns the buffer and the length of the batch in it. An empty header
    /// follows, which marks the end of the log until the next batch overwrites it.
    pub(crate) fn finish(mut self) -> (Vec<u8>, usize) {
        self.close(LAST);
        let len = self.bytes.len();
        self.bytes.extend_from_slice(&[0; HEADER_LEN]);
        (self.bytes, len)
    }

    fn close(&mut self, flags: u8) {
        if let Some(start) = self.open.take() {
            self.bytes[start + 21] = flags;
            let crc = checksum(self.segment, &self.bytes[start + 4..]);
            self.bytes[start..start + 4].copy_from_slice(&crc.to_le_bytes());
        }
    }
}

fn checksum(segment: u64, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&segment.to_le_bytes()), bytes)
}

/// A record read from a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FoundRecord {
    pub(crate) group: GroupId,
    pub(crate) batch: u64,
    /// True for the last record of a batch.
    pub(crate) last: bool,
    pub(crate) record: Record,
    /// Offset of the next record.
    pub(crate) end: usize,
}

pub(crate) enum ReadResult {
    Record(FoundRecord),
    /// The end of the log: an empty header, or not enough space for one.
    Unused,
    Damaged(&'static str),
}

/// Reads the record at an offset of a segment.
pub(crate) fn read(bytes: &Bytes, segment: u64, at: usize) -> ReadResult {
    let Some(header) = bytes.get(at..at + HEADER_LEN) else {
        return ReadResult::Unused;
    };
    if header.iter().all(|&byte| byte == 0) {
        return ReadResult::Unused;
    }
    let Some((end, payload_end)) = extent(bytes, at) else {
        return ReadResult::Damaged("invalid record length");
    };
    if checksum(segment, &bytes[at + 4..end]) != number(&header[..4]) as u32 {
        return ReadResult::Damaged("wrong checksum");
    }
    if header[21] > LAST || header[22..24] != [0, 0] {
        return ReadResult::Damaged("invalid record flags");
    }
    match Record::decode(header[20], bytes.slice(at + HEADER_LEN..payload_end)) {
        Ok(record) => ReadResult::Record(FoundRecord {
            group: number(&header[16..20]) as u32,
            batch: number(&header[8..16]),
            last: header[21] == LAST,
            record,
            end,
        }),
        Err(Malformed(what)) => ReadResult::Damaged(what),
    }
}

/// Searches a segment from an offset on for intact records of batch `batch_min` or later. Returns
/// the latest batch found.
pub(crate) fn find_latest(bytes: &Bytes, segment: u64, from: usize, batch_min: u64) -> Option<u64> {
    /// No header that starts within this many bytes ends beyond `ZEROS`.
    const STRIDE: usize = 512 * ALIGNMENT;
    const ZEROS: &[u8] = &[0; STRIDE + HEADER_LEN];
    let mut latest: Option<u64> = None;
    let mut at = from.next_multiple_of(ALIGNMENT);
    while let Some(header) = bytes.get(at..at + HEADER_LEN) {
        let batch = number(&header[8..16]);
        if batch == 0 && bytes[at..].starts_with(ZEROS) {
            at += STRIDE;
            continue;
        }
        // Cheap checks first: most of the segment is zeros or old records of a recycled file.
        let plausible = batch >= batch_min && header[21] <= LAST && header[22..24] == [0, 0];
        if plausible
            && let Some((end, _)) = extent(bytes, at)
            && checksum(segment, &bytes[at + 4..end]) == number(&header[..4]) as u32
        {
            latest = latest.max(Some(batch));
            at = end;
        } else {
            at += ALIGNMENT;
        }
    }
    latest
}

/// Offsets of a record's end and of its payload's end, if they are within the segment.
fn extent(bytes: &Bytes, at: usize) -> Option<(usize, usize)> {
    let len = number(bytes.get(at + 4..at + 8)?) as usize;
    let payload_end = at + HEADER_LEN + len;
    let end = payload_end.next_multiple_of(ALIGNMENT);
    (end <= bytes.len()).then_some((end, payload_end))
}

fn number(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .rev()
        .fold(0, |value, &byte| value << 8 | u64::from(byte))
}
