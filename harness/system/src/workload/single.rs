//! Workloads whose operations are independent of each other: sets, counters, ids, queues and logs.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::{GeneratorContext, Kind};
use crate::generator::{Generator, Invocation, Keys, Mix, Unique};

/// The largest increment of a counter.
const ADD_MAX: i64 = 5;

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
