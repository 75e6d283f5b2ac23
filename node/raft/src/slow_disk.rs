//! How long a write may take before its disk counts as stalled.

/// What even a slow disk writes within an election timeout.
pub(crate) const BYTES_PER_TIMEOUT: u64 = 10 << 20;

/// The time in which a disk that works has written a backlog, in the unit of `election_timeout`.
///
/// A stalled disk costs the leadership, and a burst of large entries must not.
#[must_use]
pub fn time_to_write(backlog_bytes: usize, election_timeout: u64) -> u64 {
    election_timeout + election_timeout * backlog_bytes as u64 / BYTES_PER_TIMEOUT
}
