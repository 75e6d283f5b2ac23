//! Workloads whose operations are independent of each other: sets, counters, ids, queues and logs.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::answer::{Answer, Answers, is_list, is_list_of};
use super::{GeneratorContext, Kind};
use crate::generator::{Generator, Invocation, Keys, Mix, Unique};

/// The largest increment of a counter.
const ADD_MAX: i64 = 5;

pub(super) const SET_ANSWERS: Answers = &[
    ("add", Answer::Ignored),
    (
        "read",
        Answer::Recorded("a list of numbers: [1, 7, 4]", |_, it| is_list(it)),
    ),
];

pub(super) const COUNTER_ANSWERS: Answers = &[("add", Answer::Ignored), ("read", Answer::NUMBER)];

pub(super) const MONOTONIC_ANSWERS: Answers =
    &[("inc", Answer::NUMBER), ("read", Answer::NUMBER_OR_NULL)];

pub(super) const QUEUE_ANSWERS: Answers = &[
    ("enqueue", Answer::Ignored),
    ("dequeue", Answer::NUMBER_OR_NULL),
];

pub(super) const ID_ANSWERS: Answers =
    &[("generate", Answer::Recorded("an id", |_, it| !it.is_null()))];

pub(super) const LOG_ANSWERS: Answers = &[
    (
        "send",
        Answer::Recorded("the offset, a number", |_, it| it.is_i64()),
    ),
    (
        "poll",
        Answer::Recorded("a list of [offset, value]: [[0, 7], [1, 4]]", |_, it| {
            is_list_of(it, is_record)
        }),
    ),
];

/// True for `[offset, value]`.
fn is_record(value: &Value) -> bool {
    value.as_array().is_some_and(|it| it.len() == 2) && is_list(value)
}

#[derive(Debug)]
pub(super) struct Single {
    kind: Kind,
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    elements: Unique,
}

impl Single {
    pub(super) fn new(context: GeneratorContext<'_>) -> Single {
        Single {
            kind: context.load.kind,
            random: context.random(),
            mix: context.mix(),
            keys: context.keys(),
            elements: Unique::new(context.slot),
        }
    }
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
