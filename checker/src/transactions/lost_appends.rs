//! Lists: acknowledged appends that later reads miss.
//!
//! They are not reported as anomalies, but they cause real-time cycles and incompatible reads.

use std::time::Duration;

use super::table::lists::NO_POSITION;
use super::table::{Status, Table};
use crate::budget::{BudgetTracker, Exhausted};
use crate::history::History;

/// An append that is missing for a shorter time may just not have reached a replica yet.
pub(crate) const LAG_MAX: Duration = Duration::from_secs(2);

/// The lost appends of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LostAppends {
    pub(crate) count: usize,
    /// The one that was acknowledged first.
    pub(crate) version: u32,
    pub(crate) txn: u32,
}

/// The committed reads of a key, in order of invocation.
#[derive(Clone, Default)]
struct Reads<'a> {
    /// The row at which each began, and its list.
    lists: Vec<(u32, &'a [u32])>,
    /// From each read on, the length of the longest list that agrees with the key's longest read.
    longest: Vec<usize>,
    /// The positions of reads that do not agree with it.
    others: Vec<usize>,
}

impl<'a> Reads<'a> {
    fn add(&mut self, began: u32, list: &'a [u32], agrees: bool) {
        if !agrees {
            self.others.push(self.lists.len());
        }
        self.longest.push(if agrees { list.len() } else { 0 });
        self.lists.push((began, list));
    }

    fn finish(&mut self) {
        let mut longest = 0;
        for length in self.longest.iter_mut().rev() {
            longest = longest.max(*length);
            *length = longest;
        }
    }

    /// True if some reads began after this row, and none of them has the version.
    fn all_miss(&self, table: &Table, version: u32, row: u32) -> bool {
        let later = self.lists.partition_point(|(began, _)| *began < row);
        let Some(&longest) = self.longest.get(later) else {
            return false;
        };
        let position = table.lists().position(version);
        let has_version = |at: &usize| *at >= later && self.lists[*at].1.contains(&version);
        let is_read = position != NO_POSITION && (position as usize) < longest;
        !is_read && !self.others.iter().any(has_version)
    }
}

/// Finds the committed appends that all later reads miss.
pub(crate) fn find(
    table: &Table,
    budget: &BudgetTracker,
) -> Result<Option<LostAppends>, Exhausted> {
    find_from(table, budget, &|completed, _| Some(completed))
}

/// Finds the committed appends that the last read of their key misses, long after their commit.
pub(crate) fn find_at_end(
    history: &History,
    table: &Table,
    budget: &BudgetTracker,
) -> Result<Option<LostAppends>, Exhausted> {
    let time = |row: u32| history.row(row as usize).time;
    find_from(table, budget, &|completed, last_read| {
        let lag = Duration::from_nanos(time(last_read).saturating_sub(time(completed)));
        (lag > LAG_MAX).then_some(last_read)
    })
}

/// `first_row` takes the rows of a commit and of its key's last read, and returns the row from which
/// reads count.
fn find_from(
    table: &Table,
    budget: &BudgetTracker,
    first_row: &dyn Fn(u32, u32) -> Option<u32>,
) -> Result<Option<LostAppends>, Exhausted> {
    const READ_BYTES: usize = size_of::<(u32, &[u32])>() + size_of::<usize>();
    let _reads = budget.hold(2 * table.op_count() * READ_BYTES)?;
    let committed = || {
        table
            .txns()
            .filter(|&txn| table.status(txn) == Status::Committed)
    };
    let mut reads = vec![Reads::default(); table.key_count()];
    for txn in committed() {
        budget.check_round(txn)?;
        for op in table.reads(txn) {
            let (list, agrees) = (table.list(op), table.is_compatible(op));
            reads[op.key as usize].add(table.invoked(txn), list, agrees);
        }
    }
    reads.iter_mut().for_each(Reads::finish);
    let mut lost: Option<LostAppends> = None;
    for txn in committed() {
        budget.check_round(txn)?;
        let completed = table.completed(txn);
        for version in table.written(txn) {
            let reads = &reads[table.key_of(version) as usize];
            let row = reads
                .lists
                .last()
                .and_then(|last| first_row(completed, last.0));
            if !row.is_some_and(|row| reads.all_miss(table, version, row)) {
                continue;
            }
            let first = lost.filter(|first| table.completed(first.txn) <= completed);
            let first = first.unwrap_or(LostAppends {
                count: 0,
                version,
                txn,
            });
            let count = lost.map_or(0, |lost| lost.count) + 1;
            lost = Some(LostAppends { count, ..first });
        }
    }
    Ok(lost)
}
