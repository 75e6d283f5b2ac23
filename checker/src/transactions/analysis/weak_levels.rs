//! A shortcut for long histories of registers: proves read atomic, or a weaker level, without the
//! graph of all dependencies. Stronger levels then stay undecided.
//!
//! The order of a register's versions is inferred from reads, so every write dependency is a read
//! dependency too. A level therefore holds if no single read violates it, and the read dependencies
//! and its [constraints](crate::transactions::detectors::visibility) have no cycle.

use super::evaluate::Goal;
use super::level_status::Analysis;
use crate::budget::{BudgetTracker, Exhausted};
use crate::level::LevelStatus;
use crate::model::options::{Assume, Level};
use crate::transactions::anomaly::AnomalyKind;
use crate::transactions::graph::components::{COMPONENT_BYTES, Components};
use crate::transactions::rows::{Pairs, Rows};
use crate::transactions::table::Table;
use crate::transactions::table::writers::Writers;
use crate::transactions::version_order::{VersionOrder, VersionedHistory};

/// True if the goal holds, and false if only the whole analysis can tell. `analysis` must have the
/// anomalies of single reads.
pub(crate) fn proves(
    table: &Table,
    writers: &Writers,
    goal: Goal,
    analysis: &Analysis,
    budget: &BudgetTracker,
) -> Result<bool, Exhausted> {
    let mut kinds = analysis.findings.counts.keys();
    if !Level::ReadAtomic.implies(goal.level)
        || goal.assume != Assume::default()
        || table.ambiguous().is_some()
        || analysis.status(goal.level) == LevelStatus::Violated
        || kinds.any(|kind| *kind != AnomalyKind::Internal)
    {
        return Ok(false);
    }
    let order = VersionOrder::Registers(Rows::default());
    let history = VersionedHistory::new(table, writers, &order);
    let constraints = match goal.level {
        Level::ReadAtomic => history.constraints_of_reads(false, budget)?,
        Level::MonotonicAtomicView => history.constraints_of_reads(true, budget)?,
        _ => Vec::new(),
    };
    let edges_max = table.op_count() + constraints.len();
    let pairs_bytes = edges_max * size_of::<(u32, u32)>();
    let temporary = pairs_bytes.max(COMPONENT_BYTES * table.len());
    let _memory = budget.hold(temporary + Rows::bytes(table.len(), edges_max))?;
    // The edges lead to earlier transactions, because they are found in that direction.
    let mut pairs = Pairs::new();
    for constraint in constraints {
        let writers = [constraint.read, constraint.visible].map(|it| writers.writer(it));
        let [Some(later), Some(earlier)] = writers else {
            return Ok(false); // it read the initial version
        };
        pairs.push((later, earlier));
    }
    for reader in table.txns() {
        budget.check_round(reader)?;
        let reads = history.foreign_reads(reader);
        pairs.extend(reads.filter_map(|(_, read)| Some((reader, writers.writer(read)?))));
    }
    let rows = Rows::new(table.len(), &pairs);
    drop(pairs);
    Ok(Components::of_rows(&rows, budget)?.is_empty())
}
