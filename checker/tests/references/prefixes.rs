//! A final finding in the first part of a history is also found in the whole history.

use ordeal_checker::history::History;
use ordeal_checker::models::Weight;
use ordeal_checker::{Options, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::CASES;
use super::simulation::{history, show};
use crate::random::{rounds, seed};

#[test]
fn final_findings_remain() {
    let (seed, rounds) = (seed(), rounds(6_000));
    for (model, simulation, _) in CASES {
        let options = Options::new(model.clone());
        let mut final_ones = 0;
        for round in 0..rounds {
            let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
            let calls = simulation().run(&mut rng);
            let whole = history(&calls);
            let ops = rng.random_range(1..=whole.len());
            let prefix: History = whole.ops().take(ops).collect();
            let prefix = check(&prefix, &options);
            let whole = check(&whole, &options);
            if !whole.not_understood.is_empty() {
                continue;
            }
            let context = || {
                format!(
                    "{model}, seed {seed}, round {round}, {ops} ops\n{}",
                    show(&calls)
                )
            };
            for finding in model
                .findings
                .iter()
                .filter(|it| it.weight == Weight::Final)
            {
                let mut found = prefix.anomalies.iter();
                if found.any(|it| it.name == finding.name) {
                    let mut found = whole.anomalies.iter();
                    // If its enqueue fails later, an item that came out twice was never put in.
                    let is_item = model.name() == "total-queue" && finding.name == "duplicated";
                    let remains = found
                        .any(|it| it.name == finding.name || is_item && it.name == "unexpected");
                    assert!(remains, "{} is missing: {}", finding.name, context());
                }
            }
            final_ones += u64::from(model.is_final(&prefix));
        }
        assert!(
            final_ones > rounds / 600,
            "{model}: only {final_ones} final findings"
        );
    }
}
