//! Which changes outlast a crash in a recording of version 1.
//!
//! Such a recording cannot tell an allocation from a resize, and its sweep has numbered its states by these rules.
//! They must not change. They keep more than ext4 does: the unsynced data of a file that was resized.

use std::collections::{BTreeMap, BTreeSet};

use super::Cut;
use crate::crash::{Change, Effect, Id, Kind};

/// The changes that are not durable yet.
#[derive(Default)]
struct Pending {
    since: Vec<usize>,
    /// Each with the folders that it is in, or that it removes.
    names: Vec<(usize, [Id; 2])>,
    data: BTreeMap<Id, Vec<usize>>,
    /// The files whose data goes with the next commit.
    flushed: BTreeSet<Id>,
}

impl Pending {
    fn keep(&mut self, changes: impl IntoIterator<Item = usize>) {
        let now = self.since.len();
        for change in changes {
            self.since[change] = now;
        }
    }

    fn keep_data(&mut self, file: Id) {
        let changes = self.data.remove(&file);
        self.keep(changes.into_iter().flatten());
    }

    fn commit(&mut self) {
        let names = std::mem::take(&mut self.names);
        self.keep(names.into_iter().map(|(change, _)| change));
        for file in self.flushed.clone() {
            self.keep_data(file);
        }
    }

    /// A move between two folders is atomic, so the earlier changes in the other folder go with it.
    fn keep_folder(&mut self, folder: Id) {
        let mut synced = BTreeSet::from([folder]);
        for at in (0..self.names.len()).rev() {
            if self.names[at].1.iter().any(|it| synced.contains(it)) {
                let (change, folders) = self.names.remove(at);
                synced.extend(folders);
                self.keep([change]);
            }
        }
    }
}

/// For each change, the number of complete changes from which it outlasts the cut.
pub(super) fn survival(changes: &[Change], cut: Cut) -> Vec<usize> {
    let (mut pending, mut folders) = (Pending::default(), BTreeMap::new());
    for (at, change) in changes.iter().enumerate() {
        pending.since.push(usize::MAX);
        let (mut flushed, mut commits) = (None, false);
        match &change.effect {
            Effect::Create {
                name, file, kind, ..
            } => {
                folders.extend((*kind == Kind::Folder).then_some((name, *file)));
                pending.names.push((at, [name.0; 2]));
            }
            Effect::Link { name, .. } => pending.names.push((at, [name.0; 2])),
            Effect::Remove { name } => {
                let removed = folders.remove(name).unwrap_or(name.0);
                pending.names.push((at, [name.0, removed]));
            }
            Effect::Rename {
                from,
                to,
                file,
                replaced,
                is_exchange,
            } => {
                let (moved, removed) = (folders.remove(from), folders.remove(to));
                folders.extend(moved.map(|it| (to, it)));
                folders.extend(removed.filter(|_| *is_exchange).map(|it| (from, it)));
                pending.names.push((at, [from.0, removed.unwrap_or(to.0)]));
                flushed = replaced.and(Some(*file));
                // Moves of folders that are kept out of order could form a loop.
                let may_loop = cut.is_strict && from.0 != to.0 && moved.is_some();
                commits = *is_exchange || may_loop;
            }
            Effect::Write { file, .. } => pending.data.entry(*file).or_default().push(at),
            Effect::Resize { file, .. } => {
                pending.data.entry(*file).or_default().push(at);
                flushed = Some(*file);
            }
            Effect::Sync { file, .. } => {
                pending.keep_data(*file);
                pending.keep_folder(*file);
                commits = !cut.is_strict;
            }
            Effect::SyncAll => {
                pending.flushed.extend(pending.data.keys());
                commits = true;
            }
            _ => pending.keep([at]),
        }
        pending.flushed.extend(flushed.filter(|_| !cut.is_strict));
        if commits || cut.keeps_names {
            pending.commit();
        }
        if commits {
            pending.flushed.clear();
        }
    }
    pending.since
}
