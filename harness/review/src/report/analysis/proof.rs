//! The evidence for a violation: its operations, their dependencies, and the checker's explanation.

use std::collections::HashMap;

use ordeal_checker::findings::{Dependency, Finding, Transaction};
use ordeal_checker::history::{Op, Process, Type};
use ordeal_store::verdict::Property;
use serde::Serialize;
use serde_json::Value;

use super::cluster::Cluster;
use super::findings::{operations, qualifier, shortened};
use super::operation::{Line, Operation};
use super::steps::{Names, Step};
use crate::report::text::text;

const BARS_MAX: usize = 60;
const STEPS_MAX: usize = 150;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Proof {
    title: String,
    /// How often it was found, and why it is no violation, if it is none.
    qualifier: String,
    steps: Vec<Step>,
    /// The operations in words, with their clients and times.
    operations: Vec<String>,
    bars: Vec<Bar>,
    bars_left_out: usize,
    /// The checker's names for the transactions, and the dependencies between them.
    transactions: Vec<Transaction>,
    dependencies: Vec<Arrow>,
}

/// A dependency with its values as text, because JavaScript rounds large integers.
#[derive(Debug, Serialize)]
struct Arrow {
    kind: String,
    from: Option<usize>,
    to: Option<usize>,
    key: Option<String>,
    value: Option<String>,
    next: Option<String>,
}

impl Arrow {
    fn new(dependency: &Dependency) -> Self {
        Self {
            kind: dependency.kind.clone(),
            from: dependency.from,
            to: dependency.to,
            key: dependency.key.as_ref().map(text),
            value: dependency.value.as_ref().map(Value::to_string),
            next: dependency.next.as_ref().map(Value::to_string),
        }
    }
}

#[derive(Debug, Serialize)]
struct Bar {
    operation: Operation,
    #[serde(flatten)]
    names: Names,
    /// The state of the node when it answered, such as `cut off, still leading`.
    state: String,
    /// True if the node was under a fault then, or was changing its role.
    is_troubled: bool,
    /// True for the operation that no order explains.
    impossible: bool,
}

/// The op that completed the proof of a violation. It can be a failure, such as `empty`.
///
/// That is the last response, unless a legal order has room for it: a write can be acknowledged long after a read has seen it.
pub(crate) fn decisive_response(finding: &Finding) -> Option<&Op> {
    let ops = &finding.ops;
    let is_response = |op: &&Op| matches!(op.type_, Type::Ok | Type::Fail);
    let last = ops
        .iter()
        .filter(is_response)
        .max_by_key(|op| (op.time, op.index))?;
    let Some(longest) = finding.orders.first() else {
        return Some(last);
    };

    let response_to = |invoked: u64| {
        let mut later = ops
            .iter()
            .skip_while(|op| op.type_ != Type::Invoke || op.index != invoked);
        let process = later.next()?.process;
        later.find(|op| op.process == process).filter(is_response)
    };
    let is_legal = longest
        .order
        .iter()
        .any(|&it| response_to(it) == Some(last));
    response_to(longest.stuck)
        .filter(|_| is_legal)
        .or(Some(last))
}

/// One proof for each finding, and one for an explanation that belongs to none of them.
pub(crate) fn proofs(property: &Property, cluster: &Cluster) -> Vec<Proof> {
    let (findings, steps) = (property.findings(), &property.report.explanation);
    let mut proofs: Vec<Proof> = findings.iter().map(|it| proof(it, cluster)).collect();
    if !steps.is_empty() && findings.iter().all(|it| it.explanation != *steps) {
        proofs.push(Proof {
            title: "Details".to_owned(),
            steps: shortened(steps, STEPS_MAX)
                .into_iter()
                .map(Step::unlinked)
                .collect(),
            ..Proof::default()
        });
    }
    proofs
}

pub(crate) fn proof(finding: &Finding, cluster: &Cluster) -> Proof {
    let ops = &finding.ops;
    let mut bars = bars(finding, cluster);
    let bars_left_out = bars.len().saturating_sub(BARS_MAX);
    bars.drain(..bars_left_out);
    // In a cycle, no single operation is to blame.
    let last = decisive_response(finding).filter(|_| !finding.orders.is_empty());
    // A healthy node is not blamed either if its answer reveals that a cut-off node was wrong.
    let is_suspect = |op: &Op| op.type_ == Type::Ok && op.f == "read" && cluster.is_cut_off(op);
    let last = last.filter(|op| is_suspect(op) || !ops.iter().any(is_suspect));
    for bar in &mut bars {
        bar.impossible = last.is_some_and(|op| bar.names.completed == Some(op.index));
    }

    let names: Vec<&Names> = bars.iter().map(|it| &it.names).collect();
    let order = |position| finding.orders.iter().find(|it| it.step == Some(position));
    let steps = shortened(&finding.explanation, STEPS_MAX)
        .into_iter()
        .enumerate();
    let steps = steps
        .map(|(position, text)| Step::new(text, &names, order(position)))
        .collect();
    Proof {
        title: finding.name.clone(),
        qualifier: qualifier(finding),
        steps,
        operations: shortened(&operations(finding), BARS_MAX),
        bars,
        bars_left_out,
        transactions: finding.transactions.clone(),
        dependencies: finding.dependencies.iter().map(Arrow::new).collect(),
    }
}

/// Pairs each invocation with its completion.
fn bars(finding: &Finding, cluster: &Cluster) -> Vec<Bar> {
    let ops = &finding.ops;
    let mut bars: Vec<Bar> = Vec::new();
    let mut open: HashMap<Process, usize> = HashMap::new();
    for op in ops {
        let line = Line::from_op(op);
        if op.type_ == Type::Invoke {
            open.insert(op.process, bars.len());
            let mut transactions = finding.transactions.iter();
            let transaction = transactions.find(|it| it.invoked == Some(op.index));
            bars.push(Bar {
                operation: Operation::invoke(&line),
                names: Names {
                    transaction: transaction.map(|it| it.name.clone()),
                    invoked: op.index,
                    completed: None,
                    process: op.process,
                },
                state: String::new(),
                is_troubled: false,
                impossible: false,
            });
        } else if let Some(position) = open.remove(&op.process) {
            let bar = &mut bars[position];
            bar.operation.complete(&line);
            bar.names.completed = Some(op.index);
            if op.type_ == Type::Ok {
                let state = cluster.state_at_answer(op, ops);
                bar.state = state.words;
                bar.is_troubled = state.is_troubled;
            }
        }
    }
    bars
}
