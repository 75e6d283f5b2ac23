//! Compares the fast paths, and the searches on the same objects, with the reference.

use std::fmt::Debug;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::random::{Generator, Random, Shape, any};
use super::specifications::{SetKind, Values, counter, kv, lease, lock, log, queue, set};
use super::{compare_searches, is_linearizable, is_proof, meter, tracker};
use crate::budget::Meter;
use crate::linearizability::evidence::Evidence;
use crate::linearizability::fast_path::{FastPath, NoOrder, decide, is_valid};
use crate::linearizability::shrink::{Core, shrink_and_cut};
use crate::linearizability::state_space::{NumberedStates, TimedOp};
use crate::objects::counter::Counter;
use crate::objects::kv::Kv;
use crate::objects::lock::{Lease, Lock};
use crate::objects::log::Log;
use crate::objects::queue::{Discipline, Queue};
use crate::objects::register::NEVER;
use crate::objects::set::Set;
use crate::objects::{Effect, Specification};
use crate::random::{rounds, seed};

/// The share of histories that a fast path may leave undecided.
const NONE: f64 = 0.0;
const SOME: f64 = 0.05;
const MANY: f64 = 0.9;

/// Compares everything on random histories.
fn compare<M>(model: &M, generate: &Generator<M>, undecided_max: f64)
where
    M: Specification + FastPath<M::Op>,
    M::Op: Debug,
{
    let (seed, rounds) = (seed(), rounds(4_000));
    let (mut valid, mut undecided) = (0, 0);
    for round in 0..rounds {
        let mut rng = StdRng::seed_from_u64(seed.wrapping_add(round));
        let shape = Shape::small(&mut rng);
        let random = any(model, &mut rng, shape, generate);
        let context = format!("round {round}: {:#?}\n{:#?}", random.timed, random.ops);
        let _shown_if_this_fails = OnPanic(&context);
        compare_effects(model, &random);
        let mut space = NumberedStates::new(model, random.ops.as_slice());
        let expected = compare_searches(&mut space, &random.timed);
        valid += u64::from(expected);
        let is_decided = compare_fast_path(model, &random.timed, &random.ops, expected);
        assert!(is_decided || undecided_max > NONE, "undecided");
        undecided += u64::from(!is_decided);

        // Some outcomes are forgotten, as while an explanation is reduced.
        let mut weakened = random.timed.clone();
        weakened.retain_mut(|it| {
            if rng.random_bool(0.3) {
                it.ret = NEVER;
            }
            !it.is_open() || model.effect(&random.ops[it.class as usize]) != Effect::Observes
        });
        let expected = is_linearizable(&mut space, &weakened);
        compare_fast_path(model, &weakened, &random.ops, expected);
    }
    let [valid, undecided] = [valid, undecided].map(|count| count as f64 / rounds as f64);
    println!("{valid:.2} valid, {undecided:.3} undecided");
    assert!((0.1..0.98).contains(&valid), "lopsided: {valid}");
    assert!(undecided <= undecided_max, "{undecided} undecided");
}

/// Prints the history if an assertion fails.
struct OnPanic<'a>(&'a str);

impl Drop for OnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.0);
        }
    }
}

/// Asserts that each operation has its declared effect.
fn compare_effects<M: Specification>(model: &M, random: &Random<M>) {
    for op in &random.ops {
        let after = random.states.iter().map(|state| {
            let mut after = state.clone();
            let is_possible = model.apply(&mut after, op);
            (state, is_possible.then_some(after))
        });
        let after: Vec<_> = after.collect();
        let is_right = match model.effect(op) {
            Effect::Observes => {
                (after.iter()).all(|(before, after)| after.iter().all(|it| it == *before))
            }
            Effect::Overwrites => after
                .iter()
                .all(|(_, it)| it.is_some() && *it == after[0].1),
            Effect::Updates => true,
        };
        assert!(is_right, "the effect is wrong");
    }
}

/// Returns whether the fast path decides the operations.
fn compare_fast_path<M: Specification + FastPath<M::Op>>(
    model: &M,
    timed: &[TimedOp],
    ops: &[M::Op],
    expected: bool,
) -> bool {
    let tracker = tracker();
    match decide(model, model, timed, ops, &mut meter(&tracker)) {
        Err(NoOrder::Undecided) => return false,
        Ok(order) => assert!(expected, "{order:?} was found"),
        Err(NoOrder::Invalid(Evidence::Contradiction(contradiction))) => {
            assert!(!expected, "{contradiction:?}");
            let mut core: Core = Vec::new();
            for &number in &contradiction.operations {
                core.push((number, timed[number as usize]));
            }
            let elements = &contradiction.elements;
            let reduced = ops.iter().map(|op| match elements[..] {
                [] => op.clone(),
                _ => model.reduce(op, elements),
            });
            let mut space = NumberedStates::new(model, reduced.collect::<Vec<_>>());
            let cut = contradiction.cut.map(|number| timed[number as usize]);
            assert!(is_proof(&mut space, timed, &core, cut), "{contradiction:?}");
        }
        Err(NoOrder::Invalid(Evidence::Local(_))) => unreachable!("only a search finds it"),
        Err(NoOrder::Invalid(Evidence::Near(near))) => {
            assert!(!expected && !near.is_empty(), "near {near:?}");
            let quickly = |timed: &[TimedOp], ops: &[M::Op], meter: &mut Meter<'_>| {
                is_valid(&decide(model, model, timed, ops, meter))
            };
            let mut space = NumberedStates::new(model, ops).decided_by(&quickly);
            let (core, cut) = shrink_and_cut(&mut space, timed, &near, &tracker);
            assert!(is_proof(&mut space, timed, &core, cut), "{core:?}");
        }
    }
    true
}

#[test]
fn queues_and_stacks_agree_with_the_reference() {
    for (discipline, undecided_max) in [
        (Discipline::Queue, NONE),
        (Discipline::Stack, SOME),
        (Discipline::Priority, SOME),
    ] {
        println!("{discipline:?}");
        let model = Queue(discipline);
        compare(&model, &queue(discipline, Values::unique()), undecided_max);
        compare(&model, &queue(discipline, Values::Few(3)), MANY);
    }
}

#[test]
fn sets_agree_with_the_reference() {
    for (is_read, has_removals, undecided_max) in
        [(true, false, NONE), (false, true, NONE), (true, true, SOME)]
    {
        let kind = SetKind {
            is_read,
            has_removals,
        };
        println!("{kind:?}");
        let members = Values::elements();
        compare(&Set { members }, &set(kind, 4), undecided_max);
    }
}

#[test]
fn logs_agree_with_the_reference() {
    let compare = |written, undecided_max| {
        let values = Values::elements();
        compare(&Log { values }, &log(written), undecided_max);
    };
    compare(Values::unique(), SOME);
    compare(Values::Few(3), MANY);
}

#[test]
fn strings_agree_with_the_reference() {
    compare(&Kv, &kv(Values::unique()), NONE);
    compare(&Kv, &kv(Values::Few(3)), MANY);
}

#[test]
fn counters_agree_with_the_reference() {
    let model = Counter { initial: 0 };
    compare(&model, &counter(&[1]), NONE);
    compare(&model, &counter(&[2]), NONE);
    compare(&model, &counter(&[0, 1, 2, 5]), 2.0 * SOME);
    compare(&model, &counter(&[4, 6]), 2.0 * SOME);
    compare(&model, &counter(&[-2, 1, 2]), MANY);
}

#[test]
fn leases_agree_with_the_reference() {
    compare(&Lease, &lease(), NONE);
}

#[test]
fn locks_agree_with_the_reference() {
    let seed = seed();
    for owners in [0, 1, 3] {
        let model = Lock {
            is_owned: owners > 0,
        };
        let generate = lock(owners);
        let mut counts = [0, 0];
        for round in 0..rounds(4_000) {
            let mut rng = StdRng::seed_from_u64(seed.wrapping_add(round));
            let shape = Shape::small(&mut rng);
            let random = any(&model, &mut rng, shape, &generate);
            let context = format!("round {round}: {:#?}\n{:#?}", random.timed, random.ops);
            let _shown_if_this_fails = OnPanic(&context);

            let mut space = NumberedStates::new(&model, random.ops.as_slice());
            counts[usize::from(compare_searches(&mut space, &random.timed))] += 1;
        }
        assert!(counts.iter().all(|&count| count > 0), "{counts:?}");
    }
}
