//! Decides registers in near-linear time if every value that was observed was written only once.
//!
//! # Method
//!
//! A read identifies the write that it observed, so in every linearization a write, the reads of
//! its value, and the `cas` that replaces it are adjacent. A `cas` joins two such groups. So the
//! operations fall into *blocks*, each a chain `write, reads, cas, reads, cas, …` that nothing else
//! can interrupt. A write that nobody observed is a block of its own. The initial value counts as a
//! write that returned before everything else.
//!
//! - *Within a block* the order of the chain is fixed. It is possible unless an operation returned
//!   before one that comes earlier in the chain was invoked.
//! - *Between blocks*: let f be the earliest return in a block, and s the latest invocation. Block
//!   B must precede block C if and only if f(B) < s(C). The history is linearizable if and only if
//!   this relation has no cycle.
//!
//! Cycles of two blocks are the only ones to look for. In any cycle, let M be the block with the
//! smallest f. For each block B of the cycle, with predecessor P, f(M) ≤ f(P) < s(B): so M must
//! precede all others, including its own predecessor, which must precede M.
//!
//! A block's *zone* is the interval between f and s. Two blocks must precede each other if two
//! forward zones (f < s) overlap, or a backward zone lies within a forward one. Sorting the zones
//! by their lower end shows both, and gives the order of the blocks. So the time is O(n log n).
//!
//! Operations of unknown outcome: a write happened if its value was observed, and never returned.
//! Otherwise it can be left out.
//!
//! Zones are due to Gibbons and Korach (*Testing Shared Memories*, 1997), for reads and writes.
//! Blocks extend them to `cas`.
//!
//! A failed `cas` that observed another value only reads, so it is left out: a history that is
//! invalid without it is invalid.
//!
//! **Limits.** A search is needed if a value was observed and written twice, or if everything but a
//! failed `cas` is linearizable.

mod slots;
#[cfg(test)]
mod tests;

use crate::budget::{Exhausted, Meter};
use crate::objects::register::{Action, NEVER, Operation};
use crate::sort::{counting_sort, sort_nearly_sorted};
use slots::Slots;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The register is linearizable: in this order, if one was asked for.
    Valid(Option<Vec<u32>>),
    /// The register is not linearizable. These operations conflict.
    Invalid(Vec<u32>),
    /// A value may have been written more than once.
    Ambiguous,
    Exhausted(Exhausted),
}

impl From<Exhausted> for Outcome {
    fn from(exhausted: Exhausted) -> Self {
        Outcome::Exhausted(exhausted)
    }
}

/// No operation.
const NONE: u32 = u32::MAX;
/// The writer of the initial value.
const INITIAL: u32 = u32::MAX - 1;

/// Operations are added in batches, with one bit for each.
const BATCH_LEN: usize = u64::BITS as usize;

/// The operations on one value. Rows in `latest_invoke` are offset by one, so that 0 means none.
#[derive(Clone, Copy)]
struct Cluster {
    writer: u32,
    /// The `cas` that replaced the value.
    replacer: u32,
    /// The earliest return of a read of this value.
    earliest_return: u32,
    latest_invoke: u32,
    is_observed: bool,
    /// More than one operation may have written the value.
    is_rewritten: bool,
}

const UNSEEN: Cluster = Cluster {
    writer: NONE,
    replacer: NONE,
    earliest_return: NEVER,
    latest_invoke: 0,
    is_observed: false,
    is_rewritten: false,
};

/// The zone of a block. Rows are offset by one, so that the initial value was written at 0.
#[derive(Clone, Copy)]
struct Zone {
    earliest_return: u32,
    latest_invoke: u32,
    /// The write that begins the block, or [`NONE`] for the initial value.
    write: u32,
}

impl Zone {
    fn lower_end(&self) -> u32 {
        self.earliest_return.min(self.latest_invoke)
    }
}

/// Decides one register. The operations are sorted by invocation.
pub(crate) fn check(
    operations: &[Operation],
    initial: u32,
    wants_order: bool,
    meter: &mut Meter<'_>,
) -> Outcome {
    let result = Zones::new(operations, initial, meter).and_then(|zones| {
        let sorted = zones.sort(meter)?;
        if zones.has_failed_cas {
            return Err(Outcome::Ambiguous);
        }
        Ok(wants_order.then(|| zones.linearization(&sorted)))
    });
    result.map_or_else(|outcome| outcome, Outcome::Valid)
}

struct Zones<'a> {
    operations: &'a [Operation],
    /// The slot of the initial value.
    initial: usize,
    slots: Slots,
    /// By slot of the value.
    clusters: Vec<Cluster>,
    /// Each write with the slot of its value.
    writes: Vec<(u32, u32)>,
    /// The number of `cas` that happened.
    replaced: usize,
    /// True if a failed `cas` was left out.
    has_failed_cas: bool,
}

impl<'a> Zones<'a> {
    fn new(
        operations: &'a [Operation],
        initial: u32,
        meter: &mut Meter<'_>,
    ) -> Result<Self, Outcome> {
        let (mut slots, expected) = Slots::new(operations, initial);
        let bytes = |slots: &Slots, clusters: usize| {
            clusters * size_of::<Cluster>()
                + slots.memory_bytes()
                + operations.len() / 2 * (size_of::<Zone>() + size_of::<(u32, u32)>())
        };
        meter.hold(bytes(&slots, expected))?;
        let mut zones = Zones {
            operations,
            initial: slots.insert(initial),
            slots,
            clusters: vec![UNSEEN; expected],
            writes: Vec::with_capacity(operations.len() * 9 / 16),
            replaced: 0,
            has_failed_cas: false,
        };
        zones.cluster(initial).writer = INITIAL;
        let mut unknown_cas = Vec::new();
        for (first, batch) in (0..).step_by(BATCH_LEN).zip(operations.chunks(BATCH_LEN)) {
            meter.tracker().check_round(first)?;
            zones.add_batch(first, batch, &mut unknown_cas)?;
        }
        meter.hold(bytes(&zones.slots, zones.clusters.len()))?;
        zones.add_unknown_cas(unknown_cas)?;
        zones.check_writers()?;
        Ok(zones)
    }

    /// Adds operations from number `first` on. Reads come last, because the processor cannot predict
    /// a mix of reads and writes.
    fn add_batch(
        &mut self,
        first: u32,
        batch: &[Operation],
        unknown_cas: &mut Vec<u32>,
    ) -> Result<(), Outcome> {
        let reads = batch.iter().rev().fold(0, |bits, it| {
            bits << 1 | u64::from(matches!(it.action, Action::Read(_)))
        });
        let all = u64::MAX >> (BATCH_LEN - batch.len());
        for at in ones(all & !reads).chain(ones(reads)) {
            let (number, operation) = (first + at, &batch[at as usize]);
            match operation.action {
                Action::Read(value) => {
                    let cluster = self.cluster(value);
                    cluster.is_observed = true;
                    cluster.earliest_return = cluster.earliest_return.min(operation.ret);
                    cluster.latest_invoke = cluster.latest_invoke.max(operation.invoke + 1);
                }
                Action::Write(value) => {
                    let slot = self.write(value, number);
                    self.writes.push((number, slot as u32));
                }
                Action::Cas(old, new) if old != new => {
                    self.write(new, number);
                    if operation.ret == NEVER {
                        unknown_cas.push(number);
                    } else {
                        self.replace(old, number)?;
                    }
                }
                Action::Cas(..) => return Err(Outcome::Ambiguous),
                Action::Differs(_) => self.has_failed_cas = true,
            }
        }
        Ok(())
    }

    #[inline]
    fn slot(&mut self, value: u32) -> usize {
        let slot = self.slots.insert(value);
        if slot == self.clusters.len() {
            self.clusters.push(UNSEEN);
        }
        slot
    }

    #[inline]
    fn cluster(&mut self, value: u32) -> &mut Cluster {
        let slot = self.slot(value);
        &mut self.clusters[slot]
    }

    /// Returns the slot of the value.
    #[inline]
    fn write(&mut self, value: u32, number: u32) -> usize {
        let slot = self.slot(value);
        let cluster = &mut self.clusters[slot];
        cluster.is_rewritten |= cluster.writer != NONE;
        cluster.writer = number;
        slot
    }

    fn replace(&mut self, old: u32, number: u32) -> Result<(), Outcome> {
        let cluster = self.cluster(old);
        cluster.is_observed = true;
        let other = std::mem::replace(&mut cluster.replacer, number);
        self.replaced += 1;
        if other == NONE {
            return Ok(());
        }
        // Both replaced the same value. That is a conflict unless it was written again.
        let writes = |action: Action| action.written() == Some(old);
        let written = self.operations.iter().filter(|it| writes(it.action));
        let is_initial = self.slots.of(old) == self.initial;
        Err(if written.count() + usize::from(is_initial) > 1 {
            Outcome::Ambiguous
        } else {
            Outcome::Invalid(vec![other, number])
        })
    }

    /// A `cas` of unknown outcome happened if its new value was observed. Then it observed its old
    /// value, and so on.
    fn add_unknown_cas(&mut self, mut unknown: Vec<u32>) -> Result<(), Outcome> {
        loop {
            let before = unknown.len();
            let mut unobserved = Vec::new();
            for number in unknown {
                let Action::Cas(old, new) = self.operations[number as usize].action else {
                    unreachable!("these are cas operations")
                };
                let cluster = self.clusters[self.slots.of(new)];
                if !cluster.is_observed {
                    unobserved.push(number);
                } else if cluster.is_rewritten {
                    return Err(Outcome::Ambiguous);
                } else {
                    self.replace(old, number)?;
                }
            }
            if unobserved.len() == before {
                return Ok(());
            }
            unknown = unobserved;
        }
    }

    /// Checks that each value that was observed was written once.
    fn check_writers(&self) -> Result<(), Outcome> {
        let (mut is_ambiguous, mut lacks_writer) = (false, false);
        for cluster in &self.clusters {
            is_ambiguous |= cluster.is_observed & cluster.is_rewritten;
            lacks_writer |= cluster.writer == NONE && cluster.is_observed;
        }
        if is_ambiguous {
            return Err(Outcome::Ambiguous);
        }
        if !lacks_writer {
            return Ok(());
        }
        let is_unwritten = |value| {
            let cluster = &self.clusters[self.slots.of(value)];
            cluster.is_observed && cluster.writer == NONE
        };
        let reader = self.operations.iter().position(|it| match it.action {
            Action::Read(value) => is_unwritten(value),
            Action::Cas(old, _) => it.ret != NEVER && is_unwritten(old),
            _ => false,
        });
        // If only operations of unknown outcome observed it, a search finds the operations that
        // prove that these happened.
        Err(reader.map_or(Outcome::Ambiguous, |at| Outcome::Invalid(vec![at as u32])))
    }

    /// The zones of all blocks, in an order in which the blocks are legal.
    fn sort(&self, meter: &Meter<'_>) -> Result<Vec<Zone>, Outcome> {
        let mut zones = Vec::with_capacity(self.writes.len() + 1);
        let mut linked = 0;
        if self.clusters[self.initial].is_observed {
            zones.push(self.zone(NONE, self.initial, &mut linked)?);
        }
        for (round, &(write, slot)) in (0..).zip(&self.writes) {
            meter.tracker().check_round(round)?;
            let operation = &self.operations[write as usize];
            let slot = slot as usize;
            if operation.ret != NEVER || self.clusters[slot].is_observed {
                zones.push(self.zone(write, slot, &mut linked)?);
            }
        }
        if linked < self.replaced {
            return Err(self.cycle_of_cas());
        }
        sort_nearly_sorted(&mut zones, Zone::lower_end);
        // No block may have returned before an earlier one was invoked.
        let mut end = 0;
        for zone in &zones {
            if end > zone.earliest_return {
                let last = zones.iter().find(|it| it.latest_invoke == end);
                return Err(self.conflict(last.expect("it is an earlier zone's"), zone));
            }
            end = end.max(zone.latest_invoke);
        }
        Ok(zones)
    }

    /// The zone of the block that begins with this write, and the number of `cas` in it.
    #[inline]
    fn zone(&self, write: u32, mut slot: usize, linked: &mut usize) -> Result<Zone, Outcome> {
        let (mut earliest_return, mut latest_invoke) = (0, 0);
        if write != NONE {
            let operation = &self.operations[write as usize];
            earliest_return = operation.ret.saturating_add(1);
            latest_invoke = operation.invoke + 1;
        }
        loop {
            let cluster = &self.clusters[slot];
            let returned = cluster.earliest_return;
            if returned.saturating_add(1) < latest_invoke {
                return Err(self.wrong_order(latest_invoke, returned));
            }
            earliest_return = earliest_return.min(returned.saturating_add(1));
            latest_invoke = latest_invoke.max(cluster.latest_invoke);
            if cluster.replacer == NONE {
                return Ok(Zone {
                    earliest_return,
                    latest_invoke,
                    write,
                });
            }
            *linked += 1;
            let cas = &self.operations[cluster.replacer as usize];
            if cas.ret.saturating_add(1) < latest_invoke {
                return Err(self.wrong_order(latest_invoke, cas.ret));
            }
            earliest_return = earliest_return.min(cas.ret.saturating_add(1));
            latest_invoke = latest_invoke.max(cas.invoke + 1);
            slot = self.slots.of(written(cas.action));
        }
    }

    /// An operation returned before one was invoked that comes earlier in its block.
    #[cold]
    fn wrong_order(&self, latest_invoke: u32, ret: u32) -> Outcome {
        Outcome::Invalid(vec![
            self.invoked_at(latest_invoke - 1),
            self.returned_at(ret),
        ])
    }

    /// Two blocks must precede each other.
    fn conflict(&self, one: &Zone, other: &Zone) -> Outcome {
        let mut involved = Vec::new();
        for zone in [one, other] {
            let returned = zone.earliest_return.checked_sub(1);
            involved.extend(returned.map(|row| self.returned_at(row)));
            involved.push(self.invoked_at(zone.latest_invoke - 1));
        }
        Outcome::Invalid(involved)
    }

    /// Some `cas` belong to no block: each needs the value that the next one writes.
    fn cycle_of_cas(&self) -> Outcome {
        let mut is_in_block = vec![false; self.operations.len()];
        let first_slots = self.writes.iter().map(|&(_, slot)| slot as usize);
        for mut slot in first_slots.chain([self.initial]) {
            while self.clusters[slot].replacer != NONE {
                let cas = self.clusters[slot].replacer as usize;
                is_in_block[cas] = true;
                slot = self.slots.of(written(self.operations[cas].action));
            }
        }
        let replacers = self.clusters.iter().map(|it| it.replacer);
        let on_cycle = replacers.filter(|&it| it != NONE && !is_in_block[it as usize]);
        Outcome::Invalid(on_cycle.min().into_iter().collect())
    }

    fn invoked_at(&self, row: u32) -> u32 {
        self.operations.partition_point(|it| it.invoke < row) as u32
    }

    fn returned_at(&self, row: u32) -> u32 {
        let found = self.operations.iter().position(|it| it.ret == row);
        found.expect("the end of a zone is the return of an operation") as u32
    }

    /// The blocks, one after the other, with the reads of each value by invocation.
    fn linearization(&self, sorted: &[Zone]) -> Vec<u32> {
        let (mut reads, mut slots) = (Vec::new(), Vec::new());
        for (number, operation) in (0_u32..).zip(self.operations) {
            if let Action::Read(value) = operation.action {
                reads.push(number);
                slots.push(self.slots.of(value) as u32);
            }
        }
        let (reads, starts) = counting_sort(&reads, &slots, self.clusters.len());
        let mut order = Vec::with_capacity(self.operations.len());
        for zone in sorted {
            let mut slot = self.initial;
            if zone.write != NONE {
                order.push(zone.write);
                slot = self
                    .slots
                    .of(written(self.operations[zone.write as usize].action));
            }
            if !self.clusters[slot].is_observed {
                continue;
            }
            loop {
                let reads = &reads[starts[slot] as usize..starts[slot + 1] as usize];
                order.extend_from_slice(reads);
                let cas = self.clusters[slot].replacer;
                if cas == NONE {
                    break;
                }
                order.push(cas);
                slot = self.slots.of(written(self.operations[cas as usize].action));
            }
        }
        order
    }
}

/// The positions of the bits that are set, from the lowest.
fn ones(mut bits: u64) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let position = bits.trailing_zeros();
        bits &= bits.checked_sub(1)?;
        Some(position)
    })
}

fn written(action: Action) -> u32 {
    action.written().expect("it is a write or a cas")
}
