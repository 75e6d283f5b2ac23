//! Finds the reads and writes that cause the edges of the graph.

use super::EdgeKind;
use super::cycle_search::Cycle;
use crate::transactions::anomaly::{Dependency, Step};
use crate::transactions::version_order::VersionedHistory;

impl VersionedHistory<'_> {
    /// The steps of a cycle, each with the reads and writes that cause it.
    pub(crate) fn steps(self, cycle: &Cycle) -> Vec<Step> {
        let next = cycle.steps.iter().cycle().skip(1);
        let pairs = cycle.steps.iter().zip(next);
        let step = |(&(from, edge), &(to, _)): (&(u32, EdgeKind), &(u32, EdgeKind))| {
            let dependency = self.dependency(from, to, edge);
            Step::new(from, to, dependency.expect("every edge has a cause"))
        };
        pairs.map(step).collect()
    }

    /// The reads and writes that cause an edge of this kind between two transactions, if any.
    pub(crate) fn dependency(self, from: u32, to: u32, edge: EdgeKind) -> Option<Dependency> {
        let table = self.table;
        let versions_read = |txn: u32| table.reads(txn).map(|op| table.version_read(op));
        let next = |version: u32| {
            let mut next = self.order.next(version).iter().copied();
            next.find(|&next| self.writers.writer(next) == Some(to))
        };
        match edge {
            EdgeKind::Ww => table
                .written(from)
                .find_map(|before| next(before).map(|after| Dependency::Ww { before, after })),
            EdgeKind::Wr => versions_read(to)
                .find(|&version| self.writers.writer(version) == Some(from))
                .map(|version| Dependency::Wr { version }),
            EdgeKind::Rw => versions_read(from)
                .find_map(|read| next(read).map(|after| Dependency::Rw { read, after })),
            EdgeKind::Process => (table.process(from) == table.process(to) && from < to)
                .then_some(Dependency::Process),
            EdgeKind::Realtime => Some(Dependency::Realtime),
            EdgeKind::Relay => None,
        }
    }
}
