//! Counters: bounds on every answer, and an exact algorithm if all amounts are equal.
//!
//! # Method
//!
//! *Bounds.* A read includes every `add` that returned before it began, and none that was invoked
//! after it ended. An answer outside of these bounds is impossible. If nothing is ever subtracted,
//! a later answer cannot be less than an earlier one either, and two operations cannot both have
//! moved the counter over the same values.
//!
//! *Equal amounts.* If every `add` adds the same positive amount, the number of `add`s before each
//! answer is known. Going through the answers in order, the `add`s with the earliest returns take
//! effect first, then those of unknown outcome. This finds an order if there is one: if another
//! `add` takes effect first, the two can be exchanged, because the one that returns first may not
//! come later. O(n log n).
//!
//! **Limits.** With different amounts, each answer is a subset sum, and the problem is NP-hard.
//! Only the bounds apply; the rest is left to the search.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::{FastPath, Gaps, NoOrder, Outcome};
use crate::budget::Meter;
use crate::linearizability::evidence::{Contradiction, Evidence};
use crate::linearizability::state_space::TimedOp;
use crate::objects::counter::{Counter, CounterOp};
use crate::sort::Sort;

/// A proof of this many operations is short enough to read.
const SHORT_PROOF: usize = 10;

impl FastPath<CounterOp> for Counter {
    fn decide(&self, operations: &[TimedOp], ops: &[CounterOp], _meter: &mut Meter<'_>) -> Outcome {
        let history = History {
            initial: self.initial.into(),
            operations,
            ops,
        };
        let has_subtractions = ops.iter().any(|op| op.amount() < 0);
        if let Some(bounds) = history.out_of_bounds() {
            // The bounds need every addition since the start. An earlier answer can stand for them all.
            let is_long = bounds.operations.len() > SHORT_PROOF && !has_subtractions;
            let shorter = is_long.then(|| history.decreases()).flatten();
            let shorter = shorter.filter(|it| {
                it.operations
                    .iter()
                    .any(|it| bounds.operations.contains(it))
            });
            let name = bounds.name;
            return Err(shorter
                .map_or(bounds, |it| Contradiction { name, ..it })
                .into());
        }
        if has_subtractions {
            return Err(NoOrder::Undecided);
        }
        let contradiction = history.decreases().or_else(|| history.overlaps());
        contradiction.map_or_else(|| history.with_equal_amounts(), |it| Err(it.into()))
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

    /// An answer that is too large or too small.
    fn out_of_bounds(&self) -> Option<Contradiction> {
        let returned = self.returned();
        // The sums of all positive, and of all negative amounts, before each operation in an order.
        let sums = |order: &[u32]| {
            let mut sums = vec![(0, 0)];
            let (mut added, mut subtracted) = (0, 0);
            for &it in order {
                added += self.amount(it).max(0);
                subtracted += self.amount(it).min(0);
                sums.push((added, subtracted));
            }
            sums
        };
        let invoked_sums = sums(&self.numbers().collect::<Vec<_>>());
        let returned_sums = sums(&returned);
        for (number, answer) in self.answered() {
            let operation = self.timed(number);
            // The numbers of operations that may have happened before the answer, and that surely
            // did.
            let maybe = self
                .operations
                .partition_point(|it| it.invoke < operation.ret);
            let surely = returned.partition_point(|&it| self.timed(it).ret < operation.invoke);
            let own = self.amount(number);
            let least = self.initial + returned_sums[surely].0 + own.max(0) + invoked_sums[maybe].1;
            let most = self.initial + invoked_sums[maybe].0 + returned_sums[surely].1 + own.min(0);
            let (sign, side, bound) = if answer > most {
                (1, "most", most)
            } else if answer < least {
                (-1, "least", least)
            } else {
                continue;
            };
            let reason = format!("the counter was at {side} {bound} when {answer} was returned");
            // Shows all operations that may have moved the counter towards the answer, and as many
            // as needed of those that surely moved it away.
            let mut involved: Vec<u32> = (0..maybe as u32).collect();
            involved.retain(|&it| self.amount(it) * sign > 0);
            let mut closest =
                self.initial + involved.iter().map(|&it| self.amount(it)).sum::<i128>();
            involved.push(number);
            let mut away = returned[..surely].to_vec();
            away.push(number);
            away.retain(|&it| self.amount(it) * sign < 0);
            away.order_by(|&it| Reverse(self.amount(it).abs()));
            for it in away {
                if (answer - closest) * sign > 0 {
                    break;
                }
                closest += self.amount(it);
                involved.push(it);
            }
            let is_stale = sign < 0
                && own == 0
                && answer >= self.initial
                && involved.iter().all(|&it| self.amount(it) >= 0);
            return Some(Contradiction {
                name: is_stale.then_some("stale-read"),
                ..Contradiction::new(involved, reason)
            });
        }
        None
    }

    /// An answer that is less than an earlier one, although nothing was subtracted.
    fn decreases(&self) -> Option<Contradiction> {
        let mut ended = self.returned().into_iter().peekable();
        let mut highest: Option<(i128, u32)> = None;
        for (number, answer) in self.answered() {
            let invoke = self.timed(number).invoke;
            while let Some(earlier) = ended.next_if(|&it| self.timed(it).ret < invoke) {
                highest = highest.max(self.answer(earlier).map(|answer| (answer, earlier)));
            }
            let before = answer - self.amount(number);
            if let Some((high, earlier)) = highest.filter(|&(high, _)| high > before) {
                let reason =
                    format!("the counter went from {high} to {before}, but nothing was subtracted");
                return Some(Contradiction::new(vec![earlier, number], reason));
            }
        }
        None
    }

    /// Two operations that both moved the counter over the same values, or one that read a value
    /// that another one skipped. Nothing was subtracted.
    fn overlaps(&self) -> Option<Contradiction> {
        let mut moves: Vec<(i128, i128, u32)> = self
            .answered()
            .map(|(number, after)| (after - self.amount(number), after, number))
            .collect();
        moves.order_by(|it| *it);
        moves.windows(2).find_map(|pair| {
            let [(from, to, one), (next_from, next_to, other)] = [pair[0], pair[1]];
            let words = |from, to| {
                if from == to {
                    format!("read {to}")
                } else {
                    format!("moved the counter from {from} to {to}")
                }
            };
            (next_from < to).then(|| {
                let (one_words, other_words) = (words(from, to), words(next_from, next_to));
                let reason = format!(
                    "one operation {one_words}, another {other_words}, but nothing was subtracted"
                );
                Contradiction::new(vec![one, other], reason)
            })
        })
    }

    /// The amount of every `add`, if all are equal and positive.
    fn amount_of_all(&self) -> Option<i128> {
        let adds = self
            .ops
            .iter()
            .filter(|op| matches!(op, CounterOp::Add(..)));
        let mut amounts = adds.map(CounterOp::amount);
        let first = amounts.next().unwrap_or(1);
        (first > 0 && amounts.all(|amount| amount == first)).then_some(first)
    }

    fn with_equal_amounts(&self) -> Outcome {
        let Some(amount) = self.amount_of_all() else {
            return Err(NoOrder::Undecided);
        };
        let gaps = Gaps::new(self.operations);
        let mut values: BTreeMap<i128, Value> = BTreeMap::new();
        values.entry(0).or_default();
        for (number, answer) in self.answered() {
            let distance = answer - self.initial;
            if distance % amount != 0 {
                let reason =
                    format!("{answer} is impossible, because every operation adds {amount}");
                return Err(Contradiction::new(vec![number], reason).into());
            }
            let adds = distance / amount;
            values.entry(adds).or_default();
            if self.amount(number) == 0 {
                values.entry(adds).or_default().reads.push(number);
            } else {
                values.entry(adds - 1).or_default().next_add = Some(number);
            }
        }
        let values: Vec<(i128, Value)> = values.into_iter().collect();
        self.order(&gaps, &values).map_err(|impossible| {
            // The value may be impossible because of a later one, which was observed too early.
            let later = values[impossible..]
                .iter()
                .flat_map(|(_, it)| it.observers());
            let earliest = later.min_by_key(|&it| gaps.last[it as usize]);
            let up_to_it = values[..=impossible].iter();
            let near = up_to_it.flat_map(|(_, it)| it.observers()).chain(earliest);
            NoOrder::Invalid(Evidence::Near(near.collect()))
        })
    }

    /// The order of all operations, given the values that were observed, by the number of `add`s
    /// before them. If there is none, returns the place of the first value that is impossible.
    fn order(&self, gaps: &Gaps, values: &[(i128, Value)]) -> Result<Vec<u32>, usize> {
        // Each value is reached before its own observers return, and those of later values.
        let mut latest = vec![gaps.len; values.len() + 1];
        for (at, (_, value)) in values.iter().enumerate().rev() {
            let ends = value.observers().map(|it| gaps.last[it as usize]);
            latest[at] = ends.fold(latest[at + 1], u32::min);
        }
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
        for (at, (adds, value)) in values.iter().enumerate() {
            if now > latest[at] {
                return Err(at);
            }
            order.extend(&value.reads);
            let starts = value.observers().map(|it| gaps.first[it as usize]);
            now = starts.fold(now, u32::max);
            let is_invoked = |&it: &u32| gaps.first[it as usize] <= now;
            while let Some(add) = known.next_if(is_invoked) {
                waiting.push(Reverse((gaps.last[add as usize], add)));
            }
            if waiting.peek().is_some_and(|Reverse((last, _))| *last < now) {
                return Err(at);
            }
            if let Some(add) = value.next_add {
                if gaps.last[add as usize] < now {
                    return Err(at);
                }
                order.push(add);
                continue;
            }
            let Some((next, _)) = values.get(at + 1) else {
                break;
            };
            let is_invoked = |&it: &u32| gaps.first[it as usize] <= latest[at + 1];
            while let Some(add) = known.next_if(is_invoked) {
                waiting.push(Reverse((gaps.last[add as usize], add)));
            }
            let mut chosen = Vec::new();
            for _ in *adds..*next {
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
        let mut rest: Vec<u32> = waiting.into_iter().map(|Reverse((_, add))| add).collect();
        rest.extend(known);
        rest.sort_unstable();
        order.extend(rest);
        Ok(order)
    }
}

/// A value of the counter.
#[derive(Default)]
struct Value {
    /// By invocation.
    reads: Vec<u32>,
    /// The operation that advanced the counter, if it returned the next value.
    next_add: Option<u32>,
}

impl Value {
    fn observers(&self) -> impl Iterator<Item = u32> {
        self.reads.iter().copied().chain(self.next_add)
    }
}
