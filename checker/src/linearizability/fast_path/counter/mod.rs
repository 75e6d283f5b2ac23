//! Counters: [`bounds`] on every answer, and an order from the sorted answers.
//!
//! If nothing is subtracted, the counter takes the values that were observed in ascending order. All
//! that is left to decide is which `add`s lead from each to the next. That is easy with
//! [`equal_amounts`], and a subset sum with [`different_amounts`].
//!
//! **Limits.** With subtractions only the bounds apply, and the rest is left to the search.

mod bounds;
mod different_amounts;
mod equal_amounts;

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{FastPath, Gaps, NoOrder, Outcome};
use crate::budget::Meter;
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::state_space::TimedOp;
use crate::objects::counter::{Counter, CounterOp};
use crate::sort::Sort;

/// A proof of this many operations is short enough to read.
const SHORT_PROOF: usize = 10;

impl FastPath<CounterOp> for Counter {
    fn decide(&self, operations: &[TimedOp], ops: &[CounterOp], meter: &mut Meter<'_>) -> Outcome {
        let history = History {
            initial: self.initial.into(),
            operations,
            ops,
        };
        if let Some(contradiction) = history.off_the_grid() {
            return Err(contradiction.into());
        }

        let has_subtractions = ops.iter().any(|op| op.amount() < 0);
        match history.out_of_bounds() {
            Some(bounds) if has_subtractions => return Err(bounds.into()),
            Some(bounds) => return Err(history.shortened(bounds).into()),
            None if has_subtractions => return Err(NoOrder::Undecided),
            None => {}
        }
        if let Some(contradiction) = history.decreases().or_else(|| history.overlaps()) {
            return Err(contradiction.into());
        }

        if let Some(amount) = history.amount_of_all() {
            return history.with_equal_amounts(amount);
        }
        match history.falls_short() {
            Some(contradiction) => Err(contradiction.into()),
            None => different_amounts::order(&history, meter.tracker()),
        }
    }
}

struct History<'a> {
    initial: i128,
    operations: &'a [TimedOp],
    ops: &'a [CounterOp],
}

impl History<'_> {
    fn numbers(&self) -> std::ops::Range<u32> {
        0..self.operations.len() as u32
    }

    fn timed(&self, number: u32) -> &TimedOp {
        &self.operations[number as usize]
    }

    fn amount(&self, number: u32) -> i128 {
        self.ops[self.timed(number).class as usize].amount()
    }

    /// The answer of an operation that surely happened.
    fn answer(&self, number: u32) -> Option<i128> {
        let operation = self.timed(number);
        let answer = self.ops[operation.class as usize].answer();
        answer.filter(|_| !operation.is_open())
    }

    /// The operations with answers.
    fn answered(&self) -> impl Iterator<Item = (u32, i128)> {
        self.numbers().filter_map(|it| Some((it, self.answer(it)?)))
    }

    /// The operations that returned, in that order.
    fn returned(&self) -> Vec<u32> {
        let mut returned: Vec<u32> = self.numbers().collect();
        returned.retain(|&it| !self.timed(it).is_open());
        returned.order_by_number(|&it| self.timed(it).ret);
        returned
    }

    /// The bounds need every addition since the start. An earlier answer can stand for them all.
    fn shortened(&self, bounds: Contradiction) -> Contradiction {
        if bounds.operations.len() <= SHORT_PROOF {
            return bounds;
        }
        let is_related = |shorter: &Contradiction| {
            let mut operations = shorter.operations.iter();
            operations.any(|it| bounds.operations.contains(it))
        };
        let shorter = self.decreases().filter(is_related);
        let shorter = shorter.or_else(|| self.falls_short().filter(is_related));
        let name = bounds.name;
        shorter.map_or(bounds, |it| Contradiction { name, ..it })
    }

    /// The initial value and all that were observed, in ascending order.
    fn values(&self) -> Vec<Value> {
        let mut values = BTreeMap::from([(self.initial, Value::of(self.initial))]);
        for (number, answer) in self.answered() {
            let after = values.entry(answer).or_insert_with(|| Value::of(answer));
            let before = answer - self.amount(number);
            if before == answer {
                after.reads.push(number);
            } else {
                let before = values.entry(before).or_insert_with(|| Value::of(before));
                before.next_add = Some(number);
            }
        }
        values.into_values().collect()
    }
}

/// A value of the counter.
struct Value {
    sum: i128,
    /// By invocation.
    reads: SmallVec<[u32; 4]>,
    /// The operation that advanced the counter, if it returned the next value.
    next_add: Option<u32>,
}

impl Value {
    fn of(sum: i128) -> Self {
        Value {
            sum,
            reads: SmallVec::new(),
            next_add: None,
        }
    }

    fn observers(&self) -> impl Iterator<Item = u32> {
        self.reads.iter().copied().chain(self.next_add)
    }
}

/// By value: the last gap in which it can be reached, which is before its own observers return, and
/// those of later values. One more entry stands for the end of the history.
fn latest_gaps(values: &[Value], gaps: &Gaps) -> Vec<u32> {
    let mut latest = vec![gaps.len; values.len() + 1];
    for (at, value) in values.iter().enumerate().rev() {
        let ends = value.observers().map(|it| gaps.last[it as usize]);
        latest[at] = ends.fold(latest[at + 1], u32::min);
    }
    latest
}
