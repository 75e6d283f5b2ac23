//! Workloads whose operations are independent of each other: sets, counters, ids, queues and logs.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::answer::Format::{self, Ignored};
use super::answer::{NUMBER, NUMBER_OR_NULL, is_list, is_list_of};
use super::{GeneratorContext, Kind, Workload};
use crate::generator::{Generator, Invocation, Keys, Mix, Unique};

/// The largest increment of a counter.
const ADD_MAX: i64 = 5;

pub(super) const SET: Workload = Workload {
    name: "set",
    model: "set-full",
    keys: 1,
    operations: &[("add", 9, Ignored), ("read", 1, ELEMENTS)],
    generator,
};

pub(super) const COUNTER: Workload = Workload {
    name: "counter",
    model: "counter-bounds",
    keys: 1,
    operations: &[("add", 5, Ignored), ("read", 5, NUMBER)],
    generator,
};

pub(super) const MONOTONIC: Workload = Workload {
    name: "monotonic",
    model: "monotonic",
    keys: 5,
    operations: &[("inc", 5, NUMBER), ("read", 5, NUMBER_OR_NULL)],
    generator,
};

pub(super) const QUEUE: Workload = Workload {
    name: "queue",
    model: "total-queue",
    keys: 1,
    operations: &[("enqueue", 5, Ignored), ("dequeue", 5, NUMBER_OR_NULL)],
    generator,
};

pub(super) const UNIQUE_IDS: Workload = Workload {
    name: "unique-ids",
    model: "unique-ids",
    keys: 1,
    operations: &[("generate", 1, ID)],
    generator,
};

pub(super) const LOG: Workload = Workload {
    name: "log",
    model: "log",
    keys: 4,
    operations: &[("send", 8, OFFSET), ("poll", 2, RECORDS)],
    generator,
};

const ELEMENTS: Format = Format::Recorded("a list of numbers: [1, 7, 4]", |_, it| is_list(it));
const ID: Format = Format::Recorded("an id", |_, it| !it.is_null());
const OFFSET: Format = Format::Recorded("the offset, a number", |_, it| it.is_i64());
const RECORDS: Format = Format::Recorded("a list of [offset, value]: [[0, 7], [1, 4]]", |_, it| {
    is_list_of(it, is_record)
});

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
