//! The operations of each workload: what a client receives, and what it answers.
//!
//! The examples come from the generators, and the answers from the formats that the workloads
//! enforce. The checker's models add the meaning of null and of errors.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ordeal_checker::Model;
use ordeal_checker::models::Operation;
use ordeal_system::generator::{Completion, Slot};
use ordeal_system::workload::{GeneratorContext, Kind, Load, Shared};
use serde::Serialize;
use serde_json::{Value, json};

/// A generator shows all its operations within this many.
const DRAWS_MAX: usize = 10_000;

/// An operation of a workload.
#[derive(Debug, Serialize)]
pub struct Row {
    pub workload: &'static str,
    /// The value of a key before the first operation.
    pub initial: &'static str,
    pub operation: &'static str,
    /// An example of the value that the client receives.
    pub value: String,
    /// The value of an answer that is `ok`. Empty if none is needed.
    pub answer: String,
}

/// The operations of all workloads.
pub fn rows() -> Vec<Row> {
    Kind::all().flat_map(of_kind).collect()
}

fn of_kind(kind: Kind) -> Vec<Row> {
    let examples = examples(kind);
    kind.operations()
        .map(|f| Row {
            workload: kind.name(),
            initial: kind.initial(),
            operation: f,
            value: examples[f].to_string(),
            answer: answer(kind, f),
        })
        .collect()
}

/// The value of the first operation of each name. For transactions, of the first that both reads and
/// writes.
fn examples(kind: Kind) -> BTreeMap<String, Value> {
    let mut all = examples_of(kind, true);
    all.extend(examples_of(kind, false));
    all
}

fn examples_of(kind: Kind, with_removals: bool) -> BTreeMap<String, Value> {
    let mut load = json!({"kind": kind, "keys": 2, "transaction_length": 2});
    if with_removals && kind.operations().any(|f| kind.is_removal(f)) {
        load["mix"] = kind.operations().map(|f| (f, 1)).collect();
    }
    let load: Load = serde_json::from_value(load).expect("a workload");
    let mut generator = kind.generator(GeneratorContext {
        load: &load,
        number: 0,
        slot: Slot { number: 0, of: 2 },
        seed: 1,
        read_only: false,
        shared: &Shared::default(),
    });
    let is_typical = |value: &Value| match value[0].as_array() {
        Some(first) => first[0] == "rp" || value[1].is_array() && first[0] != value[1][0],
        None => true,
    };
    let wanted = kind
        .operations()
        .filter(|f| with_removals || !kind.is_removal(f));
    let (mut examples, wanted) = (BTreeMap::new(), wanted.count());
    for _ in 0..DRAWS_MAX {
        if examples.len() == wanted {
            break;
        }
        let invocation = generator.next().expect("generators are endless");
        let answer = kind.answer_format(&invocation.f).map(|it| it.example);
        let answer = answer.map(|it| serde_json::from_str(it).expect("examples are JSON"));
        let answer = answer.unwrap_or_else(|| invocation.value.clone());
        generator.completed(&invocation, Completion::Ok(&answer));
        if is_typical(&invocation.value) {
            let f = invocation.f.to_string();
            examples.entry(f).or_insert(invocation.value);
        }
    }
    examples
}

/// An operation as the workload's model declares it.
fn in_model(kind: Kind, f: &str) -> Operation {
    let model: Model = kind.model().parse().expect("every workload has a model");
    *model
        .operation(kind.in_model(f))
        .expect("the model knows the operation")
}

/// Describes the answer to an operation, with the errors that say more than `fail`.
fn answer(kind: Kind, f: &str) -> String {
    let operation = in_model(kind, f);
    let mut parts = Vec::new();
    parts.extend(kind.answer_format(f).map(|format| format.to_string()));
    parts.extend(operation.null_answer.map(|why| format!("`null`: {why}")));
    let errors = operation.errors.iter();
    parts.extend(errors.map(|(error, why)| format!("`fail` with the error `{error}`: {why}")));
    parts.join("; ")
}

/// The operations as a table in Markdown, for the reference in the book.
pub fn markdown() -> String {
    let mut text = "| workload | initial value | operation | `value` | answer |\n".to_owned();
    text.push_str("| --- | --- | --- | --- | --- |\n");
    let mut last = "";
    for row in rows() {
        let (workload, initial) = if row.workload == last {
            (String::new(), "")
        } else {
            (format!("`{}`", row.workload), row.initial)
        };
        last = row.workload;
        let (operation, value, answer) = (row.operation, row.value, row.answer);
        let _ = writeln!(
            text,
            "| {workload} | {initial} | `{operation}` | `{value}` | {answer} |"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use ordeal_system::generator::Invocation;

    use super::*;

    #[test]
    fn the_workload_and_its_model_accept_the_answers_in_the_table() {
        for kind in Kind::all() {
            let examples = examples(kind);
            for f in kind.operations() {
                let sent = Invocation::new(f, examples[f].clone());
                let example = kind.answer_format(f).map(|it| it.example);
                let answer: Option<Value> = example.map(|it| serde_json::from_str(it).unwrap());
                let Ok(recorded) = kind.result(&sent, answer.as_ref()) else {
                    panic!("{kind:?}: {example:?} does not answer {sent:?}");
                };
                assert!(in_model(kind, f).answer.accepts(recorded), "{kind:?} {f}");
            }
        }
    }

    #[test]
    fn null_is_accepted_exactly_where_the_table_explains_it() {
        for kind in Kind::all() {
            for f in kind.operations() {
                let sent = Invocation::new(f, ());
                let is_accepted = kind.answer_format(f).is_some()
                    && kind.result(&sent, Some(&Value::Null)).is_ok();
                let is_explained = in_model(kind, f).null_answer.is_some();
                assert_eq!(is_accepted, is_explained, "{kind:?} {f}");
            }
        }
    }
}
