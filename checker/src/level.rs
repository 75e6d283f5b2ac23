//! Isolation levels.
//!
//! The definitions are those of Adya (1999), Bailis et al. (*Highly Available Transactions*, 2013),
//! Cerone and Gotsman (2016), and Biswas and Enea (*On the Complexity of Checking Transactional
//! Consistency*, 2019). `strong session` adds the order within each process, `strong` and `strict`
//! add real time. Without predicates, repeatable read and serializability forbid the same cycles.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// An isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// Writes are totally ordered (PL-1).
    ReadUncommitted,
    /// Reads return committed, final versions (PL-2).
    ReadCommitted,
    /// Once a transaction has observed another one, it misses none of its writes.
    MonotonicAtomicView,
    /// A transaction observes all writes of another one or none.
    ReadAtomic,
    /// A transaction observes everything that the transactions it observed depend on, including
    /// earlier ones of their processes, and all agree on one order of writes (causal convergence).
    Causal,
    /// No other write comes between a transaction's read of a key and its own write of it: no lost
    /// updates (P4 of Berenson et al., *A Critique of ANSI SQL Isolation Levels*, 1995).
    CursorStability,
    /// Each transaction reads from one consistent snapshot of its dependencies (PL-2+).
    ConsistentView,
    /// Serializable except for predicates (PL-2.99).
    RepeatableRead,
    /// Snapshots follow one order of commits, and concurrent transactions never write the same key.
    SnapshotIsolation,
    /// Snapshot isolation that respects the order of each process.
    StrongSessionSnapshotIsolation,
    /// Snapshot isolation that respects real time.
    StrongSnapshotIsolation,
    /// Equivalent to executing one transaction after the other (PL-3).
    Serializable,
    /// Serializable in an order that respects the order of each process.
    StrongSessionSerializable,
    /// Serializable in an order that respects real time.
    StrictSerializable,
}

/// The verdict on one level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LevelStatus {
    /// The history satisfies it.
    Holds,
    /// The history violates it.
    Violated,
    /// No violation was found, and no proof either.
    #[default]
    #[serde(rename = "open")]
    Undecided,
}

use Level::{
    Causal, ConsistentView, CursorStability, MonotonicAtomicView, ReadAtomic, ReadCommitted,
    ReadUncommitted, RepeatableRead, Serializable, SnapshotIsolation, StrictSerializable,
    StrongSessionSerializable, StrongSessionSnapshotIsolation, StrongSnapshotIsolation,
};

impl Level {
    /// All levels. Each comes after those that it implies.
    pub const ALL: [Self; 14] = [
        ReadUncommitted,
        ReadCommitted,
        MonotonicAtomicView,
        ReadAtomic,
        Causal,
        CursorStability,
        ConsistentView,
        RepeatableRead,
        SnapshotIsolation,
        StrongSessionSnapshotIsolation,
        StrongSnapshotIsolation,
        Serializable,
        StrongSessionSerializable,
        StrictSerializable,
    ];

    /// The strongest levels that this one implies. See [`Level::implies`] for all.
    fn next_weaker(self) -> &'static [Self] {
        match self {
            ReadUncommitted => &[],
            ReadCommitted => &[ReadUncommitted],
            MonotonicAtomicView | CursorStability => &[ReadCommitted],
            ReadAtomic => &[MonotonicAtomicView],
            Causal => &[ReadAtomic],
            ConsistentView | RepeatableRead => &[ReadAtomic, CursorStability],
            SnapshotIsolation => &[ConsistentView],
            StrongSessionSnapshotIsolation => &[SnapshotIsolation, Causal],
            StrongSnapshotIsolation => &[StrongSessionSnapshotIsolation],
            Serializable => &[RepeatableRead, SnapshotIsolation],
            StrongSessionSerializable => &[Serializable, StrongSessionSnapshotIsolation],
            StrictSerializable => &[StrongSessionSerializable, StrongSnapshotIsolation],
        }
    }

    /// True if every history that satisfies this level satisfies `other` too.
    pub fn implies(self, other: Self) -> bool {
        self == other || self.next_weaker().iter().any(|level| level.implies(other))
    }

    /// True if it makes no demands on the rows that a predicate read does not return.
    pub(crate) fn allows_phantoms(self) -> bool {
        RepeatableRead.implies(self)
    }

    /// The level that makes the same demands except for real time.
    pub(crate) fn without_real_time(self) -> Self {
        match self {
            StrictSerializable => StrongSessionSerializable,
            StrongSnapshotIsolation => StrongSessionSnapshotIsolation,
            other => other,
        }
    }

    /// The name in reports and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            ReadUncommitted => "read-uncommitted",
            ReadCommitted => "read-committed",
            MonotonicAtomicView => "monotonic-atomic-view",
            ReadAtomic => "read-atomic",
            Causal => "causal",
            CursorStability => "cursor-stability",
            ConsistentView => "consistent-view",
            RepeatableRead => "repeatable-read",
            SnapshotIsolation => "snapshot-isolation",
            StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            StrongSnapshotIsolation => "strong-snapshot-isolation",
            Serializable => "serializable",
            StrongSessionSerializable => "strong-session-serializable",
            StrictSerializable => "strict-serializable",
        }
    }
}

/// Other names of the same levels: abbreviations, and those of Elle and Adya.
const SYNONYMS: [(&str, Level); 28] = [
    ("RU", ReadUncommitted),
    ("RC", ReadCommitted),
    ("MAV", MonotonicAtomicView),
    ("RA", ReadAtomic),
    ("CC", Causal),
    ("TCC", Causal),
    ("causal-consistency", Causal),
    ("CS", CursorStability),
    ("RR", RepeatableRead),
    ("SI", SnapshotIsolation),
    ("snapshot", SnapshotIsolation),
    ("SER", Serializable),
    ("serializability", Serializable),
    ("SSER", StrictSerializable),
    ("strict-serializability", StrictSerializable),
    ("PL-1", ReadUncommitted),
    ("PL-2", ReadCommitted),
    ("PL-CS", CursorStability),
    ("PL-2+", ConsistentView),
    ("PL-2.99", RepeatableRead),
    ("PL-SI", SnapshotIsolation),
    ("PL-3", Serializable),
    ("PL-SS", StrictSerializable),
    ("conflict-serializable", Serializable),
    ("view-serializable", Serializable),
    ("1SR", Serializable),
    ("session-serializable", StrongSessionSerializable),
    ("strong-serializable", StrictSerializable),
];

/// True if two names differ only in letter case and separators.
pub(crate) fn is_same_name(one: &str, other: &str) -> bool {
    let letters = |name: &str| name.to_lowercase().replace(['-', '_', ' ', ':'], "");
    letters(one) == letters(other)
}

impl FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL
            .into_iter()
            .find(|level| is_same_name(level.name(), name));
        let synonym = SYNONYMS
            .into_iter()
            .find(|(other, _)| is_same_name(other, name));
        found.or(synonym.map(|(_, level)| level)).ok_or_else(|| {
            let names = Self::ALL.map(Level::name).join(", ");
            format!("unknown isolation level {name:?}: must be one of {names}")
        })
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::Level;

    #[test]
    fn synonyms_name_the_same_level() {
        assert_eq!("strong-serializable".parse(), Ok(Level::StrictSerializable));
        assert_eq!("PL-2+".parse(), Ok(Level::ConsistentView));
        for name in [
            "READ COMMITTED",
            "ReadCommitted",
            "read_committed",
            ":read-committed",
            "pl-2",
        ] {
            assert_eq!(name.parse(), Ok(Level::ReadCommitted));
        }
        assert!("PL-4".parse::<Level>().is_err());
    }

    #[test]
    fn levels_are_stored_by_name() {
        for level in Level::ALL {
            assert_eq!(serde_json::to_value(level).unwrap(), level.name());
        }
    }
}
