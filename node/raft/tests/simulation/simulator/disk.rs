//! A disk that takes time to sync, and loses unsynced writes in a crash.

use std::collections::VecDeque;

use raft::{Entry, HardState, Index, Restored, SnapshotMeta, Write};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::state_machine::StateMachine;

/// The Raft log that results from a sequence of writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    /// The last index that a snapshot replaced.
    start: Index,
    entries: Vec<Entry>,
}

impl Log {
    pub(crate) fn start(&self) -> Index {
        self.start
    }

    pub(crate) fn last_index(&self) -> Index {
        self.start + self.entries.len() as u64
    }

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn get(&self, index: Index) -> Option<&Entry> {
        self.entries
            .get(index.checked_sub(self.start + 1)? as usize)
    }

    pub(crate) fn truncate(&mut self, from: Index) {
        self.entries
            .truncate(from.saturating_sub(self.start + 1) as usize);
    }

    pub(crate) fn append(&mut self, entry: &Entry) {
        assert_eq!(
            entry.index,
            self.last_index() + 1,
            "[log without gaps] {entry:?}"
        );
        self.entries.push(entry.clone());
    }

    /// Replaces the entries up to `end` by a snapshot, or all entries if `end` is not among them.
    pub(crate) fn install_snapshot(&mut self, end: &SnapshotMeta) {
        if self
            .get(end.index)
            .is_some_and(|entry| entry.term == end.term)
        {
            self.entries.drain(..(end.index - self.start) as usize);
        } else {
            self.entries.clear();
        }
        self.start = end.index;
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state_machine: StateMachine,
}

/// An operation that the next sync makes durable.
#[derive(Debug)]
pub(crate) enum Job {
    Write(Write),
    /// Stores a snapshot from the leader, which replaces the log.
    InstallSnapshot(Snapshot),
    /// Stores a snapshot of the local state machine. The node keeps its log from this index on.
    StoreSnapshot(Snapshot, Index),
}

#[derive(Debug, Default)]
pub(crate) struct Disk {
    pub(crate) hard_state: HardState,
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) log: Log,
    /// Increases whenever the disk is lost and replaced.
    pub(crate) generation: u8,
    /// The disk is full until this time.
    pub(crate) full_until_us: u64,
    /// The disk replaced a lost one, and the node has not been readmitted.
    pub(crate) wiped: bool,
    jobs: VecDeque<Job>,
    /// The number of jobs that the current sync completes.
    syncing: usize,
}

impl Disk {
    pub(crate) fn queue(&mut self, job: Job) {
        self.jobs.push_back(job);
    }

    /// Starts a sync of all queued jobs, unless there are none or a sync is in progress.
    pub(crate) fn start_sync(&mut self) -> bool {
        let starts = self.syncing == 0 && !self.jobs.is_empty();
        if starts {
            self.syncing = self.jobs.len();
        }
        starts
    }

    /// Completes the current sync. Returns its jobs.
    pub(crate) fn complete_sync(&mut self) -> Vec<Job> {
        let jobs: Vec<Job> = self.jobs.drain(..self.syncing).collect();
        self.syncing = 0;
        for job in &jobs {
            self.execute(job);
        }
        jobs
    }

    /// True if the entry, or a snapshot that covers it, is durable.
    pub(crate) fn contains(&self, index: Index, term: u64) -> bool {
        self.snapshot_covers(index) || self.log.get(index).is_some_and(|entry| entry.term == term)
    }

    fn snapshot_covers(&self, index: Index) -> bool {
        let snapshot = self.snapshot.as_ref();
        snapshot.is_some_and(|snapshot| snapshot.meta.index >= index)
    }

    fn execute(&mut self, job: &Job) {
        match job {
            Job::Write(write) => self.write(write, usize::MAX),
            Job::InstallSnapshot(snapshot) => {
                self.log.install_snapshot(&snapshot.meta);
                self.snapshot = Some(snapshot.clone());
            }
            Job::StoreSnapshot(snapshot, _) => {
                if !self.snapshot_covers(snapshot.meta.index) {
                    self.snapshot = Some(snapshot.clone());
                }
            }
        }
    }

    /// Executes the first `parts` of a write: the hard state, the truncation, then each entry.
    fn write(&mut self, write: &Write, parts: usize) {
        if parts > 0 {
            self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        }
        if parts > 1
            && let Some(from) = write.truncate_from
        {
            self.log.truncate(from);
        }
        for entry in write.entries.iter().take(parts.saturating_sub(2)) {
            self.log.append(entry);
        }
    }

    /// Loses power. A random number of the queued jobs survives, and the next write may be torn.
    pub(crate) fn crash(&mut self, rng: &mut ChaCha8Rng) {
        let survivors = rng.random_range(0..=self.jobs.len());
        let jobs: Vec<Job> = self.jobs.drain(..).collect();
        self.syncing = 0;
        for job in &jobs[..survivors] {
            self.execute(job);
        }
        if let Some(Job::Write(write)) = jobs.get(survivors) {
            self.write(write, rng.random_range(0..4));
        }
    }

    /// Replaces the disk by an empty one.
    pub(crate) fn wipe(&mut self) {
        *self = Disk {
            generation: self.generation + 1,
            wiped: true,
            ..Disk::default()
        };
    }

    pub(crate) fn restore(&self) -> Restored {
        Restored {
            hard_state: self.hard_state,
            snapshot: self.snapshot.as_ref().map(|snapshot| snapshot.meta.clone()),
            entries: self.log.entries().to_vec(),
            wiped: self.wiped,
        }
    }
}
