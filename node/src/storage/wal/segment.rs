//! Segment files: names, headers, and preallocation.
//!
//! A segment is filled with zeros and synced before it is used, and recycled when no live record is
//! left in it. Overwriting allocated blocks is faster than appending, because `fdatasync` needs no
//! journal commit: it took about two thirds of the time on the disks measured. That does not
//! outweigh writing every byte twice if the batches are large, so then the space is only reserved.

use super::record::{self, BatchEncoder, Record};
use crate::encoding::GroupId;
use crate::storage::error::StorageError;
use crate::storage::file::{list_files, open_or_create, sync_dir};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Version of the format. Older versions remain readable.
pub(crate) const FORMAT_VERSION: u32 = 1;
/// The header has a page to itself, which is never overwritten.
pub(crate) const HEADER_LEN: u64 = 4096;
const MAGIC: &[u8; 8] = b"ORDEALWL";
/// Linux caches a file in folios as large as its first writes, and each sync walks a whole folio.
const ZEROS_LEN: usize = 1 << 14;
/// Batches of this average length are large.
const LARGE_BATCH_LEN: u64 = 32 << 10;

/// How a new segment gets its space. It reads as zeros either way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Allocation {
    Written,
    Reserved,
}

impl Allocation {
    /// The best one for more batches like these.
    pub(super) fn after(batches: u64, total_len: u64) -> Allocation {
        if total_len >= batches * LARGE_BATCH_LEN {
            Allocation::Reserved
        } else {
            Allocation::Written
        }
    }
}

pub(crate) fn path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:016x}.wal"))
}

/// The path of an unused segment that is kept to be recycled.
pub(crate) fn spare_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:016x}.spare"))
}

/// Lists the segments and the spare segments in ascending order.
pub(crate) fn list(dir: &Path) -> Result<(Vec<u64>, Vec<PathBuf>), StorageError> {
    let mut segments = Vec::new();
    for path in list_files(dir, "wal")? {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        segments.push(u64::from_str_radix(&stem, 16).map_err(|_| {
            StorageError::io("parse the name of", &path, io::Error::other("not a number"))
        })?);
    }
    segments.sort_unstable();
    Ok((segments, list_files(dir, "spare")?))
}

/// Opens an existing segment for writing.
pub(super) fn open(path: &Path) -> Result<File, StorageError> {
    let open = OpenOptions::new().read(true).write(true).open(path);
    open.map_err(|e| StorageError::io("open", path, e))
}

/// Prepares a segment for writing: allocates, initializes and syncs it.
///
/// Recycles the file `spare` if there is one, and otherwise creates a file of zeros. If
/// the disk is full, no file is left behind.
pub(crate) fn prepare(
    dir: &Path,
    sequence: u64,
    len: u64,
    spare: Option<&Path>,
    allocation: Allocation,
) -> Result<File, StorageError> {
    let target = path(dir, sequence);
    let temporary = match spare {
        Some(spare) => spare.to_owned(),
        None => dir.join(format!("{sequence:016x}.new")),
    };
    let make = || -> io::Result<File> {
        let file = open_or_create(&temporary)?;
        // A spare segment may have another length.
        let allocated = file.metadata()?.len();
        allocate(&file, allocated.min(len), len, allocation)?;
        file.set_len(len)?;
        file.write_all_at(&header(sequence), 0)?;
        file.sync_all()?;
        fs::rename(&temporary, &target)?;
        Ok(file)
    };
    let file = make().map_err(|e| {
        if spare.is_none() {
            let _ = fs::remove_file(&temporary);
        }
        StorageError::io("prepare", &target, e)
    })?;
    sync_dir(dir)?;
    Ok(file)
}

fn allocate(file: &File, from: u64, to: u64, allocation: Allocation) -> io::Result<()> {
    if allocation == Allocation::Written || from == to {
        return fill(file, from, to);
    }
    match fallocate(file, FallocateFlags::empty(), from, to - from) {
        // Some file systems, such as NFS 3, cannot reserve space.
        Err(Errno::OPNOTSUPP) => fill(file, from, to),
        reserved => Ok(reserved?),
    }
}

fn fill(file: &File, from: u64, to: u64) -> io::Result<()> {
    let zeros = vec![0; ZEROS_LEN];
    let mut at = from;
    while at < to {
        let len = (to - at).min(ZEROS_LEN as u64);
        file.write_all_at(&zeros[..len as usize], at)?;
        at += len;
    }
    Ok(())
}

/// The header's page, and an empty record header that marks the end of the log.
fn header(sequence: u64) -> Vec<u8> {
    let mut header = vec![0; HEADER_LEN as usize + record::HEADER_LEN];
    header[..8].copy_from_slice(MAGIC);
    header[8..12].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
    header[12..20].copy_from_slice(&sequence.to_le_bytes());
    let crc = crc32c::crc32c(&header[..20]);
    header[20..24].copy_from_slice(&crc.to_le_bytes());
    header
}

/// The contents of a first segment that has only these records, and is sealed.
pub(crate) fn encode_first(records: &[(GroupId, Record)]) -> Vec<u8> {
    let mut batch = BatchEncoder::new(Vec::new(), 1, 1);
    for (group, record) in records {
        batch.push(*group, record);
    }
    batch.push(0, &Record::Sealed);
    [&header(1)[..HEADER_LEN as usize], &batch.finish().0].concat()
}

/// The format version in a segment's header, or 0 if there is no header.
pub(crate) fn version(bytes: &[u8]) -> u32 {
    let word = bytes.get(8..12).and_then(|word| word.try_into().ok());
    word.map_or(0, u32::from_le_bytes)
}

/// Checks that this program can read a segment.
pub(crate) fn check_header(path: &Path, sequence: u64, bytes: &[u8]) -> Result<(), StorageError> {
    let damaged = |offset, what| StorageError::damaged(path, offset, what);
    let header = bytes.get(..24).ok_or_else(|| damaged(0, "no header"))?;
    if &header[..8] != MAGIC {
        return Err(damaged(0, "not a log segment"));
    }
    let word = |at: usize| u32::from_le_bytes(header[at..at + 4].try_into().expect("four bytes"));
    // Checked before the checksum, which a newer format may compute differently.
    StorageError::check_version(path, version(bytes), FORMAT_VERSION)?;
    if crc32c::crc32c(&header[..20]) != word(20) {
        return Err(damaged(8, "wrong header checksum"));
    }
    if u64::from_le_bytes(header[12..20].try_into().expect("eight bytes")) != sequence {
        return Err(damaged(12, "another segment's number"));
    }
    Ok(())
}
