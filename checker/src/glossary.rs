//! The names that the field uses for anomalies, by their names in reports.

use serde::Serialize;

use crate::report::Anomaly;

/// A family of anomalies, across models.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Kind {
    /// A write is gone after it had taken effect.
    LostWrite,
    /// A read returned an older state than it had to.
    StaleRead,
    /// A read returned a write that failed, or that was not committed yet.
    AbortedRead,
    /// A read returned a value that nobody had written.
    GarbageRead,
    /// A value was stored, delivered or given out twice.
    Duplicate,
    /// Values were stored or delivered in the wrong order.
    Reordering,
    /// An update was based on a value that another one had replaced.
    LostUpdate,
    /// Two clients held or used a lock at the same time.
    MutualExclusion,
    /// No order of some operations is legal, and there is no more specific name.
    NotLinearizable,
    /// Any other anomaly.
    Other,
}

use Kind::{
    AbortedRead, Duplicate, GarbageRead, LostUpdate, LostWrite, MutualExclusion, NotLinearizable,
    Other, Reordering, StaleRead,
};

pub(crate) const ABORTED_READ: &str = "aborted-read";
pub(crate) const GARBAGE_READ: &str = "garbage-read";
pub(crate) const LOST_WRITE: &str = "lost-write";
pub(crate) const POSSIBLE_LOSS: &str = "possible-loss";
pub(crate) const STALE_READ: &str = "stale-read";
pub(crate) const NOT_LINEARIZABLE: &str = "not-linearizable";

/// The name in reports, the usual name, and the family.
const NAMES: &[(&str, &str, Kind)] = &[
    ("lost", "lost write", LostWrite),
    (LOST_WRITE, "lost write", LostWrite),
    (POSSIBLE_LOSS, "possibly lost write", LostWrite),
    (
        "lost-unacknowledged",
        "lost write that was read but not acknowledged",
        Other,
    ),
    ("purged", "lost write", LostWrite),
    ("not-replicated", "write missing on a replica", LostWrite),
    ("resurrected", "removed data came back", Other),
    ("stale-removal", "stale read of removed data", StaleRead),
    ("poll-hole", "skipped record", Other),
    ("not-converged", "replicas did not converge", Other),
    ("stale", "stale read", StaleRead),
    (STALE_READ, "stale read", StaleRead),
    ("stale-revision", "stale revision", StaleRead),
    ("non-monotonic-read", "non-monotonic read", StaleRead),
    ("own-write-unread", "read-your-writes violation", StaleRead),
    (ABORTED_READ, "aborted read", AbortedRead),
    ("precommitted-read", "read before commit", AbortedRead),
    (GARBAGE_READ, "garbage read", GarbageRead),
    ("unexpected", "garbage read", GarbageRead),
    ("duplicate", "duplicate", Duplicate),
    ("duplicated", "duplicate", Duplicate),
    ("duplicate-elements", "duplicate write", Duplicate),
    ("duplicate-revision", "duplicate revision", Duplicate),
    ("token-twice", "duplicate fencing token", Duplicate),
    ("order", "reordered writes", Reordering),
    ("offset-rewind", "offset decreased", Reordering),
    ("out-of-order", "out-of-order delivery", Reordering),
    ("poll-order", "out-of-order delivery", Reordering),
    ("poll-back", "consumer rewind", Reordering),
    ("nonmonotonic-poll", "consumer rewind", Reordering),
    ("int-nonmonotonic-poll", "consumer rewind", Reordering),
    ("nonmonotonic-send", "reordered writes", Reordering),
    ("int-nonmonotonic-send", "reordered writes", Reordering),
    ("non-monotonic-write", "non-monotonic write", Reordering),
    (
        "write-before-read",
        "writes-follow-reads violation",
        Reordering,
    ),
    ("pram-violation", "PRAM violation", Other),
    ("decreased", "ID went back", Reordering),
    ("token-order", "fencing token out of order", Reordering),
    ("poll-skip", "skipped record", Other),
    ("int-poll-skip", "skipped record", Other),
    ("inconsistent-offset", "offset conflict", Other),
    ("inconsistent-offsets", "offset conflict", Other),
    ("lost-event", "lost watch event", Other),
    ("undelivered-event", "watch event never delivered", Other),
    ("late-event", "late watch event", Reordering),
    (
        "wrong-previous-value",
        "watch event with a wrong previous value",
        Other,
    ),
    ("watch-rewind", "watch went back in time", Reordering),
    ("duplicate-event", "duplicate watch event", Duplicate),
    ("garbage-event", "watch event without a write", GarbageRead),
    (
        "aborted-event",
        "watch event of a failed write",
        AbortedRead,
    ),
    ("revision-decreased", "revision decreased", Reordering),
    ("false-absence", "delete that missed its key", StaleRead),
    ("wrong-snapshot", "wrong value at a revision", Other),
    ("lost-update", "lost update", LostUpdate),
    ("held-twice", "mutual exclusion violation", MutualExclusion),
    ("fence-broken", "stale token accepted", MutualExclusion),
    ("stale-renewal", "renewal of a lost lock", MutualExclusion),
    ("release-unheld", "release of a lock not held", Other),
    (NOT_LINEARIZABLE, "not linearizable", NotLinearizable),
    ("wrong-total", "wrong total of all accounts", Other),
    ("incomparable-snapshots", "non-monotonic snapshots", Other),
    ("partial-commit", "partly lost transaction", LostWrite),
    ("out-of-bounds", "counter out of bounds", Other),
    ("never-ok", "no successful operation", Other),
    ("G0", "write cycle (G0)", Other),
    ("G1a", "aborted read (G1a)", AbortedRead),
    ("G1b", "intermediate read (G1b)", AbortedRead),
    ("G1c", "circular information flow (G1c)", Other),
    ("G-single", "read skew (G-single)", Other),
    ("G2", "write skew through a predicate (G2)", Other),
    ("G2-item", "write skew (G2-item)", Other),
    (
        "G-single-realtime",
        "stale read (G-single-realtime)",
        StaleRead,
    ),
    (
        "G-single-process",
        "stale read in a session (G-single-process)",
        StaleRead,
    ),
    ("internal", "inconsistent reads in a transaction", Other),
    ("non-monotonic-view", "non-monotonic view", Other),
    (
        "incompatible-order",
        "reads disagree on the order of writes",
        Reordering,
    ),
];

/// Like [`look_up`], but it tells the two kinds of `unexpected` apart.
pub(crate) fn of_anomaly(anomaly: &Anomaly) -> (String, Kind) {
    match &*anomaly.name {
        "unexpected" if anomaly.details.failed_write.is_some() => look_up(ABORTED_READ),
        id => look_up(id),
    }
}

/// The usual name of an anomaly, and its family.
pub(crate) fn look_up(id: &str) -> (String, Kind) {
    match NAMES.iter().find(|(known, ..)| *known == id) {
        Some(&(_, name, kind)) => (name.to_owned(), kind),
        None if id.starts_with('G') => (format!("dependency cycle ({id})"), Other),
        None => (id.replace('-', " "), Other),
    }
}
