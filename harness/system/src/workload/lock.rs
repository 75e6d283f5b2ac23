//! Locks with fencing tokens. A process that holds a lock releases or renews it; others acquire
//! one.

use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::answer::Format;
use super::{GeneratorContext, Workload};
use crate::generator::{Completion, Generator, Invocation, Keys, Mix};

const TTL_MS: u64 = 2000;

pub(super) const LOCK: Workload = Workload {
    name: "lock",
    model: "fenced-lock",
    keys: 3,
    initial: "unlocked",
    operations: &[
        ("acquire", 4, Some(TOKEN)),
        ("release", 4, None),
        ("renew", 1, None),
    ],
    generator: |context| Box::new(Locks::new(context)),
};

const TOKEN: Format = Format {
    text: "the fencing token: a number, alone or as `token` in an object",
    example: "17",
    accepts: |_, it| token(it).is_i64(),
};

fn token(answer: &Value) -> &Value {
    answer.get("token").unwrap_or(answer)
}

#[derive(Debug)]
struct Locks {
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    /// The token of the lock that this process holds.
    held: Option<Value>,
    /// The key of the lock that it last tried to acquire.
    at: usize,
}

impl Locks {
    fn new(context: GeneratorContext<'_>) -> Locks {
        Locks {
            random: context.random(),
            mix: context.mix(),
            keys: context.keys(),
            held: None,
            at: 0,
        }
    }
}

pub(super) fn acquire() -> Invocation {
    Invocation::new("acquire", json!({"ttl_ms": TTL_MS}))
}

impl Generator for Locks {
    fn next(&mut self) -> Option<Invocation> {
        let chosen = self.mix.choose(&mut self.random);
        let key = self.keys.choose(&mut self.random);
        let invocation = match &self.held {
            None => {
                self.at = key;
                acquire()
            }
            Some(token) => {
                let f = if chosen == "renew" {
                    "renew"
                } else {
                    "release"
                };
                Invocation::new(f, json!({"token": token, "ttl_ms": TTL_MS}))
            }
        };
        Some(invocation.on(self.keys.name(self.at)))
    }

    fn completed(&mut self, invocation: &Invocation, completion: Completion<'_>) {
        self.held = match (invocation.f.as_ref(), completion) {
            ("acquire", Completion::Ok(result)) => Some(token(result).clone()),
            ("renew", Completion::Ok(_)) => self.held.take(),
            // The process can no longer assume that it holds the lock.
            _ => None,
        };
    }
}
