//! A linearizable queue per key: first in, first out.

use super::{Model, Operation};
use crate::linearizability;
use crate::model::operation::ANY;
use crate::objects::queue::{Discipline, Queue};

/// `enqueue`, `dequeue`.
pub const MODEL: Model = Model {
    name: "queue",
    summary: "each key is a linearizable queue: first in, first out",
    operations: &[
        put(&["enqueue", "push", "insert", "add"]),
        take(&["dequeue", "pop", "extract", "remove", "poll"]),
    ],
    check: |history, options| {
        linearizability::check_with_fast_path(&Queue(Discipline::Queue), history, options)
    },
    ..Model::DEFAULT
};

/// All kinds of queues have the same operations under different primary names.
pub(super) const fn put(names: &'static [&'static str]) -> Operation {
    Operation::new(names).takes(ANY).late()
}

pub(super) const fn take(names: &'static [&'static str]) -> Operation {
    Operation::new(names)
        .answers(ANY)
        .null_means("it was empty")
        .fails_with(&[("empty", "it was empty")])
}
