//! The operations of each workload: what a client receives, and what it answers.
//!
//! The examples come from the generators, and the answers from the formats that the checker's models
//! declare.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ordeal_checker::Model;
use ordeal_checker::models::Operation;
use ordeal_system::generator::{Completion, Slot};
use ordeal_system::workload::{GeneratorContext, Kind, Load};
use serde::Serialize;
use serde_json::{Value, json};

/// An operation of a workload.
#[derive(Debug, Serialize)]
pub struct Row {
    pub workload: &'static str,
    pub operation: &'static str,
    /// An example of the value that the client receives.
    pub value: String,
    /// The value of an answer that is `ok`. Empty if none is needed.
    pub answer: String,
}

/// The operations of all workloads.
pub fn rows() -> Vec<Row> {
    Kind::ALL.into_iter().flat_map(of_kind).collect()
}

fn of_kind(kind: Kind) -> Vec<Row> {
    let model: Model = kind.model().parse().expect("every workload has a model");
    let examples = examples(kind, model);
    kind.operations()
        .map(|f| Row {
            workload: kind.name(),
            operation: f,
            value: examples[f].to_string(),
            answer: model.operation(f).map_or_else(String::new, answer),
        })
        .collect()
}

/// The value of the first operation of each name. For transactions, of the first that both reads and
/// writes.
fn examples(kind: Kind, model: Model) -> BTreeMap<String, Value> {
    let load = json!({"kind": kind, "keys": 2, "transaction_length": 2});
    let load: Load = serde_json::from_value(load).expect("a workload");
    let mut generator = kind.generator(GeneratorContext {
        load: &load,
        number: 0,
        slot: Slot { number: 0, of: 2 },
        seed: 1,
        read_only: false,
    });
    let is_typical = |value: &Value| match value[0].as_array() {
        Some(first) => value[1].is_array() && first[0] != value[1][0],
        None => true,
    };
    let mut examples = BTreeMap::new();
    while examples.len() < kind.operations().count() {
        let invocation = generator.next().expect("generators are endless");
        let operation = model.operation(&invocation.f);
        let answer = operation.map(|operation| operation.answer.example);
        let answer = serde_json::from_str(answer.unwrap_or("null")).expect("examples are JSON");
        generator.completed(&invocation, Completion::Ok(&answer));
        if is_typical(&invocation.value) {
            let f = invocation.f.to_string();
            examples.entry(f).or_insert(invocation.value);
        }
    }
    examples
}

/// Describes the answer to an operation, with the errors that say more than `fail`.
fn answer(operation: &Operation) -> String {
    let format = operation.answer;
    let mut parts = Vec::new();
    if format.text != "ignored" {
        parts.push(format!("{}: `{}`", format.text, format.example));
    }
    parts.extend(operation.null_answer.map(|why| format!("`null`: {why}")));
    let errors = operation.errors.iter();
    parts.extend(errors.map(|(error, why)| format!("`fail` with the error `{error}`: {why}")));
    parts.join("; ")
}

/// The operations as a table of the manual, in Markdown.
pub fn markdown() -> String {
    let mut text =
        "| workload | operation | `value` | answer |\n| --- | --- | --- | --- |\n".to_owned();
    let mut last = "";
    for row in rows() {
        let workload = if row.workload == last {
            String::new()
        } else {
            format!("`{}`", row.workload)
        };
        last = row.workload;
        let (operation, value, answer) = (row.operation, row.value, row.answer);
        let _ = writeln!(
            text,
            "| {workload} | `{operation}` | `{value}` | {answer} |"
        );
    }
    text
}
