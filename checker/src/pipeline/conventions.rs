//! Conventions of Jepsen's recordings that hold for every model.
//!
//! - Transactions are recognised by their value, whatever the name of their function.
//! - A key or an argument that is only known at the end is null in the invocation.
//! - A null completion confirms a transaction that only writes.
//! - A counter without a value is 0.

use std::borrow::Cow;

use hashbrown::HashSet;
use serde_json::Value;

use super::booleans;
use crate::history::steps::is_transaction;
use crate::history::{Call, Extent, History, Outcome, Process, Row, Type, ValueId};
use crate::model::operation::{is_read, list};
use crate::model::{Model, Operation, confirmation};
use crate::parallel;

/// The number of rows that a thread scans at a time.
const PART_ROWS: usize = 1 << 17;

/// The history as the model expects it. Also returns the row of the first operation that may have
/// written an unknown value, because it has neither an argument nor an answer.
pub(super) fn apply<'a>(model: &Model, recorded: &'a History) -> (Cow<'a, History>, Option<u32>) {
    let mut history = Cow::Borrowed(recorded);
    for (number, f) in recorded.functions().iter().enumerate() {
        if model.operation("txn").is_some()
            && !model.understands(f)
            && has_transactions(recorded, f)
        {
            history.to_mut().rename_function(number, "txn");
        }
    }
    if history.origin().stated.has_numbers_as_text {
        history = Cow::Owned(with_numbers(&history));
    }
    booleans::spell_out(model, &mut history);
    booleans::fail_refused(model, &mut history);
    let operations = model.operations_of(&history);
    fill_in_counters(model, &mut history);
    if !has_blanks(&history, &operations) {
        return (history, None);
    }
    // Keys in other parts of the history may have late arguments.
    let mut has_late_arguments = history.extent == Extent::SomeKeys;
    let (mut unknown_argument, mut writes_null) = (None, false);
    for &call in history.calls().unwrap_or_default().iter() {
        let row = call.invoke as usize;
        let key = history.row(call.completion().unwrap_or(row)).key;
        if history.row(row).key.is_null() && !key.is_null() {
            history.to_mut().set_key(row, key);
        }
        let Some(operation) = operations[history.function_of(row)].filter(|it| it.is_late) else {
            continue;
        };
        let lacks_argument = |history: &History| {
            let op = history.row(row);
            op.value.is_null() || (op.f == "cas" && history.value_at(row)[1].is_null())
        };
        match call.outcome(&history) {
            Outcome::Ok => {
                has_late_arguments |= fill_in(&mut history, operation, call);
                writes_null =
                    writes_null || (history.origin().is_free_form && lacks_argument(&history));
            }
            Outcome::Info if lacks_argument(&history) => {
                unknown_argument.get_or_insert(call.invoke);
            }
            Outcome::Info | Outcome::Fail => {}
        }
    }
    // A row may take its value from the answer, and then has none after a timeout.
    let may_be_unrecorded = has_late_arguments || (history.origin().is_free_form && !writes_null);
    (history, unknown_argument.filter(|_| may_be_unrecorded))
}

/// The history with an integer for each text that spells one, also within a list.
pub(super) fn with_numbers(history: &History) -> History {
    fn convert(value: Value) -> Value {
        match value {
            Value::Array(items) => items.into_iter().map(convert).collect(),
            Value::String(text) => match text.parse::<i64>() {
                Ok(number) if number.to_string() == text => number.into(),
                _ => text.into(),
            },
            other => other,
        }
    }
    let mut converted = history.derived();
    converted.origin_mut().stated.has_numbers_as_text = true;
    for row in 0..history.len() {
        converted.replace_value(row, &convert(history.value_at(row)));
    }
    converted
}

/// True for the models whose keys are registers.
pub(super) fn is_of_registers(model: &str) -> bool {
    matches!(model, "register" | "kv")
}

/// True if each read returns the value of one write.
pub(super) fn reads_values(model: &str, history: &History) -> bool {
    is_of_registers(model) && !history.has_function(|f| f.ends_with("append"))
}

pub(super) fn reads_a_counter(model: &Model, operation: &Operation) -> bool {
    operation.names[0] == "read"
        && model.operation("add-and-get").is_some()
        && !operation.answer.accepts(&Value::Null)
}

/// Jepsen's null may also be an answer that was not recorded, so it is only 0 until an addition has succeeded.
fn fill_in_counters(model: &Model, history: &mut Cow<History>) {
    let reads = |f: &str| {
        model
            .operation(f)
            .is_some_and(|it| reads_a_counter(model, it))
    };
    let is_read = history.by_function(reads);
    let is_empty = |(tag, value): (&u16, &ValueId)| {
        (tag & 3 == Type::Ok as u16) & value.is_null() && is_read[usize::from(tag >> 2)]
    };
    let mut ops = history.tag_column().iter().zip(history.value_column());
    if !is_read.contains(&true) || !ops.any(is_empty) {
        return;
    }
    let (mut filled, mut changed) = (history.derived(), HashSet::new());
    for row in history.rows_of(Type::Ok) {
        let op = history.row(row);
        if !is_read[history.function_of(row)] {
            changed.insert(op.key);
        } else if op.value.is_null()
            && (history.origin().is_free_form || !changed.contains(&op.key))
        {
            filled.replace_value(row, &0.into());
        }
    }
    *history = Cow::Owned(filled);
}

/// True if the arguments of a function are all transactions.
fn has_transactions(history: &History, f: &str) -> bool {
    let has_value = |op: &Row| matches!(op.type_, Type::Invoke | Type::Ok) && !op.value.is_null();
    let mut ops = history
        .rows()
        .filter(|op| op.f == f && has_value(op))
        .peekable();
    ops.peek().is_some() && ops.all(|op| is_transaction(&history.values().value(op.value)))
}

/// False if there is certainly nothing to fill in. Faster than pairing the ops.
fn has_blanks(history: &History, operations: &[Option<&Operation>]) -> bool {
    // The tags, each a function and a type, of the ops that need a value.
    let mut tags: Vec<u16> = Vec::new();
    for (function, operation) in (0_u16..).zip(operations) {
        if let Some(late) = operation.filter(|it| it.is_late) {
            tags.push(function << 2 | Type::Invoke as u16);
            if late.argument.has_steps() {
                tags.push(function << 2 | Type::Ok as u16);
            }
        }
    }
    let has_null_cas = history.has_function(|f| f == "cas") && history.values().contain_null();
    let parts = parallel::map(history.len().div_ceil(PART_ROWS), &|part| {
        let mut rows = part * PART_ROWS..history.len().min((part + 1) * PART_ROWS);
        let (mut lacks_value, mut has_key, mut lacks_key) = (false, false, false);
        // The compiler can vectorise a comparison with one tag, but not a table lookup.
        for wanted in &tags {
            let values = &history.value_column()[rows.clone()];
            for (tag, value) in history.tag_column()[rows.clone()].iter().zip(values) {
                lacks_value |= (tag == wanted) & value.is_null();
            }
        }
        let processes = &history.process_column()[rows.clone()];
        for (key, &process) in history.key_column()[rows.clone()].iter().zip(processes) {
            has_key |= !key.is_null();
            lacks_key |= key.is_null() && process != Process::NEMESIS;
        }
        lacks_value |= has_null_cas && rows.any(|row| is_blank_cas(history, row));
        [lacks_value, has_key, lacks_key]
    });
    let [lacks_value, has_key, lacks_key] = [0, 1, 2].map(|at| parts.iter().any(|it| it[at]));
    lacks_value || (has_key && lacks_key)
}

/// True if a row invokes a `cas` with a null. An old value that the completion repeats stands for an empty register instead.
fn is_blank_cas(history: &History, row: usize) -> bool {
    /// The completion is looked for within this many rows.
    const DISTANCE_MAX: usize = 1 << 13;
    let (op, processes) = (history.row(row), history.process_column());
    let json = || history.values().json_bytes(op.value).unwrap_or_default();
    if op.type_ != Type::Invoke || op.f != "cas" || !json().contains(&b'n') {
        return false;
    }
    let mut later = processes[row + 1..].iter().take(DISTANCE_MAX);
    let distance = later.position(|process| *process == processes[row]);
    json().ends_with(b"null]")
        || distance.is_none_or(|it| history.row(row + 1 + it).value != op.value)
}

/// Completes one op of a successful operation from the other. Returns true if that was its
/// argument.
fn fill_in(history: &mut Cow<History>, operation: &Operation, call: Call) -> bool {
    let rows = [call.invoke as usize, call.complete as usize];
    let [invocation, completion] = rows.map(|row| history.row(row).value);
    if invocation == completion {
        return false;
    }
    let [argument, answer] = rows.map(|row| history.value_at(row));
    if answer.is_null() && operation.argument.has_steps() && !list(&argument).iter().any(is_read) {
        history.to_mut().set_value(rows[1], invocation);
    }
    // In `[null [old new]]`, the null stands for a version.
    let is_cas = operation.names[0] == "cas" && !answer[1].is_array();
    let is_late = (argument.is_null() || is_cas)
        && confirmation::is_data(&answer)
        && confirmation::completes(&argument, &answer);
    if is_late {
        history.to_mut().set_value(rows[0], completion);
    }
    is_late
}
