//! Conventions of Jepsen's recordings that hold for every model.
//!
//! - Transactions are recognised by their value, whatever the name of their function.
//! - A key or an argument that is only known at the end is null in the invocation.
//! - A null completion confirms a transaction that only writes.
//! - A counter without a value is 0.

use std::borrow::Cow;

use hashbrown::HashSet;
use serde_json::Value;

use crate::history::steps::is_transaction;
use crate::history::{Call, Extent, History, Outcome, Process, Row, Type, ValueId};
use crate::model::operation::is_read;
use crate::model::{Model, Operation, confirmation};
use crate::parallel;

/// The number of rows that a thread scans at a time.
const PART_ROWS: usize = 1 << 17;

/// The history as the model expects it. Also returns the row of the first operation that may have
/// written an unknown value, because it has neither an argument nor an answer.
pub(super) fn apply<'a>(model: &Model, history: &'a History) -> (Cow<'a, History>, Option<u32>) {
    let mut history = Cow::Borrowed(history);
    if model.operation("txn").is_some() {
        for f in transactions_by_value(model, &history) {
            history.to_mut().rename_function(f, "txn");
        }
    }
    if history.origin().stated.has_numbers_as_text {
        history = Cow::Owned(with_numbers(&history));
    }
    super::booleans::spell_out(model, &mut history);
    super::booleans::fail_refused(model, &mut history);
    let operations = model.operations_of(&history);
    fill_in_counters(model, &mut history, &operations);
    if !has_blanks(&history, &operations) && !has_open_cas(&history) {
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
            op.value.is_null() || (op.f == "cas" && history.values().value(op.value)[1].is_null())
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
    let mut converted = history.clone();
    converted.set_derived_from(history);
    converted.origin_mut().stated.has_numbers_as_text = true;
    for (row, &value) in history.value_column().iter().enumerate() {
        let value = converted
            .values_mut()
            .intern(&convert(history.values().value(value)));
        converted.set_value(row, value);
    }
    converted
}

/// True if a row has a `cas` of unknown outcome without a new value.
fn has_open_cas(history: &History) -> bool {
    let cas = history.functions().iter().position(|f| f == "cas");
    cas.filter(|_| history.origin().is_free_form)
        .is_some_and(|cas| {
            let mut ops = history.tag_column().iter().zip(history.value_column());
            ops.any(|(tag, value)| {
                usize::from(*tag) == cas << 2 | Type::Info as usize
                    && history.values().json(*value).ends_with(",null]")
            })
        })
}

pub(super) fn reads_a_counter(model: &Model, operation: &Operation) -> bool {
    operation.names[0] == "read"
        && model.operation("add-and-get").is_some()
        && !operation.answer.accepts(&Value::Null)
}

/// Jepsen's null may also be an answer that was not recorded, so it is only 0 until an addition has succeeded.
fn fill_in_counters(model: &Model, history: &mut Cow<History>, operations: &[Option<&Operation>]) {
    let is_read: Vec<bool> = operations
        .iter()
        .map(|it| it.is_some_and(|it| reads_a_counter(model, it)))
        .collect();
    let is_empty = |(tag, value): (&u16, &ValueId)| {
        (tag & 3 == Type::Ok as u16) & value.is_null() && is_read[usize::from(tag >> 2)]
    };
    let mut ops = history.tag_column().iter().zip(history.value_column());
    let Some(last) = is_read
        .contains(&true)
        .then(|| ops.rposition(is_empty))
        .flatten()
    else {
        return;
    };
    let mut filled = History::clone(history);
    filled.set_derived_from(history);
    *history = Cow::Owned(filled);
    let history = history.to_mut();
    let zero = history.values_mut().integer(0);
    let mut changed = HashSet::new();
    for row in 0..=last {
        let op = history.row(row);
        if op.type_ != Type::Ok {
            continue;
        }
        if !is_read[history.function_of(row)] {
            changed.insert(op.key);
        } else if op.value.is_null()
            && (history.origin().is_free_form || !changed.contains(&op.key))
        {
            history.set_value(row, zero);
        }
    }
}

/// The numbers of functions that the model does not know and whose arguments are all transactions.
fn transactions_by_value(model: &Model, history: &History) -> Vec<usize> {
    let has_transactions = |f: &str| {
        let has_value =
            |row: &Row| matches!(row.type_, Type::Invoke | Type::Ok) && !row.value.is_null();
        let rows = history.rows().filter(|row| row.f == f);
        let mut rows = rows.filter(has_value).peekable();
        rows.peek().is_some() && rows.all(|row| is_transaction(&history.values().value(row.value)))
    };
    let functions = history.functions().iter().enumerate();
    let functions = functions.filter(|(_, f)| !model.understands(f) && has_transactions(f));
    functions.map(|(number, _)| number).collect()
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
    let parts = parallel::map(history.len().div_ceil(PART_ROWS), &|part| {
        let rows = part * PART_ROWS..history.len().min((part + 1) * PART_ROWS);
        let (mut lacks_value, mut has_key, mut lacks_key) = (false, false, false);
        // The compiler can vectorise a comparison with one tag, but not a table lookup.
        for wanted in &tags {
            let values = &history.value_column()[rows.clone()];
            for (tag, value) in history.tag_column()[rows.clone()].iter().zip(values) {
                lacks_value |= (tag == wanted) & value.is_null();
            }
        }
        for (key, &process) in history.key_column()[rows.clone()]
            .iter()
            .zip(&history.process_column()[rows])
        {
            has_key |= !key.is_null();
            lacks_key |= key.is_null() && process != Process::NEMESIS;
        }
        [lacks_value, has_key, lacks_key]
    });
    let [lacks_value, has_key, lacks_key] = [0, 1, 2].map(|at| parts.iter().any(|it| it[at]));
    lacks_value || (has_key && lacks_key) || has_blank_cas(history)
}

/// False if the nulls in all `cas` operations are old values that their completions repeat. These
/// stand for an empty register.
fn has_blank_cas(history: &History) -> bool {
    /// The completion is looked for within this many rows.
    const DISTANCE_MAX: usize = 1 << 13;
    let is_cas: Vec<bool> = history.functions().iter().map(|f| f == "cas").collect();
    if !is_cas.contains(&true) || !history.values().contain_null() {
        return false;
    }
    let (values, processes) = (history.value_column(), history.process_column());
    let is_blank = |row: usize| {
        let tag = history.tag_column()[row];
        if !is_cas[usize::from(tag >> 2)] || tag & 3 != Type::Invoke as u16 {
            return false;
        }
        let json = history.values().json_bytes(values[row]).unwrap_or_default();
        if !json.contains(&b'n') {
            return false;
        }
        let mut later = processes[row + 1..].iter().take(DISTANCE_MAX);
        let distance = later.position(|process| *process == processes[row]);
        json.ends_with(b"null]") || distance.is_none_or(|it| values[row + 1 + it] != values[row])
    };
    let parts = parallel::map(history.len().div_ceil(PART_ROWS), &|part| {
        (part * PART_ROWS..history.len().min((part + 1) * PART_ROWS)).any(is_blank)
    });
    parts.contains(&true)
}

/// Completes one op of a successful operation from the other. Returns true if that was its
/// argument.
fn fill_in(history: &mut Cow<History>, operation: &Operation, call: Call) -> bool {
    let [invocation, completion] =
        [call.invoke, call.complete].map(|row| history.row(row as usize).value);
    if invocation == completion {
        return false;
    }
    let [argument, answer] = [invocation, completion].map(|id| history.values().value(id));
    if answer.is_null() && operation.argument.has_steps() {
        let mut steps = argument.as_array().into_iter().flatten();
        if !steps.any(is_read) {
            history
                .to_mut()
                .set_value(call.complete as usize, invocation);
        }
    }
    // In `[null [old new]]`, the null stands for a version.
    let is_cas = operation.names[0] == "cas" && !answer[1].is_array();
    let is_late = (argument.is_null() || is_cas)
        && confirmation::is_data(&answer)
        && confirmation::completes(&argument, &answer);
    if is_late {
        history.to_mut().set_value(call.invoke as usize, completion);
    }
    is_late
}
