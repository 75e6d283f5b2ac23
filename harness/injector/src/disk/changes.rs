//! Changes the backing folder. Each change goes into the ledgers, and into the recording if there is one.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, MetadataExt};

use fuser::{FileAttr, INodeNo, Owner};
use rustix::fs::{AtFlags, CWD, FallocateFlags, RenameFlags};

use super::files::{Disk, Result, ids};
use super::ledger::Ledgers;
use super::names::{Change, Entry};
use super::recorder::{Recorder, access};
use super::{name, path};
use crate::Call;
use crate::crash::{Effect, is_rest};

/// How a write has reached the file system.
#[derive(Clone, Copy)]
pub(super) struct Writing {
    pub(super) offset: u64,
    /// True if it comes from a shared memory map.
    pub(super) is_mapped: bool,
    /// True if it is synced without a call of its own.
    pub(super) is_durable: bool,
}

impl Disk {
    /// Applies a change. One that fails is recorded too, because triggers count it.
    fn change<T>(
        &self,
        (call, data): (Option<Call>, &[u8]),
        paths: impl FnOnce() -> Vec<String>,
        apply: impl FnOnce(&mut Ledgers) -> io::Result<T>,
        effect: impl FnOnce(&mut Recorder) -> io::Result<Effect>,
    ) -> Result<T> {
        let books = &mut *self.books.lock();
        let applied = apply(&mut books.ledgers);
        books.last_write = None;
        if let Some(recorder) = &mut books.recorder {
            let effect = match applied {
                Ok(_) => effect(recorder)?,
                Err(_) => Effect::Nothing,
            };
            recorder.record(call, paths(), effect, data);
        }
        Ok(applied?)
    }

    /// Creates a file with `make`, sets its owner, and adds a reference.
    pub(super) fn create_with<T>(
        &self,
        entry: &Entry,
        owner: Owner,
        make: impl FnOnce(&OwnedFd) -> rustix::io::Result<T>,
    ) -> Result<(FileAttr, T)> {
        let (uid, gid) = ids(Some(owner.uid), Some(owner.gid));
        let created = self.change(
            (Some(Call::Create), &[]),
            || vec![entry.full_name()],
            |ledgers| {
                let describe = |_| Change::Created(entry.clone());
                let result = ledgers.change_names(describe, None, || make(&entry.folder))?;
                let flags = AtFlags::SYMLINK_NOFOLLOW;
                rustix::fs::chownat(&*entry.folder, &entry.name, uid, gid, flags)?;
                Ok(result)
            },
            |it| {
                it.created(
                    it.name(entry.parent, &entry.name),
                    entry.parent.0,
                    &entry.path(),
                )
            },
        )?;
        Ok((self.find(INodeNo(entry.parent.1), &entry.name)?, created))
    }

    pub(super) fn add_link(&self, number: INodeNo, entry: &Entry) -> Result<FileAttr> {
        let (file, follow) = (self.file(number)?, AtFlags::SYMLINK_FOLLOW);
        let link = || rustix::fs::linkat(CWD, path(&file), &*entry.folder, &entry.name, follow);
        self.change(
            (Some(Call::Create), &[]),
            || vec![entry.full_name()],
            |ledgers| ledgers.change_names(|_| Change::Created(entry.clone()), None, link),
            |it| {
                let (name, file) = (
                    it.name(entry.parent, &entry.name),
                    it.id(self.inode(number)),
                );
                Ok(Effect::Link { name, file })
            },
        )?;
        self.find(INodeNo(entry.parent.1), &entry.name)
    }

    pub(super) fn remove(&self, entry: &Entry, flags: AtFlags) -> Result<()> {
        let remove = || rustix::fs::unlinkat(&*entry.folder, &entry.name, flags);
        self.change(
            (Some(Call::Remove), &[]),
            || vec![entry.full_name()],
            |ledgers| ledgers.change_names(|_| Change::removal(entry.clone()), None, remove),
            |it| {
                let name = it.name(entry.parent, &entry.name);
                Ok(Effect::Remove { name })
            },
        )
    }

    pub(super) fn move_entry(&self, from: &Entry, to: &Entry, flags: RenameFlags) -> Result<()> {
        let inode = |entry: &Entry| Ok::<_, io::Error>((entry.parent.0, entry.metadata()?.ino()));
        let (moved, replaced) = (inode(from)?, inode(to).ok());
        let describe = |is_in_order| {
            if (flags - RenameFlags::NOREPLACE).is_empty() {
                Change::rename(from.clone(), to.clone(), is_in_order)
            } else {
                Change::Irreversible
            }
        };
        let rename =
            || rustix::fs::renameat_with(&*from.folder, &from.name, &*to.folder, &to.name, flags);
        self.change(
            (Some(Call::Rename), &[]),
            || vec![from.full_name(), to.full_name()],
            |ledgers| ledgers.change_names(describe, replaced.and(Some(moved)), rename),
            |it| {
                Ok(Effect::Rename {
                    from: it.name(from.parent, &from.name),
                    to: it.name(to.parent, &to.name),
                    file: it.id(moved),
                    replaced: replaced.map(|inode| it.id(inode)),
                    is_exchange: flags.contains(RenameFlags::EXCHANGE),
                })
            },
        )
    }

    pub(super) fn write_to(
        &self,
        number: INodeNo,
        file: &File,
        how: Writing,
        data: &[u8],
    ) -> Result<()> {
        let (inode, offset) = (self.inode(number), how.offset);
        self.change(
            (Some(Call::Write), data),
            || vec![name(file)],
            |ledgers| {
                ledgers.write(inode, file, &(offset..offset + data.len() as u64))?;
                file.write_all_at(data, offset)
            },
            |it| Ok(Effect::write(it.id(inode), offset, data, how.is_mapped)),
        )?;
        self.books.lock().last_write = Some((inode, offset..offset + data.len() as u64));
        if how.is_durable {
            self.keep(None, number, file)?;
        }
        Ok(())
    }

    /// True if a write is [the rest](is_rest) of the last one.
    pub(super) fn continues_write(&self, number: INodeNo, offset: u64) -> bool {
        let last = &self.books.lock().last_write;
        last.as_ref()
            .is_some_and(|(inode, bytes)| *inode == self.inode(number) && is_rest(bytes, offset))
    }

    pub(super) fn truncate(&self, number: INodeNo, file: &File, length: u64) -> Result<()> {
        let inode = self.inode(number);
        self.change(
            (Some(Call::Truncate), &[]),
            || vec![name(file)],
            |ledgers| {
                ledgers.resize(inode, file, length)?;
                file.set_len(length)
            },
            |it| {
                Ok(Effect::Resize {
                    file: it.id(inode),
                    length,
                })
            },
        )
    }

    pub(super) fn allocate(
        &self,
        number: INodeNo,
        file: &File,
        mode: FallocateFlags,
        bytes: std::ops::Range<u64>,
    ) -> Result<()> {
        let (inode, before) = (self.inode(number), file.metadata()?.len());
        let keeps_size = mode.contains(FallocateFlags::KEEP_SIZE);
        let length = if keeps_size {
            before
        } else {
            before.max(bytes.end)
        };
        let clears = mode.intersects(FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE);
        let zeroed = bytes.start.min(length)..bytes.end.min(length);
        self.change(
            (Some(Call::Write), &[]),
            || vec![name(file)],
            |ledgers| {
                if clears {
                    ledgers.write(inode, file, &zeroed)?;
                } else if length > before {
                    ledgers.resize(inode, file, length)?;
                }
                Ok(rustix::fs::fallocate(
                    file,
                    mode,
                    bytes.start,
                    bytes.end - bytes.start,
                )?)
            },
            |it| {
                Ok(match it.id(inode) {
                    file if clears => Effect::zeros(file, &zeroed),
                    file if length > before => Effect::Resize { file, length },
                    _ => Effect::Nothing,
                })
            },
        )
    }

    /// Makes a file or a folder durable.
    pub(super) fn keep(&self, call: Option<Call>, number: INodeNo, file: &File) -> Result<()> {
        let inode = self.inode(number);
        self.change(
            (call, &[]),
            || vec![name(file)],
            |ledgers| {
                ledgers.sync(inode);
                Ok(())
            },
            |it| Ok(Effect::Sync { file: it.id(inode) }),
        )
    }

    /// Records a file's new mode or owner. No power cut undoes them.
    pub(super) fn note_access(&self, number: INodeNo, file: &OwnedFd) -> Result<()> {
        self.change(
            (None, &[]),
            Vec::new,
            |_| Ok(()),
            |it| {
                let access = access(&std::fs::metadata(path(file))?);
                Ok(Effect::Access {
                    file: it.id(self.inode(number)),
                    access,
                })
            },
        )
    }
}
