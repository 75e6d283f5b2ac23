//! Finds the key of each op.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use hashbrown::HashMap;

use crate::history::{History, Process, Row, Type};

/// A row and the hash of its key.
pub(super) type Route = (usize, u64);

/// Routes each completion to the bucket of its invocation, and detects problems across buckets.
#[derive(Default)]
pub(super) struct Router {
    /// For each open operation: the hash of its key, and the time of its invocation.
    open: HashMap<Process, (u64, u64)>,
    last_index: Option<u64>,
    last_time: u64,
    /// The number of times that time went back.
    epoch: u64,
    /// True if time went back during an operation. Otherwise clients may have written their lines late.
    is_clock_reset: bool,
    has_keyed: bool,
    has_keyless: bool,
    problem: Option<String>,
}

impl Router {
    /// The reason why checking the buckets would not be the same as checking the whole.
    pub(super) fn problem(&self) -> Option<String> {
        if self.has_keyed && self.has_keyless {
            return Some("some operations have no key".into());
        }
        if self.epoch > 0 && !self.is_clock_reset {
            return Some("the ops are not in the order of their times".into());
        }
        self.problem.clone()
    }

    /// Routes the next op of a client.
    pub(super) fn route(&mut self, part: &History, row: usize) -> Route {
        (row, self.hash(part, part.index(row), &part.row(row)))
    }

    /// The hash of the key that an op is about.
    fn hash(&mut self, part: &History, index: u64, op: &Row) -> u64 {
        let mut complain = |problem| {
            self.problem
                .get_or_insert_with(|| format!("op {index} {problem}"));
        };
        if self.last_index.replace(index) >= Some(index) {
            complain("is not in the order of the indexes");
        }
        self.epoch += u64::from(std::mem::replace(&mut self.last_time, op.time) > op.time);
        if op.type_ != Type::Invoke {
            let Some((hash, began)) = self.open.remove(&op.process) else {
                complain("has no invocation");
                return 0;
            };
            self.is_clock_reset |= op.time < began;
            return hash;
        }
        self.has_keyless |= op.key.is_null();
        self.has_keyed |= !op.key.is_null();
        let key = (op.key.small_integer(), part.values().json_bytes(op.key));
        let hash = FixedState::default().hash_one(key);
        if self.open.insert(op.process, (hash, op.time)).is_some() {
            complain("begins while another one of its process is still open");
        }
        hash
    }
}
