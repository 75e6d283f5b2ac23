//! Append-only logs, in time linear in the length of the reads.
//!
//! # Method
//!
//! Every read must be a prefix of the longest one. The longest read and the offsets that were
//! returned determine which `append` is at which offset. Offsets that are left get the remaining
//! `append`s, first those that returned, then those of unknown outcome, each in order of
//! invocation. Then the order of all operations is fixed. It is a linearization unless an operation
//! returned before one that comes earlier was invoked, and those two contradict each other.
//!
//! **Limits.** If several `append`s have the same value, it may not be known which of them is at
//! which offset. Then a failure proves nothing.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde_json::Value;

use super::{FastPath, NoOrder, Outcome};
use crate::budget::Meter;
use crate::linearizability::evidence::{Contradiction, Evidence};
use crate::linearizability::state_space::TimedOp;
use crate::objects::log::{Log, LogOp};
use crate::sort::Sort;

impl FastPath<LogOp> for Log {
    fn decide(&self, operations: &[TimedOp], ops: &[LogOp], _meter: &mut Meter<'_>) -> Outcome {
        let mut layout = Layout::new(self, operations, ops);
        layout.place_by_offset()?;
        let is_guessed = layout.place_by_value()?;
        layout.order().map_err(|contradiction| {
            if is_guessed {
                NoOrder::Undecided
            } else if contradiction.elements.is_empty() {
                // The order depends on values that were appended several times.
                NoOrder::Invalid(Evidence::Near(layout.numbers().collect()))
            } else {
                contradiction.into()
            }
        })
    }

    fn decode_list(&self, f: &str, text: &[u8], buffer: &mut Vec<u32>) -> Option<LogOp> {
        let is_read = f == "read" && self.values.number_list(text, buffer);
        is_read.then(|| LogOp::Read(buffer.as_slice().into()))
    }

    /// Offsets are counted among the remaining elements, which are given in order.
    fn reduce(&self, op: &LogOp, elements: &[Value]) -> LogOp {
        let elements = self.values.numbers(elements);
        let place = |value: &u32| elements.iter().position(|it| it == value);
        match op {
            LogOp::Read(values) => {
                let values = values.iter().copied();
                LogOp::Read(values.filter(|it| place(it).is_some()).collect())
            }
            LogOp::Append(value, offset) => {
                let offset = offset.and_then(|_| place(value));
                LogOp::Append(*value, offset.map(|it| it as u64))
            }
        }
    }
}

/// The assignment of `append`s to offsets.
struct Layout<'a> {
    log: &'a Log,
    operations: &'a [TimedOp],
    ops: &'a [LogOp],
    reads: Vec<u32>,
    longest: &'a [u32],
    /// The `append` at each offset, if it is known.
    appends: Vec<Option<u32>>,
    /// The `append`s without an offset, by invocation.
    unplaced: Vec<u32>,
}

impl<'a> Layout<'a> {
    fn new(log: &'a Log, operations: &'a [TimedOp], ops: &'a [LogOp]) -> Self {
        let mut layout = Layout {
            log,
            operations,
            ops,
            reads: Vec::new(),
            longest: &[],
            appends: Vec::new(),
            unplaced: Vec::new(),
        };
        for number in layout.numbers() {
            match layout.op(number) {
                LogOp::Read(values) => {
                    layout.reads.push(number);
                    if values.len() > layout.longest.len() {
                        layout.longest = values;
                    }
                }
                LogOp::Append(_, None) => layout.unplaced.push(number),
                LogOp::Append(..) => {}
            }
        }
        layout
    }

    fn numbers(&self) -> std::ops::Range<u32> {
        0..self.operations.len() as u32
    }

    fn op(&self, number: u32) -> &'a LogOp {
        &self.ops[self.operations[number as usize].class as usize]
    }

    fn is_open(&self, number: u32) -> bool {
        self.operations[number as usize].is_open()
    }

    fn appended(&self, number: u32) -> Option<u32> {
        match self.op(number) {
            LogOp::Append(value, _) => Some(*value),
            LogOp::Read(_) => None,
        }
    }

    fn read(&self, number: u32) -> &'a [u32] {
        match self.op(number) {
            LogOp::Read(values) => values,
            LogOp::Append(..) => &[],
        }
    }

    /// The first read that includes an offset.
    fn read_of(&self, offset: usize) -> Option<u32> {
        let includes = |&it: &u32| self.read(it).len() > offset;
        self.reads.iter().copied().find(includes)
    }

    /// Places the `append`s that returned their offsets, and checks that the reads agree.
    fn place_by_offset(&mut self) -> Result<(), NoOrder> {
        let mut by_offset: HashMap<u64, u32, FixedState> = HashMap::default();
        for number in self.numbers() {
            let LogOp::Append(value, Some(offset)) = self.op(number) else {
                continue;
            };
            if self.is_open(number) {
                return Err(NoOrder::Undecided);
            }
            if let Some(other) = by_offset.insert(*offset, number) {
                let reason = format!("two operations were appended at offset {offset}");
                return Err(Contradiction::new(vec![other, number], reason).into());
            }
            let at = usize::try_from(*offset).unwrap_or(usize::MAX);
            if self.longest.get(at).is_some_and(|it| it != value) {
                let has_other = |&it: &u32| self.read(it).get(at).is_some_and(|it| it != value);
                let read = self.reads.iter().copied().find(has_other);
                let operations = std::iter::once(number).chain(read).collect();
                let reason = format!("a read has another value at offset {offset}");
                return Err(Contradiction::new(operations, reason).into());
            }
        }
        if let Some((&offset, &number)) = by_offset.iter().max()
            && offset >= self.operations.len() as u64
        {
            let reason = format!("offset {offset} is higher than the number of values");
            return Err(Contradiction::new(vec![number], reason).into());
        }
        for &read in &self.reads {
            let values = self.read(read);
            if let Some(at) = (0..values.len()).find(|&at| values[at] != self.longest[at]) {
                let agrees = |&it: &u32| self.read(it).get(at) == Some(&self.longest[at]);
                let other = self.reads.iter().copied().find(agrees);
                let operations = std::iter::once(read).chain(other).collect();
                let reason = format!("two reads have different values at offset {at}");
                return Err(Contradiction::new(operations, reason).into());
            }
        }
        let len = by_offset.keys().map(|&offset| offset as usize + 1).max();
        self.appends = vec![None; len.unwrap_or(0).max(self.longest.len())];
        for (&offset, &number) in &by_offset {
            self.appends[offset as usize] = Some(number);
        }
        Ok(())
    }

    /// Places the other `append`s. Returns whether there was a choice.
    fn place_by_value(&mut self) -> Result<bool, NoOrder> {
        let mut by_value: HashMap<u32, Vec<u32>, FixedState> = HashMap::default();
        for &number in self.unplaced.iter().rev() {
            if let Some(value) = self.appended(number) {
                by_value.entry(value).or_default().push(number);
            }
        }
        let mut is_guessed = false;
        for at in 0..self.longest.len() {
            if self.appends[at].is_some() {
                continue;
            }
            let candidates = by_value.get_mut(&self.longest[at]);
            is_guessed |= candidates.as_ref().is_some_and(|it| it.len() > 1);
            self.appends[at] = candidates.and_then(Vec::pop);
            if self.appends[at].is_none() {
                let value = self.log.values.text(self.longest[at]);
                let reason =
                    format!("a read has {value} at offset {at}, but it was not appended there");
                let read = self.read_of(at).into_iter().collect();
                return Err(if is_guessed {
                    NoOrder::Undecided
                } else {
                    Contradiction::new(read, reason).into()
                });
            }
        }
        let mut left: Vec<u32> = by_value.into_values().flatten().collect();
        left.order_by(|&it| (self.is_open(it), it));
        let holes = self.appends.iter().filter(|it| it.is_none()).count();
        if holes > left.len() {
            let last = self.appends.last().copied().flatten();
            let reason = "its offset is higher than the number of values before it";
            return Err(Contradiction::new(last.into_iter().collect(), reason).into());
        }
        let mut left = left.into_iter();
        for append in self.appends.iter_mut().filter(|it| it.is_none()) {
            *append = left.next();
        }
        self.unplaced = left.filter(|&it| !self.is_open(it)).collect();
        Ok(is_guessed || holes > 0)
    }

    /// The order of all operations.
    fn order(&self) -> Result<Vec<u32>, Contradiction> {
        let mut reads = self.reads.clone();
        reads.order_by(|&it| self.read(it).len());
        let mut reads = reads.into_iter().peekable();
        let mut appends = self.appends.iter().copied().flatten();
        let mut order = Vec::with_capacity(self.operations.len());
        for len in 0..=self.appends.len() {
            while let Some(read) = reads.next_if(|&it| self.read(it).len() == len) {
                order.push(read);
            }
            order.extend(appends.next());
        }
        order.extend(&self.unplaced);
        // The operation so far that was invoked last, which has the highest number.
        let mut latest = order.first().copied().unwrap_or(0);
        for &number in &order {
            if self.operations[number as usize].ret < self.operations[latest as usize].invoke {
                return Err(self.wrong_order(latest, number));
            }
            latest = latest.max(number);
        }
        Ok(order)
    }

    /// `later` is ordered after `earlier`, but returned before it was invoked.
    fn wrong_order(&self, earlier: u32, later: u32) -> Contradiction {
        let mut operations = vec![earlier, later];
        let mut elements = Vec::new();
        for number in [earlier, later] {
            let LogOp::Append(value, offset) = self.op(number) else {
                continue;
            };
            elements.push(*value);
            let at = self.appends.iter().position(|&it| it == Some(number));
            if let Some(at) = at.filter(|_| offset.is_none()) {
                operations.extend(self.read_of(at));
            }
        }
        if elements.is_empty() {
            // Two reads: the one that began later returned fewer values.
            let at = self.read(earlier).len();
            elements.push(self.longest[at]);
            operations.extend(self.appends[at]);
        }
        let values: Vec<Value> = elements
            .iter()
            .map(|&it| self.log.values.value(it))
            .collect();
        let (lost, reason) = match (self.op(earlier), self.op(later)) {
            (LogOp::Read(_), LogOp::Append(..)) => (Some(later), self.missing_from(later)),
            (LogOp::Append(..), LogOp::Append(..)) => {
                let (first, second) = (&values[1], &values[0]);
                let reason = format!("{first} was appended before {second}, but comes after it");
                (None, reason)
            }
            (LogOp::Append(..), LogOp::Read(_)) => {
                (None, "a value was read before it was appended".to_owned())
            }
            (LogOp::Read(_), LogOp::Read(_)) => (
                None,
                "a value was read, but is missing from a later read".to_owned(),
            ),
        };
        let is_unique = |&value: &u32| {
            let same = self
                .numbers()
                .filter(|&it| self.appended(it) == Some(value));
            same.count() == 1
        };
        let are_unique = elements.iter().all(is_unique);
        Contradiction {
            operations,
            elements: if are_unique { values } else { Vec::new() },
            reason: Some(reason),
            lost,
            name: None,
            cut: None,
        }
    }

    /// Describes how many later reads lack an appended value.
    fn missing_from(&self, append: u32) -> String {
        let returned = self.operations[append as usize].ret;
        let at = self.appends.iter().position(|&it| it == Some(append));
        let later = self.reads.iter().copied();
        let later = later.filter(|&it| self.operations[it as usize].invoke > returned);
        let is_missing = |&read: &u32| at.is_none_or(|at| self.read(read).len() <= at);
        let missing = later.clone().filter(is_missing).count();
        match later.count() {
            later if later == missing => "is missing from every later read".to_owned(),
            later => format!("is missing from {missing} of {later} later reads"),
        }
    }
}
