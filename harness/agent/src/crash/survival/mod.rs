//! Which changes of a recording outlast a crash, by the rules of the [`Journal`].

mod version_1;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::journal::{Event, Journal, Named, Pending, Slot};
use super::{Effect, Id, Kind, Name, Recording};

/// What a power cut loses.
///
/// On ext4, a file loses the data that was written since its last sync. Changes of names and sizes go
/// through the journal in order.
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

/// The changes so far, by their positions in the recording.
#[derive(Default)]
struct Positions {
    since: Vec<usize>,
    /// For each file, the changes that wait for its sync.
    cached: BTreeMap<Id, Vec<usize>>,
    /// For each file, the changes that a commit keeps.
    journaled: BTreeMap<Id, Vec<usize>>,
}

impl Positions {
    fn keep(&mut self, change: usize) {
        self.since[change] = self.since.len();
    }
}

impl Pending for Positions {
    type File = Id;
    type Name = usize;

    fn keep_name(&mut self, change: usize) {
        self.keep(change);
    }

    fn keep_file(&mut self, file: Id) {
        self.flush(file);
        self.commit(file);
    }

    fn flush(&mut self, file: Id) {
        let writes = self.cached.remove(&file).unwrap_or_default();
        self.journaled.entry(file).or_default().extend(writes);
    }

    fn commit(&mut self, file: Id) {
        for change in self.journaled.remove(&file).unwrap_or_default() {
            self.keep(change);
        }
    }
}

/// Tells a journal the changes of a recording.
struct Playback<'a> {
    journal: Journal<Positions>,
    names: BTreeMap<&'a Name, Id>,
    folders: BTreeSet<Id>,
}

impl<'a> Playback<'a> {
    fn apply(&mut self, at: usize, effect: &'a Effect) {
        self.journal.pending.since.push(usize::MAX);
        let (file, event) = match effect {
            Effect::Create {
                name, file, kind, ..
            } => {
                self.folders
                    .extend((*kind == Kind::Folder).then_some(*file));
                self.journal.change_file(*file, Event::Create);
                return self.link(at, [(name, Some(*file))]);
            }
            Effect::Link { name, file } => return self.link(at, [(name, Some(*file))]),
            Effect::Remove { name } => return self.link(at, [(name, None)]),
            Effect::Rename {
                from,
                to,
                file,
                replaced,
                is_exchange,
            } => {
                let left = replaced.filter(|_| *is_exchange);
                return self.link(at, [(from, left), (to, Some(*file))]);
            }
            Effect::SyncAll => return self.journal.sync_all(),
            Effect::Nothing => return self.journal.pending.keep(at),
            Effect::CreateUnnamed { file, .. } => (*file, Event::Create),
            Effect::Write { file, bytes, .. } => (*file, Event::Write(bytes)),
            Effect::Resize { file, length } => (*file, Event::Resize(*length)),
            Effect::Allocate { file, allocation } => (*file, Event::Allocate(allocation)),
            Effect::Access { file, .. } | Effect::Xattrs { file, .. } | Effect::Touch { file } => {
                (*file, Event::Touch)
            }
            Effect::Close { file } => (*file, Event::Close),
            &Effect::Sync { file, is_data_only } => {
                let is_folder = self.folders.contains(&file);
                (
                    file,
                    Event::Sync {
                        is_folder,
                        is_data_only,
                    },
                )
            }
        };
        let pending = &mut self.journal.pending;
        match event {
            Event::Write(_) => pending.cached.entry(file).or_default().push(at),
            Event::Resize(_) | Event::Allocate(_) => {
                pending.journaled.entry(file).or_default().push(at);
            }
            _ => pending.keep(at),
        }
        self.journal.change_file(file, event);
    }

    /// Lets names lead to other files, or to none.
    fn link<const N: usize>(&mut self, at: usize, names: [(&'a Name, Option<Id>); N]) {
        let entry = |file| Named {
            file,
            is_folder: self.folders.contains(&file),
        };
        let slots = names.map(|(name, new)| {
            let old = self.names.remove(name);
            self.names.extend(new.map(|file| (name, file)));
            Slot {
                folder: name.0,
                old: old.map(entry),
                new: new.map(entry),
            }
        });
        self.journal.change_names(at, &slots);
    }
}

impl Recording {
    /// Without a power cut, each change is kept once it is complete.
    pub fn survival(&self, cut: Option<Cut>) -> Survival {
        let Some(cut) = cut else {
            return Survival((1..=self.changes.len()).collect());
        };
        if self.is_of_version_1 {
            return Survival(version_1::survival(&self.changes, cut));
        }
        let mut playback = Playback {
            journal: Journal::new(Positions::default(), cut.is_strict),
            names: BTreeMap::new(),
            folders: (0..self.folders.len()).collect(),
        };
        let mounted = self
            .changes
            .iter()
            .position(|it| it.effect == Effect::SyncAll);
        for (at, change) in self.changes.iter().enumerate() {
            playback.apply(at, &change.effect);
            if Some(at) == mounted {
                // The changes so far only describe the first contents, whose layout is unknown.
                playback.journal = Journal::new(playback.journal.pending, cut.is_strict);
            } else if cut.keeps_names {
                playback.journal.commit();
            }
        }
        Survival(playback.journal.pending.since)
    }
}
