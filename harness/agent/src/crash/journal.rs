//! The rules that say when a change becomes durable, for the power cuts of runs and the states of sweeps.
//!
//! The model of ext4 has its default options. `tests/crash_models.rs` compares it with a real one.
//!
//! - Changes of names, sizes and allocated space become durable together, when the journal is committed.
//! - Data becomes durable when its file is synced. Until then, a part that only the journal knows has zeros.
//! - A sync commits the journal, unless the file needs nothing from it: the file is unchanged, or its data
//!   was overwritten in place and the call is `fdatasync`.
//! - A file that is renamed over another, or closed after it was emptied, is *flushed* if some of its data
//!   has no space allocated (`auto_da_alloc`). The writes so far then become durable with the next commit.
//!
//! By the rules of POSIX, a sync keeps only the contents and size of its file, or the names in its folder.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::Range;

use super::ranges::Ranges;
use super::{Allocation, PAGE_BYTES, Space};

/// Holds the changes that are not durable yet. The journal tells it which ones to keep.
pub(crate) trait Pending {
    type File: Copy + Ord;
    /// A change of names.
    type Name;

    fn keep_name(&mut self, name: Self::Name);
    /// Keeps all changes to the contents and size of a file.
    fn keep_file(&mut self, file: Self::File);
    /// Lets the next [`commit`](Self::commit) also keep the writes so far.
    fn flush(&mut self, file: Self::File);
    /// Keeps the resizes and allocations of a file.
    fn commit(&mut self, file: Self::File);
}

/// A successful call on a file.
#[derive(Clone, Copy)]
pub(crate) enum Event<'a> {
    Create,
    Write(&'a Range<u64>),
    Resize(u64),
    Allocate(&'a Allocation),
    /// A change of its mode, owner, times or extended attributes.
    Touch,
    /// It is closed after it was emptied.
    Close,
    Sync {
        is_folder: bool,
        is_data_only: bool,
    },
}

#[derive(Clone, Copy)]
pub(crate) struct Named<F> {
    pub(crate) file: F,
    pub(crate) is_folder: bool,
}

/// A name that a call changes: its folder, and what it leads to before and after the call.
#[derive(Clone, Copy)]
pub(crate) struct Slot<F> {
    pub(crate) folder: F,
    pub(crate) old: Option<Named<F>>,
    pub(crate) new: Option<Named<F>>,
}

/// The parts of a file, as far as they are known. An unknown part counts as a hole, which keeps more.
#[derive(Default)]
struct Layout {
    allocated: Ranges,
    /// With data on the disk.
    stored: Ranges,
    /// With data in the page cache.
    dirty: Ranges,
}

/// The blocks that have some of these bytes.
fn blocks(bytes: &Range<u64>) -> Range<u64> {
    bytes.start - bytes.start % PAGE_BYTES..bytes.end.next_multiple_of(PAGE_BYTES)
}

impl Layout {
    fn write_back(&mut self) {
        for bytes in take(&mut self.dirty).iter() {
            self.allocated.insert(&blocks(&bytes));
            self.stored.insert(&bytes);
        }
    }

    fn change(&mut self, bytes: &Range<u64>, space: Space) {
        if space != Space::Reserved {
            self.dirty.remove(bytes);
            self.stored.remove(bytes);
        }
        if space == Space::Freed {
            self.allocated.remove(bytes);
        } else {
            self.allocated.insert(&blocks(bytes));
        }
    }
}

pub(crate) struct Journal<P: Pending> {
    pub(crate) pending: P,
    pub(crate) is_strict: bool,
    /// The oldest first, each with the folders that it changes.
    names: Vec<(P::Name, BTreeSet<P::File>)>,
    layouts: BTreeMap<P::File, Layout>,
    /// The files whose data cannot be read without the next commit.
    reshaped: BTreeSet<P::File>,
    /// The files with any change since the last commit.
    touched: BTreeSet<P::File>,
}

impl<P: Pending> Journal<P> {
    pub(crate) fn new(pending: P, is_strict: bool) -> Self {
        Journal {
            pending,
            is_strict,
            names: Vec::new(),
            layouts: BTreeMap::new(),
            reshaped: BTreeSet::new(),
            touched: BTreeSet::new(),
        }
    }

    pub(crate) fn change_file(&mut self, file: P::File, event: Event) {
        let layout = self.layouts.entry(file).or_default();
        match event {
            Event::Create => *layout = Layout::default(),
            Event::Write(bytes) => layout.dirty.insert(bytes),
            Event::Resize(length) => layout.change(&(length..u64::MAX), Space::Freed),
            Event::Allocate(it) => layout.change(&it.bytes, it.space),
            Event::Touch => {}
            Event::Close => return self.flush(file),
            Event::Sync {
                is_folder,
                is_data_only,
            } => {
                let needs_journal = is_folder
                    || !layout.stored.covers(&layout.dirty)
                    || self.reshaped.contains(&file)
                    || (!is_data_only && self.touched.contains(&file));
                layout.write_back();
                self.pending.keep_file(file);
                if self.is_strict {
                    self.keep_folder(file);
                } else if needs_journal {
                    self.commit();
                }
                return;
            }
        }
        self.touched.insert(file);
        if !self.is_strict && !matches!(event, Event::Write(_) | Event::Touch) {
            self.reshaped.insert(file);
        }
    }

    /// A rename has two slots, the old name first.
    pub(crate) fn change_names(&mut self, name: P::Name, slots: &[Slot<P::File>]) {
        let mut folders: BTreeSet<_> = slots.iter().map(|slot| slot.folder).collect();
        let arrived = || slots.iter().filter_map(|slot| slot.new);
        // Moves of folders that are kept out of order could form a loop.
        let may_loop = folders.len() > 1 && arrived().any(|it| it.is_folder);
        self.touched.extend(arrived().map(|it| it.file));
        for old in slots.iter().filter_map(|slot| slot.old) {
            self.touched.insert(old.file);
            // A folder that is removed had to be emptied first.
            if old.is_folder && arrived().all(|it| it.file != old.file) {
                folders.insert(old.file);
            }
        }
        self.names.push((name, folders));
        if let [from, to] = slots
            && let (None, Some(_), Some(moved)) = (from.new, to.old, to.new)
        {
            self.flush(moved.file);
        }
        if self.is_strict && may_loop {
            self.commit();
        }
    }

    fn flush(&mut self, file: P::File) {
        if !self.is_strict
            && let Some(layout) = self.layouts.get_mut(&file)
            && !layout.allocated.covers(&layout.dirty)
        {
            layout.write_back();
            self.pending.flush(file);
            self.reshaped.insert(file);
        }
    }

    /// A move between two folders is atomic, so the earlier changes in the other folder go with it.
    fn keep_folder(&mut self, folder: P::File) {
        let mut synced = BTreeSet::from([folder]);
        for at in (0..self.names.len()).rev() {
            if !synced.is_disjoint(&self.names[at].1) {
                let (name, folders) = self.names.remove(at);
                synced.extend(folders);
                self.pending.keep_name(name);
            }
        }
    }

    /// A file system may do this at any time.
    pub(crate) fn commit(&mut self) {
        for (name, _) in take(&mut self.names) {
            self.pending.keep_name(name);
        }
        for file in take(&mut self.reshaped) {
            self.pending.commit(file);
        }
        self.touched.clear();
    }

    pub(crate) fn sync_all(&mut self) {
        for (file, layout) in &mut self.layouts {
            layout.write_back();
            self.pending.keep_file(*file);
        }
        self.commit();
    }

    /// Lets go of a file that no power cut can bring back.
    pub(crate) fn forget(&mut self, file: P::File) {
        self.layouts.remove(&file);
        self.pending.keep_file(file);
    }

    /// The number of changes of names that are not durable.
    pub(crate) fn unsynced_names(&self) -> usize {
        self.names.len()
    }

    /// True if a commit would keep anything.
    pub(crate) fn awaits_commit(&self) -> bool {
        !self.names.is_empty() || !self.reshaped.is_empty()
    }

    /// What a power cut loses now. The changes of names are in their order.
    pub(crate) fn into_lost(self) -> (P, Vec<P::Name>) {
        (
            self.pending,
            self.names.into_iter().map(|(name, _)| name).collect(),
        )
    }
}
