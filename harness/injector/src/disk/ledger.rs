//! The changes that a power cut would undo, by the rules of [`Cut`].
//!
//! As on ext4, creating, renaming, deleting and resizing become durable with the next sync of any file, or
//! after 5 s. A file that was resized or renamed over another then takes its data along. Other writes
//! become durable after 30 s.
//!
//! By the rules of POSIX, a change of a name needs a sync of its folder. All pending changes of names
//! become durable when there are more than 1,024, when a folder moves to another parent, and when two
//! names are exchanged.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::Rng;

use super::Inode;
use super::names::{Change, NameLog, Undone};
use super::undo::UndoLog;
use crate::Unsynced;
use crate::crash::Cut;

/// ext4 commits its journal after this time.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// All changes of names are kept when there are this many.
const NAMES_MAX: usize = 1024;

/// The number of bytes that each file has lost.
type Losses = Vec<(u64, PathBuf)>;

/// The ledger of ext4, and that of strict POSIX if a run needs it.
pub(super) struct Ledgers(Vec<Ledger>);

#[derive(Default)]
struct Ledger {
    is_strict: bool,
    data: UndoLog,
    names: NameLog,
    /// The files whose data reaches the disk with the next commit of the journal.
    flushed: BTreeSet<Inode>,
    /// The oldest change that waits for that commit.
    since: Option<Instant>,
}

impl Ledger {
    fn new(is_strict: bool) -> Ledger {
        Ledger {
            is_strict,
            ..Ledger::default()
        }
    }

    fn commit(&mut self) {
        self.names.keep_all();
        for inode in std::mem::take(&mut self.flushed) {
            self.data.keep(inode);
        }
        self.since = None;
    }

    fn flush_with_commit(&mut self, inode: Inode) {
        if !self.is_strict {
            self.flushed.insert(inode);
            self.since.get_or_insert_with(Instant::now);
        }
    }
}

impl Ledgers {
    pub(super) fn new(has_strict: bool) -> Ledgers {
        let kinds = [false].into_iter().chain(has_strict.then_some(true));
        Ledgers(kinds.map(Ledger::new).collect())
    }

    /// The ledgers, without what time or their size has made durable.
    fn each(&mut self) -> impl Iterator<Item = &mut Ledger> {
        self.0.iter_mut().map(|ledger| {
            let is_due = ledger
                .since
                .is_some_and(|it| it.elapsed() > COMMIT_INTERVAL);
            if ledger.data.is_full() {
                *ledger = Ledger::new(ledger.is_strict);
            } else if (is_due && !ledger.is_strict) || ledger.names.len() >= NAMES_MAX {
                ledger.commit();
            }
            ledger
        })
    }

    /// Must be called before bytes are overwritten.
    pub(super) fn write(
        &mut self,
        inode: Inode,
        file: &File,
        bytes: &Range<u64>,
    ) -> io::Result<()> {
        for ledger in self.each() {
            if !ledger.data.save(inode, file, bytes.clone())? {
                *ledger = Ledger::new(ledger.is_strict);
            }
        }
        Ok(())
    }

    /// Must be called before the size of a file is set.
    pub(super) fn resize(&mut self, inode: Inode, file: &File, length: u64) -> io::Result<()> {
        for ledger in self.each() {
            ledger.flush_with_commit(inode);
            if !ledger.data.resize(inode, file, length)? {
                *ledger = Ledger::new(ledger.is_strict);
            }
        }
        Ok(())
    }

    /// Applies a change of names, and logs it if it succeeds. `describe` is told if names are kept in order.
    /// `replacing` is a file that is renamed over another.
    pub(super) fn change_names<T>(
        &mut self,
        describe: impl Fn(bool) -> Change,
        replacing: Option<Inode>,
        apply: impl FnOnce() -> rustix::io::Result<T>,
    ) -> io::Result<T> {
        let changes: Vec<Change> = self.0.iter().map(|it| describe(!it.is_strict)).collect();
        let applied = apply()?;
        for (ledger, change) in self.each().zip(changes) {
            if let Some(inode) = replacing {
                ledger.flush_with_commit(inode);
            }
            if matches!(change, Change::Irreversible) {
                ledger.commit();
            } else {
                ledger.names.record(change);
                ledger.since.get_or_insert_with(Instant::now);
            }
        }
        Ok(applied)
    }

    pub(super) fn sync(&mut self, inode: Inode) {
        for ledger in self.each() {
            ledger.data.keep(inode);
            if ledger.is_strict {
                ledger.names.keep(inode);
            } else {
                ledger.commit();
            }
        }
    }

    /// Lets go of a file that has no name left, unless a power cut can still bring it back.
    pub(super) fn forget(&mut self, inode: Inode) {
        for ledger in self.each() {
            // The next new file may get the number of one that the undo log does not keep open.
            if ledger.names.len() == 0 || !ledger.data.has(inode) {
                ledger.data.keep(inode);
                ledger.flushed.remove(&inode);
            } else {
                ledger.flushed.insert(inode);
            }
        }
    }

    pub(super) fn keep_all(&mut self) {
        *self = Ledgers::new(self.0.len() > 1);
    }

    /// Undoes the changes. Also returns what has become of the names.
    pub(super) fn cut_power(
        &mut self,
        cut: Cut,
        unsynced: Unsynced,
        rng: &mut impl Rng,
    ) -> Result<(Losses, Undone)> {
        let ledger = self.each().find(|it| it.is_strict == cut.is_strict);
        let ledger =
            ledger.context("unsupported: `strict` must be set in the playbook of the run")?;
        if cut.keeps_names {
            ledger.commit();
        }
        let lost = ledger.data.cut_power(unsynced, rng)?;
        let names = ledger.names.undo().context("cannot undo unsynced names")?;
        self.keep_all();
        Ok((lost, names))
    }
}
