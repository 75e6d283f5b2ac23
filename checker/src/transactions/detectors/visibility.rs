//! Monotonic atomic view, read atomic and causal consistency.
//!
//! Each of these levels defines which transactions are *visible* to a read, and requires that no
//! visible transaction wrote a later version than the one returned. With unique writes this can be
//! decided without a search, as visibility does not depend on the version order (Biswas and Enea
//! 2019; AWDIT, Møldrup and Pavlogiannis 2025). The visible transactions are:
//!
//! - for monotonic atomic view: the transactions that earlier reads of the same transaction
//!   observed;
//! - for read atomic: the transactions that any of its reads observed;
//! - for causal consistency: all transactions that it depends on by any path of reads and of order
//!   within processes, tracked by [`Clocks`]. Only a chain's last write of a key matters.
//!
//! If the version order is known (lists), a later version is an anomaly. If not (registers), "not
//! later" becomes an edge: the writer of the visible version precedes the writer of the one that
//! was read. The level holds if and only if these edges and the known dependencies have no cycle.

use hashbrown::{HashMap, HashSet};

use super::chain_writes::KeyWrites;
use super::constraints::Constraint;
use super::vector_clock::Clocks;
use crate::budget::{BudgetTracker, Exhausted, Meter};
use crate::transactions::anomaly::{AnomalyKind, Dependency, Evidence, Findings, Step};
use crate::transactions::graph::components::{COMPONENT_BYTES, Components};
use crate::transactions::graph::{EdgeKind, EdgeKinds, Graph, shortest_path};
use crate::transactions::rows::{Pairs, Rows};
use crate::transactions::table::{Data, Table};
use crate::transactions::version_order::VersionedHistory;

/// Transactions between two updates of the memory held.
const HOLD_EVERY: usize = 1 << 12;

pub(crate) struct Visibility<'a> {
    pub(crate) history: VersionedHistory<'a>,
    pub(crate) graph: &'a Graph,
    pub(crate) budget: &'a BudgetTracker,
}

impl Visibility<'_> {
    /// Finds violations of monotonic atomic view and read atomic.
    pub(crate) fn check_atomic(&self, findings: &mut Findings) -> Result<(), Exhausted> {
        let all = self.history.constraints_of_reads(false, self.budget)?;
        self.check(AnomalyKind::FracturedRead, all, EdgeKinds::WR, findings)?;
        if !findings.has(AnomalyKind::FracturedRead) {
            return Ok(()); // the other constraints are among these
        }
        let earlier = self.history.constraints_of_reads(true, self.budget)?;
        self.check(
            AnomalyKind::NonMonotonicView,
            earlier,
            EdgeKinds::WR,
            findings,
        )
    }

    /// Finds violations of causal consistency. Returns false if the clocks need too much memory.
    pub(crate) fn check_causal(&self, findings: &mut Findings) -> Result<bool, Exhausted> {
        let Some(constraints) = self.causal_constraints()? else {
            return Ok(false);
        };
        let kind = AnomalyKind::CausalityViolation;
        let through = EdgeKinds::WR.with(EdgeKinds::PROCESS);
        self.check(kind, constraints, through, findings)?;
        Ok(true)
    }

    fn table(&self) -> &Table {
        self.history.table
    }

    fn writer(&self, version: u32) -> Option<u32> {
        self.history.writers.writer(version)
    }

    /// The last version of each key that a transaction wrote.
    fn last_writes(&self, txn: u32) -> impl Iterator<Item = (u32, u32)> {
        let ops = self.table().ops(txn).iter();
        let writes = ops.filter_map(|op| Some((op.key, op.written()?)));
        writes.filter(|(_, version)| !self.history.writers.is_intermediate(*version))
    }

    /// Adds the violated constraints to the findings. A visible transaction reached the reader
    /// `through` edges of these kinds.
    fn check(
        &self,
        kind: AnomalyKind,
        constraints: Vec<Constraint>,
        through: EdgeKinds,
        findings: &mut Findings,
    ) -> Result<(), Exhausted> {
        let is_initial = |it: &Constraint| self.table().is_initial(it.read);
        let (violated, open): (Vec<Constraint>, Vec<Constraint>) = match self.table().data() {
            Data::Lists => (constraints, Vec::new()),
            Data::Registers => constraints.into_iter().partition(is_initial),
        };
        for it in violated {
            let writer = self.writer(it.visible);
            findings.add(kind, || Evidence::MissedWrite {
                reader: it.reader,
                version: it.read,
                newer: it.visible,
                path: self.path(writer.expect("it was written"), it.reader, through),
            });
        }
        if let Some(steps) = self.cycle(&open, through.with(EdgeKinds::WW))? {
            let path = |step: &Step| match step.dependency {
                Dependency::Visible { reader, .. } => self.path(step.from, reader, through),
                _ => Vec::new(),
            };
            let paths = steps.iter().flat_map(path).collect();
            findings.add(kind, || Evidence::CycleOfViews { steps, paths });
        }
        Ok(())
    }

    /// A cycle of constraints and edges of these kinds.
    fn cycle(
        &self,
        constraints: &[Constraint],
        kinds: EdgeKinds,
    ) -> Result<Option<Vec<Step>>, Exhausted> {
        if constraints.is_empty() {
            return Ok(None);
        }
        let (edges, nodes) = (
            self.graph.edge_count() + constraints.len(),
            self.graph.len(),
        );
        let temporary = (edges * size_of::<(u32, u32)>()).max(COMPONENT_BYTES * nodes);
        let bytes = size_of_val(constraints) + Rows::bytes(nodes, edges) + temporary;
        self.budget.check_memory(bytes)?;
        let writer = |version| self.writer(version).expect("it was written");
        let edge = |it: &Constraint| (writer(it.visible), writer(it.read));
        let mut pairs = Pairs::with_capacity(edges);
        for node in 0..nodes as u32 {
            pairs.extend(self.graph.targets(node, kinds).map(|to| (node, to)));
        }
        pairs.extend(constraints.iter().map(edge));
        self.budget.check()?;
        let rows = Rows::new(nodes, &pairs);
        drop(pairs);
        let components = Components::of_rows(&rows, self.budget)?;
        let Some(members) = components.members.first() else {
            return Ok(None);
        };
        let start = members.iter().copied().find(|&node| node < self.graph.txns);
        let start = start.expect("helper nodes alone form no cycle");
        let cycle = components.shortest_cycle(&rows, start);
        let on_cycle: HashSet<u32> = cycle.iter().copied().collect();
        let constraints = constraints.iter().map(|it| (edge(it), *it));
        let constraints: HashMap<(u32, u32), Constraint> = constraints
            .filter(|((from, _), _)| on_cycle.contains(from))
            .collect();
        Ok(Some(self.steps(&cycle, kinds, &constraints)))
    }

    /// How one transaction depends on another through edges of these kinds.
    fn path(&self, from: u32, to: u32, kinds: EdgeKinds) -> Vec<Step> {
        let path = shortest_path(from, to, &|node| self.graph.targets(node, kinds).collect());
        path.map_or_else(Vec::new, |path| self.steps(&path, kinds, &HashMap::new()))
    }

    fn steps(
        &self,
        path: &[u32],
        kinds: EdgeKinds,
        constraints: &HashMap<(u32, u32), Constraint>,
    ) -> Vec<Step> {
        let is_txn = |node: &u32| *node < self.graph.txns;
        let txns: Vec<u32> = path.iter().copied().filter(is_txn).collect();
        let step = |pair: &[u32]| {
            let (from, to) = (pair[0], pair[1]);
            let candidates = [EdgeKind::Ww, EdgeKind::Wr, EdgeKind::Process];
            let mut candidates = candidates.into_iter().filter(|kind| kinds.contains(*kind));
            let dependency = candidates.find_map(|kind| self.history.dependency(from, to, kind));
            let dependency = dependency.unwrap_or_else(|| {
                let constraint = constraints.get(&(from, to));
                let constraint = constraint.expect("every edge has a cause");
                Dependency::Visible {
                    reader: constraint.reader,
                    read: constraint.read,
                    older: constraint.visible,
                }
            });
            Step::new(from, to, dependency)
        };
        txns.windows(2).map(step).collect()
    }

    /// The constraints from all transactions that a reader depends on. For registers, transactions
    /// that the writer of the version read depends on are left out, as they precede it anyway. None
    /// if the clocks need too much memory.
    fn causal_constraints(&self) -> Result<Option<Vec<Constraint>>, Exhausted> {
        let table = self.table();
        let keys = table.key_count() * size_of::<KeyWrites>();
        let fixed = Clocks::bytes(table.len()) + COMPONENT_BYTES * self.graph.len() + keys;
        let mut memory = Meter::new(self.budget, u64::MAX);
        if memory.hold(fixed).is_err() {
            return Ok(None);
        }
        let mut clocks = Clocks::new(self.history, self.budget)?;
        let mut writes: Vec<KeyWrites> = Vec::new();
        writes.resize_with(table.key_count(), KeyWrites::default);
        let mut write_bytes = 0;
        // By process and key: the last write that only the process itself can depend on.
        let mut private: HashMap<(u32, u32), u32> = HashMap::new();
        let mut constraints: Vec<Constraint> = Vec::new();
        let is_register = table.data() == Data::Registers;
        let order = clocks.order(self.graph, self.budget)?;
        for (round, txn) in order.into_iter().enumerate() {
            self.budget.check_round(round as u32)?;
            if round.is_multiple_of(HOLD_EVERY) {
                let constraint_bytes = constraints.capacity() * size_of::<Constraint>();
                let growing = write_bytes + private.allocation_size() + constraint_bytes;
                if memory.hold(fixed + growing + clocks.memory()).is_err() {
                    return Ok(None);
                }
            }
            let clock = clocks.enter(txn);
            let process = table.process(txn);
            for (key, read) in self.history.foreign_reads(txn) {
                let own = private.get(&(process, key));
                constraints.extend(own.and_then(|&own| self.history.constraint(txn, read, own)));
                let source = self.history.writers.effective_writer(read);
                let source = source.filter(|_| is_register);
                let seen_by_source = source.and_then(|it| clocks.clock(it));
                writes[key as usize].visit_latest(&clock, seen_by_source, |visible| {
                    constraints.extend(self.history.constraint(txn, read, visible));
                });
            }
            if let Some(position) = clocks.leave(txn, clock) {
                for (key, version) in self.last_writes(txn) {
                    write_bytes += writes[key as usize].add(position, version, clocks.clock(txn));
                }
            } else {
                let last_writes = self.last_writes(txn);
                private.extend(last_writes.map(|(key, version)| ((process, key), version)));
            }
        }
        Ok(Some(constraints))
    }
}
