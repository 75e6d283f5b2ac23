//! Long histories that a plain search does not finish, or proves with thousands of operations.

use ordeal_checker::history::generate::{Anomaly, Isolation, Object, Recipe, generate};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Model, Options, Verdict, check, models};
use serde_json::{Value, json};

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
fn a_counter_with_timeouts_has_a_verdict() {
    let history = generate(&Recipe {
        object: Object::Counter,
        operations: 10_000,
        unknown: 0.01,
        ..Recipe::default()
    });
    let report = check(&history, &Options::new(models::counter::MODEL));
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", report.reason);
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
