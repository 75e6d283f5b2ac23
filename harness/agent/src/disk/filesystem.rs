//! The FUSE operations, forwarded to the backing folder. Reads and changes pass the gate.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use crate::crash::first_page;
use crate::{Call, Source};
use fuser::{
    BsdFileFlags, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, INodeNo,
    InitFlags, KernelConfig, LockOwner, OpenFlags, Owner, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr,
    Request, TimeOrNow, WriteFlags,
};
use rustix::fs::{AtFlags, Dir, FallocateFlags, Mode, OFlags, RenameFlags};

use super::attributes::answer_xattr;
use super::changes::Writing;
use super::files::{Disk, Handle, Result, backing_flags, errno, kind};
use super::gate::{Caller, Execute};
use super::passage::{answer, answer_attributes, answer_entry};
use super::{ROOT, name};

impl Filesystem for Disk {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> std::io::Result<()> {
        // Without this, as before Linux 5.11, each write first asks for an extended attribute.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        answer_entry(reply, self.find(parent, name));
    }

    fn forget(&self, _: &Request, number: INodeNo, references: u64) {
        let mut open = self.open();
        if let Some(known) = open.files.get_mut(&number.0) {
            known.references = known.references.saturating_sub(references);
            if known.references == 0 {
                // The undo log would keep a deleted file open.
                if rustix::fs::fstat(&*known.file).is_ok_and(|stat| stat.st_nlink == 0) {
                    self.books.lock().ledgers.forget(self.inode(number));
                }
                self.books.lock().emptied.remove(&self.inode(number));
                open.files.remove(&number.0);
            }
        }
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer_attributes(reply, self.file(number).and_then(|it| self.attributes(&it)));
    }

    fn setattr(
        &self,
        request: &Request,
        number: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        drops_privileges: bool,
        reply: ReplyAttr,
    ) {
        let change = move |disk: &Disk| -> Result<FileAttr> {
            if drops_privileges {
                disk.drop_privileges(number)?;
            }
            if mode.is_some() || uid.is_some() || gid.is_some() {
                disk.set_access(number, mode, uid, gid)?;
            }
            if atime.is_some() || mtime.is_some() {
                disk.set_times(number, atime, mtime)?;
            }
            disk.attributes(&*disk.file(number)?)
        };
        let thread = request.pid().cast_signed();
        let Some(size) = size else {
            return answer_attributes(reply, change(self));
        };
        let file = self.open_content(number, OFlags::WRONLY.bits().cast_signed());
        self.on_file(
            (request, Call::Truncate),
            file.map(Arc::new),
            move |disk, passed| {
                let truncated =
                    passed.and_then(|(file, _)| disk.truncate(thread, number, file, size));
                answer_attributes(reply, truncated.and_then(|()| change(disk)));
            },
        );
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        answer_xattr(reply, size, self.xattr(number, name));
    }

    fn listxattr(&self, _: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        answer_xattr(reply, size, self.xattr_names(number));
    }

    fn setxattr(
        &self,
        _: &Request,
        number: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        answer(reply, self.set_xattr(number, name, Some((value, flags))));
    }

    fn removexattr(&self, _: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        answer(reply, self.set_xattr(number, name, None));
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        let target = self
            .file(number)
            .and_then(|file| rustix::fs::readlinkat(&*file, "", Vec::new()).map_err(errno));
        match target {
            Ok(target) => reply.data(target.as_bytes()),
            Err(error) => reply.error(error),
        }
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        device: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        self.make(
            request,
            ((parent, name), owner),
            reply,
            move |folder, name| {
                let kind = rustix::fs::FileType::from_raw_mode(mode);
                rustix::fs::mknodat(folder, name, kind, Mode::from_raw_mode(mode), device.into())
            },
        );
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        self.make(
            request,
            ((parent, name), owner),
            reply,
            move |folder, name| rustix::fs::mkdirat(folder, name, Mode::from_raw_mode(mode)),
        );
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.unmake(request, (parent, name), AtFlags::empty(), reply);
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.unmake(request, (parent, name), AtFlags::REMOVEDIR, reply);
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let target = target.to_owned();
        self.make(request, ((parent, name), owner), reply, |folder, name| {
            rustix::fs::symlinkat(target, folder, name)
        });
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: fuser::RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let flags = RenameFlags::from_bits_retain(flags.bits());
        let names = [(parent, name), (new_parent, new_name)];
        self.on_names((request, Call::Rename), names, move |disk, entries| {
            answer(
                reply,
                entries.and_then(|it| disk.move_entry(&it[0], &it[1], flags)),
            );
        });
    }

    fn link(
        &self,
        request: &Request,
        number: INodeNo,
        new_parent: INodeNo,
        new_name: &OsStr,
        reply: ReplyEntry,
    ) {
        let names = [(new_parent, new_name)];
        self.on_names((request, Call::Create), names, move |disk, entries| {
            answer_entry(reply, entries.and_then(|it| disk.add_link(number, &it[0])));
        });
    }

    fn open(&self, _: &Request, number: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.open_content(number, flags.0) {
            Ok(file) => {
                let handle = self.add(Handle::File(Arc::new(file)));
                self.opened(number);
                let mut how = FopenFlags::FOPEN_KEEP_CACHE;
                how.set(
                    FopenFlags::FOPEN_NOFLUSH,
                    flags.0 & libc::O_ACCMODE == libc::O_RDONLY,
                );
                reply.opened(handle, how);
            }
            Err(error) => reply.error(error),
        }
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let (flags, mode) = (
            backing_flags(flags) | OFlags::CREATE,
            Mode::from_raw_mode(mode),
        );
        self.on_names(
            (request, Call::Create),
            [(parent, name)],
            move |disk, entries| {
                let created = entries.and_then(|it| {
                    let open =
                        |folder: &OwnedFd| rustix::fs::openat(folder, &it[0].name, flags, mode);
                    disk.create_with(&it[0], owner, open)
                });
                disk.answer_created(reply, created);
            },
        );
    }

    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let (flags, mode) = (backing_flags(flags), Mode::from_raw_mode(mode));
        self.answer_created(reply, self.create_unnamed(parent, owner, flags, mode));
    }

    fn read(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.on_file(
            (request, Call::Read),
            self.content(handle),
            move |_, passed| {
                let read = passed.and_then(|(file, how)| {
                    let mut content = vec![0; size as usize];
                    let mut length = 0;
                    // A short read would mean the end of the file.
                    while length < content.len() {
                        match file.read_at(&mut content[length..], offset + length as u64) {
                            Ok(0) => break,
                            Ok(more) => length += more,
                            Err(error) => return Err(Errno::from(error)),
                        }
                    }
                    content.truncate(length);
                    if how == Execute::Wrongly && length > 0 {
                        content[rand::random_range(0..length)] ^= 1 << rand::random_range(0..8);
                    }
                    Ok(content)
                });
                match read {
                    Ok(content) => reply.data(&content),
                    Err(error) => reply.error(error),
                }
            },
        );
    }

    fn write(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        content: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        if write_flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID)
            && let Err(error) = self.drop_privileges(number)
        {
            return reply.error(error);
        }
        let (file, content) = (self.content(handle), content.to_vec());
        let how = Writing {
            offset,
            is_mapped: write_flags.contains(WriteFlags::FUSE_WRITE_CACHE),
            // Asynchronous direct writes get no fsync from the kernel.
            is_durable: flags.0 & libc::O_DIRECT != 0 && flags.0 & libc::O_DSYNC != 0,
        };
        let first = if self.continues_write(number, offset) {
            Some(0)
        } else {
            first_page(offset, content.len() as u64)
        };
        let first = first.zip(file.as_ref().ok());
        let begun = first.and_then(|(bytes, file)| {
            let triggers = &self.gate.triggers;
            triggers.observe(Source::MidWrite, || vec![name(&**file)])?;
            let part = Some(&content[..bytes as usize]).filter(|it| !it.is_empty())?;
            let written = self.write_to(number, file, how, part);
            written.ok().map(|()| bytes as u32)
        });
        let caller = if how.is_mapped {
            Caller::KERNEL
        } else {
            request.into()
        };
        self.on_file((caller, Call::Write), file, move |disk, passed| {
            let written = passed.and_then(|(file, _)| disk.write_to(number, file, how, &content));
            if written.is_err() && !how.is_mapped {
                disk.uncache(number, offset, content.len());
            }
            match (written, begun) {
                (Ok(()), _) => reply.written(content.len() as u32),
                (Err(_), Some(bytes)) => reply.written(bytes),
                (Err(error), None) => reply.error(error),
            }
        });
    }

    fn flush(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        _: LockOwner,
        reply: ReplyEmpty,
    ) {
        self.closed(request.pid().cast_signed(), number);
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.open().handles.remove(&handle.0);
        reply.ok();
    }

    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(request, number, self.content(handle), only_data, reply);
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let handle = self.add(Handle::Folder(Arc::new(Vec::new())));
        reply.opened(handle, FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let list = || -> Result<Vec<(u64, FileType, OsString)>> {
            let folder = self.open_content(number, OFlags::DIRECTORY.bits().cast_signed())?;
            let entries = Dir::new(folder).map_err(errno)?;
            let entries = entries.map(|entry| {
                let entry = entry.map_err(errno)?;
                let name = OsString::from_vec(entry.file_name().to_bytes().to_vec());
                Ok((entry.ino(), kind(entry.file_type()), name))
            });
            entries.collect()
        };
        let mut entries = match self.handle(handle) {
            Ok(Handle::Folder(entries)) => entries,
            Ok(Handle::File(_)) => return reply.error(Errno::ENOTDIR),
            Err(error) => return reply.error(error),
        };
        // After `rewinddir`, a program must see the current names.
        if offset == 0 || entries.is_empty() {
            entries = match list() {
                Ok(current) => Arc::new(current),
                Err(error) => return reply.error(error),
            };
            let listed = Handle::Folder(Arc::clone(&entries));
            self.open().handles.insert(handle.0, listed);
        }
        for (number, (inode, kind, name)) in entries.iter().enumerate().skip(offset as usize) {
            if reply.add(INodeNo(*inode), number as u64 + 1, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.open().handles.remove(&handle.0);
        reply.ok();
    }

    fn fsyncdir(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        let folder = self.open_content(number, OFlags::DIRECTORY.bits().cast_signed());
        self.sync(request, number, folder.map(Arc::new), only_data, reply);
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let root = self.file(INodeNo(ROOT));
        let stat = root.and_then(|root| rustix::fs::fstatvfs(&*root).map_err(errno));
        match stat {
            Ok(stat) => {
                let free = if self
                    .gate
                    .rules
                    .any(|it| it.rule.full && it.rule.nth.is_none())
                {
                    0
                } else {
                    stat.f_bavail
                };
                reply.statfs(
                    stat.f_blocks,
                    stat.f_bfree,
                    free,
                    stat.f_files,
                    stat.f_ffree,
                    stat.f_bsize as u32,
                    stat.f_namemax as u32,
                    stat.f_frsize as u32,
                );
            }
            Err(error) => reply.error(error),
        }
    }

    fn fallocate(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let mode = FallocateFlags::from_bits_retain(mode as u32);
        self.on_file(
            (request, Call::Write),
            self.content(handle),
            move |disk, passed| {
                let bytes = offset..offset + length;
                answer(
                    reply,
                    passed.and_then(|(file, _)| disk.allocate(number, file, mode, bytes)),
                );
            },
        );
    }
}
