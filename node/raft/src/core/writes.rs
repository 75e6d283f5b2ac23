//! Writes in flight to the disk, and the messages that wait for them.

use std::collections::VecDeque;

use crate::entry::HardState;
use crate::message::Envelope;
use crate::ready::WriteTag;
use crate::slow_disk::time_to_write;

/// All writes since the node started.
#[derive(Debug)]
pub(crate) struct Writes {
    /// Messages that must wait until everything now in memory is on disk.
    pub(crate) waiting: Vec<Envelope>,
    /// The hard state of the last write.
    hard_state: HardState,
    in_flight: VecDeque<InFlight>,
    bytes_in_flight: usize,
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
    /// The size of its entries.
    bytes: usize,
    /// The same, with those of the writes that were still in flight then.
    backlog_bytes: usize,
}

impl Writes {
    /// Starts with the hard state that is on disk.
    pub(crate) fn new(hard_state: HardState) -> Writes {
        Writes {
            waiting: Vec::new(),
            hard_state,
            in_flight: VecDeque::new(),
            bytes_in_flight: 0,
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

    pub(crate) fn is_any_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// True if the oldest write has been in flight for longer than `timeout` ticks, plus the time for its backlog.
    pub(crate) fn is_overdue(&self, now: u64, timeout: u64) -> bool {
        self.in_flight.front().is_some_and(|oldest| {
            now > oldest.started_at + time_to_write(oldest.backlog_bytes, timeout)
        })
    }

    /// Starts a write. Returns its tag and the messages to send after it.
    pub(crate) fn start(
        &mut self,
        hard_state: HardState,
        bytes: usize,
        now: u64,
    ) -> (WriteTag, Vec<Envelope>) {
        self.bytes_in_flight += bytes;
        self.hard_state = hard_state;
        self.last_tag = WriteTag(self.last_tag.0 + 1);
        self.in_flight.push_back(InFlight {
            tag: self.last_tag,
            hard_state,
            started_at: now,
            bytes,
            backlog_bytes: self.bytes_in_flight,
        });
        (self.last_tag, std::mem::take(&mut self.waiting))
    }

    /// Completes the oldest write in flight, unless it is newer than `tag`.
    pub(crate) fn complete_oldest(&mut self, tag: WriteTag) -> bool {
        match self.in_flight.front() {
            Some(oldest) if oldest.tag <= tag => {
                self.durable = oldest.hard_state;
                self.bytes_in_flight -= oldest.bytes;
            }
            _ => return false,
        }
        self.in_flight.pop_front();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::slow_disk::BYTES_PER_TIMEOUT;

    /// The election timeout, in ticks.
    const TIMEOUT: u64 = 10;
    const SMALL_BYTES: usize = 1;
    /// A backlog of this size gets two further timeouts.
    const LARGE_BYTES: usize = 2 * BYTES_PER_TIMEOUT as usize;

    fn start(writes: &mut Writes, bytes: usize, now: u64) -> WriteTag {
        let (tag, _messages) = writes.start(HardState::default(), bytes, now);
        tag
    }

    fn assert_overdue_after(writes: &Writes, last_tick: u64) {
        assert!(!writes.is_overdue(last_tick, TIMEOUT));
        assert!(writes.is_overdue(last_tick + 1, TIMEOUT));
    }

    #[test]
    fn a_write_behind_a_large_backlog_has_more_time_and_later_ones_do_not() {
        let mut writes = Writes::new(HardState::default());

        // The small write had to wait for the large one, so it keeps that time.
        let large = start(&mut writes, LARGE_BYTES, 0);
        let behind = start(&mut writes, SMALL_BYTES, 0);
        assert!(writes.complete_oldest(large));
        assert_overdue_after(&writes, 3 * TIMEOUT);
        assert!(writes.complete_oldest(behind));

        // Writes that pile up behind a stalled one must not excuse it.
        let later = 100;
        start(&mut writes, SMALL_BYTES, later);
        start(&mut writes, LARGE_BYTES, later);
        assert_overdue_after(&writes, later + TIMEOUT);
    }
}
