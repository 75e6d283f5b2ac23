//! Takes FUSE requests through the gate, and answers them.

use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use fuser::{
    FileAttr, FopenFlags, Generation, INodeNo, Owner, ReplyAttr, ReplyCreate, ReplyEmpty,
    ReplyEntry, Request,
};
use rustix::fs::AtFlags;

use super::files::{Disk, Handle, Result};
use super::gate::{Caller, Execute};
use super::name;
use super::names::Entry;
use crate::{Call, processes};

/// How long the kernel may cache names and attributes. Only power cuts bypass it.
const CACHE_TIMEOUT: Duration = Duration::from_secs(3600);

/// How long the answer to a failed write waits until its pages are dropped.
const UNCACHE_WAIT: Duration = Duration::from_millis(20);

pub(super) fn answer(reply: ReplyEmpty, result: Result<()>) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error),
    }
}

pub(super) fn answer_entry(reply: ReplyEntry, found: Result<FileAttr>) {
    match found {
        Ok(attributes) => reply.entry(&CACHE_TIMEOUT, &attributes, Generation(0)),
        Err(error) => reply.error(error),
    }
}

pub(super) fn answer_attributes(reply: ReplyAttr, found: Result<FileAttr>) {
    match found {
        Ok(attributes) => reply.attr(&CACHE_TIMEOUT, &attributes),
        Err(error) => reply.error(error),
    }
}

impl Disk {
    pub(super) fn answer_created(&self, reply: ReplyCreate, created: Result<(FileAttr, OwnedFd)>) {
        match created {
            Ok((attributes, file)) => {
                let handle = self.add(Handle::File(Arc::new(file.into())));
                let flags = FopenFlags::FOPEN_KEEP_CACHE;
                reply.created(&CACHE_TIMEOUT, &attributes, Generation(0), handle, flags);
            }
            Err(error) => reply.error(error),
        }
    }

    /// Takes a call on an open file through the gate.
    pub(super) fn on_file(
        &self,
        (caller, call): (impl Into<Caller>, Call),
        file: Result<Arc<File>>,
        execute: impl FnOnce(&Disk, Result<(&File, Execute)>) + Send + 'static,
    ) {
        let (disk, file) = match file {
            Ok(file) => (self.clone(), file),
            Err(error) => return execute(self, Err(error)),
        };
        let named = Arc::clone(&file);
        self.gate.pass(
            caller.into(),
            call,
            move || vec![name(&*named)],
            move |how| {
                execute(&disk, how.map(|how| (&*file, how)));
            },
        );
    }

    /// Drops the pages of a write that has failed. The kernel has copied its data there already, and would serve
    /// it to readers. If the write holds a page locked, that page only goes after the answer.
    pub(super) fn uncache(&self, number: INodeNo, offset: u64, length: usize) {
        let (kernel, (done, wait)) = (Arc::clone(&self.kernel), std::sync::mpsc::channel::<()>());
        std::thread::spawn(move || {
            if let Some(kernel) = kernel.get() {
                // It fails if the kernel has forgotten the file.
                let _ =
                    kernel.inval_inode(number, offset.cast_signed(), (length as u64).cast_signed());
            }
            drop(done);
        });
        let _ = wait.recv_timeout(UNCACHE_WAIT);
    }

    /// Takes a call on names through the gate.
    pub(super) fn on_names<const N: usize>(
        &self,
        (request, call): (&Request, Call),
        names: [(INodeNo, &OsStr); N],
        execute: impl FnOnce(&Disk, Result<&[Entry]>) + Send + 'static,
    ) {
        let entries = names.iter().map(|(parent, name)| self.entry(*parent, name));
        let (disk, entries) = match entries.collect::<Result<Arc<[Entry]>>>() {
            Ok(entries) => (self.clone(), entries),
            Err(error) => return execute(self, Err(error)),
        };
        let shared = Arc::clone(&entries);
        let paths = move || shared.iter().map(Entry::full_name).collect();
        self.gate.pass(request.into(), call, paths, move |how| {
            execute(&disk, how.map(|_| &*entries));
        });
    }

    /// Creates anything but an open file.
    pub(super) fn make(
        &self,
        request: &Request,
        (name, owner): ((INodeNo, &OsStr), Owner),
        reply: ReplyEntry,
        make: impl FnOnce(&OwnedFd, &OsStr) -> rustix::io::Result<()> + Send + 'static,
    ) {
        self.on_names((request, Call::Create), [name], move |disk, entries| {
            let created = entries
                .and_then(|it| disk.create_with(&it[0], owner, |folder| make(folder, &it[0].name)));
            answer_entry(reply, created.map(|(attributes, ())| attributes));
        });
    }

    /// Removes a file or a folder.
    pub(super) fn unmake(
        &self,
        request: &Request,
        name: (INodeNo, &OsStr),
        flags: AtFlags,
        reply: ReplyEmpty,
    ) {
        // The agent deletes the data of a node that joins again. That is no step of the system, and no fault may strike it.
        if processes::runs_this_program(request.pid().cast_signed()) {
            let entry = self.entry(name.0, name.1);
            return answer(reply, entry.and_then(|it| self.remove(None, &it, flags)));
        }
        self.on_names((request, Call::Remove), [name], move |disk, entries| {
            answer(
                reply,
                entries.and_then(|it| disk.remove(Some(Call::Remove), &it[0], flags)),
            );
        });
    }

    /// Syncs a file, unless the disk lies.
    pub(super) fn sync(
        &self,
        request: &Request,
        number: INodeNo,
        file: Result<Arc<File>>,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        self.on_file((request, Call::Fsync), file, move |disk, passed| {
            let sync = || {
                let (file, Execute::Correctly) = passed? else {
                    return Ok(());
                };
                // The real call keeps the timing of the disk below.
                if only_data {
                    file.sync_data()?;
                } else {
                    file.sync_all()?;
                }
                disk.keep(Some(Call::Fsync), number, file, only_data)
            };
            answer(reply, sync());
        });
    }
}
