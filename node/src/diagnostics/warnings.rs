//! Limits how often similar warnings are logged, so that a misbehaving peer or client cannot fill
//! the disk with them.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Time between two warnings of one kind.
const INTERVAL: Duration = Duration::from_secs(10);

/// The last warning of each kind, and the number of similar events since then.
#[derive(Debug, Default)]
pub(crate) struct Warnings(Mutex<HashMap<&'static str, (Instant, u64)>>);

impl Warnings {
    /// Counts an event. If a warning is due, returns the number of similar events that were not
    /// logged.
    pub(crate) fn due(&self, kind: &'static str) -> Option<u64> {
        let now = Instant::now();
        let mut kinds = self.0.lock();
        match kinds.get_mut(kind) {
            Some((last, skipped)) if now.duration_since(*last) < INTERVAL => {
                *skipped += 1;
                None
            }
            _ => Some(
                kinds
                    .insert(kind, (now, 0))
                    .map_or(0, |(_, skipped)| skipped),
            ),
        }
    }
}
