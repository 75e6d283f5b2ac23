//! Generators produce the operations of each process.
//!
//! A generator has no side effects and no access to a clock or the network. Its operations depend
//! only on its seed, on the completions of earlier operations, and on what the processes of its
//! workload share. Each process has its own generator, seeded from the run's seed and the process
//! number, so a run can be reproduced from its seed.
//! The runner's workers execute the operations.

mod choice;
mod pace;
mod plan;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;

pub use choice::{Keys, Mix};
pub use pace::Pace;
pub use plan::{PlannedFault, Schedule, plan};

/// An operation to invoke.
#[derive(Debug, Clone, PartialEq)]
pub struct Invocation {
    pub f: Cow<'static, str>,
    /// `None` if the workload has a single object.
    pub key: Option<Arc<str>>,
    pub value: Value,
}

impl Invocation {
    pub fn new(f: &'static str, value: impl Into<Value>) -> Invocation {
        Invocation {
            f: Cow::Borrowed(f),
            key: None,
            value: value.into(),
        }
    }

    #[must_use]
    pub fn on(self, key: Arc<str>) -> Invocation {
        Invocation {
            key: Some(key),
            ..self
        }
    }
}

/// The outcome of an operation, as reported to a generator.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Completion<'a> {
    /// It took effect and returned this value.
    Ok(&'a Value),
    /// It did not take effect.
    Fail,
    /// The outcome is unknown. The process that invoked it is retired.
    Info,
}

/// The circumstances in which a process catches up.
#[derive(Debug, Clone, Copy)]
pub struct CatchUp {
    /// True for its first operation. A process catches up once for each `read_back`, and at the end.
    pub begins: bool,
    /// The time since it began to.
    pub elapsed: Duration,
    /// False if other client hosts have written, too.
    pub knows_all_writes: bool,
}

/// Produces the operations of one process.
pub trait Generator: Send + std::fmt::Debug {
    /// Must be awaited before each call of [`next`](Self::next). A generator that is a program asks
    /// for its operation here. An error is a failure of that program.
    fn prepare(&mut self) -> Option<BoxFuture<'_, Result<(), String>>> {
        None
    }

    /// The next operation, or `None` when done.
    fn next(&mut self) -> Option<Invocation>;

    /// How long to wait before the operation returned last is invoked.
    fn pause(&self) -> Duration {
        Duration::ZERO
    }

    /// Reports the outcome of the operation returned last.
    fn completed(&mut self, invocation: &Invocation, completion: Completion<'_>) {
        let _ = (invocation, completion);
    }

    /// Reports the error of an operation that failed, after [`completed`](Self::completed).
    fn failed_with(&mut self, invocation: &Invocation, error: &str) {
        let _ = (invocation, error);
    }

    /// The next operation with which the process finishes its own work once all writes have ended.
    /// `None` when it is done.
    fn catch_up(&mut self, stage: CatchUp) -> Option<Invocation> {
        let _ = stage;
        None
    }
}

/// One of `of` processes, numbered from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Slot {
    pub number: usize,
    pub of: usize,
}

/// Numbers that are unique across all slots: each slot counts up from `1 + number` in steps of
/// `of`.
#[derive(Debug, Clone)]
pub struct Unique {
    next: u64,
    step: u64,
}

impl Unique {
    pub fn new(slot: Slot) -> Unique {
        Unique {
            next: 1 + slot.number as u64,
            step: slot.of as u64,
        }
    }

    pub fn take(&mut self) -> u64 {
        let number = self.next;
        self.next += self.step;
        number
    }
}

/// A random number generator, fixed by the run's seed, a purpose and a number.
pub fn random(seed: u64, purpose: &str, number: u64) -> rand_chacha::ChaCha8Rng {
    use rand::SeedableRng;
    // FNV-1a hash, so that each purpose has its own random stream.
    let purpose = purpose
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..16].copy_from_slice(&purpose.to_le_bytes());
    bytes[16..24].copy_from_slice(&number.to_le_bytes());
    rand_chacha::ChaCha8Rng::from_seed(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn numbers_are_unique_across_slots() {
        let mut seen = BTreeSet::new();
        for number in 0..7 {
            let mut unique = Unique::new(Slot { number, of: 7 });
            assert!((0..100).all(|_| seen.insert(unique.take())));
        }
    }
}
