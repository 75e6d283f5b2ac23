//! Histories of a simulated database of registers in which values repeat.

use std::fmt::Write;
use std::time::Duration;

use ordeal_checker::history::generate::{Isolation, Object, Recipe, generate};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Report, Verdict, check};
use serde_json::{Value, json};

use super::transactions;
use crate::examples::options;

/// The searches have no bound that holds for every seed, so the seed is fixed.
fn history(isolation: Isolation, values: u64, unknown: f64) -> Vec<Op> {
    let recipe = Recipe {
        unknown,
        ..transactions(Object::RwRegister(isolation), 1_000, 1)
    };
    let mut ops: Vec<Op> = generate(&recipe).ops().collect();
    for step in ops
        .iter_mut()
        .flat_map(|op| op.value.as_array_mut().unwrap())
    {
        let value = step[2].as_u64().map(|it| it % values);
        // Some writes become deletes.
        step[2] = value.filter(|&it| it > 0).into();
    }
    ops
}

fn check_at(ops: &[Op], level: &str) -> Report {
    let mut options = options(&format!("--model rw-register --level {level}"));
    options.budget.time = Duration::MAX;
    check(&ops.iter().cloned().collect::<History>(), &options)
}

#[test]
fn a_correct_database_has_a_certificate() {
    for (isolation, level) in [
        (Isolation::StrictSerializable, "strict-serializable"),
        (Isolation::SnapshotIsolation, "strong-snapshot-isolation"),
    ] {
        for values in [3, 20] {
            let report = check_at(&history(isolation, values, 0.02), level);
            assert_eq!(
                report.verdict,
                Verdict::Valid,
                "{level}: {:?}",
                report.reason
            );
            assert_eq!(json!(report.details)["certificate"]["level"], level);
        }
    }
}

#[test]
fn a_recording_without_times_has_a_certificate() {
    let mut ops = history(Isolation::SnapshotIsolation, 20, 0.0);
    ops.retain(|op| op.type_ == Type::Ok);
    ops.sort_by_key(|op| op.process.to_string());
    let mut text = String::new();
    for (id, op) in ops.iter().enumerate() {
        for step in op.value.as_array().unwrap() {
            let (f, value) = (step[0].as_str().unwrap(), step[2].as_u64().unwrap_or(0));
            writeln!(text, "{f}({},{value},{},{id})", step[1], op.process).unwrap();
        }
    }
    let level = "strong-session-snapshot-isolation";
    let report = check(
        &crate::read_text(&text),
        &options(&format!("--model rw-register --level {level}")),
    );
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", report.reason);
    assert_eq!(json!(report.details)["certificate"]["level"], level);
    assert_eq!(
        json!(report.details)["levels"]["strong-snapshot-isolation"],
        "open"
    );
}

#[test]
fn a_violation_that_only_ambiguous_reads_show_has_a_small_proof() {
    let mut ops = history(Isolation::StrictSerializable, 20, 0.02);
    let write = |value: u64| json!([["w", "x", value]]);
    let planted: [Value; 4] = [write(1), write(1), write(2), json!([["r", "x", 1]])];
    for (quarter, txn) in planted.into_iter().enumerate() {
        let at = ops.len() * quarter / 4;
        let op = |type_| Op::new(100_000, type_, "txn", txn.clone());
        ops.splice(at..at, [op(Type::Invoke), op(Type::Ok)]);
    }
    let report = check_at(&ops, "strict-serializable");
    assert_eq!(report.verdict, Verdict::Invalid, "{:?}", report.reason);
    assert_eq!(
        json!(report.details)["refused"]["confirmed_by_second_engine"],
        true
    );
    assert!(
        report.counterexample.len() <= 8,
        "{:#?}",
        report.explanation
    );
}

#[test]
fn only_the_budget_ends_a_search() {
    // Each of 14 transactions finds a 1 and leaves a 2, so it needs a write of its own. There are only 13
    // writes of 1, but a search cannot count them.
    let mut txns = vec![json!([["w", "x", 1]]); 13];
    txns.extend(vec![json!([["r", "x", 1], ["w", "x", 2]]); 14]);
    let ops = |type_| {
        (0..)
            .zip(txns.clone())
            .map(move |(client, txn)| Op::new(client, type_, "txn", txn))
    };
    let history: History = ops(Type::Invoke).chain(ops(Type::Ok)).collect();
    let mut options = options("--model rw-register");
    options.budget.time = Duration::from_millis(300);
    let report = check(&history, &options);
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(
        report
            .reason
            .as_ref()
            .unwrap()
            .contains("the time budget ran out"),
        "{report:?}"
    );
}
