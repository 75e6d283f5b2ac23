//! The subset sum between two neighbouring values of a counter.

use super::{Adds, CHOICES_MAX, Position, Search};
use crate::budget::{Exhausted, Meter};

/// The next position if there is one that is no dead end.
type Found = Result<Option<Position>, Exhausted>;

/// Puts together the `add`s that lead from one value to the next.
pub(super) struct Subset<'s, 'm> {
    search: &'s Search<'s>,
    from: &'s Position,
    meter: &'s mut Meter<'m>,
    pub(super) taken: Adds,
    /// The `add`s that were left out, by return.
    passed: Adds,
}

impl<'s, 'm> Subset<'s, 'm> {
    pub(super) fn new(
        search: &'s Search<'s>,
        from: &'s Position,
        meter: &'s mut Meter<'m>,
    ) -> Self {
        Subset {
            search,
            from,
            meter,
            taken: Adds::new(),
            passed: Adds::new(),
        }
    }

    pub(super) fn find(&mut self, spare_timeouts: usize) -> Found {
        let Subset { search, from, .. } = *self;
        let value = &search.values[from.key.value];
        if let Some(add) = value.next_add {
            self.taken.push(add);
            return self.complete();
        }

        let next = from.key.value + 1;
        let is_due = |&it: &u32| search.last_gap(it) < search.observed[next];
        let (due, optional) = from.waiting.split_at(from.waiting.partition_point(is_due));
        if optional.len() > CHOICES_MAX {
            return Err(Exhausted::Concurrency);
        }
        self.taken.extend_from_slice(due);

        let missing = search.values[next].sum - value.sum - search.sum(due);
        match self.add_acknowledged(optional, missing, 0)? {
            None if spare_timeouts > 0 => {
                self.add_acknowledged(optional, missing, spare_timeouts.min(CHOICES_MAX))
            }
            found => Ok(found),
        }
    }

    fn complete(&mut self) -> Found {
        self.meter.steps(1 + self.from.waiting.len() as u64)?;
        Ok(self.search.after(self.from, &self.taken))
    }

    /// Adds candidates, the earlier ones first, and then timeouts, until nothing is missing.
    fn add_acknowledged(
        &mut self,
        candidates: &[u32],
        missing: i128,
        spare_timeouts: usize,
    ) -> Found {
        self.meter.step()?;
        if missing == 0 {
            return self.complete();
        }
        if spare_timeouts == 0 && self.search.sum(candidates) < missing {
            return Ok(None);
        }
        let Some((&add, rest)) = candidates.split_first() else {
            return self.add_timeouts(missing, missing, spare_timeouts);
        };
        if !self.may_overtake_passed(add) {
            return self.add_acknowledged(rest, missing, spare_timeouts);
        }

        let amount = self.search.history.amount(add);
        if amount <= missing {
            self.taken.push(add);
            let found = self.add_acknowledged(rest, missing - amount, spare_timeouts)?;
            if found.is_some() {
                return Ok(found);
            }
            self.taken.pop();
        }

        self.passed.push(add);
        let found = self.add_acknowledged(rest, missing, spare_timeouts);
        self.passed.pop();
        found
    }

    /// True if an `add` overlaps all that were left out, and has another amount. With the same one it would
    /// do no better, because they return earlier.
    fn may_overtake_passed(&self, add: u32) -> bool {
        let search = self.search;
        self.passed.iter().all(|&other| {
            search.first_gap(add) <= search.last_gap(other)
                && search.history.amount(add) != search.history.amount(other)
        })
    }

    /// Adds at most `spare` timeouts. Large amounts come first, so that small ones are left to fill any difference.
    fn add_timeouts(&mut self, missing: i128, amount_max: i128, spare: usize) -> Found {
        if missing == 0 {
            return self.complete();
        }
        let search = self.search;
        for (&amount, timeouts) in search.timeouts.range(..=amount_max.min(missing)).rev() {
            self.meter.step()?;
            if amount * (spare as i128) < missing {
                break;
            }
            let same = self
                .taken
                .iter()
                .rev()
                .take_while(|it| timeouts.all.binary_search(it).is_ok());
            let available = search.available(timeouts, self.from.key.value + 1);
            let Some(&timeout) = available.get(same.count()) else {
                continue;
            };

            self.taken.push(timeout);
            let found = self.add_timeouts(missing - amount, amount, spare - 1)?;
            if found.is_some() {
                return Ok(found);
            }
            self.taken.pop();
        }
        Ok(None)
    }
}
