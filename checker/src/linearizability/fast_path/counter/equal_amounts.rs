//! An exact algorithm if every `add` adds the same positive amount.
//!
//! The number of `add`s before each answer is then known. Going through the answers in order, the
//! `add`s with the earliest returns take effect first, then those of unknown outcome. This finds an
//! order if there is one: if another `add` takes effect first, the two can be exchanged, because
//! the one that returns first may not come later. O(n log n).

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{Gaps, History, NoOrder, Outcome, Value, latest_gaps};
use crate::linearizability::evidence::{Contradiction, Evidence};
use crate::objects::counter::CounterOp;

impl History<'_> {
    /// The amount of every `add`, if all are equal and positive.
    pub(super) fn amount_of_all(&self) -> Option<i128> {
        let adds = self
            .ops
            .iter()
            .filter(|op| matches!(op, CounterOp::Add(..)));
        let mut amounts = adds.map(CounterOp::amount);
        let first = amounts.next().unwrap_or(1);
        (first > 0 && amounts.all(|amount| amount == first)).then_some(first)
    }

    pub(super) fn with_equal_amounts(&self, amount: i128) -> Outcome {
        let mut answered = self.answered();
        if let Some((number, answer)) = answered.find(|(_, it)| (it - self.initial) % amount != 0) {
            let reason = format!("{answer} is impossible, because every operation adds {amount}");
            return Err(Contradiction::new(vec![number], reason).into());
        }

        let gaps = Gaps::new(self.operations);
        let values = self.values();
        self.order(&gaps, &values, amount).map_err(|impossible| {
            // The value may be impossible because of a later one, which was observed too early.
            let later = values[impossible..].iter().flat_map(Value::observers);
            let earliest = later.min_by_key(|&it| gaps.last[it as usize]);
            let up_to_it = values[..=impossible].iter();
            let near = up_to_it.flat_map(Value::observers).chain(earliest);
            NoOrder::Invalid(Evidence::Near(near.collect()))
        })
    }

    /// The order of all operations. If there is none, returns the place of the first value that is impossible.
    fn order(&self, gaps: &Gaps, values: &[Value], amount: i128) -> Result<Vec<u32>, usize> {
        let latest = latest_gaps(values, gaps);
        let is_plain = |&it: &u32| self.amount(it) > 0 && self.answer(it).is_none();
        let (unknown, known): (Vec<u32>, Vec<u32>) = self
            .numbers()
            .filter(is_plain)
            .partition(|&it| self.timed(it).is_open());
        let mut unknown = unknown.into_iter().peekable();
        let mut known = known.into_iter().peekable();

        // The `add`s that were invoked, with the earliest return first.
        let mut waiting: BinaryHeap<Reverse<(u32, u32)>> = BinaryHeap::new();
        let mut order = Vec::with_capacity(self.operations.len());
        let mut now = 0;
        for (at, value) in values.iter().enumerate() {
            if now > latest[at] {
                return Err(at);
            }
            order.extend(&value.reads);
            let starts = value.observers().map(|it| gaps.first[it as usize]);
            now = starts.fold(now, u32::max);

            // An `add` that has returned by now would be part of this value.
            let is_invoked = |&it: &u32| gaps.first[it as usize] <= now;
            while let Some(add) = known.next_if(is_invoked) {
                waiting.push(Reverse((gaps.last[add as usize], add)));
            }
            if waiting.peek().is_some_and(|Reverse((last, _))| *last < now) {
                return Err(at);
            }

            // An `add` with an answer is the only step to the next value.
            if let Some(add) = value.next_add {
                if gaps.last[add as usize] < now {
                    return Err(at);
                }
                order.push(add);
                continue;
            }

            // Otherwise the `add`s that return first make up the difference.
            let Some(next) = values.get(at + 1) else {
                break;
            };
            let is_invoked = |&it: &u32| gaps.first[it as usize] <= latest[at + 1];
            while let Some(add) = known.next_if(is_invoked) {
                waiting.push(Reverse((gaps.last[add as usize], add)));
            }
            let mut chosen = Vec::new();
            for _ in 0..(next.sum - value.sum) / amount {
                let add = match waiting.pop() {
                    Some(Reverse((_, add))) => add,
                    None => unknown.next_if(is_invoked).ok_or(at + 1)?,
                };
                now = now.max(gaps.first[add as usize]);
                chosen.push(add);
            }
            chosen.sort_unstable();
            order.extend(chosen);
        }

        // The others take effect after the last answer.
        let mut rest: Vec<u32> = waiting.into_iter().map(|Reverse((_, add))| add).collect();
        rest.extend(known);
        rest.sort_unstable();
        order.extend(rest);
        Ok(order)
    }
}
