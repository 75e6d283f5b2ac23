//! Compares all engines with a reference that tries every order, on small random histories. Also
//! decides some histories that are too long for it.

mod fast_paths;
mod long_histories;
mod random;
mod registers;
mod specifications;

use crate::budget::{Budget, BudgetTracker, Meter};
use crate::linearizability::local_proof::LocalProof;
use crate::linearizability::replay::replay;
use crate::linearizability::shrink::{Core, shrink_and_cut};
use crate::linearizability::state_space::{Answer, StateSpace, TimedOp};
use crate::linearizability::{frontier, search};
use crate::objects::Effect;
use crate::objects::register::NEVER;

fn tracker() -> BudgetTracker {
    BudgetTracker::new(&Budget::default())
}

fn meter(tracker: &BudgetTracker) -> Meter<'_> {
    Meter::new(tracker, u64::MAX)
}

/// True if the operations are linearizable, by trying every order.
fn is_linearizable(space: &mut dyn StateSpace, operations: &[TimedOp]) -> bool {
    fn search(space: &mut dyn StateSpace, operations: &[TimedOp], state: u32, taken: u32) -> bool {
        let numbers = 0..operations.len();
        let left: Vec<usize> = numbers.filter(|&it| taken >> it & 1 == 0).collect();
        if left.iter().all(|&it| operations[it].is_open()) {
            return true;
        }
        let returns = left.iter().map(|&it| operations[it].ret);
        let first_return = returns.min().expect("an operation is left");
        left.into_iter().any(|it| {
            let is_next = operations[it].invoke < first_return;
            let next = space.step(state, operations[it].class).filter(|_| is_next);
            next.is_some_and(|state| search(space, operations, state, taken | 1 << it))
        })
    }
    let initial = space.initial();
    search(space, operations, initial, 0)
}

/// True if the core proves that the operations are not linearizable: it must be invalid even if the
/// other operations took effect at any time after their invocation, or never. Those that ended
/// before a cut took effect before it, or never.
fn is_proof(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    core: &Core,
    cut: Option<TimedOp>,
) -> bool {
    let is_cut = |it: &TimedOp| cut.is_some_and(|cut| it.ret < cut.invoke);
    let mut weakened = Vec::new();
    for (number, operation) in (0..).zip(operations) {
        if let Some((_, kept)) = core.iter().find(|(kept, _)| *kept == number) {
            weakened.push(*kept);
        } else if is_cut(operation) {
            if space.effect(operation.class) == Effect::Overwrites {
                weakened.push(*operation);
            }
        } else if space.effect(operation.class) != Effect::Observes {
            weakened.push(TimedOp {
                ret: NEVER,
                ..*operation
            });
        }
    }
    !is_linearizable(space, &weakened)
}

/// Compares both searches with the reference, and checks that an invalid history shrinks to a
/// proof. Returns whether the operations are linearizable.
fn compare_searches(space: &mut dyn StateSpace, operations: &[TimedOp]) -> bool {
    let tracker = tracker();
    let expected = is_linearizable(space, operations);
    let answers = [
        search::search(space, operations, &mut meter(&tracker)),
        frontier::search(space, operations, &mut meter(&tracker)),
    ];
    for answer in answers {
        match answer.expect("the budget suffices") {
            Answer::Linearizable(order) => {
                let replayed = replay(operations, &order, space.replayer());
                assert_eq!(replayed, Ok(()), "{order:?}");
                assert!(expected);
            }
            Answer::Stuck(at) => {
                assert!(!expected, "stuck at {at}");
                let (core, cut) = shrink_and_cut(space, operations, &[at], &tracker);
                assert!(is_proof(space, operations, &core, cut), "{core:?}");
            }
        }
    }

    for (stuck, _) in (0..).zip(operations).filter(|(_, it)| !it.is_open()) {
        if let Some(proof) = LocalProof::find(space, operations, stuck, &mut meter(&tracker)) {
            assert!(!expected, "{proof:?}");
            let core = proof.shrunk(space, operations, &tracker);
            let cut = operations[proof.cut as usize];
            assert!(is_proof(space, operations, &core, Some(cut)), "{core:?}");
        }
    }
    expected
}
