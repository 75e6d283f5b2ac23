//! Small random histories of any object, correct or corrupted.

use hashbrown::HashMap;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::history::generate::{Scheduler, Turn};
use crate::linearizability::state_space::TimedOp;
use crate::objects::register::NEVER;
use crate::objects::{Effect, Specification};

#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) operations: usize,
    pub(super) clients: usize,
    /// The share of operations whose outcome is unknown.
    pub(super) unknown: f64,
}

impl Shape {
    /// Small enough for the reference.
    pub(super) fn small(rng: &mut StdRng) -> Self {
        Shape {
            operations: rng.random_range(1..10),
            clients: rng.random_range(1..7),
            unknown: [0.0, 0.0, 0.15, 0.4][rng.random_range(0..4)],
        }
    }
}

/// Operations in order of invocation.
pub(super) struct Random<M: Specification> {
    pub(super) timed: Vec<TimedOp>,
    /// By class.
    pub(super) ops: Vec<M::Op>,
    /// Some states that the object passed through.
    pub(super) states: Vec<M::State>,
}

/// Generates an operation with the right answer for this state. If the outcome is to be unknown,
/// without an answer. None if there is no such operation.
pub(super) type Generator<M> = Box<
    dyn Fn(&mut StdRng, &<M as Specification>::State, bool) -> Option<<M as Specification>::Op>,
>;

/// A linearizable history: each operation takes effect at one moment between its invocation and its
/// return.
pub(super) fn correct<M: Specification>(
    model: &M,
    rng: &mut StdRng,
    shape: Shape,
    generate: &Generator<M>,
) -> Random<M> {
    const STATES_MAX: usize = 16;
    let mut state = model.initial();
    let mut states = vec![state.clone()];
    // Without an operation until it takes effect.
    let mut all: Vec<(TimedOp, Option<M::Op>)> = Vec::new();
    let mut scheduler: Scheduler<usize> = Scheduler::new(shape.clients, shape.operations);
    let mut position = 0;
    while let Some(turn) = scheduler.turn(rng) {
        position += 1;
        match turn {
            Turn::Invoke => {
                scheduler.invoke(all.len());
                let (invoke, ret, class) = (position, NEVER, 0);
                all.push((TimedOp { invoke, ret, class }, None));
            }
            Turn::TakeEffect(number) => {
                let is_unknown = rng.random_bool(shape.unknown);
                let op = generate(rng, &state, is_unknown);
                if let Some(op) = &op
                    && (!is_unknown || rng.random_bool(0.5))
                {
                    assert!(model.apply(&mut state, op), "the answer is wrong");
                    if states.len() == STATES_MAX {
                        states.remove(rng.random_range(0..STATES_MAX));
                    }
                    states.push(state.clone());
                }
                if op.is_some() && !is_unknown {
                    scheduler.respond(number);
                }
                all[number].1 = op;
            }
            Turn::Complete(number) => all[number].0.ret = position,
            Turn::Wait => {}
        }
    }
    let happened = all.into_iter().filter_map(|(timed, op)| Some((timed, op?)));
    let (mut timed, ops): (Vec<TimedOp>, Vec<M::Op>) = happened.unzip();
    for (it, class) in timed.iter_mut().zip(0..) {
        it.class = class;
    }
    Random { timed, ops, states }
}

/// A history that was corrupted in half of the cases: an answer belongs to another state, an
/// operation is missing, or one returned earlier.
pub(super) fn any<M: Specification>(
    model: &M,
    rng: &mut StdRng,
    shape: Shape,
    generate: &Generator<M>,
) -> Random<M> {
    let mut random = correct(model, rng, shape, generate);
    if !random.timed.is_empty() && rng.random_bool(0.5) {
        corrupt(model, rng, &mut random, generate);
    }
    share_classes(&mut random);
    random
}

fn corrupt<M: Specification>(
    model: &M,
    rng: &mut StdRng,
    random: &mut Random<M>,
    generate: &Generator<M>,
) {
    let at = rng.random_range(0..random.timed.len());
    match rng.random_range(0..6) {
        0 => drop(random.timed.remove(at)),
        1 => {
            let it = &mut random.timed[at];
            if !it.is_open() {
                // Positions stay distinct: the return is moved into the gap after the invocation.
                it.ret = it.invoke + 1;
                spread(&mut random.timed);
            }
        }
        _ => {
            let is_open = random.timed[at].is_open();
            let state = random.states[rng.random_range(0..random.states.len())].clone();
            if let Some(op) = generate(rng, &state, is_open) {
                random.ops[random.timed[at].class as usize] = op;
            }
        }
    }
    let effect = |it: &TimedOp| model.effect(&random.ops[it.class as usize]);
    random
        .timed
        .retain(|it| !it.is_open() || effect(it) != Effect::Observes);
}

/// Gives equal operations the same class, as when a history is decoded.
fn share_classes<M: Specification>(random: &mut Random<M>) {
    let ops = std::mem::take(&mut random.ops);
    let mut classes: HashMap<M::Op, u32> = HashMap::new();
    for it in &mut random.timed {
        let op = &ops[it.class as usize];
        it.class = *classes.entry(op.clone()).or_insert_with(|| {
            random.ops.push(op.clone());
            random.ops.len() as u32 - 1
        });
    }
}

/// Gives each invocation and return a position of its own.
fn spread(operations: &mut [TimedOp]) {
    let mut events: Vec<(u32, bool, usize)> = Vec::new();
    for (number, it) in operations.iter().enumerate() {
        events.push((it.invoke, false, number));
        if !it.is_open() {
            events.push((it.ret, true, number));
        }
    }
    events.sort_unstable_by_key(|&(position, is_return, _)| (position, !is_return));
    for (position, (_, is_return, number)) in (1..).zip(events) {
        if is_return {
            operations[number].ret = position;
        } else {
            operations[number].invoke = position;
        }
    }
}
