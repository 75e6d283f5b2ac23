//! Objects as the engines see them: the states and the classes of operations are numbers.
//!
//! The engines work on trait objects, so that they are compiled once and not for each model.

use std::borrow::Cow;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::{HashMap, HashSet, HashTable};
use serde_json::Value;

use super::zones;
use crate::budget::{Meter, table_bytes, vec_bytes};
use crate::objects::register::{Action, Decoder, NEVER, Operation};
use crate::objects::{Effect, Specification};

/// Capacity that suffices for short histories, so that their tables never grow.
pub(super) const SMALL_CAPACITY: usize = 28;

/// An operation, from its invocation to its return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimedOp {
    /// The position of the invocation in the history.
    pub(crate) invoke: u32,
    /// The position of the return, or [`NEVER`] if the outcome is unknown.
    pub(crate) ret: u32,
    /// Operations of the same class are interchangeable.
    pub(crate) class: u32,
}

impl TimedOp {
    /// True if the outcome is unknown: the operation may take effect at any time, or never.
    pub(crate) fn is_open(&self) -> bool {
        self.ret == NEVER
    }

    /// An operation on a register with the same invocation and return.
    pub(crate) fn with_action(&self, action: Action) -> Operation {
        Operation {
            invoke: self.invoke,
            ret: self.ret,
            action,
        }
    }
}

/// The answer of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The operations are linearizable in this order. It contains operations of unknown outcome
    /// only if they are needed.
    Linearizable(Vec<u32>),
    /// The operations are not linearizable: in no order can this one take effect before it returns.
    Stuck(u32),
}

pub(crate) trait StateSpace {
    fn initial(&self) -> u32;

    /// True if nothing is known about the operations but their steps.
    fn is_custom(&self) -> bool {
        false
    }

    /// Makes another state the initial one. Only custom objects can.
    fn start_in(&mut self, _state: u32) {}

    /// The state after an operation of this class. None if it is impossible in this state.
    fn step(&mut self, state: u32, class: u32) -> Option<u32>;

    fn effect(&self, class: u32) -> Effect;

    /// See [`Specification::resets`].
    fn resets(&self, class: u32) -> bool {
        self.effect(class) == Effect::Overwrites
    }

    /// True if an operation of this class is impossible in this state, and stays so whatever else takes effect.
    fn is_too_late(&self, _state: u32, _class: u32) -> bool {
        false
    }

    /// See [`Specification::anomaly`].
    fn anomaly(&self, class: u32) -> Option<&'static str>;

    /// What an operation of this class does, if the object is a register.
    fn access(&self, _class: u32) -> Option<Action> {
        None
    }

    /// The number of classes.
    fn classes(&self) -> usize;

    fn memory_bytes(&self) -> usize {
        0
    }

    /// The state as it is shown in explanations.
    fn show(&self, state: u32) -> Value;

    /// A function that applies operations, by class, to a new object. It returns false if an
    /// operation is impossible. Unlike [`StateSpace::step`], it keeps no states.
    fn replayer(&self) -> Box<dyn FnMut(u32) -> bool + '_>;

    /// True if the operations are linearizable, if that can be decided without a search.
    fn decide(&self, _operations: &[TimedOp], _meter: &mut Meter<'_>) -> Option<bool> {
        None
    }

    /// The operations that can affect these or be affected by them, directly or indirectly. If the
    /// whole history is linearizable, so is the rest without them. None if that is not known.
    fn related(&self, _operations: &[TimedOp], _to: &[u32]) -> Option<Vec<u32>> {
        None
    }

    /// Removes operations of unknown outcome that no other operation needs.
    fn remove_unneeded(&self, _operations: &mut Vec<(u32, TimedOp)>) {}
}

/// The states of a register are its values.
pub(crate) struct RegisterStates<'a> {
    initial: u32,
    /// By class.
    actions: Vec<Action>,
    /// Needed only to show states.
    pub(crate) decoder: Option<&'a Decoder<'a>>,
}

impl RegisterStates<'_> {
    pub(crate) fn new(operations: &[Operation], initial: u32) -> (Self, Vec<TimedOp>) {
        let mut classes: HashMap<Action, u32, FixedState> =
            HashMap::with_capacity_and_hasher(SMALL_CAPACITY, FixedState::default());
        let mut actions = Vec::with_capacity(SMALL_CAPACITY);
        let timed = operations.iter().map(|operation| {
            let class = *classes.entry(operation.action).or_insert_with(|| {
                actions.push(operation.action);
                actions.len() as u32 - 1
            });
            TimedOp {
                invoke: operation.invoke,
                ret: operation.ret,
                class,
            }
        });
        let timed = timed.collect();
        let space = RegisterStates {
            initial,
            actions,
            decoder: None,
        };
        (space, timed)
    }

    fn action(&self, operation: &TimedOp) -> Action {
        self.actions[operation.class as usize]
    }
}

impl StateSpace for RegisterStates<'_> {
    fn initial(&self) -> u32 {
        self.initial
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        self.actions[class as usize].apply(state)
    }

    fn effect(&self, class: u32) -> Effect {
        match self.actions[class as usize] {
            Action::Read(_) | Action::Differs(_) => Effect::Observes,
            Action::Write(_) => Effect::Overwrites,
            Action::Cas(..) => Effect::Updates,
        }
    }

    fn resets(&self, class: u32) -> bool {
        match self.actions[class as usize] {
            Action::Write(_) => true,
            Action::Cas(old, _) => old == self.initial,
            Action::Read(_) | Action::Differs(_) => false,
        }
    }

    fn anomaly(&self, class: u32) -> Option<&'static str> {
        matches!(self.actions[class as usize], Action::Cas(..)).then_some("lost-update")
    }

    fn access(&self, class: u32) -> Option<Action> {
        Some(self.actions[class as usize])
    }

    fn classes(&self) -> usize {
        self.actions.len()
    }

    fn show(&self, state: u32) -> Value {
        self.decoder.map_or(Value::Null, |it| it.value(state))
    }

    fn replayer(&self) -> Box<dyn FnMut(u32) -> bool + '_> {
        let mut state = self.initial;
        Box::new(move |class| {
            let next = self.actions[class as usize].apply(state);
            state = next.unwrap_or(state);
            next.is_some()
        })
    }

    fn decide(&self, operations: &[TimedOp], meter: &mut Meter<'_>) -> Option<bool> {
        let operation = |it: &TimedOp| it.with_action(self.action(it));
        let operations: Vec<Operation> = operations.iter().map(operation).collect();
        match zones::check(&operations, self.initial, false, meter) {
            zones::Outcome::Valid(_) => Some(true),
            zones::Outcome::Invalid(_) => Some(false),
            zones::Outcome::Ambiguous | zones::Outcome::Exhausted(_) => None,
        }
    }

    /// A `cas` relates its two values. Operations on unrelated values do not observe each other.
    fn related(&self, operations: &[TimedOp], to: &[u32]) -> Option<Vec<u32>> {
        let values = |action: Action| action.observed().into_iter().chain(action.written());
        let to = to.iter().map(|&it| self.action(&operations[it as usize]));
        let mut related: HashSet<u32, FixedState> = to.flat_map(values).collect();
        let mut before = 0;
        while related.len() > before {
            before = related.len();
            for &action in &self.actions {
                if let Action::Cas(old, new) = action
                    && (related.contains(&old) || related.contains(&new))
                {
                    related.extend([old, new]);
                }
            }
        }
        let is_related = |it: &TimedOp| values(self.action(it)).any(|it| related.contains(&it));
        let numbered = (0..).zip(operations).filter(|(_, it)| is_related(it));
        Some(numbered.map(|(number, _)| number).collect())
    }

    /// A write is needed if an operation of known outcome observes its value, directly or through a
    /// chain of `cas` operations.
    fn remove_unneeded(&self, operations: &mut Vec<(u32, TimedOp)>) {
        let (mut observed, mut different) = (Vec::new(), HashSet::new());
        // By value: the values from which a `cas` of unknown outcome leads to it.
        let mut sources: HashMap<u32, Vec<u32>, FixedState> = HashMap::default();
        for (_, it) in &*operations {
            match self.action(it) {
                Action::Cas(old, new) if it.is_open() => sources.entry(new).or_default().push(old),
                Action::Read(value) | Action::Cas(value, _) => observed.push(value),
                Action::Differs(value) => drop(different.insert(value)),
                Action::Write(_) => {}
            }
        }
        let differs = |value: u32| different.iter().any(|&other| other != value);
        observed.extend(sources.keys().copied().filter(|&value| differs(value)));
        let mut needed: HashSet<u32, FixedState> = HashSet::default();
        while let Some(value) = observed.pop() {
            needed.insert(value);
            observed.extend(sources.remove(&value).unwrap_or_default());
        }
        operations.retain(|(_, it)| {
            let written = self.action(it).written().filter(|_| it.is_open());
            written.is_none_or(|value| needed.contains(&value) || differs(value))
        });
    }
}

/// Decides operations of these classes without a search, if it can.
type Decide<'a, Op> = &'a dyn Fn(&[TimedOp], &[Op], &mut Meter<'_>) -> Option<bool>;

/// Numbers the states of any specification as it reaches them.
pub(crate) struct NumberedStates<'a, M: Specification> {
    model: &'a M,
    /// The operation of each class.
    ops: Cow<'a, [M::Op]>,
    effects: Vec<Effect>,
    /// See [`Specification::only_advances`].
    only_advances: bool,
    states: Vec<M::State>,
    /// Memory that the states hold on the heap.
    heap_bytes: usize,
    /// The numbers of the states, by hash.
    numbers: HashTable<u32>,
    /// The results of all steps so far, or [`IMPOSSIBLE`], by state and class.
    steps: HashMap<(u32, u32), u32, FixedState>,
    hasher: FixedState,
    /// The next state while it is computed.
    next: M::State,
    decide: Option<Decide<'a, M::Op>>,
}

/// The result of an illegal step.
const IMPOSSIBLE: u32 = u32::MAX;

impl<'a, M: Specification> NumberedStates<'a, M> {
    pub(crate) fn new(model: &'a M, ops: impl Into<Cow<'a, [M::Op]>>) -> Self {
        let ops = ops.into();
        let mut space = NumberedStates {
            model,
            effects: ops.iter().map(|op| model.effect(op)).collect(),
            only_advances: ops.iter().all(|op| model.only_advances(op)),
            ops,
            states: Vec::new(),
            heap_bytes: 0,
            numbers: HashTable::new(),
            steps: HashMap::default(),
            hasher: FixedState::default(),
            next: model.initial(),
            decide: None,
        };
        space.number_next();
        space
    }

    pub(crate) fn decided_by(self, decide: Decide<'a, M::Op>) -> Self {
        NumberedStates {
            decide: Some(decide),
            ..self
        }
    }

    /// The number of the state in `next`.
    fn number_next(&mut self) -> u32 {
        let (states, hasher, next) = (&self.states, &self.hasher, &self.next);
        let hash = hasher.hash_one(next);
        if let Some(&number) = self.numbers.find(hash, |&it| states[it as usize] == *next) {
            return number;
        }
        let number = self.states.len() as u32;
        let hash_of = |&it: &u32| hasher.hash_one(&states[it as usize]);
        self.numbers.insert_unique(hash, number, hash_of);
        self.heap_bytes += self.model.heap_bytes(next);
        // A clone has no spare capacity.
        self.states.push(next.clone());
        number
    }
}

impl<M: Specification> StateSpace for NumberedStates<'_, M> {
    fn initial(&self) -> u32 {
        0
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        if let Some(&next) = self.steps.get(&(state, class)) {
            return (next != IMPOSSIBLE).then_some(next);
        }
        self.next.clone_from(&self.states[state as usize]);
        let is_possible = self.model.apply(&mut self.next, &self.ops[class as usize]);
        let next = is_possible.then(|| match self.effects[class as usize] {
            Effect::Observes => state,
            _ => self.number_next(),
        });
        self.steps
            .insert((state, class), next.unwrap_or(IMPOSSIBLE));
        next
    }

    fn effect(&self, class: u32) -> Effect {
        self.effects[class as usize]
    }

    fn resets(&self, class: u32) -> bool {
        self.model.resets(&self.ops[class as usize])
    }

    fn is_too_late(&self, state: u32, class: u32) -> bool {
        let (state, op) = (&self.states[state as usize], &self.ops[class as usize]);
        self.only_advances && self.model.is_too_late(state, op)
    }

    fn anomaly(&self, class: u32) -> Option<&'static str> {
        self.model.anomaly(&self.ops[class as usize])
    }

    fn classes(&self) -> usize {
        self.ops.len()
    }

    fn memory_bytes(&self) -> usize {
        let (numbers, steps) = (&self.numbers, &self.steps);
        vec_bytes(&self.states, 1)
            + self.heap_bytes
            + table_bytes(
                numbers.len() + 1,
                numbers.capacity(),
                numbers.allocation_size(),
            )
            + table_bytes(steps.len() + 1, steps.capacity(), steps.allocation_size())
    }

    fn show(&self, state: u32) -> Value {
        self.model.show(&self.states[state as usize])
    }

    fn replayer(&self) -> Box<dyn FnMut(u32) -> bool + '_> {
        let mut state = self.model.initial();
        Box::new(move |class| self.model.apply(&mut state, &self.ops[class as usize]))
    }

    fn decide(&self, operations: &[TimedOp], meter: &mut Meter<'_>) -> Option<bool> {
        self.decide?(operations, &self.ops, meter)
    }

    fn remove_unneeded(&self, operations: &mut Vec<(u32, TimedOp)>) {
        let op = |it: &TimedOp| &self.ops[it.class as usize];
        let known = operations.iter().filter(|(_, it)| !it.is_open());
        let known: Vec<&M::Op> = known.map(|(_, it)| op(it)).collect();
        let is_needed = self.model.needed_by(&known);
        operations.retain(|(_, it)| !it.is_open() || is_needed(op(it)));
    }
}
