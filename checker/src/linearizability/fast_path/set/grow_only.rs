//! Sets from which nothing is removed: always decided, in O(n log n) for n operations and elements
//! of reads.
//!
//! # Method
//!
//! Each element *arrives* once: when its first `add` takes effect. The history is linearizable if
//! and only if there are arrivals such that each operation that observed an element takes effect
//! after its arrival, and each that missed it before.
//!
//! The reads of the whole set must be subsets of each other, so they form a chain of *levels*. An
//! element arrives between the last level without it and the first level with it. So each arrival
//! and each read has lower and upper bounds in time. Going up the levels, each arrival and each
//! read is placed at its lower bound. If that exceeds its upper bound, the operations that the two
//! bounds come from contradict each other. At most two elements and a read that contains only one
//! of them are involved.
//!
//! An `add` that answers whether it changed the set observes the element, or misses it. Of several
//! that do not answer, the one that was invoked first may be the one that took effect first.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde_json::Value;

use super::super::{Gaps, NO_GAP, NoOrder, Outcome};
use super::{contradiction, impossible_read};
use crate::budget::Meter;
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::state_space::TimedOp;
use crate::objects::set::{Set, SetOp};
use crate::sort::Sort;

/// No operation, or no level.
const NONE: u32 = u32::MAX;

pub(super) fn decide(
    set: &Set,
    operations: &[TimedOp],
    ops: &[SetOp],
    meter: &mut Meter<'_>,
) -> Outcome {
    let mut elements = Elements {
        set,
        operations,
        ops,
        gaps: Gaps::new(operations),
        numbers: HashMap::default(),
        all: Vec::new(),
        levels: Vec::new(),
    };
    elements.collect_adds()?;
    elements.collect_observers()?;
    elements.find_levels(meter)?;
    elements.place()?;
    Ok(elements.write_order())
}

/// A bound in time, and the operation that it comes from.
#[derive(Clone, Copy)]
struct Bound {
    gap: u32,
    operation: u32,
    /// For a lower bound that comes from another element: its number, and a read that contains it
    /// but not the later ones.
    through: Option<(u32, u32)>,
}

impl Bound {
    const NO_UPPER: Bound = Bound::new(NO_GAP, NONE);

    const fn new(gap: u32, operation: u32) -> Self {
        Bound {
            gap,
            operation,
            through: None,
        }
    }

    fn later(self, other: Bound) -> Self {
        if other.gap > self.gap { other } else { self }
    }

    fn earlier(self, other: Bound) -> Self {
        if other.gap < self.gap { other } else { self }
    }
}

struct Element {
    value: u32,
    /// The `add` that takes effect first.
    adder: u32,
    /// True if that `add` reported a change.
    is_adder_certain: bool,
    /// The bounds of the arrival.
    lower: Bound,
    upper: Bound,
    /// True if it surely arrived.
    is_present: bool,
    /// The first level that contains it, or [`NONE`].
    level: u32,
    arrival: u32,
}

/// Reads that returned the same elements.
struct Level {
    class: u32,
    /// By invocation.
    reads: Vec<u32>,
    /// The elements that no lower level contains.
    new: Vec<u32>,
}

struct Elements<'a> {
    set: &'a Set,
    operations: &'a [TimedOp],
    ops: &'a [SetOp],
    gaps: Gaps,
    /// The number of each element that was added, by its value.
    numbers: HashMap<u32, u32, FixedState>,
    all: Vec<Element>,
    /// The smallest first.
    levels: Vec<Level>,
}

impl<'a> Elements<'a> {
    fn op(&self, number: u32) -> &'a SetOp {
        &self.ops[self.operations[number as usize].class as usize]
    }

    fn first(&self, number: u32) -> Bound {
        Bound::new(self.gaps.first[number as usize], number)
    }

    fn last(&self, number: u32) -> Bound {
        Bound::new(self.gaps.last[number as usize], number)
    }

    fn value(&self, number: u32) -> Value {
        self.set.members.value(self.all[number as usize].value)
    }

    fn collect_adds(&mut self) -> Result<(), Contradiction> {
        for (number, operation) in (0..).zip(self.operations) {
            let SetOp::Add(value, changed) = *self.op(number) else {
                continue;
            };
            if changed == Some(false) {
                continue;
            }
            let (first, last) = (self.first(number), self.last(number));
            let at = *self.numbers.entry(value).or_insert_with(|| {
                self.all.push(Element {
                    value,
                    adder: number,
                    is_adder_certain: false,
                    lower: first,
                    upper: Bound::NO_UPPER,
                    is_present: false,
                    level: NONE,
                    arrival: NO_GAP,
                });
                self.all.len() as u32 - 1
            });
            if operation.is_open() {
                continue;
            }
            let element = &mut self.all[at as usize];
            if changed == Some(true) {
                if element.is_adder_certain {
                    let adders = vec![element.adder, number];
                    let problem = "was added twice, but never removed";
                    return Err(contradiction(self.set, adders, value, problem));
                }
                (element.adder, element.is_adder_certain) = (number, true);
                element.lower = element.lower.later(first);
            }
            element.is_present = true;
            element.upper = element.upper.earlier(last);
        }
        Ok(())
    }

    fn collect_observers(&mut self) -> Result<(), Contradiction> {
        let mut reads: HashMap<u32, Vec<u32>, FixedState> = HashMap::default();
        for (number, operation) in (0..).zip(self.operations) {
            let (value, is_observed) = match self.op(number) {
                _ if operation.is_open() => continue,
                SetOp::Read(_) => {
                    reads.entry(operation.class).or_default().push(number);
                    continue;
                }
                SetOp::Add(value, Some(false)) | SetOp::Contains(value, true) => (value, true),
                SetOp::Contains(value, false) => (value, false),
                SetOp::Add(..) | SetOp::Remove(..) => continue,
            };
            let (first, last) = (self.first(number), self.last(number));
            match self
                .numbers
                .get(value)
                .map(|&at| &mut self.all[at as usize])
            {
                Some(element) if is_observed => {
                    element.is_present = true;
                    element.upper = element.upper.earlier(last);
                }
                Some(element) => element.lower = element.lower.later(first),
                None if is_observed => {
                    let read = impossible_read(self.set, number, &[*value], |_| false);
                    return Err(read.expect("the element was never added"));
                }
                None => {}
            }
        }
        let levels = reads.into_iter().map(|(class, reads)| Level {
            class,
            reads,
            new: Vec::new(),
        });
        self.levels = levels.collect();
        let ops = self.ops;
        self.levels
            .order_by(|level| (read_of(ops, level.class).len(), level.reads[0]));
        Ok(())
    }

    /// Finds the first level of each element, and checks that the levels contain each other.
    fn find_levels(&mut self, meter: &Meter<'_>) -> Result<(), NoOrder> {
        let mut size_before = 0;
        for level in 0..self.levels.len() {
            meter.check()?;
            let (class, first_read) = (self.levels[level].class, self.levels[level].reads[0]);
            let read = read_of(self.ops, class);
            let is_added = |value| self.numbers.contains_key(&value);
            if let Some(impossible) = impossible_read(self.set, first_read, read, is_added) {
                return Err(impossible.into());
            }
            let mut new = Vec::new();
            for value in read {
                let number = self.numbers[value];
                let element = &mut self.all[number as usize];
                if element.level == NONE {
                    (element.level, element.is_present) = (level as u32, true);
                    new.push(number);
                }
            }
            if read.len() - new.len() < size_before {
                return Err(self.incomparable(level, &new).into());
            }
            size_before = read.len();
            // Numbers of elements depend on timing, but reports must not.
            new.order_by(|&number| self.value(number).to_string());
            self.levels[level].new = new;
        }
        Ok(())
    }

    /// This level lacks an element of the one before, and contains a new one.
    fn incomparable(&self, level: usize, new: &[u32]) -> Contradiction {
        let [smaller, larger] = [&self.levels[level - 1], &self.levels[level]];
        let read = read_of(self.ops, larger.class);
        let missing = read_of(self.ops, smaller.class).iter().copied();
        let missing = missing.filter(|it| read.binary_search(it).is_err());
        let members = &self.set.members;
        let missing = members.least(missing).expect("the level lacks an element");
        let new = new.iter().map(|&it| self.all[it as usize].value);
        let new = members.least(new).expect("the level is not smaller");
        let adder = |value| self.all[self.numbers[&value] as usize].adder;
        let operations = vec![
            adder(missing),
            adder(new),
            smaller.reads[0],
            larger.reads[0],
        ];
        let [one, other] = [missing, new].map(|it| members.value(it));
        let reason = format!(
            "one read has {one} but not {other}, another has {other} but not {one}, and nothing was removed"
        );
        Contradiction::new(operations, reason).about(vec![one, other])
    }

    /// Places each arrival at its lower bound.
    fn place(&mut self) -> Result<(), Contradiction> {
        // The lower bound of everything that comes after the current level.
        let mut after = Bound::new(0, NONE);
        for level in 0..self.levels.len() {
            let new = std::mem::take(&mut self.levels[level].new);
            let reads = &self.levels[level].reads;
            let first_read = reads[0];
            let ends = reads.iter().map(|&it| self.last(it));
            let earliest_end = ends.fold(Bound::NO_UPPER, Bound::earlier);
            let latest_start = self.first(reads[reads.len() - 1]);
            let before = after;
            for &element in &new {
                let arrival = self.arrive(element, before, earliest_end)?;
                if arrival.gap > after.gap {
                    after = Bound {
                        through: arrival.through.or(Some((element, first_read))),
                        ..arrival
                    };
                }
            }
            after = after.later(latest_start);
            self.levels[level].new = new;
        }
        for element in 0..self.all.len() as u32 {
            let it = &self.all[element as usize];
            if it.level == NONE && it.is_present {
                self.arrive(element, after, Bound::NO_UPPER)?;
            }
        }
        Ok(())
    }

    /// Places an arrival, given the bounds that come from its level.
    fn arrive(&mut self, number: u32, after: Bound, before: Bound) -> Result<Bound, Contradiction> {
        let element = &mut self.all[number as usize];
        let lower = element.lower.later(after);
        let upper = element.upper.earlier(before);
        element.arrival = lower.gap;
        if lower.gap <= upper.gap {
            return Ok(lower);
        }
        let (adder, value) = (element.adder, element.value);
        let mut operations = vec![lower.operation, upper.operation, adder];
        if let Some((other, read)) = lower.through {
            operations.extend([self.all[other as usize].adder, read]);
            let [one, other] = [self.value(number), self.value(other)];
            let reason = format!(
                "{one} was there before {other}, but a read has {other} and not {one}, and nothing was \
                 removed"
            );
            return Err(Contradiction::new(operations, reason).about(vec![one, other]));
        }
        let is_missed = !matches!(self.op(lower.operation), SetOp::Add(..));
        if is_missed && matches!(self.op(upper.operation), SetOp::Add(..)) {
            let fate = self.missing_from(number, upper.operation);
            let loss = Contradiction::loss(operations, upper.operation, fate);
            return Err(loss.about(vec![self.value(number)]));
        }
        let problem = if is_missed {
            "was there and went missing, but was never removed"
        } else {
            "was there before it was added"
        };
        Err(contradiction(self.set, operations, value, problem))
    }

    /// Describes how many later reads lack an element that was added.
    fn missing_from(&self, element: u32, add: u32) -> String {
        let returned = self.operations[add as usize].ret;
        let is_later = |&&read: &&u32| self.operations[read as usize].invoke > returned;
        let (mut later, mut missing) = (0, 0);
        for (level, at) in self.levels.iter().zip(0..) {
            let reads = level.reads.iter().filter(is_later).count();
            later += reads;
            if at < self.all[element as usize].level {
                missing += reads;
            }
        }
        match missing {
            0 => "was not found later".to_owned(),
            _ if missing == later => "is missing from every later read".to_owned(),
            _ => format!("is missing from {missing} of {later} later reads"),
        }
    }

    /// The order of all operations. Within a gap they are sorted by level, and operations that
    /// missed an element come before its arrival.
    fn write_order(&self) -> Vec<u32> {
        let mut level_of: HashMap<u32, u32, FixedState> = HashMap::default();
        // The gap in which the last element of each level has arrived.
        let mut complete = Vec::with_capacity(self.levels.len());
        let mut after = 0;
        for (level, number) in self.levels.iter().zip(0..) {
            level_of.insert(level.class, number);
            let arrivals = level.new.iter().map(|&it| self.all[it as usize].arrival);
            let gap = arrivals.fold(after, u32::max);
            complete.push(gap);
            let starts = level.reads.iter().map(|&it| self.first(it).gap);
            after = starts.fold(gap, u32::max);
        }
        let mut placed: Vec<(u32, u32, u8, u32)> = Vec::with_capacity(self.operations.len());
        for (number, operation) in (0..).zip(self.operations) {
            let first = self.first(number).gap;
            let (value, is_observed) = match self.op(number) {
                SetOp::Read(_) => {
                    let level = level_of[&operation.class];
                    placed.push((first.max(complete[level as usize]), level, 3, number));
                    continue;
                }
                SetOp::Contains(value, false) => (value, false),
                SetOp::Add(value, _) | SetOp::Contains(value, true) | SetOp::Remove(value, _) => {
                    (value, true)
                }
            };
            let Some(&at) = self.numbers.get(value) else {
                if !operation.is_open() {
                    placed.push((first, 0, 0, number));
                }
                continue;
            };
            let element = &self.all[at as usize];
            if !is_observed {
                placed.push((first, element.level, 0, number));
            } else if element.adder == number {
                if element.is_present {
                    placed.push((element.arrival, element.level, 1, number));
                }
            } else if !operation.is_open() {
                placed.push((first.max(element.arrival), element.level, 2, number));
            }
        }
        placed.order_by(|it| *it);
        placed.into_iter().map(|(.., number)| number).collect()
    }
}

/// The elements that the reads of this class returned.
fn read_of(ops: &[SetOp], class: u32) -> &[u32] {
    match &ops[class as usize] {
        SetOp::Read(elements) => elements,
        _ => unreachable!("only reads form levels"),
    }
}
