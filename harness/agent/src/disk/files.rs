//! The inodes and handles of the file system, backed by the folder below the mount point.
//!
//! Each known file is held open without access to its content (`O_PATH`). Its content is opened through
//! `/proc/self/fd`, so that no path has to be remembered when files are renamed.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{Errno, FileAttr, FileHandle, FileType, INodeNo};
use parking_lot::{Mutex, MutexGuard};
use rustix::fs::{Gid, Mode, OFlags, Uid};

use super::gate::Gate;
use super::names::Entry;
use super::{Books, Inode, ROOT, path};

#[derive(Clone)]
pub(super) struct Disk {
    open: Arc<Mutex<Open>>,
    pub(super) books: Arc<Mutex<Books>>,
    /// The index of the mount.
    mount: usize,
    /// The root's inode number in the backing file system.
    root: u64,
    pub(super) gate: Arc<Gate>,
    /// Set once it is mounted.
    pub(super) kernel: Arc<std::sync::OnceLock<fuser::Notifier>>,
}

/// The files that the kernel refers to.
#[derive(Default)]
pub(super) struct Open {
    pub(super) files: HashMap<u64, Known>,
    pub(super) handles: HashMap<u64, Handle>,
    next_handle: u64,
}

pub(super) struct Known {
    pub(super) file: Arc<OwnedFd>,
    /// Number of references that the kernel holds.
    pub(super) references: u64,
}

#[derive(Clone)]
pub(super) enum Handle {
    File(Arc<File>),
    Folder(Arc<Vec<(u64, FileType, OsString)>>),
}

pub(super) type Result<T> = std::result::Result<T, Errno>;

impl Disk {
    /// Opens the backing folder. Call this before mounting over it.
    pub(super) fn over(
        folder: &Path,
        mount: usize,
        gate: &Arc<Gate>,
        books: &Arc<Mutex<Books>>,
    ) -> std::io::Result<Disk> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = rustix::fs::open(folder, flags, Mode::empty())?;
        let number = rustix::fs::fstat(&root)?.st_ino;
        let known = Known {
            file: Arc::new(root),
            references: u64::MAX / 2,
        };
        let mut open = Open::default();
        open.files.insert(ROOT, known);
        Ok(Disk {
            open: Arc::new(Mutex::new(open)),
            books: Arc::clone(books),
            mount,
            root: number,
            gate: Arc::clone(gate),
            kernel: Arc::default(),
        })
    }

    pub(super) fn inode(&self, number: INodeNo) -> Inode {
        (self.mount, number.0)
    }

    pub(super) fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock()
    }

    pub(super) fn file(&self, number: INodeNo) -> Result<Arc<OwnedFd>> {
        let open = self.open();
        let known = open.files.get(&number.0).ok_or(Errno::ESTALE)?;
        Ok(Arc::clone(&known.file))
    }

    pub(super) fn handle(&self, handle: FileHandle) -> Result<Handle> {
        self.open()
            .handles
            .get(&handle.0)
            .cloned()
            .ok_or(Errno::EBADF)
    }

    pub(super) fn content(&self, handle: FileHandle) -> Result<Arc<File>> {
        match self.handle(handle)? {
            Handle::File(file) => Ok(file),
            Handle::Folder(_) => Err(Errno::EISDIR),
        }
    }

    pub(super) fn add(&self, handle: Handle) -> FileHandle {
        let mut open = self.open();
        open.next_handle += 1;
        let number = open.next_handle;
        open.handles.insert(number, handle);
        FileHandle(number)
    }

    pub(super) fn attributes(&self, file: &OwnedFd) -> Result<FileAttr> {
        let stat = rustix::fs::fstat(file).map_err(errno)?;
        let time = |seconds: i64, nanos: u64| -> SystemTime {
            let seconds = Duration::new(seconds.unsigned_abs(), nanos as u32);
            UNIX_EPOCH.checked_add(seconds).unwrap_or(UNIX_EPOCH)
        };
        let number = if stat.st_ino == self.root {
            ROOT
        } else {
            stat.st_ino
        };
        Ok(FileAttr {
            ino: INodeNo(number),
            size: stat.st_size.unsigned_abs(),
            blocks: stat.st_blocks.unsigned_abs(),
            atime: time(stat.st_atime, stat.st_atime_nsec),
            mtime: time(stat.st_mtime, stat.st_mtime_nsec),
            ctime: time(stat.st_ctime, stat.st_ctime_nsec),
            crtime: UNIX_EPOCH,
            kind: kind(rustix::fs::FileType::from_raw_mode(stat.st_mode)),
            perm: (stat.st_mode & 0o7777) as u16,
            nlink: stat.st_nlink as u32,
            uid: stat.st_uid,
            gid: stat.st_gid,
            rdev: stat.st_rdev as u32,
            blksize: stat.st_blksize as u32,
            flags: 0,
        })
    }

    /// Finds a file by its name, and adds a reference.
    pub(super) fn find(&self, parent: INodeNo, name: &OsStr) -> Result<FileAttr> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let found = rustix::fs::openat(&*self.file(parent)?, name, flags, Mode::empty());
        self.refer_to(found.map_err(errno)?)
    }

    /// Adds a reference to a file.
    pub(super) fn refer_to(&self, found: OwnedFd) -> Result<FileAttr> {
        let attributes = self.attributes(&found)?;
        let mut open = self.open();
        let known = open.files.entry(attributes.ino.0).or_insert_with(|| Known {
            file: Arc::new(found),
            references: 0,
        });
        known.references += 1;
        Ok(attributes)
    }

    pub(super) fn entry(&self, parent: INodeNo, name: &OsStr) -> Result<Entry> {
        Ok(Entry {
            parent: self.inode(parent),
            folder: self.file(parent)?,
            name: name.to_owned(),
        })
    }

    /// Opens the content of a known file.
    pub(super) fn open_content(&self, number: INodeNo, flags: i32) -> Result<File> {
        let path = path(&*self.file(number)?);
        let file = rustix::fs::open(path, backing_flags(flags), Mode::empty()).map_err(errno)?;
        Ok(File::from(file))
    }
}

/// The flags for opening a backing file. The kernel has followed links and passes the offset of
/// each write. It sends truncation and the fsync of synchronous writes as separate calls.
pub(super) fn backing_flags(flags: i32) -> OFlags {
    let handled = OFlags::NOFOLLOW | OFlags::APPEND | OFlags::DIRECT | OFlags::SYNC | OFlags::TRUNC;
    (OFlags::from_bits_retain(flags as u32) - handled) | OFlags::CLOEXEC
}

pub(super) fn errno(error: rustix::io::Errno) -> Errno {
    Errno::from_i32(error.raw_os_error())
}

pub(super) fn ids(uid: Option<u32>, gid: Option<u32>) -> (Option<Uid>, Option<Gid>) {
    (uid.map(Uid::from_raw), gid.map(Gid::from_raw))
}

pub(super) fn kind(kind: rustix::fs::FileType) -> FileType {
    match kind {
        rustix::fs::FileType::Directory => FileType::Directory,
        rustix::fs::FileType::Symlink => FileType::Symlink,
        rustix::fs::FileType::Fifo => FileType::NamedPipe,
        rustix::fs::FileType::Socket => FileType::Socket,
        rustix::fs::FileType::CharacterDevice => FileType::CharDevice,
        rustix::fs::FileType::BlockDevice => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}
