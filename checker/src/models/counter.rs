//! A linearizable counter per key.

use serde_json::Value;

use super::{Model, Operation, Setting};
use crate::linearizability;
use crate::model::answers::{Answers, Reading};
use crate::model::operation::{Format, INTEGER};
use crate::model::survey::Survey;
use crate::objects::counter::Counter;
use crate::report::Verdict;

const IF_UNDECIDED: &str = "with different amounts, a search must find the additions that make up each answer; \
    a larger --budget, equal amounts or more keys help. `--model counter-bounds` needs no search, but only finds answers \
    that are too small or too large";

/// `add`, `dec`, `add-and-get`, `read`.
pub const MODEL: Model = Model {
    name: "counter",
    summary: "each key is a linearizable counter",
    operations: &[ADD, SUBTRACT, ADD_AND_GET, READ],
    settings: &[Setting::Initial(INTEGER)],
    check: |history, options| {
        let initial = options.initial.as_i64().unwrap_or(0);
        let mut report =
            linearizability::check_with_fast_path(&Counter { initial }, history, options)?;
        if report.verdict == Verdict::Unknown && !report.keys.is_empty() {
            report.notes.push(IF_UNDECIDED.into());
        }
        Ok(Survey::of(history, &MODEL)?.apply(report))
    },
    ..Model::DEFAULT
};

pub(super) const ADD: Operation = Operation::new(&["add", "inc", "increment"])
    .takes(AMOUNT)
    .may_answer(&[OLD_SUM, NEW_SUM]);

pub(super) const SUBTRACT: Operation = Operation::new(&["dec", "decrement"])
    .takes(AMOUNT)
    .may_answer(&[negated(OLD_SUM), negated(NEW_SUM)]);

pub(super) const ADD_AND_GET: Operation = Operation::new(&["add-and-get"])
    .takes(AMOUNT)
    .answers(INTEGER)
    .reads_if(|_, _| true);

pub(super) const READ: Operation = Operation::new(&["read"])
    .answers(INTEGER)
    .reads_if(|sum, initial| *sum != initial.as_i64().unwrap_or(0));

const OLD_SUM: Reading = Reading::new(Answers::OldValue, "add-and-get", |argument, old| {
    old.as_i64()?
        .checked_add(amount(argument)?)
        .map(Value::from)
});

const NEW_SUM: Reading = Reading::new(Answers::NewValue, "add-and-get", |_, new| {
    new.is_i64().then_some(new)
});

const fn negated(reading: Reading) -> Reading {
    Reading {
        argument: |argument| {
            amount(&argument)
                .and_then(i64::checked_neg)
                .map_or(argument, Value::from)
        },
        ..reading
    }
}

fn amount(argument: &Value) -> Option<i64> {
    argument.as_i64().or(argument.is_null().then_some(1))
}

const AMOUNT: Format = Format::new(
    "an integer of at most 64 bits, or null for 1",
    "3",
    |value| value.is_null() || value.as_i64().is_some_and(|it| it != i64::MIN),
);
