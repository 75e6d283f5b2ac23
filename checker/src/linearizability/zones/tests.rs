use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{Action, Meter, NEVER, Operation, Outcome};
use crate::budget::{Budget, BudgetTracker, Exhausted};

const MINUTE: Duration = Duration::from_secs(60);

fn decide(operations: &[Operation], time: Duration) -> Outcome {
    let budget = Budget {
        time,
        ..Budget::default()
    };
    let tracker = BudgetTracker::new(&budget);
    super::check(operations, 0, true, &mut Meter::new(&tracker, u64::MAX))
}

fn sequential(actions: &[Action]) -> Vec<Operation> {
    let operation = |(action, at): (&Action, u32)| Operation {
        invoke: at * 2,
        ret: at * 2 + 1,
        action: *action,
    };
    actions.iter().zip(0..).map(operation).collect()
}

#[test]
fn a_cas_needs_no_search() {
    let operations = sequential(&[Action::Write(1), Action::Cas(1, 2), Action::Read(2)]);
    assert_eq!(
        decide(&operations, MINUTE),
        Outcome::Valid(Some(vec![0, 1, 2]))
    );
}

#[test]
fn a_value_that_nobody_wrote_is_a_conflict_only_if_it_was_surely_observed() {
    let read = sequential(&[Action::Write(1), Action::Read(9)]);
    assert_eq!(decide(&read, MINUTE), Outcome::Invalid(vec![1]));
    let mut cas = sequential(&[Action::Write(1), Action::Cas(9, 2), Action::Read(2)]);
    assert_eq!(decide(&cas, MINUTE), Outcome::Invalid(vec![1]));
    cas[1].ret = NEVER;
    assert_eq!(decide(&cas, MINUTE), Outcome::Ambiguous);
}

#[test]
fn a_failed_cas_needs_a_search_only_if_all_else_is_valid() {
    let failed = Action::Differs(3);
    let mut operations = sequential(&[Action::Write(1), Action::Write(2), failed, Action::Read(2)]);
    assert_eq!(decide(&operations, MINUTE), Outcome::Ambiguous);
    operations[3].action = Action::Read(1);
    assert!(matches!(decide(&operations, MINUTE), Outcome::Invalid(_)));
}

#[test]
fn values_that_are_far_apart_are_decided_like_consecutive_ones() {
    let mut rng = StdRng::seed_from_u64(crate::random::seed());
    for _ in 0..500 {
        let seed = rng.random();
        let [consecutive, apart] = [1, 100_000].map(|step| {
            let (mut rng, mut value) = (StdRng::seed_from_u64(seed), 0);
            let action = |_| {
                let old = if rng.random_ratio(1, 100) {
                    rng.random_range(0..200) * step
                } else {
                    value
                };
                let kind = rng.random_range(0..3_u32);
                value += step * kind.min(1);
                [
                    Action::Read(old),
                    Action::Write(value),
                    Action::Cas(old, value),
                ][kind as usize]
            };
            let mut operations = sequential(&(0..150).map(action).collect::<Vec<_>>());
            for operation in &mut operations {
                if matches!(operation.action, Action::Cas(..)) && rng.random_bool(0.3) {
                    operation.ret = NEVER;
                }
            }
            decide(&operations, MINUTE)
        });
        assert_eq!(consecutive, apart);
    }
}

#[test]
fn the_time_budget_is_respected() {
    let operations = sequential(&[Action::Write(1)]);
    let exhausted = Outcome::Exhausted(Exhausted::Time);
    assert_eq!(decide(&operations, Duration::ZERO), exhausted);
}
