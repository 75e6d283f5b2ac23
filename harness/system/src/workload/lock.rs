//! Locks with fencing tokens. A process that holds a lock releases or renews it; others acquire
//! one.

use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::GeneratorContext;
use super::answer::{Answer, Answers};
use crate::generator::{Completion, Generator, Invocation, Keys, Mix};

const TTL_MS: u64 = 2000;

pub(super) const ANSWERS: Answers = &[
    (
        "acquire",
        Answer::Recorded("the fencing token, a number", |_, answer| {
            answer.get("token").unwrap_or(answer).is_i64()
        }),
    ),
    ("release", Answer::Ignored),
    ("renew", Answer::Ignored),
];

#[derive(Debug)]
pub(super) struct Locks {
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    /// The key of the lock that this process holds, and its token.
    held: Option<(usize, Value)>,
    /// The key of the last operation.
    at: usize,
}

impl Locks {
    pub(super) fn new(context: GeneratorContext<'_>) -> Locks {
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
            Some((at, token)) => {
                self.at = *at;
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
            ("acquire", Completion::Ok(result)) => {
                Some((self.at, result.get("token").unwrap_or(result).clone()))
            }
            ("renew", Completion::Ok(_)) => self.held.take(),
            // The process can no longer assume that it holds the lock.
            _ => None,
        };
    }
}
