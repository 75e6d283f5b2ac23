//! The time at which a run of a search must come to its end.

use std::ops::Range;
use std::time::{Duration, Instant};

use tokio::sync::watch;

#[derive(Debug, Clone)]
pub struct Deadline {
    /// It can move while the run lasts.
    pub time: watch::Receiver<Instant>,
    /// The single turns that may be left out. Those after them bring earlier damage to light.
    pub optional: Range<usize>,
    /// A cluster that may still recover after this long leaves the verdict unknown.
    pub recovery_max: Duration,
}

impl Deadline {
    pub(crate) fn leaves_out(&self, turn: usize) -> bool {
        self.optional.contains(&turn) && *self.time.borrow() <= Instant::now()
    }
}
