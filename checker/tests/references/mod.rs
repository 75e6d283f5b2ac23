//! Compares the checks with brute-force implementations of their definitions, on small
//! random histories, correct and corrupted. `ORDEAL_SEED` repeats a run, `ORDEAL_ROUNDS` sets the
//! number of histories.

pub(crate) mod definitions;
pub(crate) mod etcd;
mod eventual;
mod eventual_counter;
mod fallback_consistency;
mod fenced_lock;
mod kafka;
mod log;
mod narrowing;
mod predicates;
mod prefixes;
mod sessions;
pub(crate) mod simulation;
mod watch;

use std::collections::BTreeSet;

use definitions::Expected;
use ordeal_checker::models::{
    bank, counter_bounds, long_fork, monotonic, set_full, total_queue, unique_ids,
};
use ordeal_checker::{Model, Options, check};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use simulation::{Call, Simulation, history, show};

use crate::random::{rounds, seed};

/// A model, a system that it can check, and its definition.
type Case = (Model, fn() -> Simulation, fn(&[Call]) -> Expected);

pub(crate) const CASES: [Case; 7] = [
    (set_full::MODEL, Simulation::set, definitions::set),
    (total_queue::MODEL, Simulation::queue, definitions::queue),
    (
        counter_bounds::MODEL,
        Simulation::counter,
        definitions::counter,
    ),
    (unique_ids::MODEL, Simulation::ids, definitions::ids),
    (bank::MODEL, Simulation::bank, definitions::bank),
    (long_fork::MODEL, Simulation::fork, definitions::fork),
    (
        monotonic::MODEL,
        Simulation::monotonic,
        definitions::monotonic,
    ),
];

/// True if the answers to writes were corrupted so that they may have a meaning, or be one constant
/// acknowledgement. The definitions know neither.
fn has_answered_writes(calls: &[Call]) -> bool {
    let is_write = |it: &&Call| it.is_ok() && matches!(it.f, "add" | "enqueue" | "write" | "purge");
    let mut writes = calls.iter().filter(is_write);
    writes.any(|it| it.answer != it.argument && !it.answer.is_null())
}

/// Compares the verdicts and the names of the anomalies.
fn compare(model: &Model, simulation: fn() -> Simulation, reference: fn(&[Call]) -> Expected) {
    let (seed, rounds) = (seed(), rounds(5_000));
    let mut verdicts = [0_u64; 3];
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let calls = simulation().run(&mut rng);
        if has_answered_writes(&calls) {
            continue;
        }
        let mut options = Options::new(model.clone());
        options.bank.negative_balances = true;
        let report = check(&history(&calls), &options);
        let found = report.anomalies.iter().map(|found| found.name.as_str());
        let found: BTreeSet<&str> = found.collect();
        let mut expected = reference(&calls);
        if expected.not_understood && *model == total_queue::MODEL {
            // A malformed answer hides no violation, but a changed argument may excuse later ones.
            expected
                .found
                .retain(|name| !["lost", "forgiven"].contains(name) && found.contains(name));
        }
        if *model == total_queue::MODEL && expected.found.contains("duplicated") {
            // If only one of two deliveries followed a purge, either one can be called the duplicate.
            expected
                .found
                .extend(found.contains("resurrected").then_some("resurrected"));
        }
        let context = || {
            format!(
                "seed {seed}, round {round}\n{}{report:#?}\n{expected:?}",
                show(&calls)
            )
        };
        assert_eq!(found, expected.found, "{}", context());
        let verdict = crate::verdict_of_model(&report);
        assert_eq!(verdict, expected.verdict(), "{}", context());
        verdicts[verdict as usize] += 1;
    }
    println!("{rounds} histories: {verdicts:?} valid, invalid, unknown");
    let lopsided = verdicts[..2].iter().any(|count| *count < rounds / 50);
    assert!(!lopsided, "the histories are lopsided: {verdicts:?}");
}

#[test]
fn all_checks_agree_with_their_definitions() {
    for (model, simulation, reference) in CASES {
        println!("{model}");
        compare(&model, simulation, reference);
    }
}
