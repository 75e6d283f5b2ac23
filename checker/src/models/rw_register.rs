//! Transactions on registers: finds the isolation levels that hold.
//!
//! A read identifies the write that it saw if each write of a key has a value of its own. See
//! [`transactions`].

use super::{Model, Operation, Setting};
use crate::model::operation::{ANY, Format, is_list_of};
use crate::model::{InitialHint, predicate};
use crate::transactions::{self, Data};

/// `txn` is a list of steps: write a key with `w` or `insert`, `delete` it, read it with `r`, or read
/// all rows that match a predicate with `rp`. `init` states the initial values.
pub const MODEL: Model = Model {
    name: "rw-register",
    summary: "transactions that write and read registers keep an isolation level",
    operations: &[
        Operation::transaction(STEPS),
        Operation::new(&["init"]).takes(VALUES).confirmed(),
    ],
    settings: &[Setting::Transactions, Setting::Initial(ANY)],
    spans_keys: true,
    initial_hint: InitialHint::ByKey,
    check: |history, options| Ok(transactions::check(history, options, Data::Registers)),
    ..Model::DEFAULT
};

const STEPS: Format = Format::new(
    predicate::STEPS,
    r#"[["w", "x", 3], ["r", "y", 2]]"#,
    |value| is_list_of(value, predicate::is_step),
);

const VALUES: Format = Format::new("the value of each key", r#"{"x": 1}"#, |value| {
    value.is_object()
});
