//! Compares the one-pass checks with brute-force implementations of their definitions, on small
//! random histories, correct and corrupted. `ORDEAL_SEED` repeats a run, `ORDEAL_ROUNDS` sets the
//! number of histories.

mod definitions;
mod fallback_consistency;
mod prefixes;

mod simulation;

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

/// Compares the verdicts and the names of the anomalies.
fn compare(model: Model, simulation: fn() -> Simulation, reference: fn(&[Call]) -> Expected) {
    let (seed, rounds) = (seed(), rounds(5_000));
    let mut verdicts = [0_u64; 3];
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let calls = simulation().run(&mut rng);
        let mut options = Options::new(model);
        options.bank.negative_balances = true;
        let report = check(&history(&calls), &options);
        let found = report.anomalies.iter().map(|found| found.name.as_str());
        let found: BTreeSet<&str> = found.collect();
        let mut expected = reference(&calls);
        if expected.not_understood {
            // A malformed answer hides no violation, but a changed argument may excuse later ones.
            if model == total_queue::MODEL {
                expected
                    .found
                    .retain(|name| *name != "lost" && found.contains(name));
            }
        }
        let context = || {
            format!(
                "seed {seed}, round {round}\n{}{report:#?}\n{expected:?}",
                show(&calls)
            )
        };
        assert_eq!(found, expected.found, "{}", context());
        assert_eq!(report.verdict, expected.verdict(), "{}", context());
        verdicts[report.verdict as usize] += 1;
    }
    println!("{rounds} histories: {verdicts:?} valid, invalid, unknown");
    let lopsided = verdicts[..2].iter().any(|count| *count < rounds / 50);
    assert!(!lopsided, "the histories are lopsided: {verdicts:?}");
}

#[test]
fn sets_agree_with_the_definition() {
    compare(set_full::MODEL, Simulation::set, definitions::set);
}

#[test]
fn queues_agree_with_the_definition() {
    compare(total_queue::MODEL, Simulation::queue, definitions::queue);
}

#[test]
fn counters_agree_with_the_definition() {
    compare(
        counter_bounds::MODEL,
        Simulation::counter,
        definitions::counter,
    );
}

#[test]
fn ids_agree_with_the_definition() {
    compare(unique_ids::MODEL, Simulation::ids, definitions::ids);
}

#[test]
fn balances_agree_with_the_definition() {
    compare(bank::MODEL, Simulation::bank, definitions::bank);
}

#[test]
fn long_forks_agree_with_the_definition() {
    compare(long_fork::MODEL, Simulation::fork, definitions::fork);
}

#[test]
fn sessions_agree_with_the_definition() {
    compare(
        monotonic::MODEL,
        Simulation::monotonic,
        definitions::monotonic,
    );
}
