//! Reads of values that only a failed operation wrote, or none at all.

use hashbrown::HashMap;
use serde_json::Value;

use super::context::Context;
use super::described::{Described, FAILED};
use super::diagnosis::Diagnosis;
use crate::glossary::{ABORTED_READ, GARBAGE_READ};
use crate::history::mapping::accesses::{initial_values, may_have_held};
use crate::history::{Call, History, Outcome};
use crate::model::operation::{is_read, list};

/// Names a read of such a value, perhaps with advice. It is the only operation of a proof, or else the transaction at which its
/// longest order is `stuck`.
pub(super) fn diagnose(
    context: &Context,
    proof: &[Call],
    stuck: Option<Call>,
    elements: &[Value],
) -> Option<(Diagnosis, Option<String>)> {
    let failed = match proof {
        [only] => failed_source(context, *only, elements)?,
        _ => match unwritten_step(context, stuck?)? {
            (_, Some(failed)) => failed,
            (step, None) => {
                let (key, value) = (&step[1], &step[2]);
                let cause =
                    format!("{value} was read from key {key} before anyone began to write it");
                return Some((Diagnosis::new(GARBAGE_READ, cause), None));
            }
        },
    };
    let (cause, advice) = explain_failed_source(context.history, failed);
    Some((Diagnosis::new(ABORTED_READ, cause), Some(advice)))
}

/// The first step of a transaction that read such a value, and a failed transaction that wrote it.
fn unwritten_step(context: &Context, reader: Call) -> Option<(Value, Option<Call>)> {
    let history = context.history;
    let completion = reader.completion()?;
    if history.row(completion).f != "txn" || reader.outcome(history) != Outcome::Ok {
        return None;
    }
    let is_initial = |value: &Value| {
        value.is_null() || initial_values(&context.options.initial).any(|it| it == value)
    };
    let answer = history.value_at(completion);
    let mut reads: Vec<(&Value, Option<Call>)> = Vec::new();
    for step in list(&answer) {
        reads.extend((is_read(step) && !is_initial(&step[2])).then_some((step, None)));
    }
    for &call in context
        .calls
        .iter()
        .take_while(|it| it.invoke < reader.complete)
    {
        for write in list(&history.value_at(call.invoke as usize))
            .iter()
            .filter(|it| !is_read(it))
        {
            reads.retain_mut(|(read, failed)| {
                let is_source = (&read[1], &read[2]) == (&write[1], &write[2]);
                *failed = failed.or(is_source.then_some(call));
                !is_source || call.outcome(history) == Outcome::Fail
            });
        }
    }
    reads.first().map(|&(step, failed)| (step.clone(), failed))
}

/// A failed operation whose value this operation returned, if no other operation has that value.
/// Only the given elements of the answer are considered, or all of them if none are given.
fn failed_source(context: &Context, reader: Call, elements: &[Value]) -> Option<Call> {
    let (history, calls) = (context.history, context.calls);
    let may_have_held = may_have_held(history, &context.options.initial);
    let completion = reader.completion()?;
    let values = history.values();
    let answer = values.value(history.row(completion).value);
    let observed = match elements {
        [] => values_in(&answer),
        elements => elements.iter().map(Value::to_string).collect(),
    };
    // By value: a failed operation that wrote it, and whether one that did not fail also wrote it.
    let mut sources: HashMap<String, (Option<Call>, bool)> = HashMap::new();
    sources.extend(observed.into_iter().map(|value| (value, (None, false))));
    for &call in calls.iter() {
        let row = history.row(call.invoke as usize);
        if call.invoke as usize > completion {
            break;
        }
        let writes = !matches!(row.f, "read" | "get" | "contains") && call.invoke != reader.invoke;
        if !writes || row.key != history.row(completion).key || row.value.is_null() {
            continue;
        }
        let argument = values.value(row.value);
        let written = match &argument {
            Value::Array(pair) if row.f == "cas" => pair.last().map(Value::to_string),
            _ => None,
        };
        for value in written.map_or_else(|| values_in(&argument), |new| vec![new]) {
            if is_part(row.f, &argument, &answer) {
                sources.entry(value.clone()).or_default();
            }
            if let Some((failed, is_explained)) = sources.get_mut(&value) {
                if call.outcome(history) == Outcome::Fail {
                    if row.f != "cas" || may_have_held(row.key, &argument[0]) {
                        failed.get_or_insert(call);
                    }
                } else {
                    *is_explained = true;
                }
            }
        }
    }
    let unexplained = sources
        .into_values()
        .filter(|(_, is_explained)| !is_explained);
    let failed = unexplained.filter_map(|(failed, _)| failed);
    failed.min_by_key(|call| call.invoke)
}

/// The cause in one sentence, and what to do about it.
fn explain_failed_source(history: &History, failed: Call) -> (String, String) {
    let text = Described::of_call(history, failed, false).text;
    let row = failed.completion().unwrap_or_default();
    let error = history.error(row).map(|it| format!(" ({it})"));
    let cause = format!(
        "{} was reported as failed{}, but took effect",
        text.trim_end_matches(FAILED),
        error.unwrap_or_default()
    );
    let advice = format!(
        "Op {} reports a failure, so the operation must not have happened. If it only timed out, its type \
         must be info, not fail.",
        history.index(row)
    );
    (cause, advice)
}

/// The values in an argument or an answer, as text: the elements of a list, or the keys and values
/// of a transaction.
fn values_in(value: &Value) -> Vec<String> {
    let element = |item: &Value| match item.as_array().map(Vec::as_slice) {
        Some([Value::String(_), _, Value::Null]) => None,
        Some([Value::String(_), key, value]) => Some(format!("{key} {value}")),
        _ => Some(item.to_string()),
    };
    match value {
        Value::Array(items) => items.iter().filter_map(element).collect(),
        Value::Null => Vec::new(),
        _ => vec![value.to_string()],
    }
}

/// True if a string contains one that this operation put or appended.
fn is_part(f: &str, argument: &Value, answer: &Value) -> bool {
    let is_kv = f == "put" || f == "append";
    let texts = argument.as_str().zip(answer.as_str());
    is_kv && texts.is_some_and(|(part, whole)| !part.is_empty() && whole.contains(part))
}
