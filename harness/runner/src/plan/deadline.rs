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
    /// True if the optional turns are scenes, which are left out once the cluster has lost a voter for good.
    pub needs_all_voters: bool,
}

impl Deadline {
    /// The reason to leave a turn out.
    pub(crate) fn leaves_out(&self, turn: usize, has_lost_voter: bool) -> Option<&'static str> {
        if !self.optional.contains(&turn) {
            None
        } else if self.needs_all_voters && has_lost_voter {
            Some("an earlier scene has left the cluster with fewer voters")
        } else {
            (*self.time.borrow() <= Instant::now()).then_some("the time of the search was over")
        }
    }
}
