//! Committed entries on their way to the state machine, and the reads that wait for them.

use std::collections::VecDeque;

use super::log::Log;
use crate::config::Config;
use crate::entry::{Entry, Index};
use crate::read::ReadReady;
use crate::window::Window;

/// The progress of the state machine.
#[derive(Debug)]
pub(crate) struct Applying {
    /// The last applied index.
    pub(crate) applied: Index,
    /// The last index handed out.
    handed_out: Index,
    window: Window,
    /// Reads that wait for their read index to be applied, ordered by index.
    reads: VecDeque<ReadReady>,
}

impl Applying {
    /// Starts with a state machine that has applied everything up to `index`.
    pub(crate) fn new(index: Index) -> Applying {
        Applying {
            applied: index,
            handed_out: index,
            window: Window::default(),
            reads: VecDeque::new(),
        }
    }

    /// The next entries to apply, up to index `end` and within the configured limits.
    pub(crate) fn take(&mut self, log: &Log, end: Index, config: &Config) -> Vec<Entry> {
        let busy = !config.asynchronous_apply && self.applied < self.handed_out;
        let full = self
            .window
            .is_full(usize::MAX, config.apply_inflight_max_bytes);
        if self.handed_out >= end || busy || full {
            return Vec::new();
        }
        let (entries, bytes) = log.slice(self.handed_out + 1, end, config.apply_max_bytes);
        self.handed_out += entries.len() as u64;
        self.window.add(self.handed_out, bytes);
        entries
    }

    /// A snapshot up to `index` replaces all entries that were handed out.
    pub(crate) fn skip_to(&mut self, index: Index) {
        self.handed_out = index;
        self.window.clear();
    }

    /// Records that everything up to `index` is applied. Returns the reads that can now be served.
    pub(crate) fn applied(&mut self, index: Index) -> impl Iterator<Item = ReadReady> {
        assert!(
            index <= self.handed_out,
            "entry {index} was applied but never handed out"
        );
        self.applied = self.applied.max(index);
        self.window.free_to(index);
        let ready = self
            .reads
            .partition_point(|read| read.index <= self.applied);
        self.reads.drain(..ready)
    }

    /// Returns the read if it can be served now; otherwise keeps it until its index is applied.
    pub(crate) fn read(&mut self, mut read: ReadReady, early: bool) -> Option<ReadReady> {
        // Indexes can only decrease after a change of leader. Waiting for a later one is safe.
        if let Some(last) = self.reads.back() {
            read.index = read.index.max(last.index);
        }
        if read.index <= self.applied || early {
            return Some(read);
        }
        self.reads.push_back(read);
        None
    }
}
