//! The changes that a power cut would undo, by the rules of the [`Journal`].
//!
//! Time and size also make changes durable, as in Linux: the journal is committed after 5 s or 1,024 changes of
//! names, and writes reach the disk after 30 s or when the [`UndoLog`] is full.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::Rng;

use super::Inode;
use super::names::{self, Change, Undone};
use super::undo::UndoLog;
use crate::Unsynced;
use crate::crash::{Cut, Event, Journal, Slot};

/// ext4 commits its journal after this time.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// All changes of names are kept when there are this many.
const NAMES_MAX: usize = 1024;

/// The number of bytes that each file has lost.
type Losses = Vec<(u64, PathBuf)>;

/// The ledger of ext4, and that of strict POSIX if a run needs it.
pub(super) struct Ledgers(Vec<Ledger>);

struct Ledger {
    journal: Journal<UndoLog>,
    /// The time of the oldest change that waits for a commit.
    since: Option<Instant>,
    /// Deleted files that a power cut may still bring back.
    orphans: Vec<Inode>,
}

impl Ledger {
    fn new(is_strict: bool) -> Ledger {
        Ledger {
            journal: Journal::new(UndoLog::default(), is_strict),
            since: None,
            orphans: Vec::new(),
        }
    }

    /// Keeps what time or size has made durable. Must be called before and after each change.
    fn settle(&mut self) {
        let journal = &mut self.journal;
        let is_due = self.since.is_some_and(|it| it.elapsed() > COMMIT_INTERVAL);
        if journal.pending.is_full() {
            journal.sync_all();
        } else if (is_due && !journal.is_strict) || journal.unsynced_names() >= NAMES_MAX {
            journal.commit();
        }
        if journal.unsynced_names() == 0 {
            for inode in self.orphans.drain(..) {
                journal.forget(inode);
            }
        }
        self.since = journal
            .awaits_commit()
            .then(|| self.since.unwrap_or_else(Instant::now));
    }
}

impl Ledgers {
    pub(super) fn new(has_strict: bool) -> Ledgers {
        let kinds = [false].into_iter().chain(has_strict.then_some(true));
        Ledgers(kinds.map(Ledger::new).collect())
    }

    fn each(&mut self, change: impl Fn(&mut Ledger)) {
        for ledger in &mut self.0 {
            ledger.settle();
            change(ledger);
            ledger.settle();
        }
    }

    /// Applies a write, a resize or an allocation, after saving the bytes that it destroys.
    pub(super) fn change_contents(
        &mut self,
        inode: Inode,
        file: &File,
        event: Event,
        apply: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        for ledger in &mut self.0 {
            ledger.settle();
            ledger.journal.change_file(inode, Event::Touch);
            if !ledger.journal.pending.save(inode, file, event)? {
                ledger.journal.sync_all();
            }
        }
        apply()?;
        for ledger in &mut self.0 {
            ledger.journal.pending.applied(inode, event);
            ledger.journal.change_file(inode, event);
            ledger.settle();
        }
        Ok(())
    }

    /// Notes a call that leaves the contents of a file as they are.
    pub(super) fn note(&mut self, inode: Inode, event: Event) {
        self.each(|it| it.journal.change_file(inode, event));
    }

    /// Applies a change of names, and logs it if it succeeds.
    pub(super) fn change_names<T>(
        &mut self,
        change: &Change,
        apply: impl FnOnce() -> rustix::io::Result<T>,
    ) -> io::Result<T> {
        let entries = change.entries();
        let before: Vec<_> = entries.iter().map(|entry| entry.target()).collect();
        let applied = apply()?;
        let slots = entries.iter().zip(before).map(|(entry, old)| Slot {
            folder: entry.parent,
            old,
            new: entry.target(),
        });
        let slots: Vec<_> = slots.collect();
        self.each(|it| it.journal.change_names(change.clone(), &slots));
        Ok(applied)
    }

    /// Lets go of a file that has no name left, unless a power cut can still bring it back.
    pub(super) fn forget(&mut self, inode: Inode) {
        self.each(|it| {
            if it.journal.pending.has(inode) {
                it.orphans.push(inode);
            } else {
                it.journal.forget(inode);
            }
        });
    }

    /// Notes a new file. It may have the number of a deleted one.
    pub(super) fn create(&mut self, inode: Inode) {
        self.each(|it| it.orphans.retain(|orphan| *orphan != inode));
        self.note(inode, Event::Create);
    }

    pub(super) fn keep_all(&mut self) {
        self.each(|it| it.journal.sync_all());
    }

    /// Undoes the changes. Also returns what has become of the names.
    pub(super) fn cut_power(
        &mut self,
        cut: Cut,
        unsynced: Unsynced,
        rng: &mut impl Rng,
    ) -> Result<(Losses, Undone)> {
        let at = self
            .0
            .iter()
            .position(|it| it.journal.is_strict == cut.is_strict);
        let at = at.context("unsupported: `strict` must be set in the playbook of the run")?;
        let empty = Ledgers::new(self.0.len() > 1);
        let mut ledger = std::mem::replace(self, empty).0.swap_remove(at);
        ledger.settle();
        if cut.keeps_names {
            ledger.journal.commit();
        }
        let (data, changes) = ledger.journal.into_lost();
        let lost = data.cut_power(unsynced, rng)?;
        let undone = names::undo(changes).context("cannot undo unsynced names")?;
        Ok((lost, undone))
    }
}
