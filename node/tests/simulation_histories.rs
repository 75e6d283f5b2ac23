//! Checks what the clients of simulated clusters observe with `ordeal-checker`.
//!
//! The simulation is that of the `raft` crate, which judges its clients by their log indexes. The
//! checker sees the history only. `ORDEAL_SEED=N` repeats one seed; `ORDEAL_SEEDS=COUNT` sets
//! the number of seeds.

#[allow(dead_code, reason = "the tests of `raft` use the rest")]
#[path = "../raft/tests/simulation/simulator/mod.rs"]
mod simulator;

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::register;
use ordeal_checker::{Options, Verdict, check};
use serde_json::{Value, json};

use simulator::clients::{Outcome, Record};
use simulator::state_machine::Action;

/// The invocation and the completion of an operation, with their logical times.
fn ops(record: &Record) -> Vec<(u64, Op)> {
    let (f, argument) = match record.action {
        Action::Read => ("read", Value::Null),
        Action::Write(value) => ("write", json!(value)),
        Action::Cas(old, new) => ("cas", json!([old, new])),
    };
    let op = |type_, value| {
        let mut op = Op::new(record.process as u32, type_, f, value);
        op.key = json!(record.key);
        op
    };
    let mut ops = vec![(record.started_at, op(Type::Invoke, argument.clone()))];
    let Some(ended_at) = record.ended_at else {
        return ops;
    };
    let completion = match record.outcome {
        Outcome::Ok(value) if record.action == Action::Read => op(Type::Ok, json!(value)),
        Outcome::Ok(_) => op(Type::Ok, argument),
        Outcome::Failed => op(Type::Fail, argument),
        Outcome::Unknown => op(Type::Info, argument),
        Outcome::Mismatch => {
            let mut mismatch = op(Type::Fail, argument);
            mismatch.error = Some("mismatch".to_owned());
            mismatch
        }
    };
    ops.push((ended_at, completion));
    ops
}

/// The history of all operations except stale reads, which are not linearizable.
fn history(records: &[Record]) -> History {
    let linearizable = records.iter().filter(|record| !record.stale);
    let mut ops: Vec<(u64, Op)> = linearizable.flat_map(ops).collect();
    ops.sort_by_key(|(time, _)| *time);
    ops.into_iter().map(|(_, op)| op).collect()
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn histories_of_simulated_clusters_are_linearizable() {
    let seeds = match number("ORDEAL_SEED") {
        Some(seed) => seed..=seed,
        None => 1..=number("ORDEAL_SEEDS").unwrap_or(100),
    };
    let count = seeds.clone().count();
    let mut without_evidence = Vec::new();
    let mut operations = 0;
    for seed in seeds {
        let cluster = simulator::run(seed, &|_| {});
        let history = history(&cluster.clients.history);
        let report = check(&history, &Options::new(register::MODEL));
        // The faults of a few seeds leave no quorum for long enough to write and to read.
        let reason = report.reason.as_deref().unwrap_or_default();
        if report.verdict == Verdict::Unknown && reason.starts_with("no evidence") {
            without_evidence.push(seed);
            continue;
        }
        assert_eq!(
            report.verdict,
            Verdict::Valid,
            "seed {seed}: {:?}; repeat with: ORDEAL_SEED={seed} cargo test -p ordeal-node --test simulation_histories",
            report.reason
        );
        operations += cluster.clients.succeeded();
    }
    assert!(
        without_evidence.len() <= count / 50,
        "no evidence: {without_evidence:?}"
    );
    assert!(operations > 0);
    println!("checked {operations} successful operations");
}
