//! Workloads whose operations are independent of each other: sets, counters, ids, queues and logs.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::answer::{Format, NUMBER, NUMBER_OR_NULL, is_list, is_list_of};
use super::{GeneratorContext, Kind, Workload};
use crate::generator::{Generator, Invocation, Keys, Mix, Unique};

/// The largest increment of a counter.
const ADD_MAX: i64 = 5;

pub(super) const SET: Workload = Workload {
    name: "set",
    model: "set-full",
    keys: 1,
    initial: "empty",
    operations: &[("add", 9, None), ("read", 1, Some(ELEMENTS))],
    generator,
};

pub(super) const COUNTER: Workload = Workload {
    name: "counter",
    model: "counter-bounds",
    keys: 1,
    initial: "0",
    operations: &[("add", 5, None), ("read", 5, Some(NUMBER))],
    generator,
};

pub(super) const MONOTONIC: Workload = Workload {
    name: "monotonic",
    model: "monotonic",
    keys: 5,
    initial: "null or 0",
    operations: &[("inc", 5, Some(NUMBER)), ("read", 5, Some(NUMBER_OR_NULL))],
    generator,
};

pub(super) const QUEUE: Workload = Workload {
    name: "queue",
    model: "total-queue",
    keys: 1,
    initial: "empty",
    operations: &[("enqueue", 5, None), ("dequeue", 5, Some(NUMBER_OR_NULL))],
    generator,
};

pub(super) const UNIQUE_IDS: Workload = Workload {
    name: "unique-ids",
    model: "unique-ids",
    keys: 1,
    initial: "any",
    operations: &[("generate", 1, Some(ID))],
    generator,
};

pub(super) const LOG: Workload = Workload {
    name: "log",
    model: "log",
    keys: 4,
    initial: "empty",
    operations: &[("send", 8, Some(OFFSET)), ("poll", 2, Some(RECORDS))],
    generator,
};

const ELEMENTS: Format = Format {
    text: "a list of numbers",
    example: "[1, 7, 4]",
    accepts: |_, it| is_list(it),
};

const ID: Format = Format {
    text: "an id: any value but null",
    example: r#""a-17""#,
    accepts: |_, it| !it.is_null(),
};

const OFFSET: Format = Format {
    text: "the offset: a number",
    example: "0",
    accepts: |_, it| it.is_i64(),
};

const RECORDS: Format = Format {
    text: "a list of [offset, value], both numbers",
    example: "[[0, 1], [1, 4]]",
    accepts: |_, it| is_list_of(it, is_record),
};

/// True for `[offset, value]`.
fn is_record(value: &Value) -> bool {
    value.as_array().is_some_and(|it| it.len() == 2) && is_list(value)
}

#[derive(Debug)]
struct Single {
    kind: Kind,
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    elements: Unique,
}

fn generator(context: GeneratorContext<'_>) -> Box<dyn Generator> {
    Box::new(Single {
        kind: context.load.kind,
        random: context.random(),
        mix: context.mix(),
        keys: context.keys(),
        elements: Unique::new(context.slot),
    })
}

impl Generator for Single {
    fn next(&mut self) -> Option<Invocation> {
        let f = self.mix.choose(&mut self.random);
        let key = self.keys.choose(&mut self.random);
        let value = match (self.kind, f) {
            (Kind::Set, "add") | (Kind::Queue, "enqueue") | (Kind::Log, "send") => {
                self.elements.take().into()
            }
            (Kind::Counter, "add") => self.random.random_range(1..=ADD_MAX).into(),
            _ => Value::Null,
        };
        Some(Invocation::new(f, value).on(self.keys.name(key)))
    }
}
