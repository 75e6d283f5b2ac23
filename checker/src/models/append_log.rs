//! A linearizable append-only log per key.

use super::{Model, Operation};
use crate::linearizability;
use crate::model::operation::{ANY, Format, LIST_OR_NULL};
use crate::objects::log::Log;

/// `append` a value, `read` all of them.
pub const MODEL: Model = Model {
    name: "append-log",
    summary: "each key is a linearizable append-only log",
    operations: &[
        Operation::new(&["append"]).takes(ANY).answers(OFFSET),
        Operation::new(&["read"])
            .answers(LIST_OR_NULL)
            .null_means("the log was empty"),
    ],
    check: |history, options| {
        linearizability::check_with_fast_path(&Log::default(), history, options)
    },
    ..Model::DEFAULT
};

const OFFSET: Format = Format::any(
    "an object with the offset; other answers are ignored",
    r#"{"offset": 4}"#,
);
