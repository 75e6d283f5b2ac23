//! The undo log of names, for power cuts with `strict: posix`.
//!
//! POSIX only makes a created, renamed or removed name durable when its folder is synced. A removed
//! file is held open, and restored as a copy. Keeping a change is always allowed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Result};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::PathBuf;
use std::sync::Arc;

use super::path;

/// All changes are kept when the log reaches this length.
const CHANGES_MAX: usize = 1024;

/// A name in a folder. It stays valid when the folder is renamed.
#[derive(Clone)]
pub(super) struct Entry {
    /// The folder's inode number.
    pub(super) parent: u64,
    pub(super) folder: Arc<OwnedFd>,
    pub(super) name: OsString,
}

impl Entry {
    fn path(&self) -> PathBuf {
        PathBuf::from(path(&*self.folder)).join(&self.name)
    }

    fn is_folder(&self) -> bool {
        fs::symlink_metadata(self.path()).is_ok_and(|found| found.is_dir())
    }

    /// Opens a regular file. Other kinds cannot be restored.
    fn open(&self) -> Result<File> {
        if fs::symlink_metadata(self.path())?.is_file() {
            File::open(self.path())
        } else {
            Err(ErrorKind::Unsupported.into())
        }
    }

    fn restore(&self, mut removed: File) -> Result<()> {
        let metadata = removed.metadata()?;
        let mut copy = File::create_new(self.path())?;
        fchown(&copy, Some(metadata.uid()), Some(metadata.gid()))?;
        copy.set_permissions(metadata.permissions())?;
        io::copy(&mut removed, &mut copy)?;
        copy.set_modified(metadata.modified()?)
    }
}

pub(super) enum Change {
    Created(Entry),
    Removed(Entry, File),
    /// The old name, the new name, and the replaced file.
    Renamed(Entry, Entry, Option<File>),
    /// Durable at once, together with all earlier changes.
    Irreversible,
}

impl Change {
    /// Must be called before the file is removed.
    pub(super) fn removal(entry: Entry) -> Change {
        match entry.open() {
            Ok(file) => Change::Removed(entry, file),
            Err(_) => Change::Irreversible,
        }
    }

    /// Must be called before the file is renamed.
    pub(super) fn rename(from: Entry, to: Entry) -> Change {
        if from.parent != to.parent && from.is_folder() {
            return Change::Irreversible;
        }
        match to.open() {
            Ok(replaced) => Change::Renamed(from, to, Some(replaced)),
            Err(error) if error.kind() == ErrorKind::NotFound => Change::Renamed(from, to, None),
            Err(_) => Change::Irreversible,
        }
    }

    fn entries(&self) -> Vec<&Entry> {
        match self {
            Change::Created(entry) | Change::Removed(entry, _) => vec![entry],
            Change::Renamed(from, to, _) => vec![from, to],
            Change::Irreversible => Vec::new(),
        }
    }

    fn undo(self) -> Result<()> {
        match self {
            Change::Created(entry) if entry.is_folder() => fs::remove_dir_all(entry.path()),
            Change::Created(entry) => fs::remove_file(entry.path()),
            Change::Removed(entry, file) => entry.restore(file),
            Change::Renamed(from, to, replaced) => {
                fs::rename(to.path(), from.path())?;
                replaced.map_or(Ok(()), |file| to.restore(file))
            }
            Change::Irreversible => Ok(()),
        }
    }
}

/// The unsynced changes, oldest first.
#[derive(Default)]
pub(super) struct NameLog(Vec<Change>);

impl NameLog {
    pub(super) fn record(&mut self, change: Change) {
        if matches!(change, Change::Irreversible) || self.0.len() >= CHANGES_MAX {
            self.keep_all();
        } else {
            self.0.push(change);
        }
    }

    /// Makes the changes in a folder durable. A move between two folders is atomic, so the earlier
    /// changes in the other folder become durable with it.
    pub(super) fn keep(&mut self, folder: u64) {
        let mut synced = BTreeSet::from([folder]);
        for index in (0..self.0.len()).rev() {
            let entries = self.0[index].entries();
            let folders: BTreeSet<u64> = entries.into_iter().map(|entry| entry.parent).collect();
            if !synced.is_disjoint(&folders) {
                synced.extend(folders);
                self.0.remove(index);
            }
        }
    }

    pub(super) fn keep_all(&mut self) {
        self.0.clear();
    }

    /// Undoes all changes, and returns the affected names.
    pub(super) fn undo(&mut self) -> Result<Vec<Entry>> {
        let mut affected = Vec::new();
        while let Some(change) = self.0.pop() {
            affected.extend(change.entries().into_iter().cloned());
            change.undo()?;
        }
        Ok(affected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_is_durable_once_either_folder_is_synced() {
        for (synced, expected) in [(0, "new"), (1, "new"), (2, "old")] {
            let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
            let [from, to] = [0_usize, 1].map(|index| Entry {
                parent: index as u64,
                folder: Arc::new(OwnedFd::from(File::open(folders[index].path()).unwrap())),
                name: "file".into(),
            });
            let mut log = NameLog::default();
            fs::write(to.path(), "old").unwrap();
            fs::write(from.path(), "new").unwrap();
            log.record(Change::Created(from.clone()));
            log.record(Change::rename(from.clone(), to.clone()));
            fs::rename(from.path(), to.path()).unwrap();
            log.keep(synced);
            log.record(Change::removal(to.clone()));
            fs::remove_file(to.path()).unwrap();

            log.undo().unwrap();
            assert_eq!(fs::read_to_string(to.path()).unwrap(), expected);
            assert!(!from.path().exists());
        }
    }
}
