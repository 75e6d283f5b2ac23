//! Signs that a whole recording was misread, although each of its operations looks right by itself.
//!
//! A client may have recorded its values in an unknown field, or written numbers and read them back
//! as strings. Neither says anything about the system, so there is no verdict.

use serde_json::{Value, json};

use super::ambiguity::Reason;
use super::booleans::answer_lines;
use crate::history::{Call, History, NODE_FIELDS, Outcome, Process, Type, ValueId};
use crate::model::confirmation::{changes, kind};
use crate::model::{Answers, Model, Operation};

/// True if an operation has read a value from a key. Otherwise the real keys or answers may be in
/// an unknown field.
pub(crate) fn has_key_and_answer(model: &Model, history: &History) -> bool {
    let mut completions = history.rows().filter(|op| op.type_ == Type::Ok);
    history.rows().any(|op| !op.key.is_null())
        && completions.any(|op| {
            let Some(operation) = model.operation(op.f).filter(|it| it.answer.has_data()) else {
                return false;
            };
            let answer = history.values().value(op.value);
            let data = operation.answer.data(&answer, true);
            data.iter().any(|datum| !datum.is_null())
        })
}

/// The reason for an unknown verdict if no write has a value.
pub(super) fn nothing_written(model: &Model, history: &History) -> Option<Reason> {
    let writes = of_functions(model, history, |it| it.argument.has_data());
    if !writes.contains(&true) {
        return None;
    }
    let mut count = 0;
    for row in client_rows(history) {
        if !writes[history.function_of(row)] {
            continue;
        }
        if history.value_column()[row] != ValueId::NULL {
            return None;
        }
        count += usize::from(history.row(row).type_ == Type::Invoke);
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
    let by_key = initial.as_object().into_iter().flat_map(|it| it.values());
    written.extend(
        by_key
            .chain([initial])
            .filter_map(|it| Some((kind(it)?, it.clone()))),
    );
    for row in client_rows(history) {
        let Some(operation) = operations[history.function_of(row)] else {
            continue;
        };
        let op = history.row(row);
        let (format, known) = match op.type_ {
            Type::Invoke if operation.argument.has_data() => (operation.argument, &mut written),
            Type::Ok if operation.answer.has_data() => (operation.answer, &mut read),
            _ => continue,
        };
        for datum in format.data(&history.values().value(op.value), op.type_ == Type::Ok) {
            let Some(kind) = kind(datum) else { continue };
            if known.iter().all(|(other, _)| *other != kind) {
                known.push((kind, datum.clone()));
            }
        }
        if read
            .iter()
            .any(|(kind, _)| written.iter().any(|(other, _)| other == kind))
        {
            return None;
        }
    }
    let (Some((wrote, example)), Some((answered, other))) = (written.first(), read.first()) else {
        let ignored = ignored_fields(history);
        let may_answer_elsewhere = |row: usize| {
            let op = history.row(row);
            // Names with a question mark are flags.
            let mut fields = history
                .ignored_fields()
                .filter(|it| !it.ends_with('?') && !NODE_FIELDS.contains(it));
            op.type_ == Type::Ok && fields.any(|it| history.has_ignored_field(it, row as u32))
        };
        let is_suspicious = !written.is_empty()
            && !history.origin().is_free_form
            && client_rows(history).any(may_answer_elsewhere);
        return is_suspicious.then(|| {
            Reason::new(
                format!("no operation has read a value{ignored}"),
                Vec::new(),
            )
        });
    };
    let reason = format!(
        "clients wrote {wrote}, such as {example}, and read only {answered}, such as {other}: record what is read in the form \
         in which it was written"
    );
    Some(if example.is_i64() && other.is_string() {
        Reason::new(
            format!("{reason}, or write `numbers: text` in a mapping"),
            vec![numbers_as_text()],
        )
    } else {
        reason.into()
    })
}

/// The line of a mapping for numbers that come back as text.
pub(super) fn numbers_as_text() -> Value {
    json!({"numbers": "text"})
}

fn ignored_fields(history: &History) -> String {
    match history.ignored_fields().collect::<Vec<_>>().as_slice() {
        [] => String::new(),
        fields => format!(
            "; the fields {} are not known: expected \"value\"",
            fields.join(", ")
        ),
    }
}

fn client_rows(history: &History) -> impl Iterator<Item = usize> {
    let processes = history.process_column().iter().enumerate();
    let clients = processes.filter(|(_, process)| **process != Process::NEMESIS);
    clients.map(|(row, _)| row)
}

fn of_functions(model: &Model, history: &History, has: impl Fn(&Operation) -> bool) -> Vec<bool> {
    let operations = model.operations_of(history).into_iter();
    operations.map(|it| it.is_some_and(&has)).collect()
}
