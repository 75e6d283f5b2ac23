//! A linearizable stack per key: last in, first out.

use super::Model;
use super::queue::{put, take};
use crate::linearizability;
use crate::objects::queue::{Discipline, Queue};

/// `push`, `pop`.
pub const MODEL: Model = Model {
    name: "stack",
    summary: "each key is a linearizable stack: last in, first out",
    operations: &[
        put(&["push", "enqueue", "insert", "add"]),
        take(&["pop", "dequeue", "extract", "remove", "poll"]),
    ],
    check: |history, options| {
        linearizability::check_with_fast_path(&Queue(Discipline::Stack), history, options)
    },
    ..Model::DEFAULT
};
