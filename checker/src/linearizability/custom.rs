//! The states of a model that was defined at run time. Its steps are expensive, so each is computed
//! once, for all keys.
//!
//! If an operation has several next states, a state of the search is the set of all states in which
//! the object may be, as in the subset construction for automata. A read then narrows the set, so it
//! is an update like any other. That is slower, so a check assumes that every step has one result
//! until it finds a step that has more, and then starts again.

use std::cell::RefCell;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde_json::Value;
use smallvec::SmallVec;

use super::context::{Context, DecodeError};
use super::decode::Object;
use super::partition::Partition;
use super::state_space::{StateSpace, TimedOp};
use crate::budget::BudgetTracker;
use crate::history::operation::abridged;
use crate::model::custom::{Call, Input, Sequential};
use crate::objects::Effect;
use crate::objects::register::NEVER;

/// The steps of earlier keys are forgotten once they take this much memory.
const KEPT_BYTES_MAX: usize = 64 << 20;

/// An explanation may compute steps for this fraction of the time budget after that has run out.
const GRACE_DIVISOR: u32 = 20;

/// Longer states are abridged in explanations.
const SHOWN_BYTES_MAX: usize = 200;

/// An estimate of the memory that a table needs for an entry, besides its text.
const ENTRY_BYTES: usize = 80;

/// The numbers of some states, sorted.
type Set = SmallVec<[u32; 2]>;

/// The distinct operations of a history, by number.
type Inputs = Vec<Arc<Input>>;

/// The objects of a history, each with the numbers of its inputs by class, and all inputs.
pub(super) fn decode(
    model: &dyn Sequential,
    context: &Context,
) -> Result<(Vec<Object<u32>>, Inputs), DecodeError> {
    let (history, tracker) = (context.history, context.tracker);
    let partition = Partition::new(context, |call| Ok(Some(call)))?;
    let mut inputs = Numbered::<Arc<Input>>::default();
    let mut objects = Vec::new();
    for (number, &key) in partition.keys().iter().enumerate() {
        let (mut operations, mut classes) = (Vec::new(), Numbered::<u32>::default());
        for (round, &call) in (0..).zip(partition.items(number).iter()) {
            tracker.check_round(round)?;
            let described = Call::new(history, call);
            let (index, end) = (described.index, described.end);
            let input = model.decode(described).map_err(|expected| {
                let f = history.row(call.invoke as usize).f;
                DecodeError::Unexpected(format!("op {index} is {f:?}, expected {expected}"))
            })?;
            // A read without an answer says nothing.
            let Some(input) = input.filter(|it| end.is_some() || !it.is_read_only) else {
                continue;
            };
            let bytes = input.text.len() + 2 * ENTRY_BYTES;
            let (input, is_new) = inputs.number(Arc::new(input));
            tracker.reserve(size_of::<TimedOp>() + if is_new { bytes } else { 0 })?;
            operations.push(TimedOp {
                invoke: call.invoke,
                ret: end.map_or(NEVER, |row| row as u32),
                class: classes.number(input).0,
            });
        }
        if !operations.is_empty() {
            let ops = classes.items;
            objects.push(Object {
                key,
                operations,
                ops,
            });
        }
    }
    Ok((objects, inputs.items))
}

/// Distinct items, numbered in the order of their first occurrence.
struct Numbered<T> {
    items: Vec<T>,
    numbers: HashMap<T, u32, FixedState>,
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Numbered {
            items: Vec::new(),
            numbers: HashMap::default(),
        }
    }
}

impl<T: Clone + Eq + Hash> Numbered<T> {
    /// The number of an item, and whether it is new.
    fn number(&mut self, item: T) -> (u32, bool) {
        let next = self.items.len() as u32;
        let number = *self.numbers.entry(item).or_insert_with_key(|item| {
            self.items.push(item.clone());
            next
        });
        (number, number == next)
    }
}

/// Why no more steps are computed. All new steps count as impossible then, so the answers of the
/// engines mean nothing.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Halt {
    /// A step has several results.
    Branches,
    OutOfTime,
    Failed(String),
}

/// The model, and the results of its steps so far.
pub(super) struct Steps<'a> {
    model: &'a dyn Sequential,
    inputs: Inputs,
    /// True if the states of the search are sets of the model's states.
    has_branches: bool,
    deadline: Option<Instant>,
    pub(super) halt: Option<Halt>,
    known: Known,
}

/// The state and the set with the number 0 are the initial ones.
#[derive(Default)]
struct Known {
    states: Numbered<Arc<str>>,
    sets: Numbered<Set>,
    /// The results of the model, by state and input. Only with branches.
    branches: HashMap<(u32, u32), Set, FixedState>,
    /// The results for the search, by its state and the input.
    steps: HashMap<(u32, u32), Option<u32>, FixedState>,
    bytes: usize,
}

impl Known {
    fn new(model: &dyn Sequential) -> Known {
        let mut known = Known::default();
        let initial = known.state(&model.initial());
        known.sets.number(Set::from_elem(initial, 1));
        known
    }

    fn state(&mut self, text: &str) -> u32 {
        let (number, is_new) = self.states.number(text.into());
        self.bytes += if is_new { text.len() + ENTRY_BYTES } else { 0 };
        number
    }
}

pub(super) fn lock<'a, 'b>(steps: &'a Mutex<Steps<'b>>) -> MutexGuard<'a, Steps<'b>> {
    steps.lock().expect("no search panics")
}

impl<'a> Steps<'a> {
    pub(super) fn new(model: &'a dyn Sequential, inputs: Inputs, tracker: &BudgetTracker) -> Self {
        Steps {
            model,
            inputs,
            has_branches: false,
            deadline: Instant::now().checked_add(tracker.time_left()),
            halt: None,
            known: Known::new(model),
        }
    }

    /// Starts again, with sets of states.
    pub(super) fn allow_branches(&mut self, tracker: &BudgetTracker) {
        *self = Steps {
            has_branches: true,
            ..Steps::new(self.model, std::mem::take(&mut self.inputs), tracker)
        };
    }

    /// Allows more steps, for the report.
    pub(super) fn grant_time(&mut self, context: &Context) {
        let grace = context.options.budget.time / GRACE_DIVISOR;
        let time = context.tracker.time_left().saturating_add(grace);
        self.deadline = Instant::now().checked_add(time);
        self.halt.take_if(|halt| *halt == Halt::OutOfTime);
    }

    fn step(&mut self, state: u32, input: u32) -> Option<u32> {
        if let Some(&next) = self.known.steps.get(&(state, input)) {
            return next;
        }
        let next = if self.has_branches {
            self.step_all(state, input)?
        } else {
            match self.ask(state, input)?[..] {
                [] => None,
                [next] => Some(next),
                _ => {
                    self.halt = Some(Halt::Branches);
                    return None;
                }
            }
        };
        self.known.steps.insert((state, input), next);
        next
    }

    /// The step of a set of states. The outer option is none if the steps are halted.
    #[expect(clippy::option_option)]
    fn step_all(&mut self, set: u32, input: u32) -> Option<Option<u32>> {
        let mut all = Set::new();
        for state in self.known.sets.items[set as usize].clone() {
            if !self.known.branches.contains_key(&(state, input)) {
                let next = self.ask(state, input)?;
                self.known.bytes += size_of_val(&next[..]) + ENTRY_BYTES;
                self.known.branches.insert((state, input), next);
            }
            all.extend_from_slice(&self.known.branches[&(state, input)]);
        }
        if all.is_empty() {
            return Some(None);
        }
        all.sort_unstable();
        all.dedup();
        let bytes = 2 * size_of_val(&all[..]) + ENTRY_BYTES;
        let (number, is_new) = self.known.sets.number(all);
        self.known.bytes += if is_new { bytes } else { 0 };
        Some(Some(number))
    }

    /// Asks the model for a step. None if the steps are halted.
    fn ask(&mut self, state: u32, input: u32) -> Option<Set> {
        if self.deadline.is_some_and(|it| Instant::now() >= it) {
            self.halt.get_or_insert(Halt::OutOfTime);
        }
        if self.halt.is_some() {
            return None;
        }
        let input = &self.inputs[input as usize];
        let texts = self
            .model
            .step(&self.known.states.items[state as usize], input);
        let texts = texts
            .map_err(|why| self.halt = Some(Halt::Failed(why)))
            .ok()?;
        let number = |text: &String| {
            if input.is_read_only {
                state
            } else {
                self.known.state(text)
            }
        };
        let mut next: Set = texts.iter().map(number).collect();
        next.sort_unstable();
        next.dedup();
        Some(next)
    }

    fn show(&self, state: u32) -> Value {
        let text = &self.known.states.items[state as usize];
        let value = serde_json::from_str(text).unwrap_or_else(|_| Value::from(&**text));
        if text.len() > SHOWN_BYTES_MAX {
            return abridged(&value).into();
        }
        value
    }
}

/// The states of one object. It has the model to itself until it is dropped.
pub(super) struct CustomStates<'a, 'b> {
    steps: RefCell<MutexGuard<'a, Steps<'b>>>,
    /// By class.
    inputs: &'a [u32],
    initial: u32,
}

impl<'a, 'b> CustomStates<'a, 'b> {
    pub(super) fn new(steps: &'a Mutex<Steps<'b>>, inputs: &'a [u32]) -> Self {
        let mut steps = lock(steps);
        if steps.known.bytes + steps.known.steps.allocation_size() > KEPT_BYTES_MAX {
            steps.known = Known::new(steps.model);
        }
        CustomStates {
            steps: RefCell::new(steps),
            inputs,
            initial: 0,
        }
    }

    pub(super) fn is_halted(&self) -> bool {
        self.steps.borrow().halt.is_some()
    }
}

impl StateSpace for CustomStates<'_, '_> {
    fn initial(&self) -> u32 {
        self.initial
    }

    fn is_custom(&self) -> bool {
        true
    }

    fn start_in(&mut self, state: u32) {
        self.initial = state;
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        self.steps
            .get_mut()
            .step(state, self.inputs[class as usize])
    }

    fn effect(&self, class: u32) -> Effect {
        let steps = self.steps.borrow();
        let input = &steps.inputs[self.inputs[class as usize] as usize];
        if input.is_read_only && !steps.has_branches {
            Effect::Observes
        } else {
            Effect::Updates
        }
    }

    fn anomaly(&self, _: u32) -> Option<&'static str> {
        None
    }

    fn classes(&self) -> usize {
        self.inputs.len()
    }

    fn memory_bytes(&self) -> usize {
        let Steps { known, halt, .. } = &**self.steps.borrow();
        match halt {
            // More than any budget, so that the engines give up.
            Some(_) => usize::MAX / 4,
            // While the table grows, it exists twice.
            None => known.bytes + known.steps.allocation_size() * 3,
        }
    }

    fn show(&self, state: u32) -> Value {
        let steps = self.steps.borrow();
        if !steps.has_branches {
            return steps.show(state);
        }
        match &steps.known.sets.items[state as usize][..] {
            [only] => steps.show(*only),
            several => {
                let shown = several.iter().take(8).map(|&it| steps.show(it).to_string());
                let mut shown: Vec<String> = shown.collect();
                shown.extend((several.len() > 8).then(|| "…".to_owned()));
                shown.join(" or ").into()
            }
        }
    }

    fn replayer(&self) -> Box<dyn FnMut(u32) -> bool + '_> {
        let mut state = self.initial;
        Box::new(move |class| {
            let next = self
                .steps
                .borrow_mut()
                .step(state, self.inputs[class as usize]);
            state = next.unwrap_or(state);
            next.is_some()
        })
    }
}
