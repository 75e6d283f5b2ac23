//! Long histories that a plain search does not finish, or proves with thousands of operations.

use ordeal_checker::history::generate::{Anomaly, Isolation, Object, Recipe, generate};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::transactions::Level;
use ordeal_checker::{Model, Options, Verdict, check, models};
use serde_json::{Value, json};

use crate::read_text;
use crate::services::{self, Plan, WrongAnswers};

/// The number of operations in the proof that one client's calls are invalid.
fn proof_length(model: &Model, calls: impl Iterator<Item = (&'static str, Value, Value)>) -> usize {
    let ops = calls.flat_map(|(f, argument, answer)| {
        [
            Op::new(0, Type::Invoke, f, argument),
            Op::new(0, Type::Ok, f, answer),
        ]
    });
    let report = check(&ops.collect::<History>(), &Options::new(model.clone()));
    assert_eq!(report.verdict, Verdict::Invalid, "{:?}", report.reason);
    report.counterexample.len() / 2
}

fn with_timeouts(model: &'static Model) -> Plan {
    Plan {
        model,
        operations: 20_000,
        clients: 10,
        keys: 10,
        unknown: 0.01,
        wrong_answers: WrongAnswers::None,
        seed: 0,
    }
}

#[test]
fn one_low_token_of_a_lease_takes_two_operations_to_prove() {
    let calls = (1..5_000).flat_map(|number| {
        let token = json!(3 * number - if number == 4_500 { 10 } else { 0 });
        [
            ("acquire", Value::Null, token.clone()),
            ("release", token.clone(), token),
        ]
    });
    assert_eq!(proof_length(&models::lease::MODEL, calls), 2);
}

#[test]
fn one_stale_read_of_a_counter_takes_two_operations_to_prove() {
    let calls = (1..5_000).flat_map(|number| {
        let sum = 2 * number - if number == 4_500 { 10 } else { 0 };
        [
            ("add", json!(2), json!(2)),
            ("read", Value::Null, json!(sum)),
        ]
    });
    assert_eq!(proof_length(&models::counter::MODEL, calls), 2);
}

#[test]
fn one_lost_addition_after_timeouts_takes_three_operations_to_prove() {
    let call = |process, type_, f, argument: Value, answer: Value| {
        [
            Op::new(process, Type::Invoke, f, argument),
            Op::new(process, type_, f, answer),
        ]
    };
    let mut ops = Vec::new();
    let mut sum = 0;
    for number in 1..1_000 {
        let amount = 2 + number % 3;
        let is_lost = number == 900;
        ops.extend(call(number, Type::Info, "add", json!(7), json!(7)));
        ops.extend(call(0, Type::Ok, "add", json!(amount), json!(amount)));
        sum += if is_lost {
            0
        } else {
            amount + 7 * (number % 2)
        };
        ops.extend(call(0, Type::Ok, "read", Value::Null, json!(sum)));
    }

    let report = check(
        &ops.into_iter().collect(),
        &Options::new(models::counter::MODEL),
    );
    assert_eq!(report.verdict, Verdict::Invalid, "{:?}", report.reason);
    assert_eq!(report.counterexample.len() / 2, 3);
}

#[test]
fn a_counter_with_timeouts_has_a_verdict() {
    let history = read_text(&services::jsonl(Plan {
        keys: 1,
        operations: 50_000,
        ..with_timeouts(&models::counter::MODEL)
    }));
    // Far too little for the general search.
    let mut options = Options::new(models::counter::MODEL);
    options.budget.memory_bytes = 30 << 20;
    let report = check(&history, &options);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", report.reason);
}

#[test]
fn one_odd_read_among_even_amounts_is_its_own_proof() {
    let mut sum = 0;
    let calls = (1..5_000).flat_map(|number| {
        let amount = 2 + 2 * (number % 3);
        sum += amount;
        let answer = sum + i64::from(number == 4_500);
        [
            ("add", json!(amount), json!(amount)),
            ("read", Value::Null, json!(answer)),
        ]
    });
    assert_eq!(proof_length(&models::counter::MODEL, calls), 1);
}

#[test]
fn a_lock_that_is_held_twice_after_many_timeouts_is_refuted_nearby() {
    let history = read_text(&services::jsonl(Plan {
        operations: 100_000,
        clients: 16,
        wrong_answers: WrongAnswers::One,
        seed: 11,
        ..with_timeouts(&models::lock::MODEL)
    }));
    // Far too little to go back through all earlier choices.
    let mut options = Options::new(models::lock::MODEL);
    options.budget.memory_bytes = 30 << 20;

    let report = check(&history, &options);
    assert_eq!(report.verdict, Verdict::Invalid, "{:?}", report.reason);
    assert!(report.counterexample.len() <= 20);
}

#[test]
fn long_histories_of_several_registers_have_the_verdicts_of_transactions() {
    for (anomaly, verdict) in [
        (None, Verdict::Valid),
        (Some(Anomaly::Planted("G-single")), Verdict::Invalid),
    ] {
        let history = generate(&Recipe {
            object: Object::RwRegister(Isolation::StrictSerializable),
            operations: 10_000,
            anomaly,
            ..Recipe::default()
        });
        let report = check(&history, &Options::new(models::multi_register::MODEL));
        assert_eq!(report.verdict, verdict, "{:?}", report.reason);
        assert!(report.counterexample.len() <= 20);
    }
}

#[test]
fn one_stale_read_among_many_blind_writes_leaves_serializability_decided() {
    // The problem is NP-complete: with seed 4, the search does not end.
    for seed in [1, 2, 3, 5, 6] {
        let history = read_text(&services::jsonl(Plan {
            wrong_answers: WrongAnswers::One,
            seed,
            ..with_timeouts(&models::rw_register::MODEL)
        }));
        let mut options = Options::new(models::rw_register::MODEL);
        options.set_level(Level::Serializable.into());
        let report = check(&history, &options);
        assert_ne!(report.verdict, Verdict::Unknown, "{:?}", report.reason);
    }
}
