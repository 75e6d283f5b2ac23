//! Random calls on a few files and folders. Many fail, because their file is not there.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{Read, Result};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, symlink};
use std::path::Path;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rustix::fs::{AtFlags, CWD, FallocateFlags, RenameFlags};

pub(crate) const BLOCK: u64 = 4096;

/// A call that is listed several times is more likely.
const ON_NAMES: &str = "open open open open open open tmpfile rename rename exchange link unlink \
    symlink mkdir mkdir rmdir move sync";
const ON_CONTENTS: &str =
    "append append write write write truncate truncate fallocate fallocate fsync fdatasync";

pub(crate) struct Calls {
    rng: StdRng,
    unit: u64,
    /// The last write consists of this byte.
    byte: u8,
    /// The calls in words.
    pub(crate) log: String,
    /// The files that were not closed.
    pub(crate) open: Vec<File>,
    /// The bytes in the files that have replaced another, or were closed after they were emptied.
    pub(crate) flushed: BTreeSet<u8>,
    /// The inodes that were emptied, and not closed since.
    emptied: BTreeSet<u64>,
    /// The inodes that were resized or allocated since their last sync.
    reshaped: BTreeSet<u64>,
}

/// Waits for the writeback that the kernel has begun for a file.
type Settle<'a> = &'a mut dyn FnMut(&Path);

impl Calls {
    /// Offsets and sizes are multiples of `unit`.
    pub(crate) fn make(top: &Path, seed: u64, unit: u64, settle: Settle) -> Calls {
        let mut calls = Calls {
            rng: StdRng::seed_from_u64(seed),
            unit,
            byte: 0,
            log: String::new(),
            open: Vec::new(),
            flushed: BTreeSet::new(),
            emptied: BTreeSet::new(),
            reshaped: BTreeSet::new(),
        };
        for _ in 0..calls.rng.random_range(20..60) {
            let logged = calls.log.len();
            match calls.step(top, settle) {
                Ok(()) => calls.log.push('\n'),
                Err(_) => calls.log.truncate(logged),
            }
        }
        calls
    }

    /// Chooses one of some words, and logs it.
    fn choose(&mut self, words: &'static str) -> &'static str {
        let words: Vec<_> = words.split_whitespace().collect();
        let word = words.choose(&mut self.rng).unwrap();
        write!(self.log, "{word} ").unwrap();
        word
    }

    fn size(&mut self, units: &'static str) -> u64 {
        self.choose(units).parse::<u64>().unwrap() * self.unit
    }

    fn step(&mut self, top: &Path, settle: Settle) -> Result<()> {
        let call = self.choose(ON_NAMES);
        let names = match call {
            "mkdir" | "rmdir" | "move" => "d e d/e",
            "sync" => ". d e",
            _ => "a a b b c d/a d/b e/a",
        };
        let path = top.join(self.choose(names));
        let mut other = || top.join(self.choose(names));
        let open = |path: &Path, flags| {
            File::options()
                .read(true)
                .write(true)
                .custom_flags(flags)
                .open(path)
        };
        match call {
            "open" => {
                let file = open(&path, libc::O_CREAT)?;
                self.change(&file).unwrap();
                self.finish(file, &path, settle);
            }
            "tmpfile" => {
                let file = open(top, libc::O_TMPFILE).unwrap();
                self.change(&file).unwrap();
                let unnamed = format!("/proc/self/fd/{}", file.as_raw_fd());
                if rustix::fs::linkat(CWD, unnamed, CWD, &path, AtFlags::SYMLINK_FOLLOW).is_ok() {
                    self.finish(file, &path, settle);
                }
            }
            "rename" => {
                let to = other();
                let replaces = to.symlink_metadata().is_ok();
                fs::rename(path, &to)?;
                if let (true, Ok(file)) = (replaces, open(&to, 0)) {
                    self.note_flush(&file);
                    settle(&to);
                    self.open.push(file);
                }
            }
            "exchange" => {
                rustix::fs::renameat_with(CWD, path, CWD, other(), RenameFlags::EXCHANGE)?;
            }
            "link" => fs::hard_link(path, other())?,
            "unlink" => fs::remove_file(path)?,
            "symlink" => symlink("no/where", path)?,
            "mkdir" => fs::create_dir(path)?,
            "rmdir" => fs::remove_dir(path)?,
            "move" => fs::rename(path, other())?,
            _ => File::open(path)?.sync_all()?,
        }
        Ok(())
    }

    fn change(&mut self, file: &File) -> Result<()> {
        for _ in 0..self.rng.random_range(1..=4) {
            // After this call, ext4 gives the next write a new time, however soon it comes.
            let (end, inode) = file.metadata().map(|it| (it.len(), it.ino()))?;
            match self.choose(ON_CONTENTS) {
                call @ ("append" | "write") => {
                    let offset = if call == "append" {
                        end
                    } else {
                        self.size("0 0 1 2 4")
                    };
                    self.byte += 1;
                    file.write_all_at(&vec![self.byte; self.size("1 1 2 3") as usize], offset)?;
                    write!(self.log, "of {}, ", self.byte).unwrap();
                }
                "truncate" => {
                    let length = self.size("0 0 1 2 3 6");
                    self.emptied.extend((length == 0).then_some(inode));
                    self.reshaped.insert(inode);
                    file.set_len(length)?;
                }
                "fallocate" => {
                    let mode = match self.choose("extend extend reserve punch zero") {
                        "extend" => FallocateFlags::empty(),
                        "reserve" => FallocateFlags::KEEP_SIZE,
                        "punch" => FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                        _ => {
                            // ext4 would first write back some of the pages nearby.
                            file.sync_all()?;
                            FallocateFlags::ZERO_RANGE
                        }
                    };
                    self.reshaped.insert(inode);
                    rustix::fs::fallocate(file, mode, self.size("0 0 1 3"), self.size("1 2 6"))?;
                }
                // The model takes each resize and allocation for a change that `fdatasync` must commit. ext4
                // knows when they have changed nothing on the disk.
                call if self.reshaped.remove(&inode) || call == "fsync" => file.sync_all()?,
                _ => file.sync_data()?,
            }
        }
        Ok(())
    }

    fn finish(&mut self, file: File, path: &Path, settle: Settle) {
        if self.choose("close close hold") == "hold" {
            return self.open.push(file);
        }
        if self.emptied.remove(&file.metadata().unwrap().ino()) {
            self.note_flush(&file);
        }
        drop(file);
        settle(path);
    }

    fn note_flush(&mut self, mut file: &File) {
        let mut contents = Vec::new();
        file.read_to_end(&mut contents).unwrap();
        self.flushed.extend(
            contents
                .iter()
                .step_by(self.unit as usize)
                .filter(|it| **it != 0),
        );
    }
}
