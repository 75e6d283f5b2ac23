//! Transactions on lists: finds the isolation levels that hold.
//!
//! Each key is a list. Transactions append unique elements and read whole lists, so that a read
//! shows the order of all writes before it. See [`transactions`].

use super::{Model, Operation, Setting};
use crate::model::operation::{Format, is_transaction_of};
use crate::transactions::{self, Data};

/// `txn` is a list of steps: `append` an element to a key, or read a key with `r`.
pub const MODEL: Model = Model {
    name: "list-append",
    summary: "transactions that append to lists and read them keep an isolation level",
    operations: &[Operation::transaction(STEPS)],
    settings: &[Setting::Transactions],
    spans_keys: true,
    check: |history, options| Ok(transactions::check(history, options, Data::Lists)),
    ..Model::DEFAULT
};

const STEPS: Format = Format::new(
    r#"a list of ["append", key, value] and ["r", key, list]"#,
    r#"[["append", "x", 3], ["r", "y", [1, 2]]]"#,
    |value| is_transaction_of(value, &["append", "r"]),
);
