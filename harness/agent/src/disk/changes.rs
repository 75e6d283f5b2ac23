//! Changes the backing folder. Each change goes into the ledgers, and into the recording if there is one.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, MetadataExt};

use fuser::{FileAttr, INodeNo, Owner};
use rustix::fs::{AtFlags, CWD, FallocateFlags, Mode, OFlags, RenameFlags};

use super::attributes::hand_over;
use super::files::{Disk, Result, errno};
use super::ledger::Ledgers;
use super::names::{Change, Entry};
use super::recorder::{Recorder, access};
use super::{Emptied, name, path};
use crate::crash::{Allocation, Effect, Event, Space, is_rest};
use crate::{Call, processes};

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
    pub(super) fn change<T>(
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
        let created = self.change(
            (Some(Call::Create), &[]),
            || vec![entry.full_name()],
            |ledgers| {
                let change = Change::Created(entry.clone());
                let result = ledgers.change_names(&change, || make(&entry.folder))?;
                ledgers.create((entry.parent.0, entry.metadata()?.ino()));
                hand_over(&*entry.open()?, &entry.folder, owner)?;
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

    /// Creates a file without a name, and adds a reference.
    pub(super) fn create_unnamed(
        &self,
        parent: INodeNo,
        owner: Owner,
        flags: OFlags,
        mode: Mode,
    ) -> Result<(FileAttr, OwnedFd)> {
        let folder = self.file(parent)?;
        let file =
            rustix::fs::openat(&*folder, ".", flags | OFlags::TMPFILE, mode).map_err(errno)?;
        hand_over(&file, &folder, owner)?;
        let metadata = std::fs::metadata(path(&file))?;
        let inode = self.inode(INodeNo(metadata.ino()));
        self.change(
            (None, &[]),
            Vec::new,
            |ledgers| {
                ledgers.create(inode);
                Ok(())
            },
            |it| {
                Ok(Effect::CreateUnnamed {
                    file: it.new_id(inode),
                    access: access(&metadata),
                })
            },
        )?;
        Ok((self.refer_to(file.try_clone()?)?, file))
    }

    pub(super) fn add_link(&self, number: INodeNo, entry: &Entry) -> Result<FileAttr> {
        let (file, follow) = (self.file(number)?, AtFlags::SYMLINK_FOLLOW);
        let link = || rustix::fs::linkat(CWD, path(&file), &*entry.folder, &entry.name, follow);
        self.change(
            (Some(Call::Create), &[]),
            || vec![entry.full_name()],
            |ledgers| ledgers.change_names(&Change::Created(entry.clone()), link),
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

    /// `call` is None if the system did not make it.
    pub(super) fn remove(&self, call: Option<Call>, entry: &Entry, flags: AtFlags) -> Result<()> {
        let remove = || rustix::fs::unlinkat(&*entry.folder, &entry.name, flags);
        self.change(
            (call, &[]),
            || vec![entry.full_name()],
            |ledgers| ledgers.change_names(&Change::Removed(entry.clone(), entry.open()?), remove),
            |it| {
                let name = it.name(entry.parent, &entry.name);
                Ok(Effect::Remove { name })
            },
        )
    }

    pub(super) fn move_entry(&self, from: &Entry, to: &Entry, flags: RenameFlags) -> Result<()> {
        let inode = |entry: &Entry| Ok::<_, io::Error>((entry.parent.0, entry.metadata()?.ino()));
        let (moved, replaced) = (inode(from)?, inode(to).ok());
        let rename =
            || rustix::fs::renameat_with(&*from.folder, &from.name, &*to.folder, &to.name, flags);
        self.change(
            (Some(Call::Rename), &[]),
            || vec![from.full_name(), to.full_name()],
            |ledgers| {
                ledgers.change_names(&Change::rename(from.clone(), to.clone(), flags)?, rename)
            },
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
                let bytes = offset..offset + data.len() as u64;
                ledgers.change_contents(inode, file, Event::Write(&bytes), || {
                    file.write_all_at(data, offset)
                })
            },
            |it| Ok(Effect::write(it.id(inode), offset, data, how.is_mapped)),
        )?;
        self.books.lock().last_write = Some((inode, offset..offset + data.len() as u64));
        if how.is_durable {
            self.keep(None, number, file, false)?;
        }
        Ok(())
    }

    /// True if a write is [the rest](is_rest) of the last one.
    pub(super) fn continues_write(&self, number: INodeNo, offset: u64) -> bool {
        let last = &self.books.lock().last_write;
        last.as_ref()
            .is_some_and(|(inode, bytes)| *inode == self.inode(number) && is_rest(bytes, offset))
    }

    pub(super) fn truncate(
        &self,
        thread: i32,
        number: INodeNo,
        file: &File,
        length: u64,
    ) -> Result<()> {
        let inode = self.inode(number);
        self.change(
            (Some(Call::Truncate), &[]),
            || vec![name(file)],
            |ledgers| {
                ledgers.change_contents(inode, file, Event::Resize(length), || file.set_len(length))
            },
            |it| {
                Ok(Effect::Resize {
                    file: it.id(inode),
                    length,
                })
            },
        )?;
        if length == 0 {
            let emptied = Emptied {
                process: processes::process_of(thread),
                is_closed: false,
            };
            self.books.lock().emptied.insert(inode, emptied);
        }
        Ok(())
    }

    /// Notes that a file is opened. See [`Emptied`].
    pub(super) fn opened(&self, number: INodeNo) {
        let (inode, emptied) = (self.inode(number), &mut self.books.lock().emptied);
        if emptied.get(&inode).is_some_and(|it| it.is_closed) {
            emptied.remove(&inode);
        }
    }

    /// Notes that a thread closes a file. The kill with which a power cut begins must not save any data.
    pub(super) fn closed(&self, thread: i32, number: INodeNo) {
        let (inode, books) = (self.inode(number), &mut *self.books.lock());
        if let Some(emptied) = books.emptied.get_mut(&inode)
            && emptied.process == processes::process_of(thread)
            && !processes::was_killed(thread)
        {
            emptied.is_closed = true;
            books.ledgers.note(inode, Event::Close);
            if let Some(it) = &mut books.recorder {
                it.record(None, Vec::new(), Effect::Close { file: it.id(inode) }, &[]);
            }
        }
    }

    pub(super) fn allocate(
        &self,
        number: INodeNo,
        file: &File,
        mode: FallocateFlags,
        bytes: std::ops::Range<u64>,
    ) -> Result<()> {
        let (inode, offset, length) = (self.inode(number), bytes.start, bytes.end - bytes.start);
        // The kernel passes no other modes to FUSE.
        let space = if mode.contains(FallocateFlags::PUNCH_HOLE) {
            Space::Freed
        } else if mode.contains(FallocateFlags::ZERO_RANGE) {
            Space::Zeroed
        } else {
            Space::Reserved
        };
        let size = file.metadata()?.len();
        let length_min = if !mode.contains(FallocateFlags::KEEP_SIZE) {
            bytes.end
        } else if space != Space::Reserved && offset < size {
            // The unsynced writes that it drops can no longer extend the file, so ext4 does that now.
            bytes.end.min(size)
        } else {
            0
        };
        let allocation = Allocation {
            bytes,
            space,
            length_min,
        };
        let allocate = || Ok(rustix::fs::fallocate(file, mode, offset, length)?);
        self.change(
            (Some(Call::Write), &[]),
            || vec![name(file)],
            |ledgers| ledgers.change_contents(inode, file, Event::Allocate(&allocation), allocate),
            |it| {
                Ok(Effect::Allocate {
                    file: it.id(inode),
                    allocation: allocation.clone(),
                })
            },
        )
    }

    /// Makes a file or a folder durable.
    pub(super) fn keep(
        &self,
        call: Option<Call>,
        number: INodeNo,
        file: &File,
        is_data_only: bool,
    ) -> Result<()> {
        let (inode, is_folder) = (self.inode(number), file.metadata()?.is_dir());
        self.change(
            (call, &[]),
            || vec![name(file)],
            |ledgers| {
                ledgers.note(
                    inode,
                    Event::Sync {
                        is_folder,
                        is_data_only,
                    },
                );
                Ok(())
            },
            |it| {
                Ok(Effect::Sync {
                    file: it.id(inode),
                    is_data_only,
                })
            },
        )
    }
}
