//! The modes, owners, times and extended attributes of files. No power cut undoes their changes.

use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::UNIX_EPOCH;

use fuser::{Errno, INodeNo, Owner, ReplyXattr, TimeOrNow};
use rustix::fs::{AtFlags, CWD, Mode, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, XattrFlags};

use super::files::{Disk, Result, errno, ids};
use super::path;
use super::recorder::access;
use crate::crash::{Effect, Event, Id};
use crate::xattrs;

fn timespec(time: Option<TimeOrNow>) -> Timespec {
    let (seconds, nanos) = match time {
        None => (0, UTIME_OMIT),
        Some(TimeOrNow::Now) => (0, UTIME_NOW),
        Some(TimeOrNow::SpecificTime(time)) => {
            let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            (since.as_secs().cast_signed(), since.subsec_nanos().into())
        }
    };
    Timespec {
        tv_sec: seconds,
        tv_nsec: nanos,
    }
}

fn mode_of(file: &OwnedFd) -> rustix::io::Result<Mode> {
    Ok(Mode::from_raw_mode(rustix::fs::fstat(file)?.st_mode))
}

/// Gives a new file to its creator. In a folder with the setgid bit, it keeps the folder's group.
pub(super) fn hand_over(file: &OwnedFd, folder: &OwnedFd, owner: Owner) -> io::Result<()> {
    let (mode, inherits) = (mode_of(file)?, mode_of(folder)?.contains(Mode::SGID));
    let (uid, gid) = ids(Some(owner.uid), (!inherits).then_some(owner.gid));
    rustix::fs::chownat(file, "", uid, gid, AtFlags::EMPTY_PATH)?;
    // A change of the owner clears these bits.
    if mode.intersects(Mode::SUID | Mode::SGID) {
        rustix::fs::chmod(path(file), mode)?;
    }
    Ok(())
}

/// A caller with a buffer of size 0 asks for the size that it needs.
pub(super) fn answer_xattr(reply: ReplyXattr, size: u32, found: Result<Vec<u8>>) {
    match found {
        Ok(bytes) if size == 0 => reply.size(bytes.len() as u32),
        Ok(bytes) if bytes.len() <= size as usize => reply.data(&bytes),
        Ok(_) => reply.error(Errno::ERANGE),
        Err(error) => reply.error(error),
    }
}

fn supported(name: &OsStr) -> Result<&str> {
    name.to_str()
        .filter(|it| xattrs::is_supported(it))
        .ok_or(Errno::ENOTSUP)
}

impl Disk {
    fn touch(
        &self,
        number: INodeNo,
        apply: impl FnOnce(&Path) -> rustix::io::Result<()>,
        effect: impl FnOnce(Id, &Path) -> io::Result<Effect>,
    ) -> Result<()> {
        let (inode, file) = (self.inode(number), self.file(number)?);
        let path = path(&file);
        self.change(
            (None, &[]),
            Vec::new,
            |ledgers| {
                apply(path.as_ref())?;
                ledgers.note(inode, Event::Touch);
                Ok(())
            },
            |it| effect(it.id(inode), path.as_ref()),
        )
    }

    pub(super) fn set_access(
        &self,
        number: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
    ) -> Result<()> {
        let apply = |path: &Path| {
            if uid.is_some() || gid.is_some() {
                let (uid, gid) = ids(uid, gid);
                rustix::fs::chown(path, uid, gid)?;
            }
            mode.map_or(Ok(()), |it| {
                rustix::fs::chmod(path, Mode::from_raw_mode(it))
            })
        };
        self.touch(number, apply, |file, path| {
            let access = access(&path.metadata()?);
            Ok(Effect::Access { file, access })
        })
    }

    /// Clears the setuid and setgid bits of a program that an ordinary user changes.
    pub(super) fn drop_privileges(&self, number: INodeNo) -> Result<()> {
        let old = mode_of(&*self.file(number)?).map_err(errno)?;
        let mut new = old - Mode::SUID;
        if old.contains(Mode::XGRP) {
            new -= Mode::SGID;
        }
        if new == old {
            return Ok(());
        }
        self.set_access(number, Some(new.bits()), None, None)?;
        if let Some(kernel) = self.kernel.get() {
            // With this offset, it drops the cached mode and no pages.
            kernel.inval_inode(number, -1, 0)?;
        }
        Ok(())
    }

    pub(super) fn set_times(
        &self,
        number: INodeNo,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
    ) -> Result<()> {
        let times = Timestamps {
            last_access: timespec(atime),
            last_modification: timespec(mtime),
        };
        let apply = |path: &Path| rustix::fs::utimensat(CWD, path, &times, AtFlags::empty());
        self.touch(number, apply, |file, _| Ok(Effect::Touch { file }))
    }

    pub(super) fn xattr(&self, number: INodeNo, name: &OsStr) -> Result<Vec<u8>> {
        let file = self.file(number)?;
        Ok(xattrs::value(path(&file).as_ref(), supported(name)?)?)
    }

    /// Each name is followed by a zero byte.
    pub(super) fn xattr_names(&self, number: INodeNo) -> Result<Vec<u8>> {
        let file = self.file(number)?;
        let names = xattrs::names(path(&file).as_ref())?;
        Ok(names
            .iter()
            .flat_map(|name| name.bytes().chain([0]))
            .collect())
    }

    /// Sets an extended attribute with these flags, or removes it.
    pub(super) fn set_xattr(
        &self,
        number: INodeNo,
        name: &OsStr,
        value: Option<(&[u8], i32)>,
    ) -> Result<()> {
        let name = supported(name)?;
        let apply = |path: &Path| match value {
            Some((value, flags)) => {
                let flags = XattrFlags::from_bits_retain(flags.cast_unsigned());
                rustix::fs::setxattr(path, name, value, flags)
            }
            None => rustix::fs::removexattr(path, name),
        };
        self.touch(number, apply, |file, path| {
            let all = xattrs::read(path)?;
            Ok(Effect::Xattrs { file, all })
        })
    }
}
