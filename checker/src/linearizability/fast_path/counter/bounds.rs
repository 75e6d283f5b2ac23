//! Answers that are impossible whatever the order of the additions.
//!
//! A read includes every `add` that returned before it began, and none that was invoked
//! after it ended. An answer outside of these bounds is impossible. If nothing is ever subtracted,
//! a later answer includes an earlier one and all that was added in between, and two operations
//! cannot both have moved the counter over the same values.

use std::cmp::Reverse;
use std::collections::VecDeque;

use num_integer::Integer;

use super::History;
use crate::linearizability::evidence::Contradiction;
use crate::sort::Sort;

/// How many earlier answers each one is compared with. Those before them rarely demand more.
const FLOORS_MAX: usize = 16;

/// The least value that the counter has now, to judge by one earlier answer.
struct Floor {
    answered: u32,
    least: i128,
}

impl History<'_> {
    /// An answer that no amounts add up to, because they have a common divisor: an odd one among even amounts.
    pub(super) fn off_the_grid(&self) -> Option<Contradiction> {
        let mut divisor = 0_i128;
        for number in self.numbers() {
            divisor = divisor.gcd(&self.amount(number));
            if divisor == 1 {
                return None;
            }
        }

        let is_off =
            |&(_, answer): &(u32, i128)| divisor > 0 && (answer - self.initial) % divisor != 0;
        let wrong = self.answered().filter(is_off);
        let (number, answer) = wrong.min_by_key(|&(number, _)| self.timed(number).ret)?;
        let reason = format!(
            "the counter began at {}, and every amount until then was a multiple of {divisor}, so it cannot have been {answer}",
            self.initial
        );
        Some(Contradiction::new(vec![number], reason))
    }

    /// An answer that is too large or too small.
    pub(super) fn out_of_bounds(&self) -> Option<Contradiction> {
        let returned = self.returned();
        // The sums of all positive, and of all negative amounts, before each operation in an order.
        let sums = |order: &[u32]| {
            let mut sums = vec![(0, 0)];
            let mut added = 0;
            let mut subtracted = 0;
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
    pub(super) fn decreases(&self) -> Option<Contradiction> {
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
    pub(super) fn overlaps(&self) -> Option<Contradiction> {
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
                let one_words = words(from, to);
                let other_words = words(next_from, next_to);
                let reason = format!(
                    "one operation {one_words}, another {other_words}, but nothing was subtracted"
                );
                Contradiction::new(vec![one, other], reason)
            })
        })
    }

    /// An answer that lacks some of what was added since an earlier one. Nothing was subtracted.
    ///
    /// The bounds miss that if there were timeouts, which may or may not be in either answer.
    pub(super) fn falls_short(&self) -> Option<Contradiction> {
        let mut ended = self.returned().into_iter().peekable();
        let mut floors: VecDeque<Floor> = VecDeque::new();
        for (number, answer) in self.answered() {
            let invoke = self.timed(number).invoke;
            while let Some(earlier) = ended.next_if(|&it| self.timed(it).ret < invoke) {
                self.raise(&mut floors, earlier);
            }

            let before = answer - self.amount(number);
            if let Some(floor) = floors.iter().rfind(|floor| floor.least > before) {
                return self.shortfall(floor.answered, number);
            }
        }
        None
    }

    /// Takes an operation into account that has just returned.
    fn raise(&self, floors: &mut VecDeque<Floor>, returned: u32) {
        let invoke = self.timed(returned).invoke;
        let amount = self.amount(returned);
        for floor in &mut *floors {
            if self.timed(floor.answered).ret < invoke {
                floor.least += amount;
            }
        }

        if let Some(least) = self.answer(returned) {
            if floors.len() == FLOORS_MAX {
                floors.pop_front();
            }
            floors.push_back(Floor {
                answered: returned,
                least,
            });
        }
    }

    /// Two answers, and the fewest additions between them that exceed their difference.
    fn shortfall(&self, earlier: u32, later: u32) -> Option<Contradiction> {
        let from = self.answer(earlier)?;
        let to = self.answer(later)? - self.amount(later);

        let is_between = |&it: &u32| {
            self.timed(earlier).ret < self.timed(it).invoke
                && self.timed(it).ret < self.timed(later).invoke
        };
        let mut between: Vec<u32> = (earlier..later).filter(is_between).collect();
        between.order_by(|&it| Reverse(self.amount(it)));

        let mut involved = vec![earlier, later];
        let mut added = 0;
        for add in between {
            if from + added > to {
                break;
            }
            added += self.amount(add);
            involved.push(add);
        }
        let reason = format!(
            "the counter went from {from} to {to}, but at least {added} was added in between"
        );
        Some(Contradiction::new(involved, reason))
    }
}
