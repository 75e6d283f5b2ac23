//! A linearizable counter per key.

use super::{Model, Operation, Setting};
use crate::linearizability;
use crate::model::operation::{Format, INTEGER};
use crate::model::survey::Survey;
use crate::objects::counter::Counter;

/// `add`, `dec`, `add-and-get`, `read`.
pub const MODEL: Model = Model {
    name: "counter",
    summary: "each key is a linearizable counter",
    operations: &[
        ADD,
        SUBTRACT,
        Operation::new(&["add-and-get"])
            .takes(AMOUNT)
            .answers(INTEGER),
        Operation::new(&["read"]).answers(INTEGER),
    ],
    settings: &[Setting::Initial(INTEGER)],
    check: |history, options| {
        let initial = options.initial.as_i64().unwrap_or(0);
        let report = linearizability::check_with_fast_path(&Counter { initial }, history, options)?;
        Ok(Survey::of(history, MODEL)?.apply(report))
    },
    ..Model::DEFAULT
};

pub(super) const ADD: Operation = Operation::new(&["add", "inc", "increment"]).takes(AMOUNT);

pub(super) const SUBTRACT: Operation = Operation::new(&["dec", "decrement"]).takes(AMOUNT);

pub(super) const AMOUNT: Format = Format::new(
    "an integer of at most 64 bits, or null for 1",
    "3",
    |value| value.is_null() || value.as_i64().is_some_and(|it| it != i64::MIN),
);
