//! Histories of a simulated database: correct ones are valid, planted anomalies are found.

use ordeal_checker::history::generate::{
    Isolation, Object, Recipe, Scheduler, Turn, generate, plants,
};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::{list_append, rw_register};
use ordeal_checker::transactions::Level;
use ordeal_checker::{Options, Report, Verdict, check};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::{LISTS, REGISTERS, planted, transactions};
use crate::random::seed;

fn check_recipe(recipe: &Recipe, level: Level) -> Report {
    let model = if matches!(recipe.object, Object::ListAppend(_)) {
        list_append::MODEL
    } else {
        rw_register::MODEL
    };
    let mut options = Options::new(model.clone());
    options.transactions.level = level;
    check(&generate(recipe), &options)
}

#[test]
fn a_strictly_serializable_database_is_valid() {
    let recipe = Recipe {
        unknown: 0.05,
        ..transactions(LISTS, 5_000, seed())
    };
    let report = check_recipe(&recipe, Level::StrictSerializable);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", report.reason);
    assert!(report.anomalies.is_empty());
}

#[test]
fn registers_of_a_correct_database_are_valid() {
    let recipe = transactions(REGISTERS, 500, seed());
    let report = check_recipe(&recipe, Level::StrictSerializable);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", report.reason);
    assert_eq!(json!(report.details)["levels"]["read-committed"], "holds");
    assert!(report.anomalies.is_empty());
}

#[test]
fn snapshot_isolation_has_no_anomaly_but_write_skew() {
    let isolation = Isolation::SnapshotIsolation;
    for object in [Object::ListAppend(isolation), Object::RwRegister(isolation)] {
        let recipe = Recipe {
            keys: 4,
            ..transactions(object, 2_000, seed())
        };
        let report = check_recipe(&recipe, Level::StrongSnapshotIsolation);
        assert_eq!(report.verdict, Verdict::Valid, "{object:?}: {report:#?}");
        assert_eq!(json!(report.details)["levels"]["read-committed"], "holds");
        let skew_only = report
            .anomalies
            .iter()
            .all(|found| found.name.starts_with("G2-item"));
        assert!(skew_only, "{object:?}: {:?}", report.reason);
    }
}

#[test]
fn every_planted_anomaly_is_found() {
    let seed = seed();
    for object in [LISTS, REGISTERS] {
        for name in plants(object) {
            let recipe = planted(name, object, 1_000, seed);
            let report = check_recipe(&recipe, Level::StrictSerializable);
            assert_eq!(report.verdict, Verdict::Invalid, "{object:?} {name}");
            let found: Vec<&str> = report
                .anomalies
                .iter()
                .map(|found| found.name.as_str())
                .collect();
            assert!(found.contains(&name), "{object:?} {name}: {found:?}");
            for anomaly in &report.anomalies {
                let of_plant = anomaly
                    .ops
                    .iter()
                    .all(|op| op.value.to_string().contains("planted"));
                assert!(of_plant, "{object:?} {name}: {anomaly:#?}");
            }
        }
    }
}

#[test]
fn an_anomaly_in_a_long_history_is_found() {
    // Such a history is split between threads.
    let seed = seed();
    for name in plants(LISTS).step_by(3) {
        let recipe = planted(name, LISTS, 40_000, seed);
        let report = check_recipe(&recipe, Level::StrictSerializable);
        let found = report.anomalies.iter().any(|found| found.name == name);
        assert!(found, "{name}: {:?}", report.reason);
    }
}

#[test]
fn names_and_the_order_of_keys_do_not_change_the_verdict() {
    let seed = seed();
    for (number, name) in plants(LISTS).enumerate() {
        let recipe = planted(name, LISTS, 200, seed + number as u64);
        let mut renamed = History::new();
        let original = generate(&recipe);
        for mut op in original.ops() {
            // Other keys and values, whose order differs as well.
            for step in op.value.as_array_mut().expect("a transaction") {
                step[1] = format!("key {}", step[1]).into();
                let rename = |value: &serde_json::Value| match value.as_u64() {
                    Some(number) => format!("v{}", 1_000_000 - number).into(),
                    None => value.clone(),
                };
                step[2] = match step[2].as_array() {
                    Some(list) => list.iter().map(rename).collect(),
                    None => rename(&step[2]),
                };
            }
            renamed.push(&op);
        }
        let options = Options::new(list_append::MODEL);
        let (one, other) = (check(&original, &options), check(&renamed, &options));
        assert_eq!(one.details, other.details, "{name}");
        let counts = |report: &Report| -> Vec<(String, u64)> {
            report
                .anomalies
                .iter()
                .map(|found| (found.name.clone(), found.count))
                .collect()
        };
        assert_eq!(counts(&one), counts(&other), "{name}");
    }
}

#[test]
fn no_order_explains_a_reduced_violation() {
    const ROUNDS: usize = 2000;
    let mut rng = StdRng::seed_from_u64(seed());
    let mut shown = 0;
    for round in 0..ROUNDS {
        let all = registers_at_random(&mut rng);
        let report = check(&all, &Options::new(rw_register::MODEL));
        if report.verdict != Verdict::Invalid || !report.anomalies.is_empty() {
            continue;
        }
        shown += 1;
        let refused = &json!(report.details)["refused"];
        assert_eq!(
            refused["confirmed_by_second_engine"], true,
            "round {round}: {:#?}",
            report.explanation
        );
    }
    assert!(shown > ROUNDS / 1000, "too few violations: {shown}");
}

/// Transactions of three processes. Reads return random values that were written before.
fn registers_at_random(rng: &mut StdRng) -> History {
    let mut ops: Vec<Op> = Vec::new();
    let mut scheduler: Scheduler<Value> = Scheduler::new(3, usize::MAX);
    let mut written = 0;
    for _ in 0..14 {
        let keys = ["x", "y"];
        let (turn, process) = (scheduler.turn(rng), scheduler.process());
        match turn {
            Some(Turn::Invoke) => {
                let step = |rng: &mut StdRng, written: &mut u64| {
                    let key = keys[rng.random_range(0..2)];
                    if rng.random_bool(0.5) {
                        *written += 1;
                        json!(["w", key, *written * 2 + u64::from(key == "y")])
                    } else {
                        json!(["r", key, null])
                    }
                };
                let value = Value::Array((0..2).map(|_| step(rng, &mut written)).collect());
                ops.push(Op::new(process, Type::Invoke, "txn", value.clone()));
                scheduler.invoke(value);
            }
            Some(Turn::TakeEffect(mut value)) => {
                for step in value.as_array_mut().into_iter().flatten() {
                    if step[0] == "r" {
                        let odd = u64::from(step[1] == "y");
                        let seen = rng.random_range(0..=written);
                        let is_there = |op: &Op| {
                            let all = op.value.as_array().into_iter().flatten();
                            all.into_iter()
                                .any(|it| it[0] == "w" && it[2] == seen * 2 + odd)
                        };
                        step[2] = if ops.iter().any(is_there) {
                            json!(seen * 2 + odd)
                        } else {
                            Value::Null
                        };
                    }
                }
                let type_ = [Type::Ok, Type::Ok, Type::Ok, Type::Info][rng.random_range(0..4)];
                ops.push(Op::new(process, type_, "txn", value));
            }
            _ => {}
        }
    }
    ops.into_iter().collect()
}
