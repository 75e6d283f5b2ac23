//! The status of each isolation level, derived from anomalies, cycles and proofs.

use super::anomaly::{AnomalyKind, ExtraOrder, Findings, Shape};
use super::certificate::Event;
use super::graph::components::{Components, has_cycle_without_adjacent_rw};
use super::graph::{EdgeKinds, Graph};
use super::table::Data;
use crate::budget::{BudgetTracker, Exhausted};
use crate::options::Level;

/// The verdict on one isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LevelStatus {
    Holds,
    Violated,
    /// No violation was found, and no proof either.
    Undecided,
}

impl LevelStatus {
    /// The name in reports.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Violated => "violated",
            Self::Undecided => "open",
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Analysis {
    pub(crate) findings: Findings,
    pub(crate) statuses: Vec<(Level, LevelStatus)>,
    /// The strongest level that was proven by an order, and the order.
    pub(crate) certificate: Option<(Level, Vec<Event>)>,
    /// Levels that no order satisfies, as a search showed. There may be no anomaly for them.
    pub(crate) refuted: Vec<Level>,
    /// Levels that were not decided, and the reasons.
    pub(crate) undecided: Vec<(Level, String)>,
    /// Kinds of cycles whose search ran out of steps. There may be some.
    pub(crate) unfinished_searches: Vec<AnomalyKind>,
    /// The reason if the analysis ended early. The findings are valid, but no level is said to
    /// hold.
    pub(crate) interrupted: Option<String>,
}

impl Analysis {
    pub(crate) fn status(&self, level: Level) -> LevelStatus {
        let found = self.statuses.iter().find(|(other, _)| *other == level);
        found.map_or(LevelStatus::Undecided, |(_, status)| *status)
    }

    pub(super) fn set_strict_serializable(&mut self, proof: Vec<Event>) {
        self.statuses = Level::ALL.map(|level| (level, LevelStatus::Holds)).to_vec();
        self.certificate = Some((Level::StrictSerializable, proof));
    }

    /// The violated levels that imply no other violated level.
    pub(crate) fn weakest_violated(&self) -> Vec<Level> {
        self.extreme_levels(|it| it == LevelStatus::Violated, Level::implies)
    }

    /// The levels that may hold and are not implied by another such level.
    pub(crate) fn strongest_possible(&self) -> Vec<Level> {
        self.extreme_levels(|it| it != LevelStatus::Violated, |a, b| b.implies(a))
    }

    /// The levels with a matching status, except those that are redundant given another of them.
    fn extreme_levels(
        &self,
        matches: fn(LevelStatus) -> bool,
        is_redundant: fn(Level, Level) -> bool,
    ) -> Vec<Level> {
        let mut all = Level::ALL.to_vec();
        all.retain(|&level| matches(self.status(level)));
        let is_extreme = |&a: &Level| !all.iter().any(|&b| a != b && is_redundant(a, b));
        all.iter().copied().filter(is_extreme).collect()
    }
}

/// The results of an analysis other than anomalies.
// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Debug, Default)]
pub(crate) struct Facts {
    /// Levels that are violated, whether or not an anomaly demonstrates it.
    pub(crate) violated: Vec<Level>,
    /// Levels with a proof.
    pub(crate) proven: Vec<Level>,
    /// The search for anomalies ended. Before that no level is known to hold.
    pub(crate) complete: bool,
    /// The order of every key's versions is known.
    pub(crate) total_order: bool,
    /// The known dependencies have no cycle.
    pub(crate) acyclic: bool,
    /// Some version has several candidates for the next one.
    pub(crate) branches: bool,
    /// Monotonic atomic view, read atomic and cursor stability were checked.
    pub(crate) weak_levels_checked: bool,
    /// Causal consistency was checked.
    pub(crate) causal_checked: bool,
}

impl Facts {
    /// The status of each level, weaker levels first.
    pub(crate) fn statuses(&self, analysis: &Analysis, data: Data) -> Vec<(Level, LevelStatus)> {
        let counts = &analysis.findings.counts;
        let mut statuses: Vec<(Level, LevelStatus)> = Vec::new();
        for level in Level::ALL {
            let is_violated = |(other, status): &(Level, LevelStatus)| {
                *status == LevelStatus::Violated && level.implies(*other)
            };
            let forbids = |kind: AnomalyKind| kind.weakest_violated(data).contains(&level);
            let violated = self.violated.contains(&level)
                || statuses.iter().any(is_violated)
                || counts.keys().any(|kind| forbids(*kind));
            let status = if violated {
                LevelStatus::Violated
            } else if self.complete && self.holds(level, analysis) {
                LevelStatus::Holds
            } else {
                LevelStatus::Undecided
            };
            statuses.push((level, status));
        }
        statuses
    }

    /// True if a level holds, given that no violation was found.
    fn holds(&self, level: Level, analysis: &Analysis) -> bool {
        if (self.total_order && self.acyclic) || self.proven.iter().any(|it| it.implies(level)) {
            return true;
        }
        match level {
            // These depend on no version order, or any order will do.
            Level::ReadUncommitted | Level::ReadCommitted => true,
            Level::MonotonicAtomicView | Level::ReadAtomic => self.weak_levels_checked,
            Level::Causal => self.causal_checked,
            Level::ConsistentView => {
                let g_single = AnomalyKind::Cycle(Shape::GSingle, ExtraOrder::None);
                let exhausted = analysis.unfinished_searches.contains(&g_single);
                self.total_order && !self.branches && !exhausted
            }
            Level::SnapshotIsolation
            | Level::StrongSessionSnapshotIsolation
            | Level::StrongSnapshotIsolation => self.total_order && !self.branches,
            Level::CursorStability => self.total_order && self.weak_levels_checked,
            Level::RepeatableRead
            | Level::Serializable
            | Level::StrongSessionSerializable
            | Level::StrictSerializable => self.total_order,
        }
    }
}

/// The levels that are violated by some cycle, each decided in one pass over the graph.
pub(crate) fn violated_by_cycles(
    graph: &Graph,
    components: &Components,
    data: Data,
    budget: &BudgetTracker,
) -> Result<Vec<Level>, Exhausted> {
    const WW: EdgeKinds = EdgeKinds::WW;
    const WW_WR: EdgeKinds = EdgeKinds::WW_WR;
    const DATA: EdgeKinds = EdgeKinds::DATA;
    const SESSIONS: EdgeKinds = EdgeKinds::PROCESS;
    const REALTIME: EdgeKinds = EdgeKinds::PROCESS.with(EdgeKinds::REALTIME);
    let mut violated = Vec::new();
    if components.is_empty() {
        return Ok(violated);
    }
    for (kinds, levels) in [
        (WW, &[Level::ReadUncommitted][..]),
        (WW_WR, &[Level::ReadCommitted]),
        (WW_WR.with(SESSIONS), &[Level::Causal]),
        (DATA, &[Level::RepeatableRead, Level::Serializable]),
        (DATA.with(SESSIONS), &[Level::StrongSessionSerializable]),
        (DATA.with(REALTIME), &[Level::StrictSerializable]),
    ] {
        let is_relevant = kinds != WW || data == Data::Lists;
        if is_relevant && !components.split(graph, kinds, budget)?.is_empty() {
            violated.extend_from_slice(levels);
        }
    }
    for (kinds, level) in [
        (WW_WR, Level::SnapshotIsolation),
        (WW_WR.with(SESSIONS), Level::StrongSessionSnapshotIsolation),
        (WW_WR.with(REALTIME), Level::StrongSnapshotIsolation),
    ] {
        if has_cycle_without_adjacent_rw(graph, components, kinds, budget)? {
            violated.push(level);
        }
    }
    Ok(violated)
}
