//! From a table of transactions to anomalies and isolation levels.

pub(super) mod evaluate;
pub(super) mod level_status;
pub(super) mod phantoms;
mod rollback;
pub(super) mod weak_levels;

use super::anomaly::{AnomalyKind, Findings};
use super::detectors::{list_append, rw_register};
use super::graph::components::{COMPONENT_BYTES, Components};
use super::graph::{EdgeKinds, Graph};
use super::proof::order_search::{Effort, SEARCHABLE, SearchResult, search};
use super::proof::serial_order::{self, Sorted};
use super::table::writers::Writers;
use super::table::{Data, Status, Table};
use super::version_order::{ListOrder, VersionOrder, VersionedHistory};
use crate::budget::{BudgetTracker, Exhausted};
use crate::level::LevelStatus;
use crate::model::options::Level;
use evaluate::{Evaluator, Goal};
use level_status::{Analysis, Facts};

pub(crate) fn analyze(table: &Table, goal: Goal, budget: &BudgetTracker) -> Analysis {
    let mut analysis = analyze_as_observed(table, goal, budget);
    let is_violated = analysis.status(Level::ReadUncommitted) == LevelStatus::Violated;
    let certain = [
        AnomalyKind::Garbage,
        AnomalyKind::Duplicates,
        AnomalyKind::FutureRead,
    ];
    let is_certain = certain.into_iter().any(|kind| analysis.findings.has(kind));
    if is_violated && table.has_retries() && !analysis.findings.has(AnomalyKind::Garbage) {
        analysis.after_rollbacks = Some(LevelStatus::Undecided);
        let reason = "reads may have returned failed appends instead of their retries";
        analysis
            .undecided
            .insert(0, (Level::ReadUncommitted, reason.into()));
    } else if is_violated && !is_certain && table.data() == Data::Lists {
        analysis.after_rollbacks = after_rollbacks(table, budget).unwrap_or_else(|exhausted| {
            analysis.interrupted.get_or_insert(exhausted.into());
            Some(LevelStatus::Undecided)
        });
        let reason = "it depends on which appends of unknown outcome were rolled back";
        analysis
            .undecided
            .insert(0, (Level::ReadUncommitted, reason.into()));
    }
    if let Some(mut reason) = ambiguity(table)
        && analysis.status(goal.level) != LevelStatus::Holds
    {
        let mut searches = analysis
            .undecided
            .iter()
            .filter(|(it, _)| SEARCHABLE.contains(it));
        if let Some((_, cause)) = searches.find(|(it, _)| it.implies(goal.level)) {
            reason = format!("{cause}; {reason}");
        }
        analysis.interrupted.get_or_insert(reason);
    }
    analysis
}

/// Assumes that transactions of unknown outcome committed if they were observed.
fn analyze_as_observed(table: &Table, goal: Goal, budget: &BudgetTracker) -> Analysis {
    let mut analysis = Analysis::new(table);
    if let Err(reason) = run(table, goal, budget, &mut analysis) {
        analysis.interrupted = Some(reason);
        analysis.facts = Facts::default();
    }
    analysis
}

/// The status of read uncommitted. None if it is violated whichever transactions aborted.
fn after_rollbacks(
    table: &Table,
    budget: &BudgetTracker,
) -> Result<Option<LevelStatus>, Exhausted> {
    if table.txns().all(|txn| table.status(txn) != Status::Unknown) {
        return Ok(None);
    }
    let Some(fewest) = rollback::with_fewest_commits(table, budget)? else {
        return Ok(None);
    };
    let goal = Goal {
        level: Level::ReadUncommitted,
        ..Goal::default()
    };
    Ok(
        match analyze_as_observed(&fewest.table, goal, budget).status(goal.level) {
            LevelStatus::Violated if fewest.is_forced => None,
            LevelStatus::Holds if table.ambiguous().is_none() => Some(LevelStatus::Holds),
            _ => Some(budget.check().map(|()| LevelStatus::Undecided)?),
        },
    )
}

/// Describes the ambiguous reads, if there are any.
fn ambiguity(table: &Table) -> Option<String> {
    let ambiguous = table.ambiguous()?;
    let reads = match ambiguous.reads {
        1 => "1 read is".to_owned(),
        count => format!("{count} reads are"),
    };
    let cause = match (table.data(), table.value_text(ambiguous.version)) {
        _ if table.shadow(table.key_of(ambiguous.version)).is_some() => {
            "has several versions that do not match a condition".to_owned()
        }
        (Data::Registers, "null") => "is both deleted and initially null".to_owned(),
        (_, value) => format!("had value {value} written to it twice or more"),
    };
    let key = table.key_in_words(table.key_of(ambiguous.version));
    Some(format!("{key} {cause}, and {reads} ambiguous"))
}

fn run(
    table: &Table,
    goal: Goal,
    budget: &BudgetTracker,
    analysis: &mut Analysis,
) -> Result<(), String> {
    let _memory = budget.hold(table.memory() + Writers::bytes(table))?;
    match table.data() {
        Data::Lists => analyze_lists(table, goal, budget, analysis),
        Data::Registers => analyze_registers(table, goal, budget, analysis),
    }
}

fn check_unique_writes(table: &Table, writers: &Writers) -> Result<(), String> {
    let Some(version) = writers.ambiguous else {
        return Ok(());
    };
    Err(format!(
        "value {} was written to key {} twice: the writer that a read observed is ambiguous",
        table.value_text(version),
        table.key_text(table.key_of(version)),
    ))
}

/// Sorts the transactions first. If that fails, a graph is built of those on cycles.
fn analyze_lists(
    table: &Table,
    goal: Goal,
    budget: &BudgetTracker,
    analysis: &mut Analysis,
) -> Result<(), String> {
    let (writers, readers) = rayon::join(
        || Writers::new(table, budget),
        || {
            let memory = budget.hold(serial_order::bytes(table))?;
            Ok((serial_order::readers(table, budget)?, memory))
        },
    );
    let writers = writers?;
    check_unique_writes(table, &writers)?;
    let order = ListOrder::new(table, &writers, budget)?;
    let sorted = readers.and_then(|(readers, _memory)| {
        serial_order::sort(table, &writers, &order, &readers, budget)
    });
    let components = match sorted {
        Ok(Sorted::Serial(events)) => {
            if table.ambiguous().is_none() {
                analysis.add_proof(analysis.strongest, events);
            }
            return Ok(());
        }
        Ok(Sorted::Cyclic(components)) => Ok(components),
        Err(exhausted) => Err(exhausted),
    };
    let order = VersionOrder::Lists(order);
    let history = VersionedHistory::new(table, &writers, &order);
    let mut lost_updates = Findings::default();
    // Anomalies of single reads are reported even if the budget does not suffice for a graph.
    let (local, graph) = rayon::join(
        || list_append::find_local_anomalies(table, &writers, &mut analysis.findings, budget),
        || -> Result<(Graph, Components), Exhausted> {
            let components = components?;
            let _memory = budget.hold(order.memory() + components.memory())?;
            let graph = build_graph(history, Some(&components), &mut lost_updates, budget)?;
            let components = components.with_helpers(&graph, budget)?;
            Ok((graph, components))
        },
    );
    analysis.findings.merge(lost_updates);
    let (graph, components) = local.and(graph)?;
    let _memory = budget.hold(order.memory() + graph.memory() + components.memory())?;
    let mut evaluator = Evaluator {
        history,
        graph: &graph,
        components: &components,
        total_order: true,
        strongest: None,
        goal,
        budget,
        analysis,
    };
    evaluator.run()
}

/// Searches for a proof of the strongest level first, if that was asked for, or if real time makes it the cheapest for a long
/// history: it implies all other levels.
fn analyze_registers(
    table: &Table,
    goal: Goal,
    budget: &BudgetTracker,
    analysis: &mut Analysis,
) -> Result<(), String> {
    let writers = Writers::new(table, budget)?;
    check_unique_writes(table, &writers)?;
    rw_register::find_local_anomalies(table, &writers, &mut analysis.findings, budget)?;
    if table.len() >= evaluate::LONG_HISTORY
        && weak_levels::proves(table, &writers, goal, analysis, budget)?
    {
        analysis.facts.complete = true;
        analysis.facts.weak_level_proven = Some(goal.level);
        return Ok(());
    }
    let findings = &mut analysis.findings;
    let mut strongest = None;
    let is_asked = goal.level == analysis.strongest;
    let is_shortcut = table.has_real_time() && table.len() >= evaluate::LONG_HISTORY;
    if findings.is_empty() && (is_asked || is_shortcut) {
        let half = budget.with_timeout(budget.time_left() / 2);
        let effort = if is_asked {
            Effort::first(table)
        } else {
            Effort::brief(table)
        };
        match search(table, &writers, None, analysis.strongest, effort, &half) {
            Ok(SearchResult::Proven(events)) => {
                analysis.add_proof(analysis.strongest, events);
                return Ok(());
            }
            // The verdict stands if the budget runs out later, and no further search is needed for it.
            Ok(SearchResult::Refuted) if is_asked => analysis.refuted.push(goal.level),
            result => strongest = result.ok(),
        }
    }
    let order = rw_register::infer_order(table, &writers, goal.assume, findings, budget)?;
    let total_order = rw_register::is_total(table, &writers, &order);
    let order = VersionOrder::Registers(order);
    let _order = budget.hold(order.memory())?;
    let history = VersionedHistory::new(table, &writers, &order);
    let graph = build_graph(history, None, findings, budget)?;
    let _graph = budget.hold(graph.memory())?;
    budget.check_memory(COMPONENT_BYTES * graph.len())?;
    let components = Components::new(&graph, EdgeKinds::ALL, budget)?;
    let _components = budget.hold(components.memory())?;
    let mut evaluator = Evaluator {
        history,
        graph: &graph,
        components: &components,
        total_order,
        strongest,
        goal,
        budget,
        analysis,
    };
    evaluator.run()
}

/// Builds the graph, and finds lost updates at the same time.
fn build_graph(
    history: VersionedHistory,
    components: Option<&Components>,
    findings: &mut Findings,
    budget: &BudgetTracker,
) -> Result<Graph, Exhausted> {
    // The components of lists were found with the rows as times.
    let kinds = if history.table.has_real_time() || components.is_some() {
        EdgeKinds::ALL
    } else {
        EdgeKinds::DATA.with(EdgeKinds::PROCESS)
    };
    let (lost_updates, graph) = rayon::join(
        || history.find_lost_updates(findings, budget),
        || Graph::new(history, components, kinds, budget),
    );
    lost_updates.and(graph)
}
