//! Which changes outlast a crash. The ledgers of the file system follow the same rules, and a test
//! compares both with a real ext4.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Effect, Id, Kind, Recording};

/// What a power cut loses.
///
/// On ext4, a file loses the data that was written since its last sync. Changes of names and sizes go
/// through the journal in order, and any sync commits the journal. A file that was resized, or renamed over
/// another, takes its data along.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cut {
    /// Only what POSIX promises: a sync keeps the data of its file, or the names in its folder.
    pub is_strict: bool,
    /// The journal was committed just before the cut, which can happen at any time.
    pub keeps_names: bool,
}

/// For each change of a recording, the number of complete changes from which it outlasts a crash.
#[derive(Debug)]
pub struct Survival(Vec<usize>);

impl Survival {
    /// True if a change outlasts a crash after this number of changes.
    pub fn keeps(&self, change: usize, changes: usize) -> bool {
        self.0[change] <= changes
    }

    /// The smallest number of changes with which a change outlasts a crash, if there is one.
    pub fn since(&self, change: usize) -> Option<usize> {
        Some(self.0[change]).filter(|it| *it != usize::MAX)
    }
}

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

impl Recording {
    /// Without a power cut, each change is kept once it is complete.
    pub fn survival(&self, cut: Option<Cut>) -> Survival {
        let Some(cut) = cut else {
            return Survival((1..=self.changes.len()).collect());
        };
        let (mut pending, mut folders) = (Pending::default(), BTreeMap::new());
        for (at, change) in self.changes.iter().enumerate() {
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
                Effect::Sync { file } => {
                    pending.keep_data(*file);
                    pending.keep_folder(*file);
                    commits = !cut.is_strict;
                }
                Effect::SyncAll => {
                    pending.flushed.extend(pending.data.keys());
                    commits = true;
                }
                Effect::Access { .. } | Effect::Nothing => pending.keep([at]),
            }
            pending.flushed.extend(flushed.filter(|_| !cut.is_strict));
            if commits || cut.keeps_names {
                pending.commit();
            }
            if commits {
                pending.flushed.clear();
            }
        }
        Survival(pending.since)
    }
}
