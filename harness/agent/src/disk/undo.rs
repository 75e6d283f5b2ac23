//! The undo log: how the files on the disk differ from those that the daemon sees.
//!
//! A power cut must only produce states that ext4 and xfs can produce, or it would invent bugs. So
//! sectors are atomic, and appended data never has holes. Keeping a write is always allowed,
//! because a kernel may write back at any time.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Result;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::Unsynced;
use rand::{Rng, RngExt};

use super::names::Change;
use super::{Inode, path};
use crate::crash::{Allocation, Event, Pending, Ranges};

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

/// A file with changes that are not durable.
struct Dirty {
    file: File,
    /// What a power cut leaves.
    durable: Version,
    /// The file when it was flushed. The next commit makes that durable.
    flushed: Option<Version>,
    /// The next commit then applies these.
    journaled: Vec<Reshape>,
}

enum Reshape {
    Resize(u64),
    Allocate(Allocation),
}

/// A version of a file, as its differences from the current one.
struct Version {
    since: Instant,
    length: u64,
    /// It has only zeros from here on.
    data_end: u64,
    /// Its sectors before `data_end` that have changed, by offset.
    sectors: BTreeMap<u64, Vec<u8>>,
    /// The bytes that were written since.
    written: Ranges,
}

impl UndoLog {
    pub(super) fn is_full(&self) -> bool {
        self.sectors > SECTORS_MAX || self.files.len() > FILES_MAX
    }

    pub(super) fn has(&self, inode: Inode) -> bool {
        self.files.contains_key(&inode)
    }

    /// Changes a file's entry, if it has one, and keeps count of the sectors.
    fn update<T>(&mut self, inode: Inode, change: impl FnOnce(&mut Dirty) -> T) -> Option<T> {
        let dirty = self.files.get_mut(&inode)?;
        self.sectors -= dirty.sectors();
        let result = change(dirty);
        self.sectors += dirty.sectors();
        Some(result)
    }

    /// Saves the bytes that a call is about to destroy. Returns false if they are too many.
    pub(super) fn save(&mut self, inode: Inode, file: &File, event: Event) -> Result<bool> {
        if self.files.get(&inode).is_some_and(Dirty::is_written_back) {
            self.keep_file(inode);
        }
        if let Entry::Vacant(entry) = self.files.entry(inode) {
            entry.insert(Dirty::open(file)?);
        }
        self.update(inode, |dirty| dirty.save(event))
            .expect("the file has an entry")
    }

    /// Notes that the call has succeeded.
    pub(super) fn applied(&mut self, inode: Inode, event: Event) {
        self.update(inode, |dirty| match event {
            Event::Resize(length) => dirty.journaled.push(Reshape::Resize(length)),
            Event::Allocate(it) => dirty.journaled.push(Reshape::Allocate(it.clone())),
            _ => {}
        });
    }

    /// Returns the number of lost bytes and the path of each file that has lost any.
    pub(super) fn cut_power(
        self,
        unsynced: Unsynced,
        rng: &mut impl Rng,
    ) -> Result<Vec<(u64, PathBuf)>> {
        let mut losses = Vec::new();
        for dirty in self.files.into_values() {
            if !dirty.is_written_back() {
                let name = std::fs::read_link(path(&dirty.file))?;
                losses.push((dirty.undo(unsynced, rng)?, name));
            }
        }
        losses.retain(|(bytes, _)| *bytes > 0);
        Ok(losses)
    }
}

impl Pending for UndoLog {
    type File = Inode;
    type Name = Change;

    fn keep_name(&mut self, _: Change) {}

    fn keep_file(&mut self, inode: Inode) {
        self.sectors -= self.files.remove(&inode).map_or(0, |dirty| dirty.sectors());
    }

    fn flush(&mut self, inode: Inode) {
        if let Some(Err(_)) = self.update(inode, Dirty::flush) {
            self.keep_file(inode);
        }
    }

    fn commit(&mut self, inode: Inode) {
        self.update(inode, Dirty::commit);
        if self
            .files
            .get(&inode)
            .is_some_and(|it| it.durable.written.is_empty())
        {
            self.keep_file(inode);
        }
    }
}

impl Dirty {
    fn open(file: &File) -> Result<Dirty> {
        Ok(Dirty {
            file: File::options().read(true).write(true).open(path(file))?,
            durable: Version::current(file)?,
            flushed: None,
            journaled: Vec::new(),
        })
    }

    fn sectors(&self) -> usize {
        self.durable.sectors.len() + self.flushed.as_ref().map_or(0, |it| it.sectors.len())
    }

    fn is_written_back(&self) -> bool {
        self.durable.since.elapsed() > AGE_MAX
    }

    fn save(&mut self, event: Event) -> Result<bool> {
        for version in self.flushed.iter_mut().chain([&mut self.durable]) {
            let destroyed = match event {
                Event::Write(bytes) => {
                    version.written.insert(bytes);
                    bytes.clone()
                }
                Event::Resize(length) => length..u64::MAX,
                Event::Allocate(it) => it.cleared(),
                _ => 0..0,
            };
            if !version.save(&self.file, destroyed)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn flush(&mut self) -> Result<()> {
        self.flushed = Some(Version::current(&self.file)?);
        self.journaled.clear();
        Ok(())
    }

    fn commit(&mut self) {
        if let Some(flushed) = self.flushed.take() {
            self.durable = flushed;
        }
        for change in self.journaled.drain(..) {
            self.durable.reshape(&change);
        }
    }

    /// Returns the number of lost bytes.
    fn undo(self, unsynced: Unsynced, rng: &mut impl Rng) -> Result<u64> {
        // Writes cannot reach the disk before the changes of the journal that they depend on.
        let is_committed = self.journaled.is_empty() && self.flushed.is_none();
        let unsynced = if is_committed {
            unsynced
        } else {
            Unsynced::Lost
        };
        let (file, old) = (&self.file, &self.durable);
        let length = file.metadata()?.len().max(old.length);
        let changed = old.changed_sectors();
        let overwritten = changed.len() as u64;
        let first_appended = old.length / SECTOR;
        let appended = if length > old.length {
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
        let end = end.max(old.length).min(length);
        file.set_len(end)?;
        let mut lost = length - end;
        for (index, offset) in (0..).zip(changed) {
            let has_appended_data = end > old.length && offset / SECTOR == first_appended;
            let is_kept = match unsynced {
                Unsynced::Reordered => has_appended_data || rng.random_bool(0.5),
                Unsynced::Lost | Unsynced::Torn => index < reached,
            };
            if !is_kept {
                lost += old.restore(file, offset)?;
            }
        }
        Ok(lost)
    }
}

impl Version {
    fn current(file: &File) -> Result<Version> {
        let length = file.metadata()?.len();
        Ok(Version {
            since: Instant::now(),
            length,
            data_end: length,
            sectors: BTreeMap::new(),
            written: Ranges::default(),
        })
    }

    /// Saves the sectors of bytes that are about to change. Returns false if they are too many.
    fn save(&mut self, file: &File, bytes: Range<u64>) -> Result<bool> {
        let end = bytes.end.min(self.data_end);
        if bytes.start >= end {
            return Ok(true);
        }
        if (end - bytes.start) / SECTOR > SECTORS_MAX as u64 {
            return Ok(false);
        }
        let start = bytes.start - bytes.start % SECTOR;
        let end = end.next_multiple_of(SECTOR).min(self.data_end);
        let mut old = vec![0; (end - start) as usize];
        // What lies beyond the end was saved when it was cut off.
        let present = file.metadata()?.len().clamp(start, end) - start;
        file.read_exact_at(&mut old[..present as usize], start)?;
        for (index, sector) in (0..).zip(old.chunks(SECTOR as usize)) {
            self.sectors
                .entry(start + index * SECTOR)
                .or_insert_with(|| sector.to_vec());
        }
        Ok(true)
    }

    fn reshape(&mut self, change: &Reshape) {
        match change {
            Reshape::Resize(length) => {
                (self.length, self.data_end) = (*length, self.data_end.min(*length));
                self.sectors.split_off(length);
            }
            Reshape::Allocate(allocation) => {
                self.length = self.length.max(allocation.length_min);
                let Range { start, end } = allocation.cleared();
                for (offset, sector) in self.sectors.range_mut(start - start % SECTOR..end) {
                    let [from, to] = [start, end]
                        .map(|it| sector.len().min(it.saturating_sub(*offset) as usize));
                    sector[from..to].fill(0);
                }
            }
        }
    }

    /// The offsets of its sectors that may differ from those of the current file.
    fn changed_sectors(&self) -> BTreeSet<u64> {
        let in_zeros = self
            .written
            .iter()
            .map(|it| it.start.max(self.data_end)..it.end.min(self.length));
        let offsets = in_zeros
            .filter(|it| !it.is_empty())
            .flat_map(|it| (it.start - it.start % SECTOR..it.end).step_by(SECTOR as usize));
        offsets.chain(self.sectors.keys().copied()).collect()
    }

    /// Writes one of its sectors to the file. Returns the sector's size, or 0 if it was the same.
    fn restore(&self, file: &File, offset: u64) -> Result<u64> {
        let mut current = vec![0; SECTOR.min(self.length - offset) as usize];
        file.read_exact_at(&mut current, offset)?;
        let mut old = self.sectors.get(&offset).unwrap_or(&current).clone();
        old.truncate(self.data_end.saturating_sub(offset) as usize);
        old.resize(current.len(), 0);
        if old == current {
            return Ok(0);
        }
        file.write_all_at(&old, offset)?;
        Ok(old.len() as u64)
    }
}
