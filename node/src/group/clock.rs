//! The replicated time of a group, which determines when leases and sessions expire.
//!
//! It is not the wall clock: the leader advances it by its own monotonic clock, starting from the
//! latest time in the log, and it stands still while there is no leader. So changing a node's clock
//! has no effect, and after a change of leader a lease may last longer than asked for, never
//! shorter.

use std::time::Instant;

/// The leader's clock of replicated time.
#[derive(Debug)]
pub(super) struct Clock {
    base_ms: u64,
    since: Instant,
}

impl Clock {
    pub(super) fn new(base_ms: u64) -> Clock {
        Clock {
            base_ms,
            since: Instant::now(),
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.base_ms + self.since.elapsed().as_millis() as u64
    }

    /// Advances to the time of an applied entry if that is later.
    pub(super) fn observe(&mut self, applied_ms: u64) {
        if applied_ms > self.now_ms() {
            *self = Clock::new(applied_ms);
        }
    }
}
