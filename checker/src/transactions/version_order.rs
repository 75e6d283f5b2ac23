//! The order of each key's versions, as far as it is known.

use hashbrown::HashSet;

use super::rows::Rows;
use super::table::Table;
use super::table::writers::Writers;
use crate::budget::{BudgetTracker, Exhausted};

/// A history in Adya's sense: transactions, and an order of the versions of each key.
#[derive(Clone, Copy)]
pub(crate) struct VersionedHistory<'a> {
    pub(crate) table: &'a Table,
    pub(crate) writers: &'a Writers,
    pub(crate) order: &'a VersionOrder<'a>,
}

/// The order of the versions that took effect.
pub(crate) enum VersionOrder<'a> {
    Lists(ListOrder<'a>),
    /// For each version of a register, later versions.
    Registers(Rows),
}

impl VersionOrder<'_> {
    /// The version that follows a version. If that is not known, all candidates by number.
    pub(crate) fn next(&self, version: u32) -> &[u32] {
        match self {
            Self::Lists(order) => order.next(version),
            Self::Registers(later) => later.row(version),
        }
    }

    /// True if some version has several candidates for the next one.
    pub(crate) fn branches(&self) -> bool {
        match self {
            Self::Lists(order) => order.unread.branches(),
            Self::Registers(later) => later.branches(),
        }
    }

    /// Bytes of memory held.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Lists(order) => order.unread.memory(),
            Self::Registers(later) => later.memory(),
        }
    }
}

/// The version order of lists.
///
/// A read of a list returns all earlier versions of its key, so the longest read of a key *is* the
/// order of its versions. A committed append that no read returned follows all that were read, or
/// those reads would contain it. The order among such appends is unknown, and nothing depends on
/// it.
pub(crate) struct ListOrder<'a> {
    table: &'a Table,
    writers: &'a Writers,
    /// Versions that only incompatible reads returned. Nothing is known about their order.
    incompatible: HashSet<u32>,
    /// By key: committed versions that no read returned.
    unread: Rows,
}

impl<'a> ListOrder<'a> {
    pub(crate) fn new(
        table: &'a Table,
        writers: &'a Writers,
        budget: &BudgetTracker,
    ) -> Result<Self, Exhausted> {
        let incompatible = table.lists().incompatible().iter().flatten().copied();
        let mut order = Self {
            table,
            writers,
            incompatible: incompatible.collect(),
            unread: Rows::default(),
        };
        let mut unread: Vec<(u32, u32)> = Vec::new();
        for version in 0..table.value_count() as u32 {
            budget.check_round(version)?;
            if order.is_unread(version) && writers.effective_writer(version).is_some() {
                unread.push((table.key_of(version), version));
            }
        }
        let pairs = unread.capacity() * size_of::<(u32, u32)>();
        budget.check_memory(pairs + Rows::bytes(table.key_count(), unread.len()))?;
        order.unread = Rows::new(table.key_count(), &unread);
        Ok(order)
    }

    /// True if no read returned a version.
    pub(crate) fn is_unread(&self, version: u32) -> bool {
        !self.table.lists().contains(version) && !self.incompatible.contains(&version)
    }

    fn next(&self, version: u32) -> &[u32] {
        let (lists, key) = (self.table.lists(), self.table.key_of(version));
        let start = if self.table.is_initial(version) {
            0
        } else if lists.contains(version) {
            lists.position(version) as usize + 1
        } else {
            return &[];
        };
        let later = &lists.longest(key)[start..];
        let took_effect = |version: &u32| self.writers.effective_writer(*version).is_some();
        match later.iter().position(took_effect) {
            Some(at) => &later[at..=at],
            None => self.unread.row(key),
        }
    }
}

impl<'a> VersionedHistory<'a> {
    pub(crate) fn new(table: &'a Table, writers: &'a Writers, order: &'a VersionOrder<'a>) -> Self {
        Self {
            table,
            writers,
            order,
        }
    }
}
