//! The graph of dependencies between transactions that took effect.
//!
//! Helper nodes keep the number of edges linear in the history:
//!
//! - If the order of some versions is unknown, several versions may follow one. A *hub* leads to
//!   the writers of all of them.
//! - The writer of such a version precedes the writers of all others. It uses two *chains* instead
//!   of the hub: one leads to the versions before its own, the other to those after it.
//! - A *barrier* represents all transactions that ended by some moment. So real time costs three
//!   edges per transaction instead of one per pair.

mod causes;
pub(crate) mod components;
pub(crate) mod cycle_search;

use hashbrown::HashMap;

use super::rows::Rows;
use super::table::NEVER;
use super::version_order::VersionedHistory;
use crate::budget::{BudgetTracker, Exhausted};
use components::Components;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum EdgeKind {
    /// Write dependency.
    Ww,
    /// Read dependency.
    Wr,
    /// Anti-dependency.
    Rw,
    /// The order within a process.
    Process,
    /// The first ended before the second began.
    Realtime,
    /// Out of a helper node. It continues the edge that leads to the node.
    Relay,
}

impl EdgeKind {
    const ALL: [Self; 6] = [
        Self::Ww,
        Self::Wr,
        Self::Rw,
        Self::Process,
        Self::Realtime,
        Self::Relay,
    ];

    const fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// A set of edge kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct EdgeKinds(u32);

impl EdgeKinds {
    pub(crate) const WW: Self = Self(EdgeKind::Ww.bit() | EdgeKind::Relay.bit());
    pub(crate) const WR: Self = Self(EdgeKind::Wr.bit());
    pub(crate) const RW: Self = Self(EdgeKind::Rw.bit() | EdgeKind::Relay.bit());
    pub(crate) const PROCESS: Self = Self(EdgeKind::Process.bit());
    pub(crate) const REALTIME: Self = Self(EdgeKind::Realtime.bit() | EdgeKind::Relay.bit());
    pub(crate) const WW_WR: Self = Self::WW.with(Self::WR);
    pub(crate) const DATA: Self = Self::WW_WR.with(Self::RW);
    pub(crate) const ALL: Self = Self::DATA.with(Self::PROCESS).with(Self::REALTIME);

    /// The union of two sets.
    pub(crate) const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) const fn contains(self, kind: EdgeKind) -> bool {
        self.0 & kind.bit() != 0
    }

    /// True if it has any kind that comes from reads and writes.
    const fn has_data(self) -> bool {
        self.contains(EdgeKind::Ww) || self.contains(EdgeKind::Wr) || self.contains(EdgeKind::Rw)
    }
}

/// An edge is stored as its target and, in the lowest bits, its kind.
const KIND_BITS: u32 = 3;
/// If no more versions than this may follow one, direct edges are cheaper than chains.
const DIRECT_MAX: usize = 2;
/// Transactions between two checks of the budget.
const CHECK_EVERY: u32 = 1 << 10;

/// Nodes below `txns` are transactions, all others are helper nodes.
#[derive(Debug)]
pub(crate) struct Graph {
    rows: Rows,
    pub(crate) txns: u32,
}

impl Graph {
    /// Builds a graph with edges of these kinds, either of the whole history or only within each of
    /// these components.
    pub(crate) fn new(
        history: VersionedHistory,
        components: Option<&Components>,
        kinds: EdgeKinds,
        budget: &BudgetTracker,
    ) -> Result<Self, Exhausted> {
        let table = history.table;
        let mut builder = Builder {
            history,
            components,
            kinds,
            edges: Vec::new(),
            hubs: HashMap::new(),
            chains: HashMap::new(),
            nodes: table.len() as u32,
            budget,
        };
        if let Some(components) = components {
            for component in &components.members {
                let mut txns = component.clone();
                txns.sort_unstable();
                builder.add_txns(&txns)?;
            }
        } else {
            // Without data: one edge for the order within processes, and three for real time.
            let expected = if kinds.has_data() {
                3 * table.len() + 2 * table.value_count()
            } else {
                4 * table.len()
            };
            budget.check_memory(expected * size_of::<(u32, u32)>())?;
            builder.edges.reserve(expected);
            let txns: Vec<u32> = history.writers.effective_txns().collect();
            builder.add_txns(&txns)?;
        }
        let (nodes, edges) = (builder.nodes as usize, &builder.edges);
        let edge_bytes = edges.capacity() * size_of::<(u32, u32)>();
        budget.check_memory(edge_bytes + Rows::bytes(nodes, edges.len()))?;
        Ok(Self {
            rows: Rows::new(nodes, edges),
            txns: table.len() as u32,
        })
    }

    /// The number of nodes, including helper nodes.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn edge_count(&self) -> usize {
        self.rows.item_count()
    }

    /// The kind and target of each edge out of a node.
    pub(crate) fn edges(&self, node: u32) -> impl Iterator<Item = (EdgeKind, u32)> {
        self.edges_after(node, 0)
    }

    /// Like [`Graph::edges`], without the first `skipped` edges.
    fn edges_after(&self, node: u32, skipped: u32) -> impl Iterator<Item = (EdgeKind, u32)> {
        let edges = &self.rows.row(node)[skipped as usize..];
        edges.iter().map(|&packed| {
            let kind = packed & ((1 << KIND_BITS) - 1);
            (EdgeKind::ALL[kind as usize], packed >> KIND_BITS)
        })
    }

    /// The targets of a node's edges of these kinds.
    pub(crate) fn targets(&self, node: u32, kinds: EdgeKinds) -> impl Iterator<Item = u32> {
        let edges = self.edges(node);
        edges
            .filter(move |(kind, _)| kinds.contains(*kind))
            .map(|(_, to)| to)
    }

    /// Bytes of memory held.
    pub(crate) fn memory(&self) -> usize {
        self.rows.memory()
    }
}

/// A shortest path with at least one edge.
pub(crate) fn shortest_path(
    from: u32,
    to: u32,
    next: &dyn Fn(u32) -> Vec<u32>,
) -> Option<Vec<u32>> {
    let mut previous: HashMap<u32, u32> = HashMap::new();
    let mut queue = std::collections::VecDeque::from([from]);
    while let Some(node) = queue.pop_front() {
        for next in next(node) {
            if previous.contains_key(&next) {
                continue;
            }
            previous.insert(next, node);
            if next == to {
                let back = |at: &u32| (*at != from).then(|| previous[at]);
                let mut path = vec![to];
                path.extend(std::iter::successors(Some(node), back));
                path.reverse();
                return Some(path);
            }
            queue.push_back(next);
        }
    }
    None
}

struct Builder<'a> {
    history: VersionedHistory<'a>,
    components: Option<&'a Components>,
    kinds: EdgeKinds,
    edges: Vec<(u32, u32)>,
    /// By version: the hub within the current component.
    hubs: HashMap<u32, u32>,
    /// By version: the first node of the chains within the current component.
    chains: HashMap<u32, u32>,
    nodes: u32,
    budget: &'a BudgetTracker,
}

impl Builder<'_> {
    fn add_edge(&mut self, from: u32, to: u32, kind: EdgeKind) {
        if from != to {
            self.edges.push((from, to << KIND_BITS | kind as u32));
        }
    }

    /// Adds helper nodes and returns the first.
    fn add_nodes(&mut self, count: u32) -> u32 {
        let first = self.nodes;
        self.nodes = first.saturating_add(count);
        assert!(
            self.nodes < 1 << (32 - KIND_BITS),
            "too many transactions for one graph"
        );
        first
    }

    /// Adds the edges between transactions of one component, given in order of invocation.
    fn add_txns(&mut self, txns: &[u32]) -> Result<(), Exhausted> {
        self.hubs.clear();
        self.chains.clear();
        let with_data = if self.kinds.has_data() { txns } else { &[] };
        for (round, &txn) in (0_u32..).zip(with_data) {
            if round.is_multiple_of(CHECK_EVERY) {
                self.budget.check()?;
                let edges = self.edges.capacity() * size_of::<(u32, u32)>();
                self.budget.check_memory(edges)?;
            }
            self.add_data_edges(txn);
        }
        if self.kinds.contains(EdgeKind::Process) {
            self.add_process_edges(txns)?;
        }
        if self.kinds.contains(EdgeKind::Realtime) {
            self.add_realtime_edges(txns)?;
        }
        Ok(())
    }

    fn add_data_edges(&mut self, txn: u32) {
        let VersionedHistory { table, writers, .. } = self.history;
        for op in table.ops(txn) {
            if let Some(version) = op.written() {
                self.add_edges_to_next(txn, version, EdgeKind::Ww);
            } else {
                let version = table.version_read(*op);
                if writers.effective_writer(version) == Some(txn) {
                    continue; // implied by the edges of the write
                }
                if let Some(writer) = self.writer_in_component(version, txn) {
                    self.add_edge(writer, txn, EdgeKind::Wr);
                }
                if table.is_compatible(*op) {
                    self.add_edges_to_next(txn, version, EdgeKind::Rw);
                }
            }
        }
    }

    /// The writer of a version, if it took effect and is in the same component as `txn`.
    fn writer_in_component(&self, version: u32, txn: u32) -> Option<u32> {
        let writer = self.history.writers.effective_writer(version)?;
        let is_inside = |components: &Components| components.same(writer, txn);
        self.components.is_none_or(is_inside).then_some(writer)
    }

    /// Adds edges from a transaction to the writers of the versions that may follow `version`.
    fn add_edges_to_next(&mut self, txn: u32, version: u32, kind: EdgeKind) {
        if !self.kinds.contains(kind) {
            return;
        }
        let next = self.history.order.next(version);
        let direct = match self.own_positions(txn, version, next) {
            None if next.len() > 1 => {
                let hub = self.hub(txn, version, next);
                self.add_edge(txn, hub, kind);
                &[]
            }
            Some((first, last)) if next.len() > DIRECT_MAX => {
                let (to_earlier, to_later) = self.chains(txn, version, next);
                if first > 0 {
                    self.add_edge(txn, to_earlier + first as u32 - 1, kind);
                }
                if last + 1 < next.len() {
                    self.add_edge(txn, to_later + last as u32 + 1, kind);
                }
                &next[first..=last]
            }
            _ => next,
        };
        for next in direct {
            if let Some(writer) = self.writer_in_component(*next, txn) {
                self.add_edge(txn, writer, kind);
            }
        }
    }

    /// The first and the last position in `next` of a version that the transaction wrote itself.
    /// None if `next` has fewer than two versions.
    fn own_positions(&self, txn: u32, version: u32, next: &[u32]) -> Option<(usize, usize)> {
        if next.len() < 2 {
            return None;
        }
        debug_assert!(next.is_sorted(), "candidates are sorted by number");
        let table = self.history.table;
        let key = table.key_of(version);
        let own = table.ops(txn).iter().filter(|op| op.key == key);
        let positions = own
            .filter_map(|op| op.written())
            .filter_map(|own| next.binary_search(&own).ok());
        positions.fold(None, |range, at| {
            let (first, last) = range.unwrap_or((at, at));
            Some((first.min(at), last.max(at)))
        })
    }

    /// The first nodes of a version's two chains. The node at each position leads to the writers of
    /// all candidates up to that position, or from that position on.
    fn chains(&mut self, txn: u32, version: u32, next: &[u32]) -> (u32, u32) {
        let len = next.len() as u32;
        if let Some(&to_earlier) = self.chains.get(&version) {
            return (to_earlier, to_earlier + len);
        }
        let to_earlier = self.add_nodes(2 * len);
        let to_later = to_earlier + len;
        self.chains.insert(version, to_earlier);
        for (at, next) in (0..).zip(next) {
            if let Some(writer) = self.writer_in_component(*next, txn) {
                self.add_edge(to_earlier + at, writer, EdgeKind::Relay);
                self.add_edge(to_later + at, writer, EdgeKind::Relay);
            }
            if at > 0 {
                self.add_edge(to_earlier + at, to_earlier + at - 1, EdgeKind::Relay);
                self.add_edge(to_later + at - 1, to_later + at, EdgeKind::Relay);
            }
        }
        (to_earlier, to_later)
    }

    fn hub(&mut self, txn: u32, version: u32, next: &[u32]) -> u32 {
        if let Some(&hub) = self.hubs.get(&version) {
            return hub;
        }
        let hub = self.add_nodes(1);
        self.hubs.insert(version, hub);
        for next in next {
            if let Some(writer) = self.writer_in_component(*next, txn) {
                self.add_edge(hub, writer, EdgeKind::Relay);
            }
        }
        hub
    }

    fn add_process_edges(&mut self, txns: &[u32]) -> Result<(), Exhausted> {
        let mut last: HashMap<u32, u32> = HashMap::new();
        for (round, &txn) in (0..).zip(txns) {
            self.budget.check_round(round)?;
            if let Some(previous) = last.insert(self.history.table.process(txn), txn) {
                self.add_edge(previous, txn, EdgeKind::Process);
            }
        }
        Ok(())
    }

    fn add_realtime_edges(&mut self, txns: &[u32]) -> Result<(), Exhausted> {
        let table = self.history.table;
        let ended = txns.iter().map(|&txn| (table.completed(txn), txn));
        let mut ended: Vec<(u32, u32)> = ended.filter(|(end, _)| *end != NEVER).collect();
        ended.sort_unstable();
        let mut ended = ended.into_iter().peekable();
        let mut barrier = None;
        for (round, &txn) in (0..).zip(txns) {
            self.budget.check_round(round)?;
            let began = table.invoked(txn);
            if ended.peek().is_some_and(|(end, _)| *end < began) {
                let next = self.add_nodes(1);
                if let Some(previous) = barrier {
                    self.add_edge(previous, next, EdgeKind::Relay);
                }
                while let Some((_, earlier)) = ended.next_if(|(end, _)| *end < began) {
                    self.add_edge(earlier, next, EdgeKind::Realtime);
                }
                barrier = Some(next);
            }
            if let Some(barrier) = barrier {
                self.add_edge(barrier, txn, EdgeKind::Relay);
            }
        }
        Ok(())
    }
}
