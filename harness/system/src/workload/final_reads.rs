//! Final reads, which reveal lost writes after all faults are healed.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::generator::{Completion, Generator, Invocation, Slot};

/// The maximum number of attempts per read and process. The node may still be recovering.
const ATTEMPTS_MAX: u32 = 10;

/// The final reads of a workload. Its processes share them, so that each key is read even if some
/// processes cannot reach their node.
#[derive(Debug, Clone)]
pub(super) struct FinalReads(Arc<Mutex<Reads>>);

#[derive(Debug, Default)]
struct Reads {
    all: Vec<Invocation>,
    /// The number of reads that were started.
    started: usize,
    /// The positions of those that have not succeeded yet.
    open: BTreeSet<usize>,
    /// The open ones with a failed attempt.
    failed: BTreeSet<usize>,
}

impl FinalReads {
    pub(super) fn new(all: Vec<Invocation>) -> FinalReads {
        FinalReads(Arc::new(Mutex::new(Reads {
            all,
            ..Reads::default()
        })))
    }

    pub(super) fn reader(&self, slot: Slot) -> Reader {
        Reader {
            reads: self.clone(),
            fallback: slot.number.checked_rem(self.lock().all.len()),
            current: None,
            attempts: 0,
            given_up: BTreeSet::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Reads> {
        self.0.lock().expect("no reader panics")
    }
}

impl Reads {
    /// Prefers a read that has failed, then a new one, then one that another process is waiting for.
    fn choose(&mut self, given_up: &BTreeSet<usize>) -> Option<usize> {
        if let Some(&failed) = self.failed.difference(given_up).next() {
            return Some(failed);
        }
        if self.started < self.all.len() {
            self.open.insert(self.started);
            self.started += 1;
            return Some(self.started - 1);
        }
        self.open.difference(given_up).next().copied()
    }
}

/// The final reads of one process.
#[derive(Debug)]
pub(super) struct Reader {
    reads: FinalReads,
    /// The key to read first if no unread key is left, so that every node serves a read.
    fallback: Option<usize>,
    current: Option<usize>,
    attempts: u32,
    given_up: BTreeSet<usize>,
}

impl Generator for Reader {
    fn next(&mut self) -> Option<Invocation> {
        let mut reads = self.reads.lock();
        if self.attempts == ATTEMPTS_MAX {
            // If another process has succeeded, this one's node is unavailable.
            let exhausted = self.current.take().filter(|it| reads.open.contains(it))?;
            self.given_up.insert(exhausted);
        }
        if self.current.is_none() {
            self.attempts = 0;
            self.current = reads.choose(&self.given_up).or(self.fallback.take());
        }
        Some(reads.all[self.current?].clone())
    }

    fn completed(&mut self, _: &Invocation, completion: Completion<'_>) {
        let Some(current) = self.current else { return };
        let mut reads = self.reads.lock();
        if matches!(completion, Completion::Ok(_)) {
            reads.open.remove(&current);
            reads.failed.remove(&current);
            self.current = None;
        } else {
            self.attempts += 1;
            if reads.open.contains(&current) {
                reads.failed.insert(current);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn other_processes_read_the_keys_of_one_whose_node_is_gone() {
        let reads = FinalReads::new((0..6).map(|key| Invocation::new("read", key)).collect());
        let keys_read = |number, completion| {
            let (mut reader, mut keys) = (reads.reader(Slot { number, of: 3 }), Vec::new());
            while let Some(invocation) = reader.next() {
                reader.completed(&invocation, completion);
                keys.push(invocation.value);
            }
            keys
        };
        let ok = Completion::Ok(&Value::Null);
        assert_eq!(
            keys_read(0, Completion::Fail).len(),
            6 * ATTEMPTS_MAX as usize
        );
        assert_eq!(keys_read(1, ok), [0, 1, 2, 3, 4, 5]);
        assert_eq!(keys_read(2, ok), [2]);
    }
}
