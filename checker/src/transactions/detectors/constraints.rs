//! What the transactions that a reader observed demand of its other reads. See
//! [`visibility`](super::visibility) for the levels that these constraints define.

use crate::budget::{BudgetTracker, Exhausted};
use crate::parallel::in_parallel;
use crate::transactions::table::Data;
use crate::transactions::version_order::VersionedHistory;

/// The transactions that one thread takes at a time.
const PART: u32 = 1 << 12;

/// A read, and a visible version of the same key that must not be later than the one returned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Constraint {
    pub(crate) reader: u32,
    /// The version that was read.
    pub(crate) read: u32,
    pub(crate) visible: u32,
}

/// A set of keys that may have false members. It fits the processor's cache, and the micro-operations
/// of a transaction do not.
fn key_bit(key: u32) -> u32 {
    1 << (key.wrapping_mul(0x9E37_79B9) >> 27)
}

impl VersionedHistory<'_> {
    /// The key and the version of each read, without reads of the transaction's own writes.
    pub(crate) fn foreign_reads(self, txn: u32) -> impl Iterator<Item = (u32, u32)> {
        let reads = self.table.reads(txn);
        reads
            .filter(move |op| self.table.is_compatible(*op))
            .map(move |op| (op.key, self.table.version_read(op)))
            .filter(move |(_, version)| self.writers.writer(*version) != Some(txn))
    }

    /// The constraints from transactions that the same transaction read from, with all its reads or
    /// only with earlier ones.
    pub(crate) fn constraints_of_reads(
        self,
        only_earlier: bool,
        budget: &BudgetTracker,
    ) -> Result<Vec<Constraint>, Exhausted> {
        let table = self.table;
        let _written = budget.hold(table.len() * size_of::<u32>())?;
        let keys_written = |txn| {
            let writes = table.ops(txn).iter().filter(|op| op.written().is_some());
            writes.fold(0, |keys, op| keys | key_bit(op.key))
        };
        let written: Vec<u32> = table.txns().map(keys_written).collect();
        let parts = in_parallel(table.len(), PART, budget, &|readers| {
            let mut finder = Finder {
                history: self,
                written: &written,
                only_earlier,
                reads: Vec::new(),
                sources: Vec::new(),
                found: Vec::new(),
            };
            for reader in readers {
                budget.check_round(reader)?;
                finder.add(reader);
            }
            let memory = budget.hold(2 * size_of_val(&finder.found[..]))?;
            Ok((finder.found, memory))
        })?;
        let mut constraints = Vec::new();
        for part in parts {
            constraints.extend(part?.0);
        }
        Ok(constraints)
    }

    /// A constraint, unless it is trivial or known to be satisfied.
    pub(crate) fn constraint(self, reader: u32, read: u32, visible: u32) -> Option<Constraint> {
        let (table, writers) = (self.table, self.writers);
        if visible == read || writers.writer(visible) == writers.writer(read) {
            return None;
        }
        let may_violate = match table.data() {
            Data::Registers => writers.effective_writer(read).is_some() || table.is_initial(read),
            Data::Lists => self.position(visible) > self.position(read),
        };
        may_violate.then_some(Constraint {
            reader,
            read,
            visible,
        })
    }

    /// A version's position in its list: 0 for the initial version, the highest for unread ones.
    fn position(self, version: u32) -> u64 {
        if self.table.is_initial(version) {
            0
        } else {
            u64::from(self.table.lists().position(version)) + 1
        }
    }
}

struct Finder<'a> {
    history: VersionedHistory<'a>,
    /// By transaction: the [`key_bit`]s of its writes.
    written: &'a [u32],
    only_earlier: bool,
    /// The key of each read, its position among the reads, and the version.
    reads: Vec<(u32, usize, u32)>,
    /// The writer and the position of each read.
    sources: Vec<(u32, usize)>,
    found: Vec<Constraint>,
}

impl Finder<'_> {
    fn add(&mut self, reader: u32) {
        let (history, reads, sources) = (self.history, &mut self.reads, &mut self.sources);
        let (table, writers) = (history.table, history.writers);
        if table.reads(reader).nth(1).is_none() {
            return;
        }
        reads.clear();
        sources.clear();
        // The keys that were read, and those that were read more than once.
        let (mut keys, mut repeated) = (0, 0);
        for (at, (key, read)) in history.foreign_reads(reader).enumerate() {
            reads.push((key, at, read));
            repeated |= keys & key_bit(key);
            keys |= key_bit(key);
        }
        for &(key, at, read) in &*reads {
            let other_keys = keys & !key_bit(key) | repeated;
            let source = writers.effective_writer(read);
            let source = source.filter(|&it| self.written[it as usize] & other_keys != 0);
            sources.extend(source.map(|source| (source, at)));
        }
        if sources.is_empty() {
            return;
        }
        reads.sort_unstable();
        sources.sort_unstable();
        sources.dedup_by_key(|(source, _)| *source);
        for &(source, since) in &*sources {
            for op in table.ops(source) {
                let Some(visible) = op.written() else {
                    continue;
                };
                if op.shares_key && writers.is_intermediate(visible) {
                    continue;
                }
                let first = (op.key, if self.only_earlier { since + 1 } else { 0 });
                let later = &reads[reads.partition_point(|it| (it.0, it.1) < first)..];
                let of_key = later.iter().take_while(|it| it.0 == op.key);
                let constraints = of_key.filter_map(|it| history.constraint(reader, it.2, visible));
                self.found.extend(constraints);
            }
        }
    }
}
