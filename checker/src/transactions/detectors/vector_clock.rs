//! Vector clocks: the transactions that each one depends on by any path of read dependencies and of
//! order within processes.
//!
//! A clock counts transactions per *chain*: a sequence in which each transaction depends on all
//! before it. A chain holds the transactions of a process, and after the end of that process those
//! of another whose first one depends on the whole chain. Each unknown outcome retires a process, and its
//! successor needs a new chain if it begins with a blind write. So a long history can have thousands of chains.
//!
//! Transactions that no other process can depend on are on no chain. A clock is kept until the last direct successor has
//! merged it.

use std::rc::Rc;

use hashbrown::HashMap;

use crate::budget::{BudgetTracker, Exhausted};
use crate::transactions::graph::components::Components;
use crate::transactions::graph::{EdgeKinds, Graph};
use crate::transactions::version_order::VersionedHistory;

/// No transaction, chain or slot.
const NONE: u32 = u32::MAX;

/// A transaction's chain, and its position there.
pub(crate) type Position = (u32, u32);

/// The number of chains in a block.
const BLOCK: usize = 64;

type Block = Rc<[u32; BLOCK]>;

/// By chain: how many of its first transactions are included. Missing blocks are 0.
///
/// Clocks agree on the chains that ended long ago. They share those blocks, so a merge passes over them at once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clock(Vec<Option<Block>>);

impl Clock {
    fn block(&self, number: usize) -> Option<&Block> {
        self.0.get(number)?.as_ref()
    }

    pub(crate) fn count(&self, chain: u32) -> u32 {
        let chain = chain as usize;
        self.block(chain / BLOCK)
            .map_or(0, |block| block[chain % BLOCK])
    }

    /// The chains of which it includes more than another clock, in ascending order.
    pub(crate) fn chains_ahead_of<'a>(
        &'a self,
        other: &'a Clock,
    ) -> impl Iterator<Item = u32> + 'a {
        let is_shared = |number: usize| {
            self.block(number).map(Rc::as_ptr) == other.block(number).map(Rc::as_ptr)
        };
        let blocks = (0..self.0.len()).filter(move |&number| !is_shared(number));
        let chains =
            blocks.flat_map(|number| (number * BLOCK) as u32..((number + 1) * BLOCK) as u32);
        chains.filter(|&chain| self.count(chain) > other.count(chain))
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), None);
        }
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            match (own, other) {
                (Some(own), Some(other)) if !Rc::ptr_eq(own, other) => merge_block(own, other),
                (own @ None, Some(_)) => own.clone_from(other),
                _ => {}
            }
        }
    }

    pub(super) fn set(&mut self, chain: u32, count: u32) {
        let chain = chain as usize;
        if self.0.len() <= chain / BLOCK {
            self.0.resize(chain / BLOCK + 1, None);
        }
        let block = self.0[chain / BLOCK].get_or_insert_with(|| Rc::new([0; BLOCK]));
        Rc::make_mut(block)[chain % BLOCK] = count;
    }

    /// Its bytes of memory, with its part of the blocks that it shares.
    pub(crate) fn memory(&self) -> usize {
        let share = |block: &Block| size_of::<[u32; BLOCK]>().div_ceil(Rc::strong_count(block));
        let blocks: usize = self.0.iter().flatten().map(share).sum();
        size_of::<Clock>() + self.0.capacity() * size_of::<Option<Block>>() + blocks
    }
}

/// Keeps one of the two blocks if that has all the greater counts, so that it stays shared.
fn merge_block(own: &mut Block, other: &Block) {
    let merged: [u32; BLOCK] = std::array::from_fn(|at| own[at].max(other[at]));
    let is_own = merged == **own;
    let is_other = merged == **other;

    // Of two equal blocks, every clock must choose the same.
    if is_other && (!is_own || Rc::as_ptr(other) < Rc::as_ptr(own)) {
        own.clone_from(other);
    } else if !is_own {
        *Rc::make_mut(own) = merged;
    }
}

/// Computes the clocks while it visits the transactions in topological order.
pub(crate) struct Clocks<'a> {
    history: VersionedHistory<'a>,
    /// By transaction: the previous one of its process.
    previous: Vec<u32>,
    /// By transaction: how many direct successors have not merged its clock yet.
    pending: Vec<u32>,
    /// True if other processes may depend on the transaction: it was read, or a later one of its
    /// process was.
    is_shared: Vec<bool>,
    /// True if a later transaction of the process is shared.
    has_shared_successor: Vec<bool>,
    chain: Vec<u32>,
    /// By transaction: the position of its clock in `slots`.
    slot: Vec<u32>,
    slots: Vec<Clock>,
    free_slots: Vec<u32>,
    /// Clocks whose memory can be used again.
    unused: Vec<Clock>,
    /// By chain.
    lengths: Vec<u32>,
    /// Chains whose process has ended.
    ended: Vec<u32>,
}

impl<'a> Clocks<'a> {
    /// Bytes of memory for this many transactions, without the clocks.
    pub(crate) fn bytes(txns: usize) -> usize {
        txns * (4 * size_of::<u32>() + 2 * size_of::<bool>())
    }

    pub(crate) fn new(
        history: VersionedHistory<'a>,
        budget: &BudgetTracker,
    ) -> Result<Self, Exhausted> {
        let txns = history.table.len();
        let mut clocks = Self {
            history,
            previous: vec![NONE; txns],
            pending: vec![0; txns],
            is_shared: vec![false; txns],
            has_shared_successor: vec![false; txns],
            chain: vec![NONE; txns],
            slot: vec![NONE; txns],
            slots: Vec::new(),
            free_slots: Vec::new(),
            unused: Vec::new(),
            lengths: Vec::new(),
            ended: Vec::new(),
        };
        let mut last: HashMap<u32, u32> = HashMap::new();
        for txn in history.writers.effective_txns() {
            budget.check_round(txn)?;
            for writer in writers_read_by(history, txn) {
                clocks.pending[writer as usize] += 1;
                clocks.is_shared[writer as usize] = true;
            }
            if let Some(previous) = last.insert(history.table.process(txn), txn) {
                clocks.previous[txn as usize] = previous;
                clocks.pending[previous as usize] += 1;
            }
        }
        for txn in (0..txns).rev() {
            let previous = clocks.previous[txn];
            if clocks.is_shared[txn] && previous != NONE {
                clocks.is_shared[previous as usize] = true;
                clocks.has_shared_successor[previous as usize] = true;
            }
        }
        Ok(clocks)
    }

    /// The transactions that took effect in topological order.
    pub(crate) fn order(
        &self,
        graph: &Graph,
        budget: &BudgetTracker,
    ) -> Result<Vec<u32>, Exhausted> {
        let kinds = EdgeKinds::WR.with(EdgeKinds::PROCESS);
        let mut order = Components::new(graph, kinds, budget)?.reverse_order;
        order.retain(|&node| node < graph.txns && self.history.writers.took_effect(node));
        order.reverse();
        Ok(order)
    }

    /// The clock of the next transaction, without itself.
    pub(crate) fn enter(&mut self, txn: u32) -> Clock {
        let mut clock = self.unused.pop().unwrap_or_default();
        clock.0.clear();
        for predecessor in self.predecessors(txn) {
            if let Some(other) = self.clock(predecessor) {
                clock.merge(other);
            }
        }
        clock
    }

    /// Stores the clock that [`Clocks::enter`] returned. Returns the position of the transaction if
    /// other processes may depend on it.
    pub(crate) fn leave(&mut self, txn: u32, mut clock: Clock) -> Option<Position> {
        let is_shared = self.is_shared[txn as usize];
        let position = is_shared.then(|| self.append_to_chain(txn, &mut clock));
        for predecessor in self.predecessors(txn) {
            self.pending[predecessor as usize] -= 1;
            let slot = self.slot[predecessor as usize];
            if self.pending[predecessor as usize] == 0 && slot != NONE {
                self.slot[predecessor as usize] = NONE;
                self.free_slots.push(slot);
                let clock = std::mem::take(&mut self.slots[slot as usize]);
                self.unused.push(clock);
            }
        }
        if self.pending[txn as usize] == 0 {
            self.unused.push(clock);
        } else {
            let slot = self.free_slots.pop().unwrap_or_else(|| {
                self.slots.push(Clock::default());
                self.slots.len() as u32 - 1
            });
            self.slots[slot as usize] = clock;
            self.slot[txn as usize] = slot;
        }
        position
    }

    /// Bytes of memory held by the clocks.
    pub(crate) fn memory(&self) -> usize {
        let clocks = self.slots.iter().chain(&self.unused);
        clocks.map(Clock::memory).sum()
    }

    /// The clock of a visited transaction, with itself, until its last direct successor is left.
    pub(crate) fn clock(&self, txn: u32) -> Option<&Clock> {
        self.slots.get(self.slot[txn as usize] as usize)
    }

    /// The transactions that one directly depends on.
    fn predecessors(&self, txn: u32) -> impl Iterator<Item = u32> + use<'a> {
        let previous = Some(self.previous[txn as usize]).filter(|&previous| previous != NONE);
        let writers = writers_read_by(self.history, txn);
        previous.into_iter().chain(writers)
    }

    fn append_to_chain(&mut self, txn: u32, clock: &mut Clock) -> Position {
        let previous = self.previous[txn as usize];
        let own = self.chain.get(previous as usize).copied();
        let chain = own.filter(|&chain| chain != NONE).unwrap_or_else(|| {
            let includes_all = |chain: &u32| clock.count(*chain) == self.lengths[*chain as usize];
            if let Some(at) = self.ended.iter().position(includes_all) {
                self.ended.swap_remove(at)
            } else {
                self.lengths.push(0);
                self.lengths.len() as u32 - 1
            }
        });
        let position = self.lengths[chain as usize];
        self.lengths[chain as usize] += 1;
        self.chain[txn as usize] = chain;
        if !self.has_shared_successor[txn as usize] {
            self.ended.push(chain);
        }
        clock.set(chain, position + 1);
        (chain, position)
    }
}

/// The other transactions whose writes a transaction read.
fn writers_read_by(history: VersionedHistory<'_>, txn: u32) -> impl Iterator<Item = u32> + use<'_> {
    let VersionedHistory { table, writers, .. } = history;
    table
        .reads(txn)
        .filter_map(move |op| writers.effective_writer(table.version_read(op)))
        .filter(move |&writer| writer != txn)
}
