//! The proof that a level holds: an order of all starts and commits that can be replayed.
//!
//! The replay uses no graph. It keeps the state of each key, compares it with every read, and
//! checks that no two transactions that wrote the same key overlap.

use hashbrown::HashMap;

use crate::budget::{BudgetTracker, Exhausted};
use crate::model::options::Level;
use crate::transactions::table::left_out::LeftOut;
use crate::transactions::table::lists::NO_POSITION;
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{Data, MicroOp, NEVER, OpKind, Table};

/// The start or the commit of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The transaction takes its snapshot of the current state.
    Start(u32),
    /// Its writes become visible.
    Commit(u32),
}

/// The events of transactions that run one after the other.
pub(crate) fn serial(txns: &[u32]) -> impl Iterator<Item = Event> {
    txns.iter()
        .flat_map(|&txn| [Event::Start(txn), Event::Commit(txn)])
}

/// True if the events explain every read in an order that the level allows.
pub(crate) fn replays(
    table: &Table,
    writers: &Writers,
    events: &[Event],
    level: Level,
    budget: &BudgetTracker,
) -> Result<bool, Exhausted> {
    let mut replay = Replay::new(table, writers, level);
    Ok(replay.run(events.iter().copied(), budget)? && replay.is_complete())
}

/// Tries all orders of events one by one. Returns whether any of them replays, or None if that
/// takes more than `steps`.
pub(crate) fn any_order_replays(
    table: &Table,
    writers: &Writers,
    level: Level,
    mut steps: u32,
) -> Option<bool> {
    let writers = &*writers.with_possible_sources(table);
    let txns: Vec<u32> = writers.effective_txns().collect();
    Replay::new(table, writers, level).can_complete(&txns, &mut steps)
}

/// Marks a committed transaction in `started`.
const COMMITTED: u32 = NEVER - 1;

#[derive(Clone)]
pub(crate) struct Replay<'a> {
    table: &'a Table,
    writers: &'a Writers,
    /// Each transaction must commit before the next one starts.
    is_serial: bool,
    /// The last transaction that started if it has not committed yet, or [`NEVER`].
    running: u32,
    respects_real_time: bool,
    /// By key: of a register its version; of a list the number of versions of its longest read that
    /// it holds, or [`NO_POSITION`] if it holds one that no read returned.
    state: Vec<u32>,
    /// By key: the number of commits up to its last write.
    last_write: Vec<u32>,
    /// By transaction: the number of commits before its start, [`NEVER`] or [`COMMITTED`].
    started: Vec<u32>,
    /// By process, if the level respects their order: the last transaction that started.
    sessions: Option<HashMap<u32, u32>>,
    /// The latest invocation of a transaction that started.
    latest_invocation: u32,
    commits: u32,
}

impl<'a> Replay<'a> {
    pub(crate) fn new(table: &'a Table, writers: &'a Writers, level: Level) -> Self {
        let keys = 0..table.key_count() as u32;
        let has_sessions = level.implies(Level::Causal);
        Self {
            table,
            writers,
            is_serial: level.implies(Level::Serializable),
            running: NEVER,
            respects_real_time: level.implies(Level::StrongSnapshotIsolation),
            state: match table.data() {
                Data::Lists => vec![0; table.key_count()],
                Data::Registers => keys.map(|key| table.initial(key)).collect(),
            },
            last_write: vec![0; table.key_count()],
            started: vec![NEVER; table.len()],
            sessions: has_sessions.then(HashMap::new),
            latest_invocation: 0,
            commits: 0,
        }
    }

    /// Replays these events. Returns false at the first that is not possible.
    pub(crate) fn run(
        &mut self,
        events: impl Iterator<Item = Event>,
        budget: &BudgetTracker,
    ) -> Result<bool, Exhausted> {
        for (round, event) in (0..).zip(events) {
            budget.check_round(round)?;
            if !self.step(event) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// True if all transactions that took effect have committed.
    pub(crate) fn is_complete(&self) -> bool {
        self.commits as usize == self.writers.effective_txns().count()
    }

    /// True if any order of the remaining events replays.
    fn can_complete(&self, txns: &[u32], steps: &mut u32) -> Option<bool> {
        if self.is_complete() {
            return Some(true);
        }
        for &txn in txns {
            let event = match self.started[txn as usize] {
                NEVER => Event::Start(txn),
                COMMITTED => continue,
                _ => Event::Commit(txn),
            };
            *steps = steps.checked_sub(1)?;
            let mut next = self.clone();
            if next.step(event) && next.can_complete(txns, steps)? {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Replays one event. Returns whether it is possible.
    fn step(&mut self, event: Event) -> bool {
        match event {
            Event::Start(txn) => self.writers.took_effect(txn) && self.start(txn),
            Event::Commit(txn) => {
                let ended = self.table.completed(txn);
                let in_time = ended == NEVER || ended > self.latest_invocation;
                (in_time || !self.respects_real_time) && self.commit(txn)
            }
        }
    }

    fn start(&mut self, txn: u32) -> bool {
        let is_free = !self.is_serial || self.running == NEVER;
        if self.started[txn as usize] != NEVER || !is_free {
            return false;
        }
        self.running = txn;
        self.started[txn as usize] = self.commits;
        self.latest_invocation = self.latest_invocation.max(self.table.invoked(txn));
        if let Some(sessions) = &mut self.sessions
            && let Some(previous) = sessions.insert(self.table.process(txn), txn)
            && (previous > txn || self.started[previous as usize] != COMMITTED)
        {
            return false;
        }
        let ops = self.table.ops(txn);
        let is_explained =
            |at: usize| ops[at].kind == OpKind::Write || self.explains(&ops[..at], ops[at]);
        let has_value = |read: &LeftOut| {
            let state = self.state[self.table.key_of(read.version) as usize];
            !read.follows_own_write
                && self.table.value_text(state) == self.table.value_text(read.version)
        };
        (0..ops.len()).all(is_explained) && self.table.left_out(txn).iter().all(has_value)
    }

    /// True if a read returned the current state plus earlier writes of its transaction.
    fn explains(&self, earlier: &[MicroOp], read: MicroOp) -> bool {
        let state = self.state[read.key as usize];
        let mut own = read.on_same_key(earlier).filter_map(MicroOp::written);
        match self.table.data() {
            Data::Registers => {
                let (table, current) = (self.table, own.next_back().unwrap_or(state));
                let returned = table.version_read(read);
                // The source of such a read was chosen by the order of its process, which this level ignores.
                let may_have_other_source = table.is_of_objects && self.sessions.is_none();
                current == returned
                    || may_have_other_source
                        && table.value_text(current) == table.value_text(returned)
            }
            Data::Lists => match read.prefix_length() {
                None => false,
                Some(length) if length == state => own.next().is_none(),
                Some(_) => {
                    let appended = self.table.list(read).get(state as usize..);
                    appended.is_some_and(|list| own.eq(list.iter().copied()))
                }
            },
        }
    }

    fn commit(&mut self, txn: u32) -> bool {
        let started = std::mem::replace(&mut self.started[txn as usize], COMMITTED);
        self.commits += 1;
        let mut is_legal = started < COMMITTED && (!self.is_serial || self.running == txn);
        self.running = NEVER;
        for op in self.table.ops(txn) {
            let Some(version) = op.written() else {
                continue;
            };
            let key = op.key as usize;
            // Nobody else wrote the key since the start.
            is_legal &= self.last_write[key] <= started || self.last_write[key] == self.commits;
            self.last_write[key] = self.commits;
            let position = self.table.lists().position(version);
            self.state[key] = match self.table.data() {
                Data::Registers => version,
                Data::Lists if position != NO_POSITION && position == self.state[key] => {
                    position + 1
                }
                Data::Lists => NO_POSITION,
            };
        }
        is_legal
    }
}
