//! The anomalies, as data: the kind, and the transactions that demonstrate it.
//!
//! Names follow Adya's *Weak Consistency* (1999) and Elle (Kingsbury and Alvaro, VLDB 2020). A
//! suffix names the other order that the cycle relies on: `-process` the order of one client's
//! transactions, `-realtime` that one transaction ended before another began.

use std::collections::BTreeMap;
use std::fmt;

use super::table::{Data, Table};
use crate::model::options::Level::{
    self, Causal, ConsistentView, CursorStability, MonotonicAtomicView, ReadAtomic, ReadCommitted,
    ReadUncommitted, RepeatableRead, SnapshotIsolation, StrictSerializable,
    StrongSessionSerializable, StrongSessionSnapshotIsolation, StrongSnapshotIsolation,
};

/// The shape of a cycle of dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Shape {
    /// Write dependencies only.
    G0,
    /// Write dependencies and at least one read dependency.
    G1c,
    /// Exactly one anti-dependency.
    GSingle,
    /// Several anti-dependencies, none adjacent to another.
    GNonadjacent,
    /// Several anti-dependencies, at least two of them adjacent.
    G2Item,
}

/// The order that a cycle relies on besides data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ExtraOrder {
    None,
    /// The order within processes.
    Process,
    /// Real time.
    Realtime,
}

/// A [session guarantee](super::detectors::sessions).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Guarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
    /// The first three together.
    Pram,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum AnomalyKind {
    Cycle(Shape, ExtraOrder),
    /// Aborted read: a committed transaction read a write of an aborted one.
    G1a,
    /// Intermediate read: a transaction read a version that its writer replaced itself.
    G1b,
    /// A transaction updated a version that another transaction had replaced already.
    LostUpdate,
    /// A committed write was based on an aborted one.
    DirtyUpdate,
    /// A read contradicts earlier reads or writes of the same transaction.
    Internal,
    /// A transaction read a value that it wrote only later.
    FutureRead,
    /// Two reads of a list return its elements in different orders.
    IncompatibleOrder,
    /// A read list contains a value twice.
    Duplicates,
    /// A read returned a value that was never written.
    Garbage,
    /// The inferred order of a key's versions has a cycle.
    CyclicVersions,
    /// A transaction observed another one, and later missed one of its writes.
    NonMonotonicView,
    /// A transaction observed only some of another one's writes.
    FracturedRead,
    /// A transaction missed a write that it causally depends on.
    CausalityViolation,
    Session(Guarantee),
}

impl AnomalyKind {
    /// The weakest levels that forbid this anomaly.
    pub(crate) fn weakest_violated(self, data: Data) -> &'static [Level] {
        use AnomalyKind::Cycle;
        use ExtraOrder::{None, Process, Realtime};
        match self {
            // The version order of registers is inferred from committed reads.
            Cycle(Shape::G0, None) if data == Data::Registers => &[ReadCommitted],
            Self::Garbage
            | Self::Duplicates
            | Self::IncompatibleOrder
            | Self::DirtyUpdate
            | Self::FutureRead
            | Cycle(Shape::G0, None) => &[ReadUncommitted],
            Self::G1a | Self::G1b | Self::CyclicVersions | Cycle(Shape::G1c, None) => {
                &[ReadCommitted]
            }
            Self::NonMonotonicView => &[MonotonicAtomicView],
            Self::Internal | Self::FracturedRead => &[ReadAtomic, RepeatableRead],
            Self::CausalityViolation
            | Self::Session(_)
            | Cycle(Shape::G0 | Shape::G1c, Process) => &[Causal],
            Self::LostUpdate => &[CursorStability],
            Cycle(Shape::GSingle, None) => &[ConsistentView, RepeatableRead],
            Cycle(Shape::GNonadjacent, None) => &[SnapshotIsolation, RepeatableRead],
            Cycle(Shape::G2Item, None) => &[RepeatableRead],
            Cycle(Shape::GSingle | Shape::GNonadjacent, Process) => {
                &[StrongSessionSnapshotIsolation]
            }
            Cycle(Shape::G2Item, Process) => &[StrongSessionSerializable],
            Cycle(Shape::G2Item, Realtime) => &[StrictSerializable],
            Cycle(_, Realtime) => &[StrongSnapshotIsolation],
        }
    }

    /// The name in reports. If anti-dependencies may be those of predicates, G2-item is G2.
    pub(crate) fn name(self, table: &Table) -> String {
        self.to_string()
            .replace("-item", if table.has_misses { "" } else { "-item" })
    }

    /// The name without the suffix for the extra order.
    fn base_name(self) -> &'static str {
        match self {
            Self::Cycle(Shape::G0, _) => "G0",
            Self::Cycle(Shape::G1c, _) => "G1c",
            Self::Cycle(Shape::GSingle, _) => "G-single",
            Self::Cycle(Shape::GNonadjacent, _) => "G-nonadjacent",
            Self::Cycle(Shape::G2Item, _) => "G2-item",
            Self::G1a => "G1a",
            Self::G1b => "G1b",
            Self::LostUpdate => "lost-update",
            Self::DirtyUpdate => "dirty-update",
            Self::Internal => "internal",
            Self::FutureRead => "future-read",
            Self::IncompatibleOrder => "incompatible-order",
            Self::Duplicates => "duplicate-elements",
            Self::Garbage => "garbage-read",
            Self::CyclicVersions => "cyclic-versions",
            Self::NonMonotonicView => "non-monotonic-view",
            Self::FracturedRead => "fractured-read",
            Self::CausalityViolation => "causality-violation",
            Self::Session(Guarantee::ReadYourWrites) => "own-write-unread",
            Self::Session(Guarantee::MonotonicReads) => "non-monotonic-read",
            Self::Session(Guarantee::MonotonicWrites) => "non-monotonic-write",
            Self::Session(Guarantee::WritesFollowReads) => "write-before-read",
            Self::Session(Guarantee::Pram) => "pram-violation",
        }
    }
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.base_name())?;
        f.write_str(match self {
            Self::Cycle(_, ExtraOrder::Process) => "-process",
            Self::Cycle(_, ExtraOrder::Realtime) => "-realtime",
            _ => "",
        })
    }
}

/// Why one transaction must precede another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Dependency {
    /// Write dependency: the second wrote the version that follows one of the first.
    Ww { before: u32, after: u32 },
    /// Read dependency: the second read a version that the first wrote.
    Wr { version: u32 },
    /// Anti-dependency: the first read a version, the second wrote the one that follows it.
    Rw { read: u32, after: u32 },
    /// Version `older` of the first was visible to `reader`, which read that of the second.
    Visible { reader: u32, read: u32, older: u32 },
    /// One process executed the first, then the second.
    Process,
    /// The first ended before the second began.
    Realtime,
}

/// One edge of a cycle or of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Step {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) dependency: Dependency,
}

impl Step {
    pub(crate) fn new(from: u32, to: u32, dependency: Dependency) -> Self {
        Self {
            from,
            to,
            dependency,
        }
    }

    /// The transactions involved, without `to`.
    fn transactions(&self) -> impl Iterator<Item = u32> + use<> {
        let reader = match self.dependency {
            Dependency::Visible { reader, .. } => Some(reader),
            _ => None,
        };
        std::iter::once(self.from).chain(reader)
    }
}

/// The evidence for an anomaly. Transactions and versions are numbers of the table; `op` is the
/// position of a micro-operation in its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    Cycle(Vec<Step>),
    /// A cycle in which some steps are [`Dependency::Visible`].
    CycleOfViews {
        steps: Vec<Step>,
        /// How the writes of those steps reached their readers.
        paths: Vec<Step>,
    },
    /// `reader` read `version`, written by `writer` if by anyone.
    Read {
        reader: u32,
        version: u32,
        writer: Option<u32>,
    },
    /// `txn` read a list that contains `version` twice.
    Duplicate {
        txn: u32,
        version: u32,
    },
    /// A list that `txn` read differs from one that `other` read from position `at` on.
    IncompatibleReads {
        txn: u32,
        op: u32,
        other: u32,
        at: u32,
    },
    /// Micro-operation `op` of `txn` contradicts `other` of the same transaction.
    Internal {
        txn: u32,
        op: u32,
        other: u32,
    },
    /// `txn` read or wrote the value of `before`, and next read that of `after`. Several writes may
    /// explain one of the reads.
    Reread {
        txn: u32,
        before: u32,
        after: u32,
    },
    /// `reader` read the values of these versions, which are never visible together.
    Fractured {
        reader: u32,
        versions: [u32; 2],
    },
    /// The committed version directly follows the aborted one.
    DirtyUpdate {
        aborted: u32,
        committed: u32,
        writers: [u32; 2],
    },
    /// Both transactions read `version` and then wrote its key.
    ConcurrentUpdates {
        version: u32,
        first: u32,
        second: u32,
    },
    /// `txn` read `version` and then wrote `written`, but `by` wrote `between` in between.
    InterveningWrite {
        txn: u32,
        version: u32,
        written: u32,
        between: u32,
        by: u32,
    },
    /// Versions of a key, each before the next. The last is the first again.
    VersionCycle(Vec<u32>),
    /// `reader` read `version` although `newer`, of the same key, was visible to it.
    MissedWrite {
        reader: u32,
        version: u32,
        newer: u32,
        /// How the reader depends on the writer of `newer`.
        path: Vec<Step>,
    },
}

impl Evidence {
    /// The steps that a cycle relies on, but that are not a part of it.
    pub(crate) fn paths(&self) -> &[Step] {
        match self {
            Self::CycleOfViews { paths, .. } => paths,
            _ => &[],
        }
    }

    /// The transactions involved, each once.
    pub(crate) fn transactions(&self) -> Vec<u32> {
        let mut txns = match self {
            Self::Cycle(steps) | Self::CycleOfViews { steps, .. } => steps
                .iter()
                .chain(self.paths())
                .flat_map(Step::transactions)
                .collect(),
            Self::Read { reader, writer, .. } => std::iter::once(*reader).chain(*writer).collect(),
            Self::Duplicate { txn, .. } | Self::Internal { txn, .. } | Self::Reread { txn, .. } => {
                vec![*txn]
            }
            Self::Fractured { reader, .. } => vec![*reader],
            Self::IncompatibleReads { txn, other, .. } => vec![*txn, *other],
            Self::DirtyUpdate { writers, .. } => writers.to_vec(),
            Self::ConcurrentUpdates { first, second, .. } => vec![*first, *second],
            Self::InterveningWrite { txn, by, .. } => vec![*txn, *by],
            Self::VersionCycle(_) => Vec::new(),
            Self::MissedWrite { reader, path, .. } => {
                let mut txns: Vec<u32> = path.iter().flat_map(Step::transactions).collect();
                txns.push(*reader);
                txns
            }
        };
        let mut seen = hashbrown::HashSet::new();
        txns.retain(|txn| seen.insert(*txn));
        txns
    }
}

/// An anomaly and one demonstration of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Anomaly {
    pub(crate) kind: AnomalyKind,
    pub(crate) evidence: Evidence,
    /// False for a cycle if the search ended before it ruled out a shorter one.
    pub(crate) smallest: bool,
}

/// The number of examples kept for each kind of anomaly.
const EXAMPLES_MAX: usize = 8;

/// The anomalies found: the number of each kind, and the first examples.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    pub(crate) examples: Vec<Anomaly>,
    pub(crate) counts: BTreeMap<AnomalyKind, usize>,
}

impl Findings {
    /// Adds an anomaly. `evidence` is called only if it becomes an example.
    pub(crate) fn add(&mut self, kind: AnomalyKind, evidence: impl FnOnce() -> Evidence) {
        if self.count(kind, 1) {
            self.examples.push(Anomaly {
                kind,
                evidence: evidence(),
                smallest: true,
            });
        }
    }

    /// Adds a read that contradicts another micro-operation of its transaction, given their
    /// positions.
    pub(crate) fn add_contradiction(&mut self, txn: u32, read: usize, other: usize) {
        let kind = if other > read {
            AnomalyKind::FutureRead
        } else {
            AnomalyKind::Internal
        };
        let (op, other) = (read as u32, other as u32);
        self.add(kind, || Evidence::Internal { txn, op, other });
    }

    /// Adds an anomaly that has its evidence.
    pub(crate) fn push(&mut self, anomaly: Anomaly) {
        if self.count(anomaly.kind, 1) {
            self.examples.push(anomaly);
        }
    }

    /// Counts anomalies of a kind. Returns whether there is room for one more example.
    fn count(&mut self, kind: AnomalyKind, number: usize) -> bool {
        let count = self.counts.entry(kind).or_default();
        *count += number;
        *count <= EXAMPLES_MAX
    }

    /// Adds the findings of another part of the history.
    pub(crate) fn merge(&mut self, other: Self) {
        for anomaly in other.examples {
            self.push(anomaly);
        }
        for (kind, count) in other.counts {
            self.count(kind, count.saturating_sub(EXAMPLES_MAX));
        }
    }

    pub(crate) fn has(&self, kind: AnomalyKind) -> bool {
        self.counts.contains_key(&kind)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }
}
