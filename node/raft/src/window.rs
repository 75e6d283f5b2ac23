//! Flow control for the entries on their way to a peer or to the state machine.

use std::collections::VecDeque;

use crate::entry::Index;

/// Batches of entries in flight: the last index and the size of each.
#[derive(Debug, Default)]
pub(crate) struct Window {
    batches: VecDeque<(Index, usize)>,
    bytes: usize,
}

impl Window {
    pub(crate) fn add(&mut self, last: Index, bytes: usize) {
        self.batches.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Removes the batches that end at or before `index`.
    pub(crate) fn free_to(&mut self, index: Index) {
        while self.batches.front().is_some_and(|(last, _)| *last <= index) {
            self.free_first();
        }
    }

    fn free_first(&mut self) {
        if let Some((_, bytes)) = self.batches.pop_front() {
            self.bytes -= bytes;
        }
    }

    pub(crate) fn clear(&mut self) {
        self.batches.clear();
        self.bytes = 0;
    }

    pub(crate) fn is_full(&self, max: usize, max_bytes: usize) -> bool {
        self.batches.len() >= max || self.bytes >= max_bytes
    }
}
