//! The fast path for lists: sorts the transactions without building a graph.
//!
//! A read of a list shows which appends precede it and which do not. So the table alone determines
//! what must precede a transaction: the writers of what it read, the version before each of its
//! appends and the readers of that version, the previous transaction of its process, and all
//! transactions that ended before it began.
//!
//! A depth-first search visits the transactions in the order in which they ended, and puts each
//! after its predecessors. If there are no cycles, a replay of the order proves that the history is
//! strictly serializable. Otherwise each cycle lies within a strongly connected component (Tarjan
//! 1972), and the graph of dependencies is built of these alone.
//!
//! Helper nodes keep the search linear: a *time* node represents all transactions that ended by a
//! row of the history, a *key* node all that read or wrote the longest read of a key.

use std::ops::Range;

use hashbrown::HashMap;

use super::certificate::{Event, Replay, serial};
use crate::budget::{BudgetTracker, Exhausted};
use crate::model::options::Level;
use crate::parallel::in_parallel;
use crate::transactions::graph::components::{Components, DepthFirstSearch, Edges};
use crate::transactions::rows::{Pairs, Rows};
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{NEVER, Table};
use crate::transactions::version_order::ListOrder;

/// The result of sorting the transactions.
pub(crate) enum Sorted {
    /// An order that was replayed: the history is strictly serializable.
    Serial(Vec<Event>),
    /// The components in which each transaction must precede all others.
    Cyclic(Components),
}

/// Sorts all transactions that took effect. While a part of the order is computed, the part before
/// is replayed.
pub(crate) fn sort(
    table: &Table,
    writers: &Writers,
    order: &ListOrder,
    readers: &Rows,
    budget: &BudgetTracker,
) -> Result<Sorted, Exhausted> {
    const ROWS_PER_PART: usize = 1 << 15;
    let (completions, sessions) = rayon::join(
        || completions(table, writers),
        || sessions(table, writers, budget),
    );
    let nodes = table.len() + completions.len() + table.key_count();
    let mut search = DepthFirstSearch::new(nodes);
    let mut predecessors = Predecessors {
        table,
        writers,
        order,
        readers,
        completions: &completions,
        sessions: sessions?,
        row: 0,
    };
    let mut replay = Replay::new(table, writers, Level::StrictSerializable);
    let mut is_legal = true;
    let (mut order, mut cyclic) = (Vec::with_capacity(table.len()), Vec::new());
    let never_completed = writers.effective_txns();
    let never_completed = never_completed.filter(|&txn| table.completed(txn) == NEVER);
    let never_completed: Vec<u32> = never_completed.collect();
    let mut previous: Vec<u32> = Vec::new();
    let parts = completions.chunks(ROWS_PER_PART);
    for part in parts.chain([&never_completed[..], &[]]) {
        let (next, replayed) = rayon::join(
            || sort_part(part, &mut search, &mut predecessors, &mut cyclic, budget),
            || Ok(is_legal && replay.run(serial(&previous), budget)?),
        );
        order.append(&mut previous);
        previous = next?;
        is_legal = replayed? && cyclic.is_empty();
    }
    Ok(if is_legal && replay.is_complete() {
        Sorted::Serial(serial(&order).collect())
    } else {
        Sorted::Cyclic(Components::from_order(table.len(), order, cyclic))
    })
}

/// Sorts the transactions that completed in the next rows, and all that must precede them. Adds the
/// components with more than one transaction to `cyclic`.
fn sort_part(
    txns: &[u32],
    search: &mut DepthFirstSearch<Cursor>,
    predecessors: &mut Predecessors,
    cyclic: &mut Vec<Vec<u32>>,
    budget: &BudgetTracker,
) -> Result<Vec<u32>, Exhausted> {
    budget.check()?;
    let mut sorted = Vec::with_capacity(txns.len());
    for &txn in txns {
        if txn != NEVER {
            search.visit(txn, predecessors, budget, |component| {
                let start = sorted.len();
                let is_txn = |node: &&u32| (**node as usize) < predecessors.table.len();
                sorted.extend(component.iter().filter(is_txn));
                if sorted.len() - start > 1 {
                    cyclic.push(sorted[start..].to_vec());
                }
            })?;
        }
        predecessors.row = predecessors.row.saturating_add(1);
    }
    Ok(sorted)
}

/// By row of the history: the transaction that completed there, or [`NEVER`].
fn completions(table: &Table, writers: &Writers) -> Vec<u32> {
    let mut completions: Vec<u32> = Vec::with_capacity(2 * table.len());
    for txn in writers.effective_txns() {
        let completed = table.completed(txn) as usize;
        if completed == NEVER as usize {
            continue;
        }
        if completions.len() <= completed {
            completions.resize(completed + 1, NEVER);
        }
        completions[completed] = txn;
    }
    completions
}

/// The previous transaction of the same process, where real time does not imply the order because
/// it is not known to have ended.
fn sessions(
    table: &Table,
    writers: &Writers,
    budget: &BudgetTracker,
) -> Result<HashMap<u32, u32>, Exhausted> {
    let (mut unfinished, mut previous) = (HashMap::new(), HashMap::new());
    for txn in writers.effective_txns() {
        budget.check_round(txn)?;
        let process = table.process(txn);
        if let Some(earlier) = unfinished.remove(&process) {
            previous.insert(txn, earlier);
        }
        if table.completed(txn) == NEVER {
            unfinished.insert(process, txn);
        }
    }
    Ok(previous)
}

/// An estimate of the bytes that [`readers`] and [`sort`] need.
pub(crate) fn bytes(table: &Table) -> usize {
    let reads = table.op_count().saturating_sub(table.value_count());
    let readers = reads * size_of::<(u32, u32)>() + Rows::bytes(table.version_count(), reads);
    readers + table.len() * (7 * size_of::<u32>() + 2 * size_of::<Event>())
}

/// By version: the transactions that read it as the last element of a list, without its writer.
pub(crate) fn readers(table: &Table, budget: &BudgetTracker) -> Result<Rows, Exhausted> {
    let parts = in_parallel(table.len(), 1 << 14, budget, &|txns| reads(table, txns))?;
    Ok(Rows::from_parts(table.version_count(), &parts))
}

/// The versions that these transactions read, each with the reader.
fn reads(table: &Table, txns: Range<u32>) -> Pairs {
    let mut pairs = Vec::with_capacity(2 * txns.len());
    for txn in txns {
        for op in table.reads(txn) {
            let version = table.version_read(op);
            let is_own = || table.written(txn).any(|written| written == version);
            if table.is_compatible(op) && !is_own() {
                pairs.push((version, txn));
            }
        }
    }
    pairs
}

/// The predecessors of each transaction, as the edges of a graph. Nodes are numbered: transactions,
/// then time nodes by row, then key nodes.
struct Predecessors<'a> {
    table: &'a Table,
    writers: &'a Writers,
    order: &'a ListOrder<'a>,
    readers: &'a Rows,
    completions: &'a [u32],
    sessions: HashMap<u32, u32>,
    /// All transactions that completed before this row are sorted.
    row: u32,
}

/// A position among the predecessors of a node.
#[derive(Default)]
struct Cursor {
    /// Which source of predecessors is being examined.
    source: u32,
    /// How many predecessors of this source were examined.
    examined: u32,
}

/// The sources before a transaction's micro-operations: real time and the process.
const SOURCES_BEFORE_OPS: u32 = 2;

impl Edges for Predecessors<'_> {
    type Cursor = Cursor;

    fn next(&self, node: u32, cursor: &mut Cursor, is_done: impl Fn(u32) -> bool) -> Option<u32> {
        let txns = self.table.len() as u32;
        let Some(row) = node.checked_sub(txns) else {
            return self.before_txn(node, cursor, &is_done);
        };
        if let Some(key) = row.checked_sub(self.completions.len() as u32) {
            let end = self.table.lists().longest(key).len();
            return self.before_version(key, end, node, &mut cursor.examined, &is_done);
        }
        // A time node: the transaction that completed in its row, then the time node before.
        cursor.source += 1;
        let completed = self.completions[row as usize];
        if cursor.source == 1 && completed != NEVER {
            return Some(completed);
        }
        cursor.source = 2;
        let is_first = std::mem::replace(&mut cursor.examined, 1) == 0;
        (is_first && row > self.row).then(|| node - 1)
    }
}

impl Predecessors<'_> {
    fn before_txn(
        &self,
        txn: u32,
        cursor: &mut Cursor,
        is_done: &impl Fn(u32) -> bool,
    ) -> Option<u32> {
        let table = self.table;
        if cursor.source == 0 {
            cursor.source = 1;
            let began = table.invoked(txn).min(self.completions.len() as u32);
            if began > self.row {
                return Some(table.len() as u32 + began - 1);
            }
        }
        if cursor.source == 1 {
            cursor.source = SOURCES_BEFORE_OPS;
            if !self.sessions.is_empty()
                && let Some(&previous) = self.sessions.get(&txn)
            {
                return Some(previous);
            }
        }
        while let Some(op) = table
            .ops(txn)
            .get((cursor.source - SOURCES_BEFORE_OPS) as usize)
        {
            let previous = match op.written() {
                None => {
                    cursor.source += 1;
                    self.writers.effective_writer(table.version_read(*op))
                }
                Some(version) if table.lists().contains(version) => {
                    let position = table.lists().position(version) as usize;
                    let previous =
                        self.before_version(op.key, position, txn, &mut cursor.examined, is_done);
                    if previous.is_none() {
                        (cursor.source, cursor.examined) = (cursor.source + 1, 0);
                    }
                    previous
                }
                Some(version) => {
                    cursor.source += 1;
                    let key_node = (table.len() + self.completions.len()) as u32 + op.key;
                    self.order.is_unread(version).then_some(key_node)
                }
            };
            if previous.is_some_and(|it| it != txn && !is_done(it)) {
                return previous;
            }
        }
        None
    }

    /// The next unsorted transaction that must precede the version at a position of a key's list:
    /// the readers of the version before it, and its writer. If that version did not take effect,
    /// the readers of earlier ones follow. `examined` counts the transactions examined so far.
    fn before_version(
        &self,
        key: u32,
        position: usize,
        node: u32,
        examined: &mut u32,
        is_done: &impl Fn(u32) -> bool,
    ) -> Option<u32> {
        let longest = self.table.lists().longest(key);
        let is_unsorted = |txn: u32| txn != node && !is_done(txn);
        let mut passed = 0;
        for at in (0..=position).rev() {
            let version = match at.checked_sub(1) {
                Some(at) => longest[at],
                None => self.table.initial(key),
            };
            let readers = self.readers.row(version);
            for &reader in readers.iter().skip((*examined - passed) as usize) {
                *examined += 1;
                if is_unsorted(reader) {
                    return Some(reader);
                }
            }
            passed += readers.len() as u32;
            if let Some(writer) = self.writers.effective_writer(version) {
                let is_first = std::mem::replace(examined, passed + 1) == passed;
                return (is_first && is_unsorted(writer)).then_some(writer);
            }
        }
        None
    }
}
