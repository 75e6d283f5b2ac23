//! If the first part of a history is invalid, so is the whole. So a run can stop at the first
//! violation.

use ordeal_checker::history::generate::{Recipe, generate, plants};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::{list_append, rw_register};
use ordeal_checker::{Model, Options, Verdict, check};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::{LISTS, OBJECTS, REGISTERS, planted};
use crate::random::{rounds, seed};

/// Checks the history up to each of these ops, and asserts that it stays invalid once it was.
/// Returns whether it was invalid.
fn stays_invalid(ops: &[Op], model: &Model, ends: impl Iterator<Item = usize>) -> bool {
    let mut options = Options::new(model.clone());
    options.explain = false;
    let mut invalid_at = None;
    for end in ends {
        let history: History = ops[..end].iter().cloned().collect();
        let report = check(&history, &options);
        match invalid_at {
            Some(at) => assert_ne!(
                report.verdict,
                Verdict::Valid,
                "{model}: invalid up to op {at}, but valid up to op {end}: {ops:#?}"
            ),
            None if model.is_final(&report) => invalid_at = Some(end),
            None => assert_ne!(report.verdict, Verdict::Invalid),
        }
    }
    invalid_at.is_some()
}

#[test]
fn an_invalid_prefix_of_an_object_stays_invalid() {
    let (seed, rounds) = (seed(), rounds(200));
    let mut rng = StdRng::seed_from_u64(seed);
    for (object, model) in OBJECTS {
        let mut invalid = 0;
        for round in 0..rounds as usize {
            let recipe = Recipe {
                object,
                operations: rng.random_range(3..14),
                clients: rng.random_range(1..6),
                unknown: [0.0, 0.1, 0.3][round % 3],
                values: [None, Some(3), Some(2)][round % 7 % 3],
                cas: if round % 2 == 0 { 0.3 } else { 0.0 },
                seed: rng.random(),
                ..Recipe::default()
            };
            let mut ops: Vec<Op> = generate(&recipe).ops().collect();
            // Corrupts one answer.
            let answers: Vec<usize> = (0..ops.len())
                .filter(|&at| ops[at].type_ == Type::Ok)
                .collect();
            if !answers.is_empty() {
                let mut draw = || answers[rng.random_range(0..answers.len())];
                let (one, other) = (draw(), draw());
                if ops[one].f == ops[other].f {
                    ops[one].value = ops[other].value.clone();
                } else if ops[one].value.is_array() {
                    ops[one].value = json!([77]);
                } else {
                    ops[one].type_ = Type::Fail;
                }
            }
            invalid += u64::from(stays_invalid(&ops, &model, 1..=ops.len()));
        }
        assert!(
            invalid > rounds / 20,
            "{model}: only {invalid} of {rounds} are invalid"
        );
    }
}

#[test]
fn an_invalid_prefix_of_transactions_stays_invalid() {
    let seed = seed();
    for (object, model) in [(LISTS, list_append::MODEL), (REGISTERS, rw_register::MODEL)] {
        for plant in plants(object) {
            let recipe = planted(plant, object, 60, seed);
            let ops: Vec<Op> = generate(&recipe).ops().collect();
            let ends = (1..=ops.len()).step_by(7).chain([ops.len()]);
            assert!(stays_invalid(&ops, &model, ends), "{model}: {plant}");
        }
    }
}
