//! Drains all queues at the end of a run.

use std::sync::Arc;

use serde_json::Value;

use super::GeneratorContext;
use crate::generator::{Completion, Generator, Invocation};

/// Draining a queue stops after this many empty or failed dequeues in a row.
const MISSES_MAX: u32 = 5;

/// Dequeues until all queues are empty, one queue after the other.
#[derive(Debug)]
struct Drain {
    left: Vec<Arc<str>>,
    misses: u32,
}

pub(super) fn drain(context: GeneratorContext<'_>) -> Box<dyn Generator> {
    let keys = context.keys();
    Box::new(Drain {
        left: (0..keys.count()).map(|at| keys.name(at)).collect(),
        misses: 0,
    })
}

impl Generator for Drain {
    fn next(&mut self) -> Option<Invocation> {
        self.left
            .last()
            .map(|key| Invocation::new("dequeue", Value::Null).on(Arc::clone(key)))
    }

    fn completed(&mut self, _: &Invocation, completion: Completion<'_>) {
        let empty = !matches!(completion, Completion::Ok(value) if !value.is_null());
        self.misses = if empty { self.misses + 1 } else { 0 };
        if self.misses == MISSES_MAX {
            self.left.pop();
            self.misses = 0;
        }
    }
}
