//! A FUSE file system over the data folders of a node.
//!
//! Calls pass through to the folder below ([`filesystem`]) unless a fault delays or rejects them
//! ([`gate`]). Changes can be undone until they are synced ([`ledger`]). The kernel's page cache is used
//! with write-through, so that shared memory maps work.

mod attributes;
mod changes;
mod files;
mod filesystem;
mod gate;
mod ledger;
mod names;
mod passage;
mod recorder;
mod undo;

use std::collections::HashMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::spawn;

use crate::{Setup, Unsynced};
use anyhow::{Context, Result};
use fuser::{Config, INodeNo, MountOption, Notifier, Session, SessionACL};
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::crash::Cut;
use crate::triggers::Triggers;
use files::Disk;
use gate::Gate;
use ledger::Ledgers;
use recorder::Recorder;

/// The index of a mount, and an inode number in it.
type Inode = (usize, u64);

/// The inode number of a mount's root.
const ROOT: u64 = 1;

/// All that is known about the changes to the folders. It is locked during each change, so that they have
/// one order.
struct Books {
    ledgers: Ledgers,
    recorder: Option<Recorder>,
    /// The last change, if it was a write.
    last_write: Option<(Inode, Range<u64>)>,
    emptied: HashMap<Inode, Emptied>,
}

/// A file that was truncated to nothing. ext4 flushes it when it is closed.
///
/// FUSE reports the last close too late to order it. So each close by the same process counts, also that of a
/// duplicate, until the file is opened again.
struct Emptied {
    process: Option<i32>,
    is_closed: bool,
}

/// What a power cut has cost.
pub(crate) struct Lost {
    /// The number of bytes of each file.
    pub(crate) writes: Vec<(u64, PathBuf)>,
    /// The creations, renames and removals in words, oldest first.
    pub(crate) names: Vec<String>,
}

/// The path that an open file has now.
fn name(file: &impl AsRawFd) -> String {
    let name = std::fs::read_link(path(file)).unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// A path that leads to an open file, even after it is renamed.
fn path(file: &impl AsRawFd) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

pub(crate) struct Disks {
    pub(crate) gate: Arc<Gate>,
    books: Arc<Mutex<Books>>,
    mounts: Vec<(Disk, Notifier)>,
}

impl Disks {
    pub(crate) fn mount(setup: &Setup, triggers: &Arc<Triggers>) -> Result<Disks> {
        // The kernel has applied the caller's umask already.
        rustix::process::umask(rustix::fs::Mode::empty());
        let gate = Arc::new(Gate::new(Arc::clone(triggers), setup.recording.is_some()));
        let recording = setup.recording.as_ref();
        let recorder = recording.map(|file| Recorder::start(file, &setup.folders));
        let books = Arc::new(Mutex::new(Books {
            ledgers: Ledgers::new(setup.is_strict),
            recorder: recorder.transpose()?,
            last_write: None,
            emptied: HashMap::new(),
        }));
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("ordeal-disk".into()),
            MountOption::DefaultPermissions,
        ];
        config.acl = SessionACL::All;
        config.n_threads = Some(4);
        let mut mounts = Vec::new();
        for (index, folder) in setup.folders.iter().enumerate() {
            let failed = || format!("cannot mount a FUSE file system over {folder}");
            let disk = Disk::over(Path::new(folder), index, &gate, &books).with_context(failed)?;
            let session = Session::new(disk.clone(), folder, &config).with_context(failed)?;
            disk.kernel.get_or_init(|| session.notifier());
            mounts.push((disk, session.notifier()));
            spawn(move || {
                session
                    .run()
                    .expect("the file system works until it is unmounted");
            });
        }
        Ok(Disks {
            gate,
            books,
            mounts,
        })
    }

    pub(crate) fn sync(&self) {
        let mut books = self.books.lock();
        books.ledgers.keep_all();
        books.recorder.iter_mut().for_each(Recorder::sync_all);
    }

    /// Fails if the recording is incomplete.
    pub(crate) fn check(&self) -> Result<()> {
        self.books
            .lock()
            .recorder
            .iter()
            .try_for_each(Recorder::check)
    }

    /// Undoes unsynced changes, and says what is lost. The daemon must have ended.
    pub(crate) fn cut_power(&self, cut: Cut, unsynced: Unsynced, seed: u64) -> Result<Lost> {
        // This also writes pages that were changed through memory maps.
        self.drop_caches()?;
        let mut rng = StdRng::seed_from_u64(seed);
        let (writes, undone) = self
            .books
            .lock()
            .ledgers
            .cut_power(cut, unsynced, &mut rng)?;
        for entry in undone.entries {
            let (mount, folder) = entry.parent;
            match self.mounts[mount]
                .1
                .inval_entry(INodeNo(folder), &entry.name)
            {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                done => done.context("cannot drop a cached name")?,
            }
        }
        self.drop_caches()?;
        Ok(Lost {
            writes,
            names: undone.changes,
        })
    }

    /// Makes the kernel read all contents and sizes again.
    pub(crate) fn drop_caches(&self) -> Result<()> {
        for (disk, kernel) in &self.mounts {
            let files: Vec<u64> = disk.open().files.keys().copied().collect();
            for file in files {
                match kernel.inval_inode(INodeNo(file), 0, 0) {
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    done => done.context("cannot drop the page cache")?,
                }
            }
        }
        Ok(())
    }
}
