//! The writer of each version, and the transactions that took effect.

use std::borrow::Cow;

use super::{Data, Status, Table};
use crate::budget::{BudgetTracker, Exhausted};

/// Marks a version that was never written.
pub(crate) const NO_WRITER: u32 = u32::MAX;

#[derive(Clone, Debug)]
pub(crate) struct Writers {
    /// By version.
    writer: Vec<u32>,
    is_intermediate: Vec<bool>,
    /// By transaction.
    took_effect: Vec<bool>,
    /// A version that was written more than once, so that the writer of a read is ambiguous.
    pub(crate) ambiguous: Option<u32>,
}

impl Writers {
    pub(crate) fn new(table: &Table, budget: &BudgetTracker) -> Result<Self, Exhausted> {
        let mut writers = Self {
            writer: vec![NO_WRITER; table.version_count()],
            is_intermediate: vec![false; table.version_count()],
            took_effect: vec![false; table.len()],
            ambiguous: None,
        };
        for txn in table.txns() {
            budget.check_round(txn)?;
            writers.took_effect[txn as usize] = table.status(txn) == Status::Committed;
            writers.add_writes(table, txn);
        }
        writers.find_observed(table, budget)?;
        Ok(writers)
    }

    /// Bytes of memory for a table.
    pub(crate) fn bytes(table: &Table) -> usize {
        5 * table.version_count() + table.len()
    }

    fn add_writes(&mut self, table: &Table, txn: u32) {
        let ops = table.ops(txn);
        for (at, op) in ops.iter().enumerate() {
            let Some(version) = op.written() else {
                continue;
            };
            let writer = &mut self.writer[version as usize];
            if *writer != NO_WRITER {
                self.ambiguous.get_or_insert(version);
            }
            *writer = txn;
            let mut later = op.on_same_key(&ops[at + 1..]);
            self.is_intermediate[version as usize] = later.any(|op| op.written().is_some());
        }
    }

    /// A transaction of unknown outcome took effect if one of its writes was read.
    fn find_observed(&mut self, table: &Table, budget: &BudgetTracker) -> Result<(), Exhausted> {
        if table.data() == Data::Lists {
            for txn in table.txns() {
                budget.check_round(txn)?;
                if table.status(txn) == Status::Unknown {
                    let mut written = table.written(txn);
                    let was_read = written.any(|version| table.lists().contains(version));
                    self.took_effect[txn as usize] = was_read;
                }
            }
            for &version in table.lists().incompatible().iter().flatten() {
                self.mark_observed(table, version);
            }
            return Ok(());
        }
        if table.txns().all(|txn| table.status(txn) != Status::Unknown) {
            return Ok(());
        }
        for txn in table.txns() {
            budget.check_round(txn)?;
            for op in table.reads(txn) {
                self.mark_observed(table, table.version_read(op));
            }
        }
        Ok(())
    }

    /// Assumes that each transaction of unknown outcome took effect if an ambiguous read may have
    /// observed it. That excludes no order: it has no reads and no end, so it can come last.
    pub(crate) fn with_possible_sources(&self, table: &Table) -> Cow<'_, Self> {
        let (mut writers, values) = (Cow::Borrowed(self), table.left_out_values());
        for txn in table
            .txns()
            .filter(|&it| table.status(it) == Status::Unknown)
        {
            if table.written(txn).any(|it| values.find(it).is_some()) {
                writers.to_mut().took_effect[txn as usize] = true;
            }
        }
        writers
    }

    fn mark_observed(&mut self, table: &Table, version: u32) {
        let writer = self.writer[version as usize];
        if writer != NO_WRITER && table.status(writer) == Status::Unknown {
            self.took_effect[writer as usize] = true;
        }
    }

    /// The transaction that wrote a version, even if it aborted.
    pub(crate) fn writer(&self, version: u32) -> Option<u32> {
        Some(self.writer[version as usize]).filter(|&writer| writer != NO_WRITER)
    }

    /// The transaction that wrote a version, if it took effect.
    pub(crate) fn effective_writer(&self, version: u32) -> Option<u32> {
        self.writer(version)
            .filter(|&writer| self.took_effect(writer))
    }

    /// True if a transaction committed, or was observed although its outcome is unknown.
    pub(crate) fn took_effect(&self, txn: u32) -> bool {
        self.took_effect[txn as usize]
    }

    /// The transactions that took effect, in order of invocation.
    pub(crate) fn effective_txns(&self) -> impl Iterator<Item = u32> {
        let txns = (0..).zip(&self.took_effect);
        txns.filter(|(_, took_effect)| **took_effect)
            .map(|(txn, _)| txn)
    }

    /// True if the writer of a version wrote the same key again later.
    pub(crate) fn is_intermediate(&self, version: u32) -> bool {
        self.is_intermediate[version as usize]
    }
}
