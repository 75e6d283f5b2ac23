//! Decides the isolation levels, given the graph of dependencies: finds cycles, checks the weak
//! levels, and searches for proofs.

use hashbrown::HashSet;

use super::level_status::{Analysis, Facts, violated_by_cycles};
use crate::budget::{BudgetTracker, Exhausted, Meter};
use crate::level::LevelStatus;
use crate::model::options::{Assume, Level};
use crate::transactions::anomaly::{Anomaly, AnomalyKind, Evidence, ExtraOrder, Shape};
use crate::transactions::detectors::candidates::Candidates;
use crate::transactions::detectors::visibility::Visibility;
use crate::transactions::graph::components::Components;
use crate::transactions::graph::cycle_search::{CycleSearch, Pattern};
use crate::transactions::graph::{EdgeKinds, Graph};
use crate::transactions::proof::certificate::{Event, replays, serial};
use crate::transactions::proof::encoding::ListGraph;
use crate::transactions::proof::order_search::{
    Effort, REPLAY_FAILED, SEARCHABLE, SearchResult, search,
};
use crate::transactions::table::Data;
use crate::transactions::version_order::VersionedHistory;

/// With fewer transactions, a check takes too little time for a shortcut to matter.
pub(crate) const LONG_HISTORY: usize = 100_000;

/// How many cycles of each kind to search for, each in a component of its own.
const CYCLES_MAX: usize = 8;
/// The edges that one search for an example of a cycle may follow. No verdict depends on it.
const EXAMPLE_STEPS: u64 = 20_000_000;

/// The target level of an analysis.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Goal {
    /// Once this level is known to hold, stronger ones are not searched for.
    pub(crate) level: Level,
    pub(crate) assume: Assume,
}

impl Default for Goal {
    fn default() -> Self {
        Self {
            level: Level::StrictSerializable,
            assume: Assume::default(),
        }
    }
}

pub(crate) struct Evaluator<'a> {
    pub(crate) history: VersionedHistory<'a>,
    /// For lists, it contains only the transactions on cycles.
    pub(crate) graph: &'a Graph,
    pub(crate) components: &'a Components,
    /// True if the order of every key's versions is known.
    pub(crate) total_order: bool,
    /// The result for the strongest level if it was searched for already.
    pub(crate) strongest: Option<SearchResult>,
    pub(crate) goal: Goal,
    pub(crate) budget: &'a BudgetTracker,
    pub(crate) analysis: &'a mut Analysis,
}

impl Evaluator<'_> {
    /// Returns the reason if the evaluation ended early.
    pub(crate) fn run(&mut self) -> Result<(), String> {
        let data = self.history.table.data();
        if !self.components.is_empty() {
            self.find_cycles()?;
        }
        self.analysis.facts = Facts {
            complete: true,
            total_order: self.total_order,
            acyclic: self.components.is_empty(),
            branches: self.history.order.branches(),
            violated: violated_by_cycles(self.graph, self.components, data, self.budget)?,
            ..Facts::default()
        };
        // For lists, searching is cheap, and a level that it proves needs no separate check. For
        // registers, the checks are cheaper and come first.
        if data == Data::Lists {
            self.prove()?;
        }
        if self.analysis.status(Level::Causal) != LevelStatus::Holds {
            self.check_weak_levels()?;
        }
        if data == Data::Registers {
            self.check_ambiguous_reads()?;
            self.prove()?;
        }
        Ok(())
    }

    /// Decides what needs no search for the writes that ambiguous reads observed.
    fn check_ambiguous_reads(&mut self) -> Result<(), Exhausted> {
        let (VersionedHistory { table, writers, .. }, budget) = (self.history, self.budget);
        if table.ambiguous().is_none() {
            return Ok(());
        }
        let _memory = budget.hold(table.memory())?;
        let candidates = Candidates::new(table, writers, budget)?;
        candidates.find_fractured_reads(&mut self.analysis.findings, budget)?;
        if self.goal.assume == Assume::default() && candidates.have_an_order(budget)? {
            self.analysis.facts.replayed.push(Level::ReadCommitted);
        }
        Ok(())
    }

    fn goal_holds(&self) -> bool {
        self.analysis.status(self.goal.level) == LevelStatus::Holds
    }

    /// True if the levels that nobody has asked for would take many times as long as the verdict did.
    fn is_long_and_violated(&self) -> bool {
        self.history.table.len() >= LONG_HISTORY
            && self.analysis.status(self.goal.level) == LevelStatus::Violated
    }

    /// In a long history, each client that has timed out slows the check of causal consistency down. It is then
    /// left out unless it can decide the goal.
    fn is_causal_worthwhile(&self) -> bool {
        let goal = self.goal.level;
        let is_related = goal.implies(Level::Causal) || Level::Causal.implies(goal);
        let may_decide = is_related && self.analysis.status(goal) == LevelStatus::Undecided;
        self.history.table.len() < LONG_HISTORY || goal == Level::Causal || may_decide
    }

    /// Finds smallest cycles of each shape. Where there is a cycle without real time and without
    /// the order of processes, cycles that use them add nothing.
    fn find_cycles(&mut self) -> Result<(), Exhausted> {
        let mut on_cycles: HashSet<u32> = HashSet::new();
        let realtime = self
            .history
            .table
            .has_real_time()
            .then_some(ExtraOrder::Realtime);
        for order in [ExtraOrder::None, ExtraOrder::Process]
            .into_iter()
            .chain(realtime)
        {
            let mut found: Vec<u32> = Vec::new();
            for shape in [
                Shape::G0,
                Shape::G1c,
                Shape::GSingle,
                Shape::GNonadjacent,
                Shape::G2Item,
            ] {
                self.budget.check()?;
                let pattern = Pattern { shape, order };
                let kinds = pattern.edge_kinds();
                let components = self.components.split(self.graph, kinds, self.budget)?;
                let is_new = |members: &&Vec<u32>| {
                    order == ExtraOrder::None || !members.iter().any(|it| on_cycles.contains(it))
                };
                for members in components.members.iter().filter(is_new).take(CYCLES_MAX) {
                    found.extend(self.find_cycle(pattern, &components, members));
                }
                if order != ExtraOrder::None {
                    on_cycles.extend(found.drain(..));
                }
            }
            on_cycles.extend(found);
        }
        Ok(())
    }

    /// Searches for one cycle, and returns its transactions.
    fn find_cycle(
        &mut self,
        pattern: Pattern,
        components: &Components,
        members: &[u32],
    ) -> Vec<u32> {
        // Only this search can refute consistent view.
        let decides_goal = self.goal.level == Level::ConsistentView
            && (pattern.shape, pattern.order) == (Shape::GSingle, ExtraOrder::None);
        let steps = match self.analysis.status(self.goal.level) {
            LevelStatus::Violated => EXAMPLE_STEPS / 10,
            _ if decides_goal => u64::MAX,
            _ => EXAMPLE_STEPS,
        };
        let mut search = CycleSearch {
            graph: self.graph,
            table: self.history.table,
            pattern,
            meter: Meter::new(self.budget, steps),
        };
        let kind = AnomalyKind::Cycle(pattern.shape, pattern.order);
        match search.run(components, members) {
            Ok(Some(cycle)) => {
                self.analysis.findings.push(Anomaly {
                    kind,
                    evidence: Evidence::Cycle(self.history.steps(&cycle)),
                    smallest: cycle.smallest,
                });
                cycle.steps.into_iter().map(|(txn, _)| txn).collect()
            }
            Ok(None) => Vec::new(),
            Err(_) => {
                self.analysis.unfinished_searches.push(kind);
                Vec::new()
            }
        }
    }

    /// Checks the levels that need no search. Causal consistency is checked only if no weaker level
    /// was asked for, as its clocks take as long as everything else.
    fn check_weak_levels(&mut self) -> Result<(), Exhausted> {
        let (history, budget) = (self.history, self.budget);
        if history.must_lose_update(self.graph, budget)? {
            self.analysis.facts.violated.push(Level::CursorStability);
        }
        self.analysis.facts.has_no_updates = !history.has_updates();
        let is_partial = !self.total_order;
        for (level, is_undecided) in [
            (Level::CursorStability, is_partial),
            (
                Level::ConsistentView,
                is_partial || self.analysis.facts.branches,
            ),
        ] {
            if is_undecided {
                let reason = "the order of some writes is unknown";
                self.analysis.undecided.push((level, reason.into()));
            }
        }
        let whole_graph;
        let graph = match history.table.data() {
            Data::Registers => self.graph,
            Data::Lists => {
                let kinds = EdgeKinds::WR.with(EdgeKinds::PROCESS);
                whole_graph = Graph::new(history, None, kinds, budget)?;
                &whole_graph
            }
        };
        let _graph = budget.hold(graph.memory())?;
        let visibility = Visibility {
            history,
            graph,
            budget,
        };
        visibility.check_atomic(&mut self.analysis.findings)?;
        self.analysis.facts.weak_levels_checked = true;
        if self.goal_holds() || !self.is_causal_worthwhile() {
            return Ok(());
        }
        self.analysis.facts.causal_checked =
            visibility.check_causal(&mut self.analysis.findings)?;
        if !self.analysis.facts.causal_checked {
            let reason = "the vector clocks do not fit the memory budget";
            self.analysis.undecided.push((Level::Causal, reason.into()));
        }
        Ok(())
    }

    /// Proves levels that hold, and searches for an order where a level is undecided. The searches
    /// that can prove the goal take turns, with more effort each time.
    fn prove(&mut self) -> Result<(), String> {
        let (table, strongest) = (self.history.table, self.analysis.strongest);
        if self.components.is_empty() && self.analysis.status(strongest) == LevelStatus::Holds {
            return self.prove_strongest();
        }
        if self.goal_holds() || (table.data() == Data::Lists && table.ambiguous().is_some()) {
            return Ok(());
        }
        let mut levels = SEARCHABLE.to_vec();
        levels.retain(|&level| strongest.implies(level));
        if self.is_long_and_violated() {
            levels.retain(|&level| level == self.goal.level);
        }
        let mut effort = Effort::least(table, self.goal.level);
        while !levels.is_empty() {
            levels.retain(|&level| {
                let is_needed = self.is_needed(level);
                let effort = if is_needed {
                    effort
                } else {
                    Effort::brief(table)
                };
                !self.decide(level, effort) && is_needed
            });
            levels.retain(|&level| self.is_needed(level));
            effort = effort.increased();
        }
        Ok(())
    }

    /// True if the goal is undecided, and a search for this level is a good way to prove it.
    fn is_needed(&self, level: Level) -> bool {
        let goal = self.goal.level;
        let is_detour = level == Level::Serializable && Level::SnapshotIsolation.implies(goal);
        level.implies(goal) && !is_detour && self.analysis.status(goal) == LevelStatus::Undecided
    }

    /// Searches for an order unless the level is decided. Returns false if that needs more effort.
    fn decide(&mut self, level: Level, effort: Effort) -> bool {
        if self.analysis.status(level) != LevelStatus::Undecided {
            return true;
        }
        let known = self
            .strongest
            .take()
            .filter(|_| level == self.analysis.strongest);
        match known.unwrap_or_else(|| self.search(level, effort)) {
            SearchResult::Proven(events) => self.analysis.add_proof(level, events),
            SearchResult::Refuted => {
                self.analysis.facts.violated.push(level);
                // Without phantoms, repeatable read is serializability.
                if Level::Serializable.implies(level) {
                    self.analysis.facts.violated.push(Level::RepeatableRead);
                }
                self.analysis.refuted.push(level);
            }
            SearchResult::Unfinished => return false,
            SearchResult::Undecided(reason) => self.analysis.undecided.push((level, reason)),
        }
        true
    }

    /// If the budget runs out here, the levels decided before keep their status.
    fn search(&self, level: Level, effort: Effort) -> SearchResult {
        let VersionedHistory { table, writers, .. } = self.history;
        let lists = (table.data() == Data::Lists).then_some(ListGraph {
            graph: self.graph,
            components: self.components,
        });
        search(table, writers, lists, level, effort, self.budget)
            .unwrap_or_else(|exhausted| SearchResult::Undecided(exhausted.to_string()))
    }

    /// A graph without cycles gives an order, which is replayed.
    fn prove_strongest(&mut self) -> Result<(), String> {
        let (VersionedHistory { table, writers, .. }, level) =
            (self.history, self.analysis.strongest);
        let nodes = self.components.reverse_order.iter().rev().copied();
        let txns = nodes.filter(|&node| node < self.graph.txns && writers.took_effect(node));
        let events: Vec<Event> = serial(&txns.collect::<Vec<u32>>()).collect();
        if !replays(table, writers, &events, level, self.budget)? {
            return Err(REPLAY_FAILED.into());
        }
        self.analysis.add_proof(level, events);
        Ok(())
    }
}
