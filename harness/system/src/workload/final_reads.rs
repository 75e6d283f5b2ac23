//! Final reads, which reveal lost writes after all faults are healed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::generator::{Completion, Generator, Invocation, Slot};

/// The maximum number of attempts per read and process. The node may still be recovering.
const ATTEMPTS_MAX: u32 = 10;

/// The final reads of a workload, shared by its processes.
#[derive(Debug, Clone)]
pub(super) struct FinalReads(Arc<[Read]>);

#[derive(Debug)]
struct Read {
    invocation: Invocation,
    has_succeeded: AtomicBool,
}

impl FinalReads {
    pub(super) fn new(invocations: Vec<Invocation>) -> FinalReads {
        let reads = invocations.into_iter().map(|invocation| Read {
            invocation,
            has_succeeded: AtomicBool::new(false),
        });
        FinalReads(reads.collect())
    }

    pub(super) fn reader(&self, slot: Slot) -> Reader {
        Reader {
            reads: self.clone(),
            first: slot.number * self.0.len() / slot.of,
            passed: 0,
            attempts: 0,
        }
    }
}

/// Goes through all reads, from a position of its own, and skips those that have succeeded elsewhere. So
/// a key is read even if some processes cannot reach their node. The first read is never skipped, so
/// that every node is read from.
#[derive(Debug)]
pub(super) struct Reader {
    reads: FinalReads,
    first: usize,
    /// The number of reads that were completed, skipped or given up.
    passed: usize,
    attempts: u32,
}

impl Reader {
    fn current(&self) -> Option<&Read> {
        let reads = &self.reads.0;
        (self.passed < reads.len()).then(|| &reads[(self.first + self.passed) % reads.len()])
    }

    fn advance(&mut self) {
        self.passed += 1;
        self.attempts = 0;
    }
}

impl Generator for Reader {
    fn next(&mut self) -> Option<Invocation> {
        while self.passed > 0 && self.current()?.has_succeeded.load(Ordering::Relaxed) {
            self.advance();
        }
        Some(self.current()?.invocation.clone())
    }

    fn completed(&mut self, _: &Invocation, completion: Completion<'_>) {
        self.attempts += 1;
        if let (Completion::Ok(_), Some(read)) = (completion, self.current()) {
            read.has_succeeded.store(true, Ordering::Relaxed);
            self.advance();
        } else if self.attempts == ATTEMPTS_MAX {
            self.advance();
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
        assert_eq!(keys_read(1, ok), [2, 3, 4, 5, 0, 1]);
        assert_eq!(keys_read(2, ok), [4]);
    }
}
