//! The status of each isolation level, derived from anomalies, cycles and proofs.

use crate::budget::{BudgetTracker, Exhausted};
use crate::level::LevelStatus;
use crate::model::options::Level;
use crate::transactions::anomaly::{AnomalyKind, ExtraOrder, Findings, Shape};
use crate::transactions::graph::components::{Components, has_cycle_without_adjacent_rw};
use crate::transactions::graph::{EdgeKinds, Graph};
use crate::transactions::proof::certificate::Event;
use crate::transactions::table::{Data, Table};

#[derive(Debug)]
pub(crate) struct Analysis {
    data: Data,
    /// The strongest level that the recording can show.
    pub(super) strongest: Level,
    /// Some reads were left out, so only an order that was replayed with them proves a level.
    is_partial: bool,
    /// Replaces the status of read uncommitted, if its violations may be reads of appends that were
    /// rolled back. They violate read committed in any case.
    pub(crate) after_rollbacks: Option<LevelStatus>,
    /// The levels whose status comes from [another analysis](super::phantoms).
    pub(super) overridden: Vec<(Level, LevelStatus)>,
    /// If some anomalies may be phantoms: the kinds that the history has without them.
    pub(super) item_anomalies: Option<Vec<AnomalyKind>>,
    pub(crate) findings: Findings,
    pub(super) facts: Facts,
    /// The strongest level that was proven by an order, and the order.
    pub(crate) certificate: Option<(Level, Vec<Event>)>,
    /// Levels that no order satisfies, as a search showed. There may be no anomaly for them.
    pub(crate) refuted: Vec<Level>,
    /// Levels that were not decided, and the reasons.
    pub(crate) undecided: Vec<(Level, String)>,
    /// Kinds of cycles whose search ran out of steps. There may be some.
    pub(crate) unfinished_searches: Vec<AnomalyKind>,
    /// The reason if the analysis ended early. The findings are valid, but there may be more.
    pub(crate) interrupted: Option<String>,
}

impl Analysis {
    pub(crate) fn new(table: &Table) -> Self {
        Self {
            data: table.data(),
            strongest: if table.has_real_time() {
                Level::StrictSerializable
            } else {
                Level::StrongSessionSerializable
            },
            is_partial: table.ambiguous().is_some(),
            after_rollbacks: None,
            overridden: Vec::new(),
            item_anomalies: None,
            findings: Findings::default(),
            facts: Facts::default(),
            certificate: None,
            refuted: Vec::new(),
            undecided: Vec::new(),
            unfinished_searches: Vec::new(),
            interrupted: None,
        }
    }

    pub(crate) fn status(&self, level: Level) -> LevelStatus {
        let kinds = self.findings.counts.keys();
        let mut violated = kinds
            .flat_map(|kind| kind.weakest_violated(self.data))
            .chain(&self.facts.violated)
            .chain(&self.refuted)
            .filter(|&&it| self.strongest.implies(it));
        let is_replayed = self.facts.replayed.iter().any(|it| it.implies(level));
        let is_derived = || !self.is_partial && self.facts.holds(level, &self.unfinished_searches);
        if let Some(&(_, status)) = self.overridden.iter().find(|it| it.0 == level) {
            status
        } else if let Some(status) = self
            .after_rollbacks
            .filter(|_| level == Level::ReadUncommitted)
        {
            status
        } else if violated.any(|&weaker| level.implies(weaker)) {
            LevelStatus::Violated
        } else if self.facts.complete
            && self.strongest.implies(level)
            && (is_replayed || is_derived())
        {
            LevelStatus::Holds
        } else {
            LevelStatus::Undecided
        }
    }

    /// The weakest levels that an anomaly of this history violates.
    pub(crate) fn violated_by(&self, kind: AnomalyKind) -> &'static [Level] {
        let is_skew = kind == AnomalyKind::Cycle(Shape::G2Item, ExtraOrder::None);
        let is_phantom = self
            .item_anomalies
            .as_ref()
            .is_some_and(|it| is_skew || !it.contains(&kind));
        match kind.weakest_violated(self.data) {
            [Level::RepeatableRead] if is_phantom => &[Level::Serializable],
            [Level::SnapshotIsolation, _] if is_phantom => &[Level::SnapshotIsolation],
            [Level::ConsistentView, _] | [Level::CursorStability] if is_phantom => {
                &[Level::ConsistentView]
            }
            [level, ..] if is_phantom && level.allows_phantoms() => {
                &[Level::Causal, Level::ConsistentView]
            }
            [Level::ReadUncommitted] if self.after_rollbacks.is_some() => &[Level::ReadCommitted],
            levels => levels,
        }
    }

    /// True if the levels above the expected one were not examined.
    pub(crate) fn took_shortcut(&self) -> bool {
        self.facts.weak_level_proven.is_some()
    }

    /// Records an order that was replayed. The first one is the certificate.
    pub(super) fn add_proof(&mut self, level: Level, events: Vec<Event>) {
        self.facts.complete = true;
        self.facts.replayed.push(level);
        self.certificate.get_or_insert((level, events));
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
    /// Levels for which an order was replayed.
    pub(crate) replayed: Vec<Level>,
    /// The level that was proven by [a shortcut](super::weak_levels), instead of all that follows.
    pub(crate) weak_level_proven: Option<Level>,
    /// No transaction writes a key that it has read, so no update can be lost.
    pub(crate) has_no_updates: bool,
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
    /// True if a level holds, given that no violation was found.
    fn holds(&self, level: Level, unfinished_searches: &[AnomalyKind]) -> bool {
        if let Some(proven) = self.weak_level_proven {
            return proven.implies(level);
        }
        if self.total_order && self.acyclic {
            return true;
        }
        match level {
            // These depend on no version order, or any order will do.
            Level::ReadUncommitted | Level::ReadCommitted => true,
            Level::MonotonicAtomicView | Level::ReadAtomic => self.weak_levels_checked,
            Level::Causal => self.causal_checked,
            Level::ConsistentView => {
                let g_single = AnomalyKind::Cycle(Shape::GSingle, ExtraOrder::None);
                self.total_order && !self.branches && !unfinished_searches.contains(&g_single)
            }
            Level::SnapshotIsolation
            | Level::StrongSessionSnapshotIsolation
            | Level::StrongSnapshotIsolation => self.total_order && !self.branches,
            Level::CursorStability => {
                self.has_no_updates || (self.total_order && self.weak_levels_checked)
            }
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
