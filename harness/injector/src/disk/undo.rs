//! The undo log: the synced contents of all sectors that were overwritten since a file's last fsync.
//!
//! A power cut must only produce states that ext4 and xfs can produce, or it would invent bugs. So
//! sectors are atomic, and appended data never has holes. Keeping a write is always allowed,
//! because a kernel may write back at any time.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::Result;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::Unsynced;
use rand::{Rng, RngExt};

use super::{Inode, path};

const SECTOR: u64 = 512;
/// Linux writes dirty pages back after this time.
const AGE_MAX: Duration = Duration::from_secs(30);
/// The log is full beyond one of these limits.
const SECTORS_MAX: usize = (128 << 20) / SECTOR as usize;
const FILES_MAX: usize = 2048;

#[derive(Default)]
pub(super) struct UndoLog {
    files: BTreeMap<Inode, Dirty>,
    sectors: usize,
}

/// A file with unsynced writes.
struct Dirty {
    file: File,
    since: Instant,
    synced_length: u64,
    /// True if its size was set. It then returns to its synced contents as a whole.
    is_resized: bool,
    /// The synced contents by offset.
    sectors: BTreeMap<u64, Vec<u8>>,
}

impl UndoLog {
    pub(super) fn is_full(&self) -> bool {
        self.sectors > SECTORS_MAX || self.files.len() > FILES_MAX
    }

    pub(super) fn has(&self, inode: Inode) -> bool {
        self.files.contains_key(&inode)
    }

    fn dirty(&mut self, inode: Inode, file: &File) -> Result<&mut Dirty> {
        if self.files.get(&inode).is_some_and(Dirty::is_written_back) {
            self.keep(inode);
        }
        Ok(match self.files.entry(inode) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Dirty::open(file)?),
        })
    }

    /// Saves the bytes that are about to be overwritten. Returns false if they are too many.
    pub(super) fn save(&mut self, inode: Inode, file: &File, bytes: Range<u64>) -> Result<bool> {
        let dirty = self.dirty(inode, file)?;
        let end = bytes.end.min(dirty.synced_length);
        if end.saturating_sub(bytes.start) / SECTOR > SECTORS_MAX as u64 {
            return Ok(false);
        }
        self.sectors += dirty.save(bytes.start, end)?;
        Ok(true)
    }

    /// Like [`save`](Self::save), for a file whose size is about to be set.
    pub(super) fn resize(&mut self, inode: Inode, file: &File, length: u64) -> Result<bool> {
        self.dirty(inode, file)?.is_resized = true;
        self.save(inode, file, length..u64::MAX)
    }

    /// Makes the writes to a file durable.
    pub(super) fn keep(&mut self, inode: Inode) {
        self.sectors -= self
            .files
            .remove(&inode)
            .map_or(0, |dirty| dirty.sectors.len());
    }

    /// Returns the number of lost bytes and the path of each file that has lost any.
    pub(super) fn cut_power(
        &mut self,
        unsynced: Unsynced,
        rng: &mut impl Rng,
    ) -> Result<Vec<(u64, PathBuf)>> {
        let mut losses = Vec::new();
        for dirty in std::mem::take(self).files.into_values() {
            if !dirty.is_written_back() {
                let name = std::fs::read_link(path(&dirty.file))?;
                losses.push((dirty.undo(unsynced, rng)?, name));
            }
        }
        losses.retain(|(bytes, _)| *bytes > 0);
        Ok(losses)
    }
}

impl Dirty {
    fn open(file: &File) -> Result<Dirty> {
        Ok(Dirty {
            file: File::options().read(true).write(true).open(path(file))?,
            since: Instant::now(),
            synced_length: file.metadata()?.len(),
            is_resized: false,
            sectors: BTreeMap::new(),
        })
    }

    fn is_written_back(&self) -> bool {
        self.since.elapsed() > AGE_MAX
    }

    /// Saves the synced sectors of a range, and returns the number of new ones.
    fn save(&mut self, start: u64, end: u64) -> Result<usize> {
        if start >= self.synced_length {
            return Ok(0);
        }
        let start = start - start % SECTOR;
        let end = end.next_multiple_of(SECTOR).min(self.synced_length);
        let mut old = vec![0; (end - start) as usize];
        // What lies beyond the end was saved when it was cut off.
        let present = self.file.metadata()?.len().clamp(start, end) - start;
        self.file
            .read_exact_at(&mut old[..present as usize], start)?;
        let before = self.sectors.len();
        for (index, sector) in (0..).zip(old.chunks(SECTOR as usize)) {
            self.sectors
                .entry(start + index * SECTOR)
                .or_insert_with(|| sector.to_vec());
        }
        Ok(self.sectors.len() - before)
    }

    fn undo(self, unsynced: Unsynced, rng: &mut impl Rng) -> Result<u64> {
        let unsynced = if self.is_resized {
            Unsynced::Lost
        } else {
            unsynced
        };
        let length = self.file.metadata()?.len().max(self.synced_length);
        let overwritten = self.sectors.len() as u64;
        let first_appended = self.synced_length / SECTOR;
        let appended = if length > self.synced_length {
            length.div_ceil(SECTOR) - first_appended
        } else {
            0
        };
        // The number of sectors that reach the disk, in the order of their offsets.
        let reached = match unsynced {
            Unsynced::Lost => 0,
            Unsynced::Torn | Unsynced::Reordered => rng.random_range(0..=overwritten + appended),
        };
        let end = (first_appended + reached.saturating_sub(overwritten)) * SECTOR;
        let end = end.max(self.synced_length).min(length);
        self.file.set_len(end)?;
        let mut lost = length - end;
        for (index, (offset, old)) in (0..).zip(&self.sectors) {
            let has_appended_data = end > self.synced_length && offset / SECTOR == first_appended;
            let is_kept = match unsynced {
                Unsynced::Reordered => has_appended_data || rng.random_bool(0.5),
                Unsynced::Lost | Unsynced::Torn => index < reached,
            };
            if !is_kept {
                self.file.write_all_at(old, *offset)?;
                lost += old.len() as u64;
            }
        }
        Ok(lost)
    }
}
