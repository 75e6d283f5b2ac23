//! The evidence for a violation: its operations, their dependencies, and the checker's explanation.

use std::collections::HashMap;

use ordeal_checker::Report;
use ordeal_checker::history::{Op, Process, Type};
use serde::Serialize;
use serde_json::Value;

use super::cluster::Cluster;
use super::operation::{Line, Operation};
use crate::report::text::{clip, count};

const BARS_MAX: usize = 60;
const LIST_VALUES_MAX: usize = 8;
const STEPS_MAX: usize = 150;
const STEP_BYTES_MAX: usize = 1_000;

#[derive(Debug, Serialize)]
pub(crate) struct Proof {
    title: String,
    /// How often the anomaly was found, if more than once.
    frequency: String,
    steps: Vec<String>,
    bars: Vec<Bar>,
    bars_left_out: usize,
    /// The checker's names for the transactions, and the dependencies between them.
    transactions: Value,
    dependencies: Value,
    /// The longest legal orders of the operations, and where each gets stuck.
    orders: Value,
}

#[derive(Debug, Serialize)]
struct Bar {
    operation: Operation,
    end_index: Option<u64>,
    /// The state of the node when it answered, such as `cut off, still leading`.
    state: String,
    /// True for the operation that no order explains.
    impossible: bool,
}

/// The operations that prove a violation.
pub(crate) fn evidence(report: &Report) -> &[Op] {
    match report.anomalies.first() {
        Some(worst) if report.counterexample.is_empty() => &worst.ops,
        _ => &report.counterexample,
    }
}

/// The op that completed the proof of a violation.
pub(crate) fn last_response(report: &Report) -> Option<&Op> {
    let responses = evidence(report).iter().filter(|op| op.type_ == Type::Ok);
    responses.max_by_key(|op| (op.time, op.index))
}

/// One proof for each anomaly, or one for the counterexample if the model names no anomalies.
pub(crate) fn proofs(report: &Report, cluster: &Cluster) -> Vec<Proof> {
    let proof = |title: &str, ops: &[Op], steps: &[String], details: &Value| {
        let mut bars = bars(ops, cluster);
        let bars_left_out = bars.len().saturating_sub(BARS_MAX);
        bars.drain(..bars_left_out);
        Proof {
            title: title.to_owned(),
            frequency: String::new(),
            steps: shortened(steps),
            bars,
            bars_left_out,
            transactions: details["transactions"].clone(),
            dependencies: details["steps"].clone(),
            orders: orders(report),
        }
    };
    if report.violations().next().is_none()
        && (report.anomalies.is_empty() || !report.counterexample.is_empty())
    {
        let ops = &report.counterexample;
        let title = if ops.is_empty() {
            "Details"
        } else {
            "Smallest invalid part of the history"
        };
        let mut proof = proof(title, ops, &report.explanation, &report.details["refused"]);
        // The counterexample is minimal: without its last response it would be valid. In a cycle, no
        // single operation is to blame.
        let last = last_response(report).filter(|_| proof.dependencies.is_null());
        // A healthy node is not blamed either if its answer reveals that a cut-off node was wrong.
        let is_suspect = |op: &Op| op.type_ == Type::Ok && op.f == "read" && cluster.is_cut_off(op);
        let last = last.filter(|op| is_suspect(op) || !ops.iter().any(is_suspect));
        for bar in &mut proof.bars {
            bar.impossible = last.is_some_and(|op| bar.end_index == Some(op.index));
        }
        return vec![proof];
    }
    let proofs = report.anomalies.iter().map(|anomaly| Proof {
        frequency: match (anomaly.count, anomaly.is_minimum) {
            (0 | 1, _) => String::new(),
            (times, true) => format!("one of at least {}", count(times)),
            (times, false) => format!("one of {}", count(times)),
        },
        ..proof(
            &anomaly.name,
            &anomaly.ops,
            &anomaly.explanation,
            &anomaly.details,
        )
    });
    proofs.collect()
}

/// The checker's partial linearizations without their states, which can be large.
fn orders(report: &Report) -> Value {
    let all = report.details["partial_linearizations"]
        .as_array()
        .into_iter()
        .flatten();
    all.map(|it| serde_json::json!({"order": it["order"], "stuck": it["stuck"]}))
        .collect()
}

/// Leaves out the middle of a long explanation: the first and the last steps matter most.
fn shortened(steps: &[String]) -> Vec<String> {
    let mut steps: Vec<String> = steps
        .iter()
        .map(|step| clip(step, STEP_BYTES_MAX))
        .collect();
    if let Some(excess @ 1..) = steps.len().checked_sub(STEPS_MAX) {
        let note = format!("… {excess} more steps are in results.json.");
        steps.splice(STEPS_MAX / 2..STEPS_MAX / 2 + excess, [note]);
    }
    steps
}

/// Shortens each list that a transaction read. Clipping the whole value would merge its steps.
fn abridged(mut op: Op) -> Op {
    for step in op.value.as_array_mut().into_iter().flatten() {
        let read = step.get_mut(2).and_then(Value::as_array_mut);
        if let Some(list) = read.filter(|list| list.len() > LIST_VALUES_MAX) {
            let tail = list.len() - 3;
            list.splice(2..tail, [Value::from("…")]);
        }
    }
    op
}

/// Pairs each invocation with its completion.
fn bars(ops: &[Op], cluster: &Cluster) -> Vec<Bar> {
    let mut bars: Vec<Bar> = Vec::new();
    let mut open: HashMap<Process, usize> = HashMap::new();
    for op in ops.iter().cloned().map(abridged) {
        let line = Line::from_op(&op);
        let state = cluster.state(op.node.as_deref().unwrap_or_default(), op.time);
        if op.type_ == Type::Invoke {
            open.insert(op.process, bars.len());
            bars.push(Bar {
                operation: Operation::invoke(&line),
                end_index: None,
                state: String::new(),
                impossible: false,
            });
        } else if let Some(position) = open.remove(&op.process) {
            let bar = &mut bars[position];
            bar.operation.complete(&line);
            bar.end_index = Some(op.index);
            if op.type_ == Type::Ok {
                bar.state = state;
            }
        }
    }
    bars
}
