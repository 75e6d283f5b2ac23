//! Queues, stacks and priority queues.
//!
//! Taking from an empty one returns null, or fails with the error `empty`.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::VecDeque;

use serde_json::Value;

use super::{Effect, Observed, Specification, allocated};
use crate::history::Outcome;

/// The element that is taken first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Discipline {
    /// The oldest.
    Queue,
    /// The newest.
    Stack,
    /// The least, and of equal ones the oldest. See [`Priority`].
    Priority,
}

pub(crate) struct Queue(pub(crate) Discipline);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum QueueOp {
    Put(Value),
    Take(Taken),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Taken {
    Element(Value),
    /// It was empty.
    Nothing,
    /// The outcome is unknown.
    Unknown,
}

impl Taken {
    /// True if this answer is possible when `first` is the next element to leave.
    pub(crate) fn matches(&self, first: Option<&Value>) -> bool {
        match self {
            Taken::Element(value) => first == Some(value),
            Taken::Nothing => first.is_none(),
            Taken::Unknown => true,
        }
    }
}

impl Specification for Queue {
    /// The elements. Those of a priority queue are sorted.
    type State = VecDeque<Value>;
    type Op = QueueOp;

    fn initial(&self) -> Self::State {
        VecDeque::new()
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<QueueOp>, String> {
        match call.f {
            "enqueue" | "push" | "insert" | "add" => {
                let put = || QueueOp::Put(call.argument.clone());
                Ok((call.outcome != Outcome::Fail).then(put))
            }
            "dequeue" | "pop" | "extract" | "remove" | "poll" => Ok(match call.outcome {
                Outcome::Ok if call.answer.is_null() => Some(QueueOp::Take(Taken::Nothing)),
                Outcome::Ok => Some(QueueOp::Take(Taken::Element(call.answer.clone()))),
                Outcome::Fail if call.error.as_deref() == Some("empty") => {
                    Some(QueueOp::Take(Taken::Nothing))
                }
                Outcome::Fail => None,
                Outcome::Info => Some(QueueOp::Take(Taken::Unknown)),
            }),
            _ => Err("one of enqueue, dequeue (push, pop; insert, extract)".into()),
        }
    }

    fn apply(&self, state: &mut Self::State, op: &QueueOp) -> bool {
        match op {
            QueueOp::Put(value) => {
                let at = match self.0 {
                    Discipline::Priority => {
                        state.partition_point(|it| Priority(it) <= Priority(value))
                    }
                    Discipline::Queue | Discipline::Stack => state.len(),
                };
                state.insert(at, value.clone());
                true
            }
            QueueOp::Take(taken) => {
                let first = match self.0 {
                    Discipline::Stack => state.pop_back(),
                    Discipline::Queue | Discipline::Priority => state.pop_front(),
                };
                taken.matches(first.as_ref())
            }
        }
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        allocated(state.len() * size_of::<Value>()) + state.iter().map(heap_bytes).sum::<usize>()
    }

    fn show(&self, state: &Self::State) -> Value {
        state.iter().cloned().collect()
    }

    fn effect(&self, op: &QueueOp) -> Effect {
        match op {
            QueueOp::Take(Taken::Nothing) => Effect::Observes,
            _ => Effect::Updates,
        }
    }
}

fn heap_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => allocated(text.len()),
        Value::Array(items) => {
            allocated(size_of_val(&items[..])) + items.iter().map(heap_bytes).sum::<usize>()
        }
        Value::Object(fields) => fields.values().map(|it| 128 + heap_bytes(it)).sum(),
        _ => 0,
    }
}

/// An element as priority queues order it: numbers by size, then everything else by its JSON.
#[derive(Clone, Copy)]
pub(crate) struct Priority<V>(pub(crate) V);

impl Priority<&Value> {
    /// A key with the same order that is faster to compare, because it rarely follows the reference.
    pub(crate) fn sort_key(self) -> (i64, Self) {
        (self.0.as_f64().map_or(i64::MAX, |it| it as i64), self)
    }
}

impl<V: Borrow<Value>> Ord for Priority<V> {
    fn cmp(&self, other: &Self) -> Ordering {
        let (left, right) = (self.0.borrow(), other.0.borrow());
        match (left.is_number(), right.is_number()) {
            (true, true) => compare_numbers(left, right),
            (false, false) => left.to_string().cmp(&right.to_string()),
            (is_number, other_is_number) => other_is_number.cmp(&is_number),
        }
    }
}

impl<V: Borrow<Value>> PartialOrd for Priority<V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<V: Borrow<Value>> PartialEq for Priority<V> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<V: Borrow<Value>> Eq for Priority<V> {}

/// Compares exactly, although some integers of 64 bits cannot be represented as floats.
fn compare_numbers(left: &Value, right: &Value) -> Ordering {
    let float = |number: &Value| number.as_f64().unwrap_or_default();
    let compare_mixed = |integer: i128, float: f64| {
        let by_fraction = || 0.0_f64.total_cmp(&(float.fract() + 0.0));
        integer.cmp(&(float as i128)).then_with(by_fraction)
    };
    let integer = |number: &Value| number.as_number()?.as_i128();
    match (integer(left), integer(right)) {
        (Some(left), Some(right)) => left.cmp(&right),
        (Some(left), None) => compare_mixed(left, float(right)),
        (None, Some(right)) => compare_mixed(right, float(left)).reverse(),
        (None, None) => {
            let ordering = float(left).partial_cmp(&float(right));
            ordering.unwrap_or(Ordering::Equal)
        }
    }
}
