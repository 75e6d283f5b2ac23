//! The undo log of names: the files and folders that were created, renamed or removed.
//!
//! A removed file is held open, and restored as a copy. Keeping a change is always allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Result};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::PathBuf;
use std::sync::Arc;

use super::{Inode, name, path};

/// A name in a folder. It stays valid when the folder is renamed.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) parent: Inode,
    pub(super) folder: Arc<OwnedFd>,
    pub(super) name: OsString,
}

impl Entry {
    /// A path that leads to it through the open folder.
    pub(super) fn path(&self) -> PathBuf {
        PathBuf::from(path(&*self.folder)).join(&self.name)
    }

    /// The path that the daemon knows it by.
    pub(super) fn full_name(&self) -> String {
        format!("{}/{}", name(&*self.folder), self.name.display())
    }

    pub(super) fn metadata(&self) -> Result<Metadata> {
        fs::symlink_metadata(self.path())
    }

    fn is_folder(&self) -> bool {
        self.metadata().is_ok_and(|found| found.is_dir())
    }

    /// Opens a regular file or a folder. Other kinds cannot be restored.
    fn open(&self) -> Result<File> {
        if self.metadata()?.is_file() || self.is_folder() {
            File::open(self.path())
        } else {
            Err(ErrorKind::Unsupported.into())
        }
    }

    fn restore(&self, mut removed: File, restored: &mut Restored) -> Result<()> {
        let metadata = removed.metadata()?;
        let copy = if metadata.is_dir() {
            fs::create_dir(self.path())?;
            let folder = File::open(self.path())?;
            let shared = Arc::new(folder.try_clone()?.into());
            restored.insert((self.parent.0, metadata.ino()), shared);
            folder
        } else {
            let mut copy = File::create_new(self.path())?;
            io::copy(&mut removed, &mut copy)?;
            copy
        };
        fchown(&copy, Some(metadata.uid()), Some(metadata.gid()))?;
        copy.set_permissions(metadata.permissions())?;
        copy.set_modified(metadata.modified()?)
    }

    /// The same name, in the new folder if its own was removed and restored.
    fn among(mut self, restored: &Restored) -> Entry {
        if let Some(folder) = restored.get(&self.parent) {
            self.folder = Arc::clone(folder);
        }
        self
    }
}

/// The new folders that stand for removed ones.
type Restored = BTreeMap<Inode, Arc<OwnedFd>>;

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

    /// Must be called before the file is renamed. If changes are kept out of order, moves of folders could
    /// form a loop.
    pub(super) fn rename(from: Entry, to: Entry, is_in_order: bool) -> Change {
        if !is_in_order && from.parent != to.parent && from.is_folder() {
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

    /// The folders that it changes. One that it removes had to be emptied first, so that counts too.
    fn folders(&self) -> BTreeSet<Inode> {
        let removed = match self {
            Change::Removed(entry, file) | Change::Renamed(_, entry, Some(file)) => {
                let folder = file.metadata().ok().filter(Metadata::is_dir);
                folder.map(|it| (entry.parent.0, it.ino()))
            }
            _ => None,
        };
        let parents = self.entries().into_iter().map(|entry| entry.parent);
        parents.chain(removed).collect()
    }

    /// Its paths are right once all later changes are undone.
    fn describe(&self, restored: &Restored) -> Option<String> {
        let name = |entry: &Entry| entry.clone().among(restored).full_name();
        Some(match self {
            Change::Created(entry) => format!("the creation of {}", name(entry)),
            Change::Removed(entry, _) => format!("the removal of {}", name(entry)),
            Change::Renamed(from, to, _) if from.parent == to.parent => {
                format!("the rename of {} to {}", name(from), to.name.display())
            }
            Change::Renamed(from, to, _) => format!("the move of {} to {}", name(from), name(to)),
            Change::Irreversible => return None,
        })
    }

    fn undo(self, restored: &mut Restored) -> Result<()> {
        match self {
            Change::Created(entry) => match entry.among(restored) {
                entry if entry.is_folder() => fs::remove_dir_all(entry.path()),
                entry => fs::remove_file(entry.path()),
            },
            Change::Removed(entry, file) => entry.among(restored).restore(file, restored),
            Change::Renamed(from, to, replaced) => {
                let to = to.among(restored);
                fs::rename(to.path(), from.among(restored).path())?;
                replaced.map_or(Ok(()), |file| to.restore(file, restored))
            }
            Change::Irreversible => Ok(()),
        }
    }
}

/// What a power cut has done to names.
#[derive(Default)]
pub(super) struct Undone {
    pub(super) entries: Vec<Entry>,
    /// The changes in words, oldest first.
    pub(super) changes: Vec<String>,
}

/// The unsynced changes, oldest first.
#[derive(Default)]
pub(super) struct NameLog(Vec<Change>);

impl NameLog {
    pub(super) fn record(&mut self, change: Change) {
        self.0.push(change);
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Makes the changes in a folder durable. A move between two folders is atomic, so the earlier
    /// changes in the other folder become durable with it.
    pub(super) fn keep(&mut self, folder: Inode) {
        let mut synced = BTreeSet::from([folder]);
        for index in (0..self.0.len()).rev() {
            let folders = self.0[index].folders();
            if !synced.is_disjoint(&folders) {
                synced.extend(folders);
                self.0.remove(index);
            }
        }
    }

    pub(super) fn keep_all(&mut self) {
        self.0.clear();
    }

    /// Undoes all changes.
    pub(super) fn undo(&mut self) -> Result<Undone> {
        let (mut undone, mut restored) = (Undone::default(), Restored::new());
        while let Some(change) = self.0.pop() {
            undone.entries.extend(change.entries().into_iter().cloned());
            undone.changes.extend(change.describe(&restored));
            change.undo(&mut restored)?;
        }
        undone.changes.reverse();
        Ok(undone)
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
                parent: (0, index as u64),
                folder: Arc::new(OwnedFd::from(File::open(folders[index].path()).unwrap())),
                name: "file".into(),
            });
            let mut log = NameLog::default();
            fs::write(to.path(), "old").unwrap();
            fs::write(from.path(), "new").unwrap();
            log.record(Change::Created(from.clone()));
            log.record(Change::rename(from.clone(), to.clone(), false));
            fs::rename(from.path(), to.path()).unwrap();
            log.keep((0, synced));
            log.record(Change::removal(to.clone()));
            fs::remove_file(to.path()).unwrap();

            log.undo().unwrap();
            assert_eq!(fs::read_to_string(to.path()).unwrap(), expected);
            assert!(!from.path().exists());
        }
    }
}
