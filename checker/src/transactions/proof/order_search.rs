//! Decides serializability and snapshot isolation by search if the order of some versions is
//! unknown.
//!
//! The search orders *points*. For serializability a transaction is one point; for snapshot
//! isolation it is two: its start, from which it reads, and its commit. Each edge of the dependency
//! graph becomes an edge between points: for an anti-dependency the reader's start precedes the
//! writer's commit, for all other edges the first commit precedes the second start. Two writes of a
//! key whose order is unknown are a choice, see
//! [`polygraph`](crate::transactions::graph::polygraph).
//!
//! If the order of two list appends is unknown, no read returned them, so the choice affects only
//! the two transactions that made them. If these are in different components of the graph, the
//! order of the components respects every edge between them, whatever is chosen within. So for
//! lists only the components are searched.

use hashbrown::HashSet;

use super::certificate::{Event, replays};
use crate::budget::{BudgetTracker, Exhausted, Meter};
use crate::model::options::{Assume, Level};
use crate::transactions::anomaly::{AnomalyKind, Findings};
use crate::transactions::detectors::rw_register;
use crate::transactions::graph::components::Components;
use crate::transactions::graph::polygraph::{Choices, Edge, solve};
use crate::transactions::graph::{EdgeKind, EdgeKinds, Graph};
use crate::transactions::rows::{Pairs, Rows};
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{Data, Table};
use crate::transactions::version_order::{VersionOrder, VersionedHistory};

/// The levels that a search can decide, stronger ones first.
pub(crate) const SEARCHABLE: [Level; 6] = [
    Level::StrictSerializable,
    Level::StrongSessionSerializable,
    Level::Serializable,
    Level::StrongSnapshotIsolation,
    Level::StrongSessionSnapshotIsolation,
    Level::SnapshotIsolation,
];

/// A search with more pairs of writes whose order is unknown is not tried.
const PAIRS_MAX: usize = 5_000_000;

pub(crate) enum SearchResult {
    /// The level holds. The events were replayed.
    Proven(Vec<Event>),
    /// The level is violated.
    Refuted,
    /// The reason why the search was not completed.
    Undecided(String),
}

/// The input of a search on lists: the version order, and the graph of all
/// dependencies with its components.
#[derive(Clone, Copy)]
pub(crate) struct ListGraph<'a> {
    pub(crate) order: &'a VersionOrder<'a>,
    pub(crate) graph: &'a Graph,
    pub(crate) components: &'a Components,
}

/// Searches for an order of the transactions that satisfies a level. For registers the level itself
/// is assumed, as it reveals more of the version order.
pub(crate) fn search(
    table: &Table,
    writers: &Writers,
    lists: Option<ListGraph>,
    level: Level,
    steps: u64,
    budget: &BudgetTracker,
) -> Result<SearchResult, Exhausted> {
    let mut kinds = EdgeKinds::DATA;
    if level.implies(Level::StrongSessionSnapshotIsolation) {
        kinds = kinds.with(EdgeKinds::PROCESS);
    }
    if level.implies(Level::StrongSnapshotIsolation) {
        kinds = kinds.with(EdgeKinds::REALTIME);
    }
    let scope;
    let problem = if let Some(lists) = lists {
        let (graph, components) = (lists.graph, lists.components);
        scope = Scope::new(components.split_in_order(graph, kinds, budget)?);
        let history = VersionedHistory::new(table, writers, lists.order);
        Problem::new(history, graph, &scope, level, kinds, budget)?
    } else {
        let Some((order, graph)) = infer(table, writers, kinds, budget)? else {
            return Ok(SearchResult::Refuted);
        };
        let bytes = order.memory() + graph.memory() + graph.len() * SCOPE_BYTES;
        let _inferred = budget.hold(bytes)?;
        scope = Scope::new(Components::single(graph.len()));
        let history = VersionedHistory::new(table, writers, &order);
        Problem::new(history, &graph, &scope, level, kinds, budget)?
    };
    let Some(problem) = problem else {
        let reason = "the order of too many pairs of writes is unknown";
        return Ok(SearchResult::Undecided(reason.into()));
    };
    let steps = steps + 100 * table.len() as u64;
    problem.solve(table, writers, level, steps, budget)
}

/// The version order of registers and the graph of dependencies, assuming that the history respects
/// edges of these kinds. None if this leads to a contradiction.
fn infer<'a>(
    table: &'a Table,
    writers: &'a Writers,
    kinds: EdgeKinds,
    budget: &BudgetTracker,
) -> Result<Option<(VersionOrder<'a>, Graph)>, Exhausted> {
    let assume = Assume {
        sequential_keys: kinds.contains(EdgeKind::Process),
        linearizable_keys: kinds.contains(EdgeKind::Realtime),
    };
    let mut findings = Findings::default();
    let order = rw_register::infer_order(table, writers, assume, &mut findings, budget)?;
    if findings.has(AnomalyKind::CyclicVersions) {
        return Ok(None);
    }
    let _order = budget.hold(order.memory())?;
    let order = VersionOrder::Registers(order);
    let history = VersionedHistory::new(table, writers, &order);
    let graph = Graph::new(history, None, kinds, budget)?;
    Ok(Some((order, graph)))
}

/// The points, the edges between them, and the pairs of writes whose order is unknown.
struct Problem<'a> {
    edges: Pairs,
    pairs: UnorderedPairs<'a>,
}

impl<'a> Problem<'a> {
    /// None if there are too many pairs.
    fn new(
        history: VersionedHistory,
        graph: &Graph,
        scope: &'a Scope,
        level: Level,
        kinds: EdgeKinds,
        budget: &BudgetTracker,
    ) -> Result<Option<Self>, Exhausted> {
        let is_serial = level.implies(Level::Serializable);
        let points = Points {
            per_txn: if is_serial { 1 } else { 2 },
            txns: graph.txns,
            scope,
        };
        let edges = points.edges(graph, kinds, budget)?;
        // A transaction has a handful of writes.
        let writes = history.table.value_count().min(8 * scope.nodes.len());
        let bytes = edges.capacity() * size_of::<Edge>() + writes * WRITE_BYTES;
        let _edges = budget.hold(bytes)?;
        let realtime = kinds.contains(EdgeKind::Realtime);
        let pairs = UnorderedPairs::new(history, points, realtime, budget)?;
        Ok(pairs.map(|pairs| Self { edges, pairs }))
    }

    /// Searches for an order and replays it.
    fn solve(
        self,
        table: &Table,
        writers: &Writers,
        level: Level,
        steps: u64,
        budget: &BudgetTracker,
    ) -> Result<SearchResult, Exhausted> {
        let Self { edges, pairs } = self;
        let nodes = pairs.points.count();
        let scope = pairs.points.scope.components.node_count() * SCOPE_BYTES;
        let open = pairs.writes.len() * WRITE_BYTES + pairs.len() * PAIR_BYTES;
        let bytes = scope + edges.len() * EDGE_BYTES + nodes * NODE_BYTES + open;
        let _problem = budget.hold(bytes)?;
        let order = match solve(nodes, edges, &pairs, Meter::new(budget, steps)) {
            Ok(Some(order)) => order,
            Ok(None) => return Ok(SearchResult::Refuted),
            Err(Exhausted::Steps) => {
                return Ok(SearchResult::Undecided(format!(
                    "the order of {} pairs of writes is unknown, and {steps} steps of search did \
                     not settle it",
                    pairs.len(),
                )));
            }
            Err(exhausted) => return Err(exhausted),
        };
        let events = pairs.points.events(&order, writers);
        if replays(table, writers, &events, level, budget)? {
            Ok(SearchResult::Proven(events))
        } else {
            debug_assert!(false, "{REPLAY_FAILED}");
            Ok(SearchResult::Undecided(REPLAY_FAILED.into()))
        }
    }
}

pub(crate) const REPLAY_FAILED: &str = "an order was found that does not replay; this is a bug in \
                                        the checker, please report it";

/// Bytes per edge: the edge, and two entries of rows.
const EDGE_BYTES: usize = 16;
/// Bytes per node of the graph: its component, its place in the order and its number in the scope.
const SCOPE_BYTES: usize = 20;
/// Bytes per point: rows, positions and marks.
const NODE_BYTES: usize = 40;
/// Bytes per write whose order is unknown: itself, its key and its readers, in vectors that may
/// grow.
const WRITE_BYTES: usize = 64;
/// Bytes per pair: itself, its decision and its edges, in vectors that may grow.
const PAIR_BYTES: usize = 80;

/// The part of a graph that is searched: its components, with nodes numbered without gaps.
struct Scope {
    components: Components,
    /// By node of the graph.
    numbers: Vec<u32>,
    /// By number.
    nodes: Vec<u32>,
}

impl Scope {
    fn new(components: Components) -> Self {
        let nodes: Vec<u32> = components.members.iter().flatten().copied().collect();
        let mut numbers = vec![0; components.node_count()];
        for (number, node) in (0..).zip(&nodes) {
            numbers[*node as usize] = number;
        }
        Self {
            components,
            numbers,
            nodes,
        }
    }
}

/// Maps the nodes of the dependency graph to points.
#[derive(Clone, Copy)]
struct Points<'a> {
    /// 1 for serializability, where start and commit are the same point; 2 for snapshot isolation.
    per_txn: u32,
    /// Nodes below this are transactions.
    txns: u32,
    scope: &'a Scope,
}

impl Points<'_> {
    fn count(self) -> usize {
        self.per_txn as usize * self.scope.nodes.len()
    }

    fn start(self, node: u32) -> u32 {
        self.per_txn * self.scope.numbers[node as usize]
    }

    fn commit(self, node: u32) -> u32 {
        self.start(node) + self.per_txn - 1
    }

    /// The edge for "`a` commits before `b` starts".
    fn before(self, a: u32, b: u32) -> Edge {
        (self.commit(a), self.start(b))
    }

    /// The edge for "`a` starts before `b` commits".
    fn anti_dependency(self, a: u32, b: u32) -> Edge {
        (self.start(a), self.commit(b))
    }

    /// The edges for those of a graph that are of these kinds and within the components.
    fn edges(
        self,
        graph: &Graph,
        kinds: EdgeKinds,
        budget: &BudgetTracker,
    ) -> Result<Pairs, Exhausted> {
        let is_whole_graph = self.scope.nodes.len() == graph.len();
        let snapshots = self.per_txn == 2;
        let expected = match (is_whole_graph, snapshots) {
            (false, _) => 0, // few edges
            (true, false) => graph.edge_count(),
            (true, true) => graph.edge_count() + graph.len(),
        };
        budget.check_memory(expected * size_of::<Edge>())?;
        let mut edges = Pairs::with_capacity(expected);
        for &node in &self.scope.nodes {
            let (start, commit) = (self.start(node), self.commit(node));
            if snapshots && node < self.txns {
                edges.push((start, commit));
            }
            for (kind, to) in graph.edges(node) {
                if !kinds.contains(kind) || !self.scope.components.same(node, to) {
                    continue;
                }
                match kind {
                    EdgeKind::Rw => edges.push(self.anti_dependency(node, to)),
                    EdgeKind::Relay if snapshots => {
                        edges.extend([(start, self.start(to)), (commit, self.commit(to))]);
                    }
                    _ => edges.push(self.before(node, to)),
                }
            }
        }
        Ok(edges)
    }

    /// The events of all transactions, given the order of the points that were searched.
    fn events(self, found: &[u32], writers: &Writers) -> Vec<Event> {
        let Scope {
            components, nodes, ..
        } = self.scope;
        let node_of = |point: u32| nodes[(point / self.per_txn) as usize];
        let mut by_component: Vec<Vec<u32>> = vec![Vec::new(); components.members.len()];
        for &point in found {
            let component = components.component(node_of(point));
            let component = component.expect("only components are searched");
            by_component[component as usize].push(point);
        }
        let took_effect = |node: u32| node < self.txns && writers.took_effect(node);
        let mut events = Vec::with_capacity(2 * self.txns as usize);
        for &node in components.reverse_order.iter().rev() {
            let Some(component) = components.component(node) else {
                if took_effect(node) {
                    events.extend([Event::Start(node), Event::Commit(node)]);
                }
                continue;
            };
            // The whole component takes the place of its first node.
            for point in std::mem::take(&mut by_component[component as usize]) {
                let txn = node_of(point);
                if !took_effect(txn) {
                    continue;
                }
                if point == self.start(txn) {
                    events.push(Event::Start(txn));
                }
                if point == self.commit(txn) {
                    events.push(Event::Commit(txn));
                }
            }
        }
        events
    }
}

/// The last write of a transaction to a key, if its order among the others is unknown.
struct Write {
    version: u32,
    writer: u32,
    /// The first completion and the last invocation of a transaction that wrote or read it.
    first_end: u32,
    last_begin: u32,
}

/// The pairs of writes whose order is unknown, sorted by time.
struct UnorderedPairs<'a> {
    points: Points<'a>,
    writes: Vec<Write>,
    /// By write: the transactions that read it.
    readers: Rows,
    pairs: Pairs,
    pairs_max: usize,
}

/// The first write of a pair precedes the second, or the second precedes the first.
impl Choices for UnorderedPairs<'_> {
    fn len(&self) -> usize {
        self.pairs.len()
    }

    fn edges(&self, choice: usize, second: bool, each: &mut dyn FnMut(Edge)) {
        let (mut first, mut last) = self.pairs[choice];
        if second {
            (first, last) = (last, first);
        }
        let writer = |write: u32| self.writes[write as usize].writer;
        let (first_writer, last_writer) = (writer(first), writer(last));
        each(self.points.before(first_writer, last_writer));
        for &reader in self.readers.row(first) {
            if reader != last_writer && reader != first_writer {
                each(self.points.anti_dependency(reader, last_writer));
            }
        }
    }
}

impl<'a> UnorderedPairs<'a> {
    /// None if there are too many.
    fn new(
        history: VersionedHistory,
        points: Points<'a>,
        realtime: bool,
        budget: &BudgetTracker,
    ) -> Result<Option<Self>, Exhausted> {
        let (writes, readers) = last_writes(history, points.scope);
        let mut by_time: Pairs = writes
            .iter()
            .zip(0..)
            .map(|(it, at)| (it.last_begin, at))
            .collect();
        by_time.sort_unstable();
        let key_of = |write: u32| history.table.key_of(writes[write as usize].version);
        let by_key = by_time.iter().map(|&(_, write)| (key_of(write), write));
        let by_key = Rows::new(history.table.key_count(), &by_key.collect::<Pairs>());
        let mut unordered = Self {
            points,
            readers: Rows::new(writes.len(), &readers),
            writes,
            pairs: Vec::new(),
            pairs_max: PAIRS_MAX.min(budget.memory_left() / PAIR_BYTES),
        };
        for key in 0..by_key.len() as u32 {
            budget.check_round(key)?;
            let writes = by_key.row(key);
            let added = if realtime {
                unordered.add_concurrent(writes)
            } else {
                unordered.add_unordered(writes, history.order)
            };
            if added.is_none() {
                return Ok(None);
            }
        }
        let time = |&(_, last): &(u32, u32)| unordered.writes[last as usize].last_begin;
        unordered.pairs.sort_by_key(time);
        Ok(Some(unordered))
    }

    /// Adds a pair if its writers are in one component. None if there are too many pairs.
    fn add(&mut self, first: u32, last: u32) -> Option<()> {
        let writer = |write: u32| self.writes[write as usize].writer;
        let components = &self.points.scope.components;
        if components.same(writer(first), writer(last)) {
            self.pairs.push((first, last));
        }
        (self.pairs.len() <= self.pairs_max).then_some(())
    }

    /// Adds the pairs of one key whose order does not follow from real time. It does if a
    /// transaction that observed one of them ended before one that observed the other began.
    fn add_concurrent(&mut self, writes: &[u32]) -> Option<()> {
        let mut concurrent: Vec<u32> = Vec::new();
        for &last in writes {
            let began = self.writes[last as usize].last_begin;
            concurrent.retain(|&first| self.writes[first as usize].first_end >= began);
            for &first in &concurrent {
                self.add(first, last)?;
            }
            concurrent.push(last);
        }
        Some(())
    }

    /// Adds the pairs of one key whose order does not follow from the version order.
    fn add_unordered(&mut self, writes: &[u32], order: &VersionOrder) -> Option<()> {
        if writes.len().checked_mul(writes.len())? > self.pairs_max.saturating_mul(4) {
            return None;
        }
        let version = |at: usize| self.writes[writes[at] as usize].version;
        let later: Vec<HashSet<u32>> = (0..writes.len())
            .map(|at| later_versions(version(at), order))
            .collect();
        let mut unordered = Vec::new();
        for last in 0..writes.len() {
            let is_unordered = |first: &usize| {
                !later[*first].contains(&version(last)) && !later[last].contains(&version(*first))
            };
            unordered.extend((0..last).filter(is_unordered).map(|first| (first, last)));
        }
        for (first, last) in unordered {
            self.add(writes[first], writes[last])?;
        }
        Some(())
    }
}

/// The versions that are known to be later than one.
fn later_versions(version: u32, order: &VersionOrder) -> HashSet<u32> {
    let mut later = HashSet::new();
    let mut stack = vec![version];
    while let Some(at) = stack.pop() {
        let next = order.next(at).iter();
        stack.extend(next.filter(|next| later.insert(**next)));
    }
    later
}

/// The writes of the scope whose order is unknown, and pairs of a write and a reader.
fn last_writes(history: VersionedHistory, scope: &Scope) -> (Vec<Write>, Pairs) {
    const NONE: u32 = u32::MAX;
    let VersionedHistory { table, writers, .. } = history;
    let took_effect = |txn: &u32| (*txn as usize) < table.len() && writers.took_effect(*txn);
    let txns = || scope.nodes.iter().copied().filter(took_effect);
    let mut writes: Vec<Write> = Vec::new();
    for txn in txns() {
        for version in table.written(txn) {
            let is_ordered = table.data() == Data::Lists && table.lists().contains(version);
            if writers.is_intermediate(version) || is_ordered {
                continue;
            }
            writes.push(Write {
                version,
                writer: txn,
                first_end: table.completed(txn),
                last_begin: table.invoked(txn),
            });
        }
    }
    let mut readers = Pairs::new();
    if table.data() == Data::Lists {
        return (writes, readers); // no read returned these appends
    }
    let mut by_version = vec![NONE; table.version_count()];
    for (number, write) in (0..).zip(&writes) {
        by_version[write.version as usize] = number;
    }
    for txn in txns() {
        for op in table.reads(txn) {
            let number = by_version[table.version_read(op) as usize];
            if let Some(write) = writes.get_mut(number as usize) {
                write.first_end = write.first_end.min(table.completed(txn));
                write.last_begin = write.last_begin.max(table.invoked(txn));
                readers.push((number, txn));
            }
        }
    }
    (writes, readers)
}
