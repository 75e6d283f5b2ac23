//! Histories with predicate reads. Repeatable read allows phantoms, and so do all levels that it
//! implies. These levels are decided without the [misses](crate::transactions::table::steps::shadows), and all
//! others with them.

use super::analyze;
use super::evaluate::Goal;
use super::level_status::Analysis;
use crate::budget::BudgetTracker;
use crate::level::LevelStatus;
use crate::model::options::Level;
use crate::transactions::table::Table;
use crate::transactions::table::steps::Steps;

/// Returns the table that explains the status of the goal, and its analysis.
pub(crate) fn analyze_steps(
    steps: Steps,
    goal: Goal,
    budget: &BudgetTracker,
) -> Result<(Table, Analysis), String> {
    if !steps.has_predicates() {
        let table = steps.table(false)?;
        drop(steps);
        let analysis = analyze(&table, goal, budget);
        return Ok((table, analysis));
    }
    let run = |has_misses| {
        let table = steps.table(has_misses)?;
        let analysis = analyze(&table, goal, budget);
        Ok::<_, String>((table, analysis))
    };
    let (of_items, others): (Vec<Level>, Vec<Level>) =
        Level::ALL.iter().partition(|it| it.allows_phantoms());
    let copy = |levels: &[Level], from: &Analysis| {
        levels.iter().map(|&it| (it, from.status(it))).collect()
    };
    if goal.level.allows_phantoms() {
        let (table, mut items) = run(false)?;
        let unproven = others
            .into_iter()
            .filter(|&it| items.status(it) == LevelStatus::Holds);
        items.overridden = unproven.map(|it| (it, LevelStatus::Undecided)).collect();
        items.certificate = None;
        return Ok((table, items));
    }
    let (table, mut all) = run(true)?;
    if all.status(Level::RepeatableRead) != LevelStatus::Violated {
        return Ok((table, all));
    }
    let _table = budget.hold(table.memory());
    match run(false) {
        Ok((table, mut items)) if items.status(goal.level) == LevelStatus::Violated => {
            let is_violated = |it: &Level| items.status(*it) == LevelStatus::Violated;
            let others: Vec<Level> = others.into_iter().filter(|it| !is_violated(it)).collect();
            items.overridden = copy(&others, &all);
            items.certificate = all.certificate;
            return Ok((table, items));
        }
        Ok((_, items)) => {
            all.overridden = copy(&of_items, &items);
            all.item_anomalies = Some(items.findings.counts.into_keys().collect());
        }
        Err(_) => {
            all.overridden = of_items
                .into_iter()
                .map(|it| (it, LevelStatus::Undecided))
                .collect();
            all.item_anomalies = Some(Vec::new());
        }
    }
    Ok((table, all))
}
