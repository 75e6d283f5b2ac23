//! A linearizable priority queue per key: the least element comes out first.
//!
//! Numbers come out by size, equal ones in the order in which they were inserted. Other values come
//! after all numbers, by their JSON.

use super::Model;
use super::queue::{put, take};
use crate::linearizability;
use crate::objects::queue::{Discipline, Queue};

/// `insert`, `extract`.
pub const MODEL: Model = Model {
    name: "priority-queue",
    summary: "each key is a linearizable priority queue: the least element comes out first",
    operations: &[
        put(&["insert", "enqueue", "push", "add"]),
        take(&["extract", "dequeue", "pop", "remove", "poll"]),
    ],
    check: |history, options| {
        linearizability::check_with_fast_path(&Queue(Discipline::Priority), history, options)
    },
    ..Model::DEFAULT
};
