//! Looks for an order of `add`s with different amounts, none of them negative.
//!
//! The difference between two neighbouring values is a subset sum, so the problem is NP-hard. But the
//! subsets are small: only the `add`s that overlap the next answer may come before or after it. A
//! depth-first search goes from value to value, and prefers the `add`s that return first.
//!
//! A *timeout*, an `add` of unknown outcome, stays available for ever. A few dozen of them make up almost
//! any difference, and would cover up each wrong choice until long after it was made. So the search may
//! only use one more when it has revised its recent choices in vain: see [`ATTEMPTS`].
//!
//! A failure proves nothing, because the search gives up when it makes no progress. An order that it
//! finds is replayed like any other.

mod subset;

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use hashbrown::HashSet;
use smallvec::SmallVec;

use super::{Gaps, History, NoOrder, Outcome, Value, latest_gaps};
use crate::budget::{BudgetTracker, Exhausted, Meter};
use subset::Subset;

/// One attempt to get beyond the furthest value so far.
#[derive(Clone, Copy)]
struct Attempt {
    /// How many more timeouts it may use than it took to reach that value.
    timeouts: usize,
    effort: Effort,
}

#[derive(Clone, Copy)]
struct Effort {
    /// The number of values before that one whose choices it may revise.
    values: usize,
    steps: u64,
}

const BRIEF: Effort = Effort {
    values: 16,
    steps: 10_000,
};
const LONGER: Effort = Effort {
    values: 256,
    steps: 200_000,
};
const UTMOST: Effort = Effort {
    values: usize::MAX,
    steps: 4_000_000,
};

const fn attempt(timeouts: usize, effort: Effort) -> Attempt {
    Attempt { timeouts, effort }
}

/// The search starts these anew at each value that it reaches for the first time, and gives up after the last.
const ATTEMPTS: [Attempt; 11] = [
    attempt(0, BRIEF),
    attempt(1, BRIEF),
    attempt(2, BRIEF),
    attempt(0, LONGER),
    attempt(1, LONGER),
    attempt(4, LONGER),
    attempt(16, LONGER),
    attempt(CHOICES_MAX, LONGER),
    attempt(0, UTMOST),
    attempt(1, UTMOST),
    attempt(4, UTMOST),
];

/// While more timeouts of one amount are left, it hardly matters how many.
const PLENTY: usize = 2;

/// The choices for one subset, each of which takes a frame of the stack.
const CHOICES_MAX: usize = 1_000;

type Adds = SmallVec<[u32; 6]>;

/// The counter has one of the values, and its observers have been invoked.
struct Position {
    key: Key,
    gap: u32,
    /// The acknowledged `add`s that may come before the next value, by return.
    waiting: Adds,
}

/// What tells positions apart.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Key {
    /// The place of the value.
    value: usize,
    /// The number of timeouts that have taken effect.
    timeouts: usize,
    /// Stands for the `add`s that have taken effect.
    fingerprint: u64,
}

struct Step {
    from: Position,
    taken: Adds,
}

/// The timeouts with one amount.
#[derive(Default)]
struct Timeouts {
    /// By invocation, which is the order in which they are used.
    all: Vec<u32>,
    used: usize,
}

struct Search<'a> {
    history: &'a History<'a>,
    gaps: Gaps,
    values: Vec<Value>,
    /// By value: the gap in which its last observer is invoked.
    observed: Vec<u32>,
    /// See [`latest_gaps`].
    latest: Vec<u32>,
    /// The acknowledged `add`s without an answer, by invocation.
    acknowledged: Vec<u32>,
    /// By value: how many of these may come before it.
    invoked: Vec<usize>,
    /// By amount.
    timeouts: BTreeMap<i128, Timeouts>,
    /// The positions from which there is no way on in this attempt.
    dead_ends: HashSet<Key>,
    /// The steps to the current position.
    path: Vec<Step>,
}

pub(super) fn order(history: &History, tracker: &BudgetTracker) -> Outcome {
    let mut search = Search::new(history);
    let _memory = tracker.hold(search.values.len() * (size_of::<Step>() + size_of::<Value>()))?;
    let mut position = search.start().ok_or(NoOrder::Undecided)?;
    let mut meter = Meter::new(tracker, 0);
    while position.key.value + 1 < search.values.len() {
        search.reach_next(&mut position, &mut meter)?;
    }

    // What is still waiting comes after the last answer.
    search.path.push(Step {
        taken: position.waiting.clone(),
        from: position,
    });

    let mut order = Vec::with_capacity(history.operations.len());
    for (mut step, value) in search.path.into_iter().zip(&search.values) {
        step.taken.sort_unstable();
        order.extend(&value.reads);
        order.extend(step.taken);
    }
    Ok(order)
}

impl<'a> Search<'a> {
    fn new(history: &'a History<'a>) -> Self {
        let gaps = Gaps::new(history.operations);
        let values = history.values();
        let latest = latest_gaps(&values, &gaps);
        let first_gap = |number: u32| gaps.first[number as usize];
        let observed = |value: &Value| value.observers().map(first_gap).max().unwrap_or(0);

        let mut acknowledged = Vec::new();
        let mut timeouts: BTreeMap<i128, Timeouts> = BTreeMap::new();
        for add in history.numbers().filter(|&it| history.answer(it).is_none()) {
            let amount = history.amount(add);
            if !history.timed(add).is_open() {
                acknowledged.push(add);
            } else if amount > 0 {
                timeouts.entry(amount).or_default().all.push(add);
            }
        }
        let invoked = |&gap: &u32| acknowledged.partition_point(|&it| first_gap(it) <= gap);

        Search {
            history,
            observed: values.iter().map(observed).collect(),
            invoked: latest.iter().map(invoked).collect(),
            gaps,
            values,
            latest,
            acknowledged,
            timeouts,
            dead_ends: HashSet::new(),
            path: Vec::new(),
        }
    }

    /// Moves a position to the value after its own, in one attempt after the other.
    fn reach_next(
        &mut self,
        position: &mut Position,
        meter: &mut Meter<'_>,
    ) -> Result<(), NoOrder> {
        let furthest = position.key;
        for attempt in ATTEMPTS {
            match self.get_beyond(furthest, attempt, position, meter) {
                Ok(true) => return Ok(()),
                Ok(false) | Err(Exhausted::Steps) => self.dead_ends.clear(),
                Err(exhausted) => return Err(exhausted.into()),
            }
        }
        Err(NoOrder::Undecided)
    }

    /// Moves a position beyond the furthest one, and backtracks where it must. False if there is no way.
    fn get_beyond(
        &mut self,
        furthest: Key,
        attempt: Attempt,
        position: &mut Position,
        meter: &mut Meter<'_>,
    ) -> Result<bool, Exhausted> {
        let timeouts_max = furthest.timeouts + attempt.timeouts;
        let earliest_value = furthest.value.saturating_sub(attempt.effort.values);
        meter.allow(attempt.effort.steps);

        while position.key.value <= furthest.value {
            let spare_timeouts = timeouts_max.saturating_sub(position.key.timeouts);
            let mut subset = Subset::new(self, position, meter);
            if let Some(next) = subset.find(spare_timeouts)? {
                let taken = subset.taken;
                self.for_timeouts_in(&taken, |it| it.used += 1);
                let from = std::mem::replace(position, next);
                self.path.push(Step { from, taken });
                continue;
            }

            self.dead_ends.insert(position.key);
            let Some(step) = self
                .path
                .pop_if(|step| step.from.key.value >= earliest_value)
            else {
                return Ok(false);
            };
            self.for_timeouts_in(&step.taken, |it| it.used -= 1);
            *position = step.from;
        }
        Ok(true)
    }

    fn first_gap(&self, number: u32) -> u32 {
        self.gaps.first[number as usize]
    }

    fn last_gap(&self, number: u32) -> u32 {
        self.gaps.last[number as usize]
    }

    fn sum(&self, adds: &[u32]) -> i128 {
        adds.iter().map(|&it| self.history.amount(it)).sum()
    }

    fn start(&self) -> Option<Position> {
        self.settle(Position {
            key: Key::default(),
            gap: 0,
            waiting: self.acknowledged[..self.invoked[0]].into(),
        })
    }

    /// The position after some `add`s that lead to the next value, unless that is a dead end. They begin
    /// with the acknowledged ones, by return.
    fn after(&self, from: &Position, taken: &[u32]) -> Option<Position> {
        let mut key = from.key;
        key.value += 1;
        for &add in taken {
            let is_timeout = self.history.timed(add).is_open();
            key.timeouts += usize::from(is_timeout);
            if !(is_timeout && self.is_plentiful(add, key.value)) {
                key.fingerprint ^= FixedState::default().hash_one(add);
            }
        }
        if self.dead_ends.contains(&key) {
            return None;
        }

        let begins = taken.iter().map(|&it| self.first_gap(it));
        let gap = begins.fold(from.gap, u32::max);
        let mut taken = taken.iter().peekable();
        let left = from
            .waiting
            .iter()
            .filter(|it| taken.next_if_eq(it).is_none());
        let waiting = left.copied().collect();
        self.settle(Position { key, gap, waiting })
    }

    /// Completes a position whose value has just been reached. None if an `add` would be left behind.
    fn settle(&self, mut position: Position) -> Option<Position> {
        let value = position.key.value;
        let arrived = &self.acknowledged[self.invoked[value]..self.invoked[value + 1]];
        position.gap = position.gap.max(self.observed[value]);
        position.waiting.extend_from_slice(arrived);
        position
            .waiting
            .sort_unstable_by_key(|&it| self.last_gap(it));

        let most_urgent = position.waiting.first();
        let is_in_time = most_urgent.is_none_or(|&it| self.last_gap(it) >= position.gap);
        is_in_time.then_some(position)
    }

    /// The unused timeouts that were invoked early enough for a value.
    fn available<'t>(&self, timeouts: &'t Timeouts, value: usize) -> &'t [u32] {
        let unused = &timeouts.all[timeouts.used..];
        &unused[..unused.partition_point(|&it| self.first_gap(it) <= self.latest[value])]
    }

    /// True if enough later timeouts with the same amount are available for a value.
    fn is_plentiful(&self, timeout: u32, value: usize) -> bool {
        let available = self.available(&self.timeouts[&self.history.amount(timeout)], value);
        let last_plentiful = available.iter().nth_back(PLENTY);
        last_plentiful.is_some_and(|&it| timeout <= it)
    }

    fn for_timeouts_in(&mut self, adds: &[u32], change: fn(&mut Timeouts)) {
        for &add in adds.iter().filter(|&&it| self.history.timed(it).is_open()) {
            self.timeouts
                .entry(self.history.amount(add))
                .and_modify(change);
        }
    }
}
