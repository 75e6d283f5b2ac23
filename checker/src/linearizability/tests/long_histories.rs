//! Decides histories that are too long for the reference: correct ones, and the same with one wrong
//! answer.

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::random::{Generator, Random, Shape, correct};
use super::specifications::{SetKind, Values, counter, queue, set};
use super::{meter, tracker};
use crate::linearizability::fast_path::{FastPath, decide, is_valid};
use crate::objects::Specification;
use crate::objects::counter::{Counter, CounterOp};
use crate::objects::queue::{Discipline, Queue, QueueOp, Taken};
use crate::objects::set::{Set, SetOp};
use crate::random::seed;

fn decide_both<M: Specification + FastPath<M::Op>>(
    model: &M,
    shape: Shape,
    generate: &Generator<M>,
    corrupt: impl Fn(&mut Random<M>),
) {
    let seed = seed();
    let mut random = correct(model, &mut StdRng::seed_from_u64(seed), shape, generate);
    let tracker = tracker();
    let outcome = |random: &Random<M>| {
        let mut meter = meter(&tracker);
        let outcome = decide(model, model, &random.timed, &random.ops, &mut meter);
        is_valid(&outcome)
    };
    assert_eq!(outcome(&random), Some(true), "the correct history");
    corrupt(&mut random);
    assert_eq!(outcome(&random), Some(false), "the corrupted history");
}

#[test]
fn queues_that_are_often_empty_are_decided_with_many_overlapping_operations() {
    for (discipline, unknown) in [
        (Discipline::Queue, 0.0),
        (Discipline::Queue, 0.05),
        (Discipline::Stack, 0.0),
        (Discipline::Priority, 0.0),
    ] {
        let shape = Shape {
            operations: 400,
            clients: 30,
            unknown,
        };
        let generate = queue(discipline, Values::unique());
        decide_both(&Queue(discipline), shape, &generate, |random| {
            // An element is taken twice.
            let takes = random.ops.iter_mut();
            let mut takes = takes.filter(|op| matches!(op, QueueOp::Take(Taken::Element(_))));
            let first = takes.next().expect("there are many").clone();
            *takes.next_back().expect("there are many") = first;
        });
    }
}

#[test]
fn counters_with_equal_amounts_are_decided_with_many_unknown_outcomes() {
    let shape = Shape {
        operations: 4_000,
        clients: 10,
        unknown: 0.05,
    };
    decide_both(&Counter { initial: 0 }, shape, &counter(&[1]), |random| {
        // Above the lower bound, but less than an earlier read.
        let reads = random.ops.iter_mut().rev();
        let mut reads = reads.filter_map(|op| match op {
            CounterOp::Read(value) => Some(value),
            CounterOp::Add(..) => None,
        });
        *reads.next().expect("there are many") -= 30;
    });
}

#[test]
fn sets_with_removals_are_decided_element_by_element() {
    let shape = Shape {
        operations: 4_000,
        clients: 20,
        unknown: 0.05,
    };
    let kind = SetKind {
        is_read: false,
        has_removals: true,
    };
    let members = Values::elements();
    decide_both(&Set { members }, shape, &set(kind, 1_000), |random| {
        let contains = random.ops.iter_mut().rev();
        let mut contains = contains.filter(|op| matches!(op, SetOp::Contains(..)));
        // No operation ever added this one.
        *contains.next().expect("there are many") = SetOp::Contains(5_000, true);
    });
}
