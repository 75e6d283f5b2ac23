//! Checks that are short of time or memory.

use std::time::Duration;

use ordeal_checker::history::generate::{Object, Recipe, generate};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::{counter, list_append, queue, rw_register};
use ordeal_checker::{Budget, Model, Options, Report, Verdict, check, models};
use serde_json::{Value, json};

use crate::examples::history;
use crate::generated::{LISTS, transactions};
use crate::read_text;
use crate::services::{self, Plan, WrongAnswers};

/// Asserts that the verdict is unknown without time, and also with this little memory. `during`
/// is the end of the reason.
fn assert_runs_out(recipe: &Recipe, model: &Model, memory_bytes: u64, during: &str) {
    for (time, memory_bytes, name) in [
        (Duration::ZERO, 1 << 30, "time"),
        (Duration::MAX, memory_bytes, "memory"),
    ] {
        let mut options = Options::new(model.clone());
        options.budget = Budget { time, memory_bytes };
        let report = check(&generate(recipe), &options);
        assert_eq!(report.verdict, Verdict::Unknown);
        let expected = format!("the {name} budget ran out{during}");
        assert!(report.reason.unwrap().contains(&expected), "{expected}");
    }
}

#[test]
fn an_exhausted_budget_makes_the_verdict_unknown() {
    assert_runs_out(&transactions(LISTS, 100, 1), &list_append::MODEL, 1_000, "");
}

#[test]
fn every_model_stops_when_its_time_has_run_out() {
    for model in models::ALL {
        let history = read_text(&services::jsonl(Plan {
            model,
            operations: 10_000,
            clients: 5,
            keys: 1,
            unknown: 0.0,
            wrong_answers: WrongAnswers::None,
            seed: 0,
        }));
        let mut options = Options::new(model.clone());
        options.budget.time = Duration::ZERO;
        let reason = check(&history, &options).reason;
        let has_stopped = reason
            .as_ref()
            .is_some_and(|it| it.contains("the time budget ran out"));
        assert!(has_stopped, "{model}: {reason:?}");
    }
}

#[test]
fn a_budget_that_runs_out_while_decoding_is_reported() {
    let recipe = Recipe {
        object: Object::Queue,
        ..Recipe::default()
    };
    let during = " while the operations were decoded";
    assert_runs_out(&recipe, &queue::MODEL, 1 << 12, during);
}

#[test]
fn a_search_that_runs_out_of_budget_is_unknown() {
    // An odd sum is read, within all bounds, but the only odd amount exceeds it. Only trying every order
    // would show that it is impossible.
    let amount = |client| match client {
        39 => json!(1_000_003),
        _ => json!(2 << (client % 19)),
    };
    let adds = (0..40).map(|client| Op::new(client, Type::Invoke, "add", amount(client)));
    let mut ops: Vec<Op> = adds.collect();
    for client in 0..40 {
        ops.push(Op::new(client, Type::Ok, "add", amount(client)));
        if client < 10 {
            ops.push(Op::new(100 + client, Type::Invoke, "read", ()));
            ops.push(Op::new(100 + client, Type::Ok, "read", 1_000_001));
        }
    }
    let history: History = ops.into_iter().collect();
    for (time_ms, memory_bytes, reason) in [
        (50, 1 << 40, "the time budget ran out"),
        (60_000, 1 << 20, "the memory budget ran out"),
    ] {
        let time = Duration::from_millis(time_ms);
        let options = Options {
            explain: false,
            budget: Budget { time, memory_bytes },
            ..Options::new(counter::MODEL)
        };
        let report = check(&history, &options);
        assert_eq!(report.verdict, Verdict::Unknown);
        assert_eq!(report.reason.as_deref(), Some(reason));
        assert!(report.figures.memory_bytes <= memory_bytes);
    }
}

#[test]
fn anomalies_found_before_the_budget_ran_out_are_reported() {
    let all = history(":fail txn [[:append x 1]], 1 txn [[:r x [1]]]");
    let mut options = Options::new(list_append::MODEL);
    let with = |memory_bytes: u64| {
        options.budget.memory_bytes = memory_bytes;
        check(&all, &options)
    };
    let reports: Vec<Report> = (0..4096).step_by(64).map(with).collect();
    let cut = |report: &&Report| report.notes.iter().any(|note| note.contains("budget"));
    let invalid = |report: &&Report| report.verdict == Verdict::Invalid;
    assert!(reports.iter().filter(invalid).any(|report| cut(&report)));
    assert!(
        reports
            .iter()
            .all(|report| report.verdict != Verdict::Valid)
    );
    assert!(reports.last().is_some_and(|report| !cut(&report)));
}

#[test]
fn concurrent_updates_of_one_version_need_linear_memory() {
    const MANY: usize = 500;
    for (model, write, nothing) in [
        (list_append::MODEL, "append", json!([])),
        (rw_register::MODEL, "w", Value::Null),
    ] {
        let ops = (0..MANY).flat_map(|value| {
            let txn = |seen: &Value| json!([["r", "x", seen], [write, "x", value]]);
            [(Type::Invoke, txn(&Value::Null)), (Type::Ok, txn(&nothing))]
                .map(|(type_, txn)| Op::new(0, type_, "txn", txn))
        });
        let report = check(&ops.collect(), &Options::new(model.clone()));
        let lost = report.anomalies.iter().find(|it| it.name == "lost-update");
        assert_eq!(lost.map(|it| it.count), Some(MANY as u64 - 1), "{model}");
        let bytes = report.figures.memory_bytes;
        assert!(bytes < MANY as u64 * 1000, "{model}: {bytes} bytes");
    }
}
