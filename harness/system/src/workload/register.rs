//! Registers: read, write, compare-and-set and delete.
//!
//! A compare-and-set expects the value that its process last saw for the key, so that some succeed.

use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::answer::NUMBER_OR_NULL;
use super::load::Spread;
use super::{GeneratorContext, Workload};
use crate::generator::{Completion, Generator, Invocation, Keys, Mix, Unique};

pub(super) const REGISTER: Workload = Workload {
    name: "register",
    about: "Reads, writes and compare-and-set on keys. Each key must be linearizable.",
    model: "register",
    keys: 20,
    initial: "null",
    operations: &[
        ("read", 5, Some(NUMBER_OR_NULL)),
        ("write", 4, None),
        ("cas", 1, None),
        ("delete", 0, None),
    ],
    removals: &[("delete", 2)],
    may_fail: &["cas"],
    conditional: &["cas"],
    generator: |context| Box::new(Registers::new(context)),
    ..Workload::DEFAULT
};

pub(super) const KV: Workload = Workload {
    name: "kv",
    about: "Reads and writes on many keys, some of which are used much more than others.",
    model: "register",
    keys: 1000,
    spread: Spread::Zipf,
    initial: "null",
    operations: &[
        ("read", 5, Some(NUMBER_OR_NULL)),
        ("write", 5, None),
        ("delete", 0, None),
    ],
    removals: &[("delete", 2)],
    generator: |context| Box::new(Registers::new(context)),
    ..Workload::DEFAULT
};

#[derive(Debug)]
struct Registers {
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    values: Unique,
    /// The value that this process last saw, by key. Empty if it never needs them for a `cas`.
    seen: Vec<Value>,
    /// The key of the last operation.
    at: usize,
}

impl Registers {
    fn new(context: GeneratorContext<'_>) -> Registers {
        let keys = context.keys();
        let has_cas = context.load.kind.needs(context.load).any(|f| f == "cas");
        Registers {
            random: context.random(),
            mix: context.mix(),
            values: Unique::new(context.slot),
            seen: vec![Value::Null; if has_cas { keys.count() } else { 0 }],
            keys,
            at: 0,
        }
    }
}

impl Generator for Registers {
    fn next(&mut self) -> Option<Invocation> {
        let f = self.mix.choose(&mut self.random);
        self.at = self.keys.choose(&mut self.random);
        let value = match f {
            "read" | "delete" => Value::Null,
            "write" => self.values.take().into(),
            _ => json!([self.seen[self.at], self.values.take()]),
        };
        Some(Invocation::new(f, value).on(self.keys.name(self.at)))
    }

    fn completed(&mut self, invocation: &Invocation, completion: Completion<'_>) {
        let (Completion::Ok(value), Some(seen)) = (completion, self.seen.get_mut(self.at)) else {
            return;
        };
        *seen = match invocation.f.as_ref() {
            "cas" => invocation.value[1].clone(),
            "delete" => Value::Null,
            _ => value.clone(),
        };
    }
}
