//! Acknowledged writes that later reads miss.
//!
//! They are not reported as anomalies, but they cause real-time cycles and incompatible reads.

use std::time::Duration;

use hashbrown::HashSet;

use crate::budget::{BudgetTracker, Exhausted};
use crate::history::History;
use crate::sort::Sort;
use crate::transactions::anomaly::{Dependency, Evidence, Step};
use crate::transactions::table::lists::NO_POSITION;
use crate::transactions::table::{Data, MicroOp, NEVER, Status, Table};

/// A write that is missing for a shorter time may just not have reached a replica yet.
pub(crate) const LAG_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub(crate) struct LostWrite {
    pub(crate) version: u32,
    pub(crate) txn: u32,
    /// For an append that vanished after it was read: the last transaction that read it.
    pub(crate) last_reader: Option<u32>,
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

/// Finds the committed appends that all later reads miss, and those that were read and then
/// vanished. The result is in order of acknowledgement.
pub(crate) fn find_appends(
    history: &History,
    table: &Table,
    budget: &BudgetTracker,
) -> Result<Vec<LostWrite>, Exhausted> {
    let mut lost = find_in_lists(table, budget, &|completed, _| Some(completed))?;
    let known: HashSet<u32> = lost.iter().map(|it| it.version).collect();
    let vanished = find_vanished(history, table, budget)?.into_iter();
    lost.extend(vanished.filter(|it| !known.contains(&it.version)));
    // A read that was left out may have returned them.
    if let Some(ambiguous) = table.ambiguous() {
        lost.retain(|it| !ambiguous.keys.contains(&table.key_of(it.version)));
    }
    lost.order_by_number(|it| table.completed(it.txn));
    Ok(lost)
}

/// Finds the committed appends that were read, and that the last read of their key misses although
/// it began after all those reads. A list that is merely shorter may come from a replica that lags,
/// so it must differ from theirs, or be late by more than [`LAG_MAX`].
fn find_vanished(
    history: &History,
    table: &Table,
    budget: &BudgetTracker,
) -> Result<Vec<LostWrite>, Exhausted> {
    type Read = Option<(u32, MicroOp)>;
    let _reads = budget.hold(table.version_count() * size_of::<Read>())?;
    // By version, the read of it that ended last. By key, the read that began last.
    let mut last_seen: Vec<Read> = vec![None; table.value_count()];
    let mut last_reads: Vec<Read> = vec![None; table.key_count()];
    for txn in committed(table) {
        budget.check_round(txn)?;
        for op in table.reads(txn) {
            last_reads[op.key as usize] = Some((txn, op));
            for &version in table.list(op) {
                let seen = &mut last_seen[version as usize];
                if seen.is_none_or(|(other, _)| table.completed(other) < table.completed(txn)) {
                    *seen = Some((txn, op));
                }
            }
        }
    }
    let time = |row: u32| history.row(row as usize).time;
    let mut lost = collect_lost(table, budget, &|txn, version| {
        let last = last_reads[table.key_of(version) as usize];
        let Some(((reader, seen), (last_reader, last))) = last_seen[version as usize].zip(last)
        else {
            return false;
        };
        let since = table.completed(reader).max(table.completed(txn));
        let began = table.invoked(last_reader);
        let lag = Duration::from_nanos(time(began).saturating_sub(time(since)));
        let differs = || {
            table
                .lasting(table.list(seen))
                .zip(table.lasting(table.list(last)))
                .any(|(a, b)| a != b)
        };
        since < began && (lag > LAG_MAX || differs())
    })?;
    for it in &mut lost {
        it.last_reader = last_seen[it.version as usize].map(|(reader, _)| reader);
    }
    Ok(lost)
}

/// The transactions that show a loss: the writer, the last one that read the append if any, and the
/// last one that read its key.
pub(crate) fn witnesses(table: &Table, lost: LostWrite) -> Vec<u32> {
    let key = table.key_of(lost.version);
    let final_reader = table
        .txns()
        .rfind(|&txn| table.reads(txn).any(|op| op.key == key));
    let mut txns = vec![lost.txn];
    txns.extend(lost.last_reader.into_iter().chain(final_reader));
    txns.dedup();
    txns
}

/// Finds the committed writes that the last read of their key misses, long after their commit.
pub(crate) fn find_at_end(
    history: &History,
    table: &Table,
    budget: &BudgetTracker,
) -> Result<Vec<LostWrite>, Exhausted> {
    let time = |row: u32| history.row(row as usize).time;
    let is_old = |completed: u32, last_read: u32| {
        // A write that timed out was never acknowledged, even if it is known to have committed.
        completed != NEVER
            && Duration::from_nanos(time(last_read).saturating_sub(time(completed))) > LAG_MAX
    };
    match table.data() {
        Data::Lists => find_in_lists(table, budget, &|completed, last_read| {
            is_old(completed, last_read).then_some(last_read)
        }),
        Data::Registers => find_in_registers(table, budget, &is_old),
    }
}

/// A register hides overwritten values, so a write is missing only if the last read returns a
/// version that existed before it. No strictly serializable history has such a read.
fn find_in_registers(
    table: &Table,
    budget: &BudgetTracker,
    is_old: &dyn Fn(u32, u32) -> bool,
) -> Result<Vec<LostWrite>, Exhausted> {
    let _rows = budget.hold((table.version_count() + 3 * table.key_count()) * size_of::<u32>())?;
    // By version, the row of the first commit that wrote or read it.
    let mut first_seen = vec![NEVER; table.version_count()];
    // By key, the row at which its last read began, and the version that it returned.
    let mut last_reads: Vec<Option<(u32, u32)>> = vec![None; table.key_count()];
    for txn in committed(table) {
        budget.check_round(txn)?;
        for &op in table.ops(txn) {
            let version = table.version(op);
            first_seen[version as usize] = table.completed(txn).min(first_seen[version as usize]);
            if op.written().is_none() {
                last_reads[op.key as usize] = Some((table.invoked(txn), version));
            }
        }
    }
    collect_lost(table, budget, &|txn, version| {
        let Some((began, last)) = last_reads[table.key_of(version) as usize] else {
            return false;
        };
        let ops = table.ops(txn).iter();
        let mut before = ops.take_while(|op| op.written() != Some(version));
        is_old(table.completed(txn), began)
            && (table.is_initial(last)
                || first_seen[last as usize] < table.invoked(txn)
                || before.any(|op| op.written().is_none() && table.version_read(*op) == last))
    })
}

/// `first_row` takes the rows of a commit and of its key's last read, and returns the row from which
/// reads count.
fn find_in_lists(
    table: &Table,
    budget: &BudgetTracker,
    first_row: &dyn Fn(u32, u32) -> Option<u32>,
) -> Result<Vec<LostWrite>, Exhausted> {
    const READ_BYTES: usize = size_of::<(u32, &[u32])>() + size_of::<usize>();
    let _reads = budget.hold(2 * table.op_count() * READ_BYTES)?;
    let mut reads = vec![Reads::default(); table.key_count()];
    for txn in committed(table) {
        budget.check_round(txn)?;
        for op in table.reads(txn) {
            let (list, agrees) = (table.list(op), table.is_compatible(op));
            reads[op.key as usize].add(table.invoked(txn), list, agrees);
        }
    }
    reads.iter_mut().for_each(Reads::finish);
    collect_lost(table, budget, &|txn, version| {
        let reads = &reads[table.key_of(version) as usize];
        let last = reads.lists.last();
        let row = last.and_then(|last| first_row(table.completed(txn), last.0));
        row.is_some_and(|row| reads.all_miss(table, version, row))
    })
}

fn committed(table: &Table) -> impl Iterator<Item = u32> {
    let txns = table.txns();
    txns.filter(move |&txn| table.status(txn) == Status::Committed)
}

/// `is_lost` takes a committed transaction and a version that it wrote. The result is in order of
/// acknowledgement.
fn collect_lost(
    table: &Table,
    budget: &BudgetTracker,
    is_lost: &dyn Fn(u32, u32) -> bool,
) -> Result<Vec<LostWrite>, Exhausted> {
    let mut lost = Vec::new();
    for txn in committed(table) {
        budget.check_round(txn)?;
        let versions = table.written(txn).filter(|&it| is_lost(txn, it));
        lost.extend(versions.map(|version| LostWrite {
            version,
            txn,
            last_reader: None,
        }));
    }
    lost.order_by_number(|it| table.completed(it.txn));
    Ok(lost)
}

/// The appends that one transaction of an anomaly made or read, and that another one misses.
pub(crate) fn missed_appends(table: &Table, evidence: &Evidence) -> HashSet<u32> {
    let missed = |step: &Step| match step.dependency {
        Dependency::Rw { after, .. } => Some(after),
        _ => None,
    };
    match *evidence {
        Evidence::Cycle(ref steps) => steps.iter().filter_map(missed).collect(),
        Evidence::MissedWrite { newer, .. } => [newer].into(),
        Evidence::InterveningWrite { between, .. } => [between].into(),
        Evidence::ConcurrentUpdates {
            version,
            first,
            second,
        } => {
            let written = table.written(first).chain(table.written(second));
            written
                .filter(|&it| table.key_of(it) == table.key_of(version))
                .collect()
        }
        Evidence::IncompatibleReads { txn, op, other, at } => {
            let read = table.ops(txn)[op as usize];
            let reads = table.reads(other).filter(|it| it.key == read.key);
            let tail = |read| table.list(read).iter().skip(at as usize).copied();
            reads.chain([read]).flat_map(tail).collect()
        }
        _ => HashSet::new(),
    }
}
