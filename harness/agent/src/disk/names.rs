//! The undo log of names: the files and folders that were created, renamed or removed.
//!
//! A removed file is held open, and linked again. If it has no other name left, it is restored as a copy.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Result};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::PathBuf;
use std::sync::Arc;

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, RenameFlags};

use super::{Inode, name, path};
use crate::crash::Named;
use crate::xattrs;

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

    /// The file or folder that it leads to now.
    pub(super) fn target(&self) -> Option<Named<Inode>> {
        let metadata = self.metadata().ok()?;
        Some(Named {
            file: (self.parent.0, metadata.ino()),
            is_folder: metadata.is_dir(),
        })
    }

    /// Opens a file of any kind, without access to its content.
    pub(super) fn open(&self) -> Result<Arc<OwnedFd>> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Ok(Arc::new(rustix::fs::openat(
            &*self.folder,
            &self.name,
            flags,
            Mode::empty(),
        )?))
    }

    fn restore(&self, removed: &Arc<OwnedFd>, restored: &mut Restored) -> Result<()> {
        let (from, to) = (PathBuf::from(path(removed)), self.path());
        let metadata = from.metadata()?;
        let inode = (self.parent.0, metadata.ino());
        let latest = path(restored.get(&inode).unwrap_or(removed));
        if !metadata.is_dir() && fs::metadata(&latest)?.nlink() > 0 {
            return Ok(rustix::fs::linkat(
                CWD,
                latest,
                CWD,
                &to,
                AtFlags::SYMLINK_FOLLOW,
            )?);
        }
        match FileType::from_raw_mode(metadata.mode()) {
            FileType::Directory => fs::create_dir(&to)?,
            FileType::RegularFile => {
                _ = io::copy(&mut File::open(&from)?, &mut File::create_new(&to)?)?;
            }
            FileType::Symlink => {
                rustix::fs::symlink(rustix::fs::readlinkat(removed, "", Vec::new())?, &to)?;
            }
            kind => rustix::fs::mknodat(CWD, &to, kind, Mode::empty(), metadata.rdev())?,
        }
        restored.insert(inode, self.open()?);
        lchown(&to, Some(metadata.uid()), Some(metadata.gid()))?;
        if !metadata.is_symlink() {
            fs::set_permissions(&to, metadata.permissions())?;
        }
        if metadata.is_file() || metadata.is_dir() {
            xattrs::replace(&to, &xattrs::read(&from)?)?;
            File::open(&to)?.set_modified(metadata.modified()?)?;
        }
        Ok(())
    }

    /// The same name, in the new folder if its own was removed and restored.
    fn among(mut self, restored: &Restored) -> Entry {
        if let Some(folder) = restored.get(&self.parent) {
            self.folder = Arc::clone(folder);
        }
        self
    }
}

/// The new files and folders that stand for removed ones.
type Restored = BTreeMap<Inode, Arc<OwnedFd>>;

#[derive(Clone)]
pub(super) enum Change {
    Created(Entry),
    Removed(Entry, Arc<OwnedFd>),
    /// The old name, the new name, and the replaced file.
    Renamed(Entry, Entry, Option<Arc<OwnedFd>>),
    Exchanged(Entry, Entry),
}

impl Change {
    /// Must be called before the file is renamed.
    pub(super) fn rename(from: Entry, to: Entry, flags: RenameFlags) -> Result<Change> {
        if flags.contains(RenameFlags::WHITEOUT) {
            return Err(rustix::io::Errno::INVAL.into());
        }
        match to.open() {
            _ if flags.contains(RenameFlags::EXCHANGE) => Ok(Change::Exchanged(from, to)),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            replaced => Ok(Change::Renamed(from, to, replaced.ok())),
        }
    }

    pub(super) fn entries(&self) -> Vec<&Entry> {
        match self {
            Change::Created(entry) | Change::Removed(entry, _) => vec![entry],
            Change::Renamed(from, to, _) | Change::Exchanged(from, to) => vec![from, to],
        }
    }

    /// Its paths are right once all later changes are undone.
    fn describe(&self, restored: &Restored) -> String {
        let name = |entry: &Entry| entry.clone().among(restored).full_name();
        match self {
            Change::Created(entry) => format!("the creation of {}", name(entry)),
            Change::Removed(entry, _) => format!("the removal of {}", name(entry)),
            Change::Renamed(from, to, _) if from.parent == to.parent => {
                format!("the rename of {} to {}", name(from), to.name.display())
            }
            Change::Renamed(from, to, _) => format!("the move of {} to {}", name(from), name(to)),
            Change::Exchanged(from, to) => {
                format!("the exchange of {} and {}", name(from), name(to))
            }
        }
    }

    fn undo(self, restored: &mut Restored) -> Result<()> {
        match self {
            Change::Created(entry) => match entry.among(restored) {
                entry if entry.is_folder() => fs::remove_dir_all(entry.path()),
                entry => fs::remove_file(entry.path()),
            },
            Change::Removed(entry, file) => entry.among(restored).restore(&file, restored),
            Change::Renamed(from, to, replaced) => {
                let to = to.among(restored);
                fs::rename(to.path(), from.among(restored).path())?;
                replaced.map_or(Ok(()), |file| to.restore(&file, restored))
            }
            Change::Exchanged(from, to) => {
                let (from, to) = (from.among(restored), to.among(restored));
                Ok(rustix::fs::renameat_with(
                    CWD,
                    from.path(),
                    CWD,
                    to.path(),
                    RenameFlags::EXCHANGE,
                )?)
            }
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

/// Undoes changes, which are given oldest first.
pub(super) fn undo(changes: Vec<Change>) -> Result<Undone> {
    let (mut undone, mut restored) = (Undone::default(), Restored::new());
    for change in changes.into_iter().rev() {
        undone.entries.extend(change.entries().into_iter().cloned());
        undone.changes.push(change.describe(&restored));
        change.undo(&mut restored)?;
    }
    undone.changes.reverse();
    Ok(undone)
}
