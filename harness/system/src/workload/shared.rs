//! The state that the processes of a workload share: the keys that transactions use at the moment,
//! and what the final reads must find.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};

use rand::RngExt;

use crate::generator::{Invocation, random};
use crate::program::session::Session;

/// Client hosts tell each other about this many keys in use. With more, keys are seldom replaced.
const EXCHANGED_LANES_MAX: usize = 1024;

/// The state that the processes of a workload share on one host. Clones refer to the same state.
#[derive(Debug, Clone, Default)]
pub struct Shared(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The program that generates the workload, unless it is built in.
    session: Option<Arc<Session>>,
    lanes: Vec<Lane>,
    /// The writes of other client hosts, by lane.
    writes_elsewhere: Vec<u64>,
    /// The elements of each set, or the offsets of each log.
    expected: HashMap<Option<Arc<str>>, HashSet<i64>>,
    /// Those that somebody has tried to remove, and whether that was acknowledged.
    removed: HashMap<Option<Arc<str>>, HashMap<i64, bool>>,
    /// For each queue and item: 1 if it was only enqueued, -1 if it was only dequeued.
    items: HashMap<Option<Arc<str>>, HashMap<i64, i32>>,
    revisions: HashMap<Arc<str>, Revisions>,
    has_stopped_removals: bool,
}

/// The highest revisions of a watched key that were acknowledged. 0 if there is none.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Revisions {
    pub(super) changed: i64,
    pub(super) compacted: i64,
}

/// How keys are replaced. Each key in use is the current one of a *lane*.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rotation {
    /// The number of lanes.
    pub(super) width: usize,
    /// The least and the greatest number of writes for a key.
    pub(super) writes: (u32, u32),
    pub(super) seed: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct Lane {
    /// The writes of this host to all keys of the lane.
    writes: u64,
    /// The number of keys that it has had.
    keys: usize,
    /// The number of writes at which the current key is replaced.
    replaced_at: u64,
}

impl Rotation {
    /// The number of writes for a key. A number that is twice as large is half as likely.
    fn writes_for(self, key: usize) -> u64 {
        let (least, most) = (f64::from(self.writes.0), f64::from(self.writes.1));
        let share: f64 = random(self.seed, "writes-per-key", key as u64).random();
        (1.0 / (share / most + (1.0 - share) / least)).round() as u64
    }
}

impl State {
    /// The number of a lane's current key.
    fn current_key(&mut self, rotation: Rotation, at: usize) -> usize {
        self.lanes.resize(rotation.width, Lane::default());
        let lane = &mut self.lanes[at];
        let writes = lane.writes + self.writes_elsewhere.get(at).unwrap_or(&0);
        while writes >= lane.replaced_at {
            lane.replaced_at += rotation.writes_for(lane.keys * rotation.width + at);
            lane.keys += 1;
        }
        (lane.keys - 1) * rotation.width + at
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no generator panics")
    }

    pub(super) fn set_session(&self, session: Arc<Session>) {
        self.lock().session = Some(session);
    }

    pub(super) fn session(&self) -> Arc<Session> {
        let session = self.lock().session.clone();
        session.expect("`Kind::start` comes first")
    }

    /// The number of the key for a step of a transaction.
    pub(super) fn key(&self, rotation: Rotation, lane: usize, is_write: bool) -> usize {
        let mut state = self.lock();
        let key = state.current_key(rotation, lane);
        state.lanes[lane].writes += u64::from(is_write);
        key
    }

    /// The numbers of all keys so far, in increasing order.
    pub(super) fn used_keys(&self, rotation: Rotation) -> Vec<usize> {
        let (mut state, mut keys) = (self.lock(), Vec::new());
        for lane in 0..rotation.width {
            keys.extend((lane..=state.current_key(rotation, lane)).step_by(rotation.width));
        }
        keys.sort_unstable();
        keys
    }

    /// The number of writes that this host has generated for each lane.
    pub fn writes(&self) -> Vec<u64> {
        let state = self.lock();
        let lanes = state.lanes.iter().take(EXCHANGED_LANES_MAX);
        lanes.map(|lane| lane.writes).collect()
    }

    /// Sets the sum of the [`writes`](Self::writes) of all other client hosts.
    pub fn set_writes_elsewhere(&self, writes: Vec<u64>) {
        self.lock().writes_elsewhere = writes;
    }

    /// Notes numbers that a final read of an operation's key must return.
    pub(super) fn expect(&self, of: &Invocation, numbers: impl IntoIterator<Item = i64>) {
        let mut state = self.lock();
        let expected = state.expected.entry(of.key.clone()).or_default();
        expected.extend(numbers);
    }

    /// Notes that an operation may remove some numbers of its key, or with `is_done` that it has.
    pub(super) fn remove(&self, of: &Invocation, numbers: &RangeInclusive<i64>, is_done: bool) {
        let state = &mut *self.lock();
        let removed = state.removed.entry(of.key.clone()).or_default();
        if is_done {
            let done = removed.iter_mut().filter(|(it, _)| numbers.contains(it));
            done.for_each(|(_, is_gone)| *is_gone = true);
        }
        let expected = state.expected.entry(of.key.clone()).or_default();
        for number in expected.extract_if(|it| numbers.contains(it)) {
            removed.entry(number).or_default();
        }
        if let Some(items) = state.items.get_mut(&of.key) {
            items.retain(|_, count| *count < 0);
        }
    }

    /// Makes the clients write in place of each removal from now on. A read has found the data wrong, and a
    /// removal would take that from the final reads, which the checker judges.
    pub fn stop_removals(&self) {
        self.lock().has_stopped_removals = true;
    }

    pub(super) fn has_stopped_removals(&self) -> bool {
        self.lock().has_stopped_removals
    }

    /// True if a read has found all that it must, and nothing that is gone.
    pub(super) fn is_complete(&self, read: &Invocation, found: &HashSet<i64>) -> bool {
        let state = self.lock();
        let removal = |number: &i64| state.removed.get(&read.key)?.get(number).copied();
        let mut expected = state.expected.get(&read.key).into_iter().flatten();
        expected.all(|it| found.contains(it) || removal(it).is_some())
            && found.iter().all(|it| removal(it) != Some(true))
    }

    pub(super) fn note_change(&self, key: Arc<str>, revision: i64) {
        let mut state = self.lock();
        let known = state.revisions.entry(key).or_default();
        known.changed = revision.max(known.changed);
    }

    pub(super) fn note_compaction(&self, key: Arc<str>, revision: i64) {
        let mut state = self.lock();
        let known = state.revisions.entry(key).or_default();
        known.compacted = revision.max(known.compacted);
    }

    pub(super) fn revisions(&self, key: &str) -> Revisions {
        self.lock().revisions.get(key).copied().unwrap_or_default()
    }

    /// Counts the item of an `enqueue` or a `dequeue`. Their answers arrive in any order. Returns true
    /// if both have been counted now.
    pub(super) fn count_item(&self, of: &Invocation, item: i64) -> bool {
        let mut state = self.lock();
        let items = state.items.entry(of.key.clone()).or_default();
        let count = items.entry(item).or_default();
        *count += if of.f == "enqueue" { 1 } else { -1 };
        *count == 0 && items.remove(&item).is_some()
    }

    /// True if every acknowledged item of an operation's queue has come out.
    pub(super) fn is_drained(&self, of: &Invocation) -> bool {
        let state = self.lock();
        let items = state.items.get(&of.key);
        items.is_none_or(|items| items.values().all(|count| *count < 0))
    }
}
