//! Writes in flight to the disk, and the messages that wait for them.

use std::collections::VecDeque;

use crate::entry::HardState;
use crate::message::Envelope;
use crate::ready::WriteTag;

/// All writes since the node started.
#[derive(Debug)]
pub(crate) struct Writes {
    /// Messages that must wait until everything now in memory is on disk.
    pub(crate) waiting: Vec<Envelope>,
    /// The hard state of the last write.
    hard_state: HardState,
    in_flight: VecDeque<InFlight>,
    last_tag: WriteTag,
    durable: HardState,
}

/// A write that has not been completed.
#[derive(Clone, Copy, Debug)]
struct InFlight {
    tag: WriteTag,
    /// The term and vote that this write makes durable.
    hard_state: HardState,
    /// The tick at which the write was handed out.
    started_at: u64,
}

impl Writes {
    /// Starts with the hard state that is on disk.
    pub(crate) fn new(hard_state: HardState) -> Writes {
        Writes {
            waiting: Vec::new(),
            hard_state,
            in_flight: VecDeque::new(),
            last_tag: WriteTag::default(),
            durable: hard_state,
        }
    }

    /// True if the last write contained another hard state.
    pub(crate) fn has_changed(&self, hard_state: HardState) -> bool {
        self.hard_state != hard_state
    }

    /// The term and vote on disk.
    pub(crate) fn durable(&self) -> HardState {
        self.durable
    }

    /// The tick at which the oldest write in flight was handed out.
    pub(crate) fn oldest_started_at(&self) -> Option<u64> {
        self.in_flight.front().map(|oldest| oldest.started_at)
    }

    /// Starts a write. Returns its tag and the messages to send after it.
    pub(crate) fn start(&mut self, hard_state: HardState, now: u64) -> (WriteTag, Vec<Envelope>) {
        self.hard_state = hard_state;
        self.last_tag = WriteTag(self.last_tag.0 + 1);
        self.in_flight.push_back(InFlight {
            tag: self.last_tag,
            hard_state,
            started_at: now,
        });
        (self.last_tag, std::mem::take(&mut self.waiting))
    }

    /// Completes the oldest write in flight, unless it is newer than `tag`.
    pub(crate) fn complete_oldest(&mut self, tag: WriteTag) -> bool {
        match self.in_flight.front() {
            Some(oldest) if oldest.tag <= tag => self.durable = oldest.hard_state,
            _ => return false,
        }
        self.in_flight.pop_front();
        true
    }
}
