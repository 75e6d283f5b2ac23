//! Signs that a whole recording was misread, although each of its operations looks right by itself.
//!
//! A client may have recorded its values in an unknown field, or written numbers and read them back
//! as strings. Neither says anything about the system, so there is no verdict.

use serde_json::Value;

use crate::history::{History, Outcome, Process, Type, ValueId};
use crate::model::confirmation::{changes, kind};
use crate::model::{Model, Operation};

/// The reason for an unknown verdict if no write has a value.
pub(super) fn nothing_written(model: &Model, history: &History) -> Option<String> {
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
    (count > 0).then(|| format!("none of the {count} operations that write has a value{ignored}"))
}

/// The reason why a violation may be a mistake of the recording.
pub(super) fn false_alarm(model: &Model, history: &History, initial: &Value) -> Option<String> {
    changed_argument(model, history)
        .or_else(|| read_with_argument(model, history))
        .or_else(|| type_mismatch(model, history, initial))
}

/// A remark if nothing could have been violated, because nothing was read.
pub(super) fn nothing_read(model: &Model, history: &History) -> Option<String> {
    let reads = of_functions(model, history, |it| {
        it.answer.has_data() || it.names[0] == "cas"
    });
    let is_read = |row: usize| {
        let is_ok = history.tag_column()[row] & 3 == Type::Ok as u16;
        is_ok && reads[history.function_of(row)]
    };
    let has_data = model.operations.iter().any(|it| it.answer.has_data());
    let is_empty = has_data && !client_rows(history).any(is_read);
    is_empty.then(|| "no operation has read anything, so there could be no violation".into())
}

/// Finds a completion that changes its argument, or supplies one that the invocation should have
/// had.
fn changed_argument(model: &Model, history: &History) -> Option<String> {
    let is_confirmed = of_functions(model, history, |it| it.is_confirmed);
    let writes = of_functions(model, history, |it| {
        it.argument.has_data() && !it.argument.has_steps()
    });
    if !writes.contains(&true) {
        return None;
    }
    let calls = history.calls().ok()?;
    let value = |row: usize| history.value_column()[row];
    let mut written = calls.iter().filter(|call| {
        writes[history.function_of(call.invoke as usize)] && call.outcome(history) == Outcome::Ok
    });
    written.find_map(|call| {
        let (invoked, completed) = (call.invoke as usize, call.complete as usize);
        let [asked, answered] = [invoked, completed].map(value);
        if !is_confirmed[history.function_of(invoked)] {
            let is_late = asked == ValueId::NULL && answered != ValueId::NULL;
            return is_late.then(|| {
                let (index, f) = (history.index(invoked), history.row(invoked).f);
                format!("the history is malformed: op {index} invokes {f} without an argument")
            });
        }
        let changed = asked != answered
            && changes(
                &history.values().value(asked),
                &history.values().value(answered),
            );
        changed.then(|| {
            let [asked, answered] = [asked, answered].map(|id| history.values().json(id));
            let (index, f) = (history.index(completed), history.row(invoked).f);
            format!("the history is malformed: op {index} completes {f} {asked} as {f} {answered}")
        })
    })
}

/// Finds a read with an argument, which may name one of several objects. Some recordings have the
/// answer in the invocation too.
fn read_with_argument(model: &Model, history: &History) -> Option<String> {
    let reads = of_functions(model, history, |it| it.names.contains(&"read"));
    let calls = history.calls().ok()?;
    let value = |row: u32| history.value_column()[row as usize];
    let is_name = |id| {
        matches!(
            history.values().value(id),
            Value::String(_) | Value::Object(_)
        )
    };
    let mut specific = calls.iter().filter(|call| {
        let asked = value(call.invoke);
        reads[history.function_of(call.invoke as usize)]
            && call.outcome(history) == Outcome::Ok
            && asked != value(call.complete)
            && is_name(asked)
    });
    specific.next().map(|call| {
        let row = call.invoke as usize;
        let (index, f) = (history.index(row), history.row(row).f);
        let asked = history.values().json(value(call.invoke));
        format!(
            "op {index} invokes {f} with {asked}: expected no argument, and the name of an object in the \
             field \"key\""
        )
    })
}

/// Detects reads and writes that have no JSON type in common.
fn type_mismatch(model: &Model, history: &History, initial: &Value) -> Option<String> {
    let operations = history.functions().iter().map(|f| model.operation(f));
    let operations: Vec<Option<&Operation>> = operations.collect();
    let mut written: Vec<(&str, Value)> = Vec::new();
    let mut read: Vec<(&str, Value)> = Vec::new();
    written.extend(kind(initial).map(|kind| (kind, initial.clone())));
    for row in client_rows(history) {
        let Some(operation) = operations[history.function_of(row)] else {
            continue;
        };
        let value;
        let (data, known) = match history.row(row).type_ {
            Type::Invoke if operation.argument.has_data() => {
                value = history.values().value(history.value_column()[row]);
                (operation.argument.written(&value), &mut written)
            }
            Type::Ok if operation.answer.has_data() => {
                value = history.values().value(history.value_column()[row]);
                (operation.answer.read(&value), &mut read)
            }
            _ => continue,
        };
        for datum in data {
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
            let mut fields = history.ignored_fields().filter(|it| !it.ends_with('?'));
            op.type_ == Type::Ok && fields.any(|it| history.has_ignored_field(it, row as u32))
        };
        let is_suspicious = !written.is_empty() && client_rows(history).any(may_answer_elsewhere);
        return is_suspicious.then(|| format!("no operation has read a value{ignored}"));
    };
    Some(format!(
        "clients wrote {wrote}, such as {example}, and read only {answered}, such as {other}: record \
         what is read in the form in which it was written"
    ))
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
    let names = history.functions().iter();
    names
        .map(|f| model.operation(f).is_some_and(&has))
        .collect()
}
