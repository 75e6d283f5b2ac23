//! Signs that a whole recording was misread, although each of its operations looks right by itself.
//!
//! A client may have recorded its values in an unknown field, or written numbers and read them back
//! as strings. Neither says anything about the system, so there is no verdict.

use serde_json::{Value, json};

use super::ambiguity::Reason;
use super::booleans::answer_lines;
use crate::history::mapping::accesses::initial_values;
use crate::history::{Call, History, NODE_FIELDS, Outcome, Process, Row, Type};
use crate::model::confirmation::{changes, kind};
use crate::model::{Answers, Format, Model, Operation};

/// True if an operation has read a value from a key. Otherwise the real keys or answers may be in
/// an unknown field.
pub(crate) fn has_key_and_answer(model: &Model, history: &History) -> bool {
    let has_answer = |row: usize| {
        let format = model.operation(history.row(row).f).map(|it| it.answer);
        format.filter(Format::has_data).is_some_and(|format| {
            let answer = history.value_at(row);
            format.data(&answer, true).iter().any(|it| !it.is_null())
        })
    };
    history.rows().any(|op| !op.key.is_null()) && history.rows_of(Type::Ok).any(has_answer)
}

/// The reason for an unknown verdict if no write has a value.
pub(super) fn nothing_written(model: &Model, history: &History) -> Option<Reason> {
    let has_data = |f: &str| model.operation(f).is_some_and(|it| it.argument.has_data());
    let (is_write, mut count) = (history.by_function(has_data), 0);
    is_write.contains(&true).then_some(())?;
    for (_, op) in client_ops(history).filter(|it| is_write[history.function_of(it.0)]) {
        op.value.is_null().then_some(())?;
        count += usize::from(op.type_ == Type::Invoke);
    }
    let ignored = ignored_fields(history);
    let reason = format!("none of the {count} operations that write has a value{ignored}");
    (count > 0).then(|| reason.into())
}

/// The reason why a violation may be a mistake of the recording.
pub(super) fn false_alarm(model: &Model, history: &History, initial: &Value) -> Option<Reason> {
    let is_ok = |call: &&Call| call.outcome(history) == Outcome::Ok;
    let calls = history.calls().unwrap_or_default();
    let operations = model.operations_of(history);
    let find = |sign: fn(&History, &Operation, Call) -> Option<Reason>| {
        calls.iter().filter(is_ok).find_map(|&call| {
            let operation = operations[history.function_of(call.invoke as usize)]?;
            sign(history, operation, call)
        })
    };
    find(changed_argument)
        .or_else(|| find(read_with_argument))
        .or_else(|| type_mismatch(model, history, initial))
}

/// Detects a completion that changes its argument, or supplies one that the invocation should have
/// had.
fn changed_argument(history: &History, operation: &Operation, call: Call) -> Option<Reason> {
    let rows = [call.invoke as usize, call.complete as usize];
    let [argument, answer] = rows.map(|row| history.value_column()[row]);
    if !operation.argument.has_data() || operation.argument.has_steps() || argument == answer {
        return None;
    }
    let (values, f) = (history.values(), history.row(rows[0]).f);
    if !operation.is_confirmed {
        return argument.is_null().then(|| {
            let index = history.index(rows[0]);
            format!("the history is malformed: op {index} invokes {f} without an argument").into()
        });
    }
    changes(&values.value(argument), &values.value(answer)).then(|| {
        let [argument, answer] = [argument, answer].map(|id| values.json(id));
        let index = history.index(rows[1]);
        let text = format!(
            "the history is malformed: op {index} completes {f} {argument} as {f} {answer}"
        );
        Reason::new(text, answer_lines(f, [Answers::Ignored, Answers::OldValue]))
    })
}

/// Detects a read with an argument, which may name one of several objects. Some recordings have the
/// answer in the invocation too.
fn read_with_argument(history: &History, operation: &Operation, call: Call) -> Option<Reason> {
    let (values, row) = (history.values(), call.invoke as usize);
    let [argument, answer] = [row, call.complete as usize].map(|it| history.value_column()[it]);
    let is_name = argument != answer
        && operation.names.contains(&"read")
        && matches!(values.value(argument), Value::String(_) | Value::Object(_));
    is_name.then(|| {
        let (index, f) = (history.index(row), history.row(row).f);
        Reason::from(format!(
            "op {index} invokes {f} with {}: expected no argument, and the name of an object in the field \"key\"",
            values.json(argument)
        ))
    })
}

/// Detects reads and writes that have no JSON type in common.
fn type_mismatch(model: &Model, history: &History, initial: &Value) -> Option<Reason> {
    let operations = model.operations_of(history);
    let mut written: Vec<(&str, Value)> = Vec::new();
    let mut read: Vec<(&str, Value)> = Vec::new();
    written.extend(initial_values(initial).filter_map(|it| Some((kind(it)?, it.clone()))));
    let has = |known: &[(&str, Value)], kind: &str| known.iter().any(|it| it.0 == kind);
    for (row, op) in client_ops(history) {
        let (format, known) = match (op.type_, operations[history.function_of(row)]) {
            (Type::Invoke, Some(it)) if it.argument.has_data() => (it.argument, &mut written),
            (Type::Ok, Some(it)) if it.answer.has_data() => (it.answer, &mut read),
            _ => continue,
        };
        for datum in format.data(&history.value_at(row), op.type_ == Type::Ok) {
            let new = kind(datum).filter(|it| !has(known, it));
            known.extend(new.map(|it| (it, datum.clone())));
        }
        if read.iter().any(|it| has(&written, it.0)) {
            return None;
        }
    }
    let (wrote, example) = written.first()?;
    let Some((answered, other)) = read.first() else {
        return answers_elsewhere(history);
    };
    let mut reason = Reason::from(format!(
        "clients wrote {wrote}, such as {example}, and read only {answered}, such as {other}: record what is read in the form \
         in which it was written"
    ));
    if example.is_i64() && other.is_string() {
        reason.text += ", or write `numbers: text` in a mapping";
        reason.lines.push(numbers_as_text());
    }
    Some(reason)
}

/// Detects an unknown field in the completions of Jepsen's ops, of which none has read a value.
fn answers_elsewhere(history: &History) -> Option<Reason> {
    let may_have_answers = |field: &str| {
        let mut completions = history.rows_of(Type::Ok);
        // Names with a question mark are flags.
        !(field.ends_with('?') || NODE_FIELDS.contains(&field))
            && completions.any(|row| history.has_ignored_field(field, row as u32))
    };
    (!history.origin().is_free_form && history.ignored_fields().any(may_have_answers))
        .then(|| format!("no operation has read a value{}", ignored_fields(history)).into())
}

/// The line of a mapping for numbers that come back as text.
pub(super) fn numbers_as_text() -> Value {
    json!({"numbers": "text"})
}

fn ignored_fields(history: &History) -> String {
    match &history.ignored_fields().collect::<Vec<_>>()[..] {
        [] => String::new(),
        all => format!(
            "; the fields {} are not known: expected \"value\"",
            all.join(", ")
        ),
    }
}

/// The ops of clients, with their rows.
fn client_ops(history: &History) -> impl Iterator<Item = (usize, Row<'_>)> {
    let ops = history.rows().enumerate();
    ops.filter(|it| it.1.process != Process::Nemesis)
}
