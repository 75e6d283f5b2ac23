//! The main search: depth-first, with memoization.
//!
//! # Method
//!
//! This is the search of Wing and Gong (*Testing and Verifying Concurrent Objects*, 1993) with
//! Lowe's cache of failed configurations (*Testing for Linearizability*, 2017), in the just-in-time
//! form of the latter: the search walks from event to event, and puts operations in order only when
//! one is about to return without having taken effect. A configuration consists of the event, the
//! state, and the set of open operations that have taken effect. One that failed is not tried
//! again.
//!
//! Four rules keep the number of configurations small. Each is justified by an exchange: an order
//! that breaks the rule can be turned into one that keeps it.
//!
//! - *Observers take effect as soon as they can.* They do not change the state, so everything that
//!   was possible before is possible after.
//! - *Of interchangeable open operations, the one that returns first takes effect first.*
//! - *Operations of unknown outcome are counted per class.* They never return, so only the number
//!   of each that was used matters. A configuration that used fewer can do everything that one
//!   which used more can. They take effect only if the next operation needs the state that they
//!   leave.
//! - *Writes that nobody needs are hidden.* A write can take effect right before any other write
//!   that takes effect while it is open, because nobody observes it. So an open write is not
//!   ordered until it is needed. If it returns after another write took effect, it is hidden behind
//!   that one.
//!
//! So a write, or an operation of unknown outcome, takes effect only when it returns or right
//! before an operation that needs the state that it leaves.
//!
//! If the state only advances, as that of a counter without subtractions does, no move is tried that would
//! overshoot the answer of an open operation.
//!
//! **Complexity.** The problem is NP-complete (Gibbons and Korach, 1997): the number of
//! configurations can grow exponentially with the number of operations that overlap. The budget
//! limits the search.

mod bit_set;
mod candidates;
mod linearization;
mod timeline;
mod visited;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::state_space::{Answer, SMALL_CAPACITY, StateSpace, TimedOp};
use crate::budget::{Exhausted, Meter};
use crate::objects::Effect;
use bit_set::BitSet;
use timeline::Timeline;

/// Searches for a linearization of the operations, which are sorted by invocation.
pub(crate) fn search<S: StateSpace + ?Sized>(
    space: &mut S,
    operations: &[TimedOp],
    meter: &mut Meter<'_>,
) -> Result<Answer, Exhausted> {
    search_or_suspect(space, operations, meter).map_err(|unfinished| unfinished.cause)
}

/// A search that has no answer.
pub(crate) struct Unfinished {
    pub(crate) cause: Exhausted,
    /// The operation that it has not got past, if it has gone back from there.
    pub(crate) suspect: Option<u32>,
}

/// Like [`search`], but says where a search without an answer was held up.
pub(crate) fn search_or_suspect<S: StateSpace + ?Sized>(
    space: &mut S,
    operations: &[TimedOp],
    meter: &mut Meter<'_>,
) -> Result<Answer, Unfinished> {
    search_with(space, operations, Care::Exact, meter)
}

/// Like [`search`], but takes two configurations for the same if they only differ in the operations of unknown outcome that they
/// have used. A counter reaches one sum with many subsets of these, and it rarely matters with which. So an order is found far
/// sooner, but a failure proves nothing.
pub(crate) fn search_hastily<S: StateSpace + ?Sized>(
    space: &mut S,
    operations: &[TimedOp],
    meter: &mut Meter<'_>,
) -> Option<Vec<u32>> {
    match search_with(space, operations, Care::Hasty, meter) {
        Ok(Answer::Linearizable(order)) => Some(order),
        Ok(Answer::Stuck(_)) | Err(_) => None,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Care {
    Exact,
    Hasty,
}

fn search_with<S: StateSpace + ?Sized>(
    space: &mut S,
    operations: &[TimedOp],
    care: Care,
    meter: &mut Meter<'_>,
) -> Result<Answer, Unfinished> {
    let timeline = Timeline::new(operations);
    match timeline.width {
        0..=64 => Search::<S, 1>::new(space, operations, &timeline, care).run(meter),
        65..=128 => Search::<S, 2>::new(space, operations, &timeline, care).run(meter),
        129..=512 => Search::<S, 8>::new(space, operations, &timeline, care).run(meter),
        513..=8192 => Search::<S, 128>::new(space, operations, &timeline, care).run(meter),
        _ => Err(Unfinished {
            cause: Exhausted::Concurrency,
            suspect: None,
        }),
    }
}

/// The number of events between two counts of the memory. It is also counted at every choice.
const COUNT_MEMORY_EVERY: u32 = 256;

/// One step of the order under construction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Move {
    /// This operation takes effect.
    Take(u32),
    /// An operation of this class and of unknown outcome takes effect.
    TakeUnknown(u32),
    /// This write took effect right before the last one, so that nobody observed it.
    Hide(u32),
}

#[derive(Clone, Copy, Debug)]
struct Configuration<const N: usize> {
    /// The next event.
    event: u32,
    state: u32,
    /// The slots of open operations that have taken effect.
    taken: BitSet<N>,
    /// The return at which the last write took effect, or 0. The later it is, the more writes can
    /// be hidden behind that one.
    overwritten: u32,
    /// The last move was useless unless the next one needs the state that it left.
    must_use_state: bool,
}

/// A choice to which the search can return.
struct Choice<const N: usize> {
    configuration: Configuration<N>,
    /// The number of moves before it.
    moves_len: u32,
    /// The start of its untried candidates, which end where those of the next choice start.
    candidates_start: u32,
}

struct Search<'a, S: StateSpace + ?Sized, const N: usize> {
    space: &'a mut S,
    care: Care,
    /// By class.
    effects: Vec<Effect>,
    operations: &'a [TimedOp],
    timeline: &'a Timeline,
    now: Configuration<N>,
    /// The slots of open operations that will return.
    observers: BitSet<N>,
    changers: BitSet<N>,
    /// The operation in each slot.
    slot_operation: Vec<u32>,
    /// By class, the number of operations of unknown outcome that were invoked, and that took
    /// effect.
    invoked: Vec<u32>,
    used: Vec<u32>,
    /// The classes of which any were invoked.
    unknown_classes: Vec<u32>,
    moves: Vec<Move>,
    choices: Vec<Choice<N>>,
    /// The untried candidates of all choices, each with its rank. The best is last.
    candidates: Vec<(u8, Move)>,
    /// The open operations at the current event.
    open: Open,
    visited: Vec<visited::Visited<N>>,
    /// The uses of unknown classes in visited configurations.
    visited_used: Vec<(u32, u32)>,
    /// The numbers of visited configurations, by hash.
    table: HashTable<u32>,
    hasher: FixedState,
    /// The latest event at which the search was stuck.
    furthest: u32,
}

/// The operations that are open and have not taken effect.
#[derive(Default)]
struct Open {
    classes: Vec<u32>,
    /// By class, the operation that returns first.
    first: Vec<u32>,
    /// One more than the latest invocation of a write that can be hidden, or 0.
    hidden: u32,
    /// True if there is a write that cannot be hidden.
    has_unhidden: bool,
    /// By class, the last time when it was listed.
    listed_at: Vec<u32>,
    now: u32,
}

impl<'a, S: StateSpace + ?Sized, const N: usize> Search<'a, S, N> {
    fn new(
        space: &'a mut S,
        operations: &'a [TimedOp],
        timeline: &'a Timeline,
        care: Care,
    ) -> Self {
        let classes = space.classes();
        let now = Configuration {
            event: 0,
            state: space.initial(),
            taken: BitSet::EMPTY,
            overwritten: 0,
            must_use_state: false,
        };
        Search {
            effects: (0..classes as u32).map(|it| space.effect(it)).collect(),
            space,
            care,
            operations,
            timeline,
            now,
            observers: BitSet::EMPTY,
            changers: BitSet::EMPTY,
            slot_operation: vec![0; timeline.width],
            invoked: vec![0; classes],
            used: vec![0; classes],
            unknown_classes: Vec::with_capacity(SMALL_CAPACITY),
            moves: Vec::with_capacity(operations.len()),
            choices: Vec::with_capacity(SMALL_CAPACITY),
            candidates: Vec::with_capacity(SMALL_CAPACITY),
            open: Open {
                classes: Vec::with_capacity(SMALL_CAPACITY),
                first: vec![0; classes],
                listed_at: vec![0; classes],
                ..Open::default()
            },
            visited: Vec::with_capacity(SMALL_CAPACITY),
            visited_used: Vec::with_capacity(SMALL_CAPACITY),
            table: HashTable::with_capacity(SMALL_CAPACITY),
            hasher: FixedState::default(),
            furthest: 0,
        }
    }

    fn run(mut self, meter: &mut Meter<'_>) -> Result<Answer, Unfinished> {
        self.walk(meter).map_err(|cause| {
            let has_gone_back = self.now.event < self.furthest;
            let suspect = has_gone_back.then(|| self.furthest_operation());
            Unfinished { cause, suspect }
        })
    }

    fn furthest_operation(&self) -> u32 {
        self.timeline.events[self.furthest as usize].operation()
    }

    fn walk(&mut self, meter: &mut Meter<'_>) -> Result<Answer, Exhausted> {
        while let Some(event) = self.timeline.events.get(self.now.event as usize) {
            meter.step()?;
            if self.now.event.is_multiple_of(COUNT_MEMORY_EVERY) {
                meter.hold(self.memory_bytes())?;
            }
            let number = event.operation();
            if !event.is_return() {
                self.invoke(number);
                self.now.event += 1;
                continue;
            }
            let slot = self.slot(number);
            if self.now.taken.contains(slot) {
                self.now.taken.remove(slot);
                self.close(slot);
                self.now.event += 1;
                continue;
            }
            if !self.choose(number, meter)? && !self.backtrack() {
                return Ok(Answer::Stuck(self.furthest_operation()));
            }
        }
        Ok(Answer::Linearizable(self.linearization()))
    }

    fn class(&self, number: u32) -> u32 {
        self.operations[number as usize].class
    }

    fn effect(&self, class: u32) -> Effect {
        self.effects[class as usize]
    }

    fn slot(&self, number: u32) -> u32 {
        self.timeline.slots[number as usize].into()
    }

    fn invoke(&mut self, number: u32) {
        let operation = self.operations[number as usize];
        if operation.is_open() {
            let invoked = &mut self.invoked[operation.class as usize];
            if *invoked == 0 {
                self.unknown_classes.push(operation.class);
            }
            *invoked += 1;
            return;
        }
        let slot = self.slot(number);
        self.open(number, slot);
        if self.effect(operation.class) == Effect::Observes
            && self.space.step(self.now.state, operation.class).is_some()
        {
            self.now.taken.insert(slot);
            self.moves.push(Move::Take(number));
        }
    }

    fn open(&mut self, number: u32, slot: u32) {
        self.slot_operation[slot as usize] = number;
        match self.effect(self.class(number)) {
            Effect::Observes => self.observers.insert(slot),
            _ => self.changers.insert(slot),
        }
    }

    fn close(&mut self, slot: u32) {
        self.observers.remove(slot);
        self.changers.remove(slot);
    }

    /// Chooses a move that may let `returning` take effect. Returns false if there is none.
    fn choose(&mut self, returning: u32, meter: &mut Meter<'_>) -> Result<bool, Exhausted> {
        self.furthest = self.furthest.max(self.now.event);
        let start = self.candidates.len();
        self.add_candidates(returning);
        let count = self.candidates.len() - start;
        if count == 0 {
            return Ok(false);
        }
        if count > 1 {
            if self.was_visited() {
                self.candidates.truncate(start);
                return Ok(false);
            }
            self.choices.push(Choice {
                configuration: self.now,
                moves_len: self.moves.len() as u32,
                candidates_start: start as u32,
            });
            meter.hold(self.memory_bytes())?;
        }
        self.take_best(returning);
        Ok(true)
    }

    /// Makes the best untried move.
    fn take_best(&mut self, returning: u32) {
        let (_, next) = self.candidates.pop().expect("there is a candidate");
        self.moves.push(next);
        let class = match next {
            Move::Hide(number) => {
                self.now.taken.insert(self.slot(number));
                return;
            }
            Move::Take(number) => {
                self.now.taken.insert(self.slot(number));
                self.class(number)
            }
            Move::TakeUnknown(class) => {
                self.used[class as usize] += 1;
                class
            }
        };
        let state = self.space.step(self.now.state, class);
        self.now.state = state.expect("candidates are possible");
        let overwrites = self.effect(class) == Effect::Overwrites;
        if overwrites {
            self.now.overwritten = self.operations[returning as usize].ret;
        }
        let is_unknown = matches!(next, Move::TakeUnknown(_));
        let is_optional = is_unknown || (overwrites && next != Move::Take(returning));
        self.now.must_use_state = !self.observe() && is_optional;
    }

    /// Applies every open observer that can take effect. Returns whether there were any.
    fn observe(&mut self) -> bool {
        let mut any = false;
        for slot in self.observers.without(&self.now.taken).iter() {
            let number = self.slot_operation[slot as usize];
            let class = self.class(number);
            if self.space.step(self.now.state, class).is_some() {
                self.now.taken.insert(slot);
                self.moves.push(Move::Take(number));
                any = true;
            }
        }
        any
    }

    /// Returns to the last choice and makes the next move. Returns false if there is no choice
    /// left.
    fn backtrack(&mut self) -> bool {
        let Some(choice) = self.choices.last() else {
            return false;
        };
        let (before, moves_len) = (choice.configuration, choice.moves_len as usize);
        if self.candidates.len() == choice.candidates_start as usize + 1 {
            self.choices.pop();
        }
        self.rewind(before.event, moves_len);
        self.now = before;
        let returning = self.timeline.events[before.event as usize].operation();
        self.take_best(returning);
        true
    }

    fn rewind(&mut self, event: u32, moves_len: usize) {
        for undone in self.moves.drain(moves_len..) {
            if let Move::TakeUnknown(class) = undone {
                self.used[class as usize] -= 1;
            }
        }
        for at in (event..self.now.event).rev() {
            let event = self.timeline.events[at as usize];
            let number = event.operation();
            let operation = self.operations[number as usize];
            if event.is_return() {
                self.open(number, self.slot(number));
            } else if operation.is_open() {
                let invoked = &mut self.invoked[operation.class as usize];
                *invoked -= 1;
                if *invoked == 0 {
                    self.unknown_classes.pop();
                }
            } else {
                self.close(self.slot(number));
            }
        }
    }
}
