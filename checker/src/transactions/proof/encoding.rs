//! Translates a history and a level into a problem for the [`solver`](crate::transactions::solver),
//! and its solution into events.
//!
//! For registers the problem has all reads and writes, and edges for sessions and real time.
//!
//! For lists it has the edges of the dependency graph. If the order of two appends is unknown, no
//! read returned them, so it affects only the two transactions that made them. If these are in
//! different components of the graph, the order of the components respects every edge between them.
//! So only the components are searched.

use hashbrown::HashMap;

use super::certificate::Event;
use crate::budget::{BudgetTracker, Exhausted};
use crate::model::options::Level;
use crate::transactions::graph::components::Components;
use crate::transactions::graph::{EdgeKind, EdgeKinds, Graph};
use crate::transactions::rows::Rows;
use crate::transactions::solver::problem::{
    AMBIGUOUS, INITIAL, INITIAL_VALUE, NO_TIME, Points, Problem, Read, Write,
};
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{MicroOp, NEVER, Table};
use crate::transactions::version_order::{VersionOrder, VersionedHistory};

/// The graph of all dependencies of lists, with its components.
#[derive(Clone, Copy)]
pub(crate) struct ListGraph<'a> {
    pub(crate) graph: &'a Graph,
    pub(crate) components: &'a Components,
}

/// The meaning of a problem's nodes.
pub(super) struct Encoding<'a> {
    table: &'a Table,
    writers: &'a Writers,
    points: Points,
    /// By node of the problem: a transaction, or a helper node of the graph.
    nodes: Vec<u32>,
    /// By node of the graph: its node in the problem, if it has one.
    numbers: Vec<u32>,
    /// For lists: the parts that are searched, and the order of everything else.
    components: Option<Components>,
}

/// Returns None if a single read violates the level.
pub(super) fn encode<'a>(
    table: &'a Table,
    writers: &'a Writers,
    lists: Option<ListGraph>,
    level: Level,
    budget: &BudgetTracker,
) -> Result<Option<(Encoding<'a>, Problem)>, Exhausted> {
    let mut kinds = lists.map_or(EdgeKinds::default(), |_| EdgeKinds::DATA);
    if level.implies(Level::StrongSessionSnapshotIsolation) {
        kinds = kinds.with(EdgeKinds::PROCESS);
    }
    if level.implies(Level::StrongSnapshotIsolation) {
        kinds = kinds.with(EdgeKinds::REALTIME);
    }
    let mut own_graph = None;
    let (graph, components) = if let Some(ListGraph { graph, components }) = lists {
        (
            graph,
            Some(components.split_in_order(graph, kinds, budget)?),
        )
    } else {
        let unknown = VersionOrder::Registers(Rows::default());
        let history = VersionedHistory::new(table, writers, &unknown);
        let graph = Graph::new(history, None, kinds, budget)?;
        (&*own_graph.insert(graph), None)
    };
    let nodes: Vec<u32> = match &components {
        Some(components) => components.members.concat(),
        None => writers
            .effective_txns()
            .chain(graph.txns..graph.len() as u32)
            .collect(),
    };
    let mut numbers = vec![NEVER; graph.len()];
    for (number, &node) in (0..).zip(&nodes) {
        numbers[node as usize] = number;
    }
    let has_snapshots = !level.implies(Level::Serializable);
    let encoding = Encoding {
        table,
        writers,
        points: Points { has_snapshots },
        nodes,
        numbers,
        components,
    };
    let accesses = lists.map_or(table.op_count() * size_of::<Read>(), |_| 0);
    let edges = graph.memory() + graph.edge_count() * size_of::<(u32, u32)>();
    let _memory = budget.hold(encoding.memory() + edges + accesses)?;
    let mut problem = encoding.without_accesses(graph, kinds, budget)?;
    drop(own_graph);
    if lists.is_some() {
        encoding.add_unread_appends(&mut problem);
    } else if !encoding.add_registers(&mut problem, budget)? {
        return Ok(None);
    }
    Ok(Some((encoding, problem)))
}

impl Encoding<'_> {
    /// The transactions of the problem, each after its node.
    fn txns(&self) -> impl Iterator<Item = (u32, u32)> {
        let nodes = (0..).zip(self.nodes.iter().copied());
        nodes.filter(|&(_, node)| (node as usize) < self.table.len())
    }

    /// A problem with the edges of these kinds.
    fn without_accesses(
        &self,
        graph: &Graph,
        kinds: EdgeKinds,
        budget: &BudgetTracker,
    ) -> Result<Problem, Exhausted> {
        let points = self.points;
        let (mut edges, mut sessions) = (Vec::new(), Vec::new());
        if self.components.is_none() {
            // The solver adds an edge for each read.
            edges.reserve_exact(graph.edge_count() + self.table.read_count());
            sessions.reserve_exact(self.table.len());
        }
        for (from, &node) in (0..).zip(&self.nodes) {
            budget.check_round(from)?;
            for (kind, next) in graph.edges(node) {
                let is_inside = |components: &Components| components.same(node, next);
                if !kinds.contains(kind) || !self.components.as_ref().is_none_or(is_inside) {
                    continue;
                }
                let to = self.numbers[next as usize];
                match kind {
                    EdgeKind::Process => sessions.push((from, to)),
                    EdgeKind::Rw => edges.push(points.anti_dependency(from, to)),
                    // An anti-dependency enters a helper node at its commit.
                    EdgeKind::Relay if points.has_snapshots => edges.extend([
                        (points.start(from), points.start(to)),
                        (points.commit(from), points.commit(to)),
                    ]),
                    _ => edges.push(points.before(from, to)),
                }
            }
        }
        Ok(Problem {
            points,
            nodes: self.nodes.len() as u32,
            keys: self.table.key_count(),
            edges,
            sessions,
            writes: Vec::new(),
            reads: Vec::new(),
            times: self.times(),
        })
    }

    /// Guesses when each node took effect. If a recording without times lists one session after
    /// the other, the sessions are assumed to have advanced evenly.
    fn times(&self) -> Vec<u32> {
        let table = self.table;
        // By process: its number of transactions, and how many of them were passed.
        let mut sessions: HashMap<u32, (u64, u64)> = HashMap::new();
        let mut switches = 0;
        for txn in table.txns().filter(|_| !table.has_real_time()) {
            sessions.entry(table.process(txn)).or_default().0 += 1;
            switches += usize::from(table.process(txn) != table.process(txn.saturating_sub(1)));
        }
        let is_grouped = switches < 2 * sessions.len();
        let mut times = vec![NO_TIME; self.nodes.len()];
        for txn in table.txns() {
            let time = match sessions.get_mut(&table.process(txn)).filter(|_| is_grouped) {
                Some((all, passed)) => {
                    *passed += 1;
                    ((2 * *passed - 1) * table.len() as u64 / *all) as u32
                }
                None if table.completed(txn) == NEVER => NO_TIME,
                None => table.invoked(txn).midpoint(table.completed(txn)),
            };
            if let Some(entry) = times.get_mut(self.numbers[txn as usize] as usize) {
                *entry = time;
            }
        }
        times
    }

    /// Adds the appends that no read returned. Each key of each component is a key of the problem.
    fn add_unread_appends(&self, problem: &mut Problem) {
        let mut keys = HashMap::new();
        for (node, txn) in self.txns() {
            let component = self.components.as_ref().map(|it| it.component(txn));
            for value in self.table.written(txn) {
                if !self.writers.is_intermediate(value) && !self.table.lists().contains(value) {
                    let new = keys.len() as u32;
                    let key = *keys
                        .entry((component, self.table.key_of(value)))
                        .or_insert(new);
                    problem.writes.push(Write { node, key, value });
                }
            }
        }
        problem.keys = keys.len();
    }

    /// Adds all reads and writes. Returns false if no order can explain one of the reads.
    fn add_registers(
        &self,
        problem: &mut Problem,
        budget: &BudgetTracker,
    ) -> Result<bool, Exhausted> {
        let (table, writers) = (self.table, self.writers);
        // Long vectors that grow step by step would touch three times as much memory.
        let reads = table.read_count();
        problem.reads.reserve_exact(reads);
        problem.writes.reserve_exact(table.op_count() - reads);
        let left_out = table.left_out_values();
        let value_of = |version: u32| {
            let alike = left_out.find(version);
            let is_null = alike.is_some() && table.value_text(version) == "null";
            if is_null || table.is_initial(version) {
                INITIAL_VALUE
            } else {
                alike.unwrap_or(version)
            }
        };
        for (node, txn) in self.txns() {
            budget.check_round(node)?;
            let ops = table.ops(txn);
            for (at, &op) in ops.iter().enumerate() {
                let (key, version) = (op.key, table.version(op));
                let value = value_of(version);
                if op.written().is_some() {
                    let is_last = !writers.is_intermediate(version);
                    problem
                        .writes
                        .extend(is_last.then_some(Write { node, key, value }));
                    continue;
                }
                let mut earlier = op.on_same_key(&ops[..at]).rev();
                let own = earlier.find_map(MicroOp::written);
                let source = match (own, writers.effective_writer(version)) {
                    (Some(own), _) if own == version => continue,
                    (None, None) if table.is_initial(version) => INITIAL,
                    (None, Some(writer)) if writer != txn && !writers.is_intermediate(version) => {
                        self.numbers[writer as usize]
                    }
                    _ => return Ok(false),
                };
                problem.reads.push(Read {
                    node,
                    key,
                    value,
                    source,
                });
            }
            for read in table.left_out(txn) {
                if read.follows_own_write {
                    return Ok(false);
                }
                let (key, value) = (table.key_of(read.version), value_of(read.version));
                problem.reads.push(Read {
                    node,
                    key,
                    value,
                    source: AMBIGUOUS,
                });
            }
        }
        Ok(true)
    }

    /// The events of all transactions, given the order of the problem's points.
    pub(super) fn events(&self, solution: &[u32]) -> Vec<Event> {
        let points = self.points;
        let is_txn = |it: u32| (it as usize) < self.table.len() && self.writers.took_effect(it);
        let node_of = |point: u32| self.nodes[points.node(point) as usize];
        let events_of = |&point: &u32| {
            let (node, txn) = (points.node(point), node_of(point));
            let start = (point == points.start(node)).then_some(Event::Start(txn));
            let commit = (point == points.commit(node)).then_some(Event::Commit(txn));
            start.into_iter().chain(commit).filter(move |_| is_txn(txn))
        };
        let Some(components) = &self.components else {
            return solution.iter().flat_map(events_of).collect();
        };
        let mut by_component: Vec<Vec<Event>> = vec![Vec::new(); components.members.len()];
        for point in solution {
            let component = components.component(node_of(*point));
            let component = component.expect("only components are searched");
            by_component[component as usize].extend(events_of(point));
        }
        let mut events = Vec::with_capacity(2 * self.table.len());
        for &node in components.reverse_order.iter().rev() {
            match components.component(node) {
                // The whole component takes the place of its first node.
                Some(component) => events.append(&mut by_component[component as usize]),
                None if is_txn(node) => events.extend([Event::Start(node), Event::Commit(node)]),
                None => {}
            }
        }
        events
    }

    /// Bytes of memory held.
    pub(super) fn memory(&self) -> usize {
        size_of::<u32>() * (self.nodes.capacity() + self.numbers.capacity())
            + self.components.as_ref().map_or(0, Components::memory)
    }
}
