//! Jepsen's fields are defaults: beside them, a field such as `swapped` or `status` means what it means in any other file.
//!
//! The formats scan such ops without the mapper, which is faster and needs no whole file. If a further field has a meaning,
//! the mapper reads the scanned ops again.

use serde_json::Map;

use super::cell::Cell;
use super::names::{Kind, Role};
use super::{Mapper, Mapping, Result, is_explained};
use crate::history::{History, Process, Subject, Type, Unexpected};

/// True if the usual role of a field bears on the key, the values or the outcome of an op.
pub(in crate::history) fn has_meaning(field: &str) -> bool {
    use Role::{Input, Key, New, Old, Output, Type, Value};
    // An object is kept as a whole, and only its times also as parts.
    let role = Role::usual(field).filter(|_| !field.contains('.'));
    role.is_some_and(|it| {
        matches!(it, Key | Value | Input | Output | Old | New) || (it.tells_outcome() && it != Type)
    })
}

/// The first such field of scanned ops.
pub(in crate::history) fn meaningful_field(history: &History) -> Option<&str> {
    let mut fields = history.fields_with_values();
    fields.find(|it| !history.origin().is_mapped && adds_meaning(history, it))
}

/// True for a field that is false or 0 only in the completions of conditional operations, of which one says `ok`.
/// That type may only mean that there was an answer.
pub(super) fn may_tell_refusals(history: &History, field: &str) -> bool {
    let kinds = history.by_function(Kind::of);
    let values = history.values_of_field(field);
    let mut denials = values.filter(|it| it.1 == false || it.1 == 0);
    let has_ok = denials.try_fold(false, |has_ok, (row, _)| {
        let type_ = history.row(row).type_;
        let is_answer = kinds[history.function_of(row)].is_conditional() && type_ != Type::Invoke;
        is_answer.then_some(has_ok || type_ == Type::Ok)
    });
    has_ok == Some(true)
}

/// False also for another name of a field that the ops have, and for the `from` and `to` of anything but a `cas`.
fn adds_meaning(history: &History, field: &str) -> bool {
    let is_cas = |row: usize| Kind::of(history.row(row).f) == Kind::Cas;
    match Role::usual(field) {
        None => !is_explained(field) && may_tell_refusals(history, field),
        _ if !has_meaning(field) => false,
        Some(Role::Key) => history.key_column().iter().all(|it| it.is_null()),
        Some(Role::Value) => history.value_column().iter().all(|it| it.is_null()),
        Some(Role::Error) => history.errors().next().is_none(),
        Some(Role::Old | Role::New) => history.values_of_field(field).any(|it| is_cas(it.0)),
        _ => true,
    }
}

/// The history in which all fields have their meanings. If the mapper refuses them, there is no verdict.
pub(in crate::history) fn with_meanings(mut history: History, mapping: &Mapping) -> History {
    let Some(field) = meaningful_field(&history).map(str::to_owned) else {
        return history;
    };
    map_again(&history, mapping).unwrap_or_else(|Unexpected { expected, found }| {
        let remark = format!(" (expected {expected}, found {found})");
        history.leave_open(Subject::of_field(&field, &remark, &["ignore"]));
        history
    })
}

fn map_again(history: &History, mapping: &Mapping) -> Result<History> {
    let fields = history.ignored_fields();
    let (fields, others): (Vec<&str>, Vec<&str>) = fields.partition(|it| adds_meaning(history, it));
    let (mut mapper, mut result) = (Mapper::new(mapping), History::new());
    let is_output = |field: &&str| Role::usual(field) == Some(Role::Output);
    let outputs: Vec<&str> = fields.iter().copied().filter(is_output).collect();
    // These get the first numbers.
    for name in ["process", "type", "f", "key", "value", "error", "node"] {
        mapper.field(name)?;
    }
    for (row, op) in history.rows().enumerate() {
        let (error, node) = (history.error_id(row), history.node(row));
        let ids = [Some(op.key), Some(op.value), error, node];
        let values = ids.map(|it| history.values().value(it.unwrap_or_default()));
        let all = history.ignored_fields_of(row);
        let further = all.filter(|it| fields.contains(&it.0));
        let further: Map<_, _> = further.map(|it| (it.0.to_owned(), it.1)).collect();
        let is_second = |field: &&str| further.get(*field).is_some_and(|it| *it != values[1]);
        if let Some(field) = outputs.iter().copied().find(is_second)
            && op.type_ == Type::Ok
            && !op.value.is_null()
            && Kind::of(mapping.renamed(op.f)) == Kind::Read
        {
            let found = format!(
                "one in \"value\" and one in {field:?}; use --field output={field} or --field ignore={field}"
            );
            return Err(Unexpected::new("one answer of a read", found));
        }
        let process = match op.process {
            Process::Client(number) => Cell::Integer(number.into()),
            Process::Nemesis => Cell::Text("nemesis"),
        };
        let own = [process, Cell::Text(op.type_.name()), Cell::Text(op.f)].into_iter();
        let own = own.chain(values.iter().map(Cell::of)).enumerate();
        let cells: Vec<_> = own.chain(mapper.layout.flatten(&further)?).collect();
        mapper.push(&mut result, &cells, None)?;
        result.set_time(row, op.time);
        result.set_index(row, history.index(row));
        if let Some(revision) = history.revision(row) {
            result.set_revision(row, revision);
        }
        result.copy_origin(history, row);
    }
    result.adopt_metadata(history, &others);
    result.origin_mut().is_mapped = true;
    mapper.settle_outcomes(&mut result)?;
    Ok(result)
}
