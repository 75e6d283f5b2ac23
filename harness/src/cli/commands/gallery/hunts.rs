//! `ordeal gallery --hunt`: measures which published bugs the standard search finds.
//!
//! The search gets a row's system file and the values of its `set`. It knows nothing of the playbook.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use comfy_table::Table;
use serde::Serialize;

use super::rows::OF_BUGS;
use crate::cli::{Context, Exit, UsageError, table};
use crate::experiments::Place;
use crate::experiments::hunt::{Hunter, Options, standard};
use crate::experiments::launcher::Launcher;
use crate::playbook::matrix::{Cell, SingleRun};
use crate::runner::{Plan, Progress};

/// The result of the search for one bug.
#[derive(Debug, Serialize)]
struct Hunted {
    labels: BTreeMap<String, String>,
    seed: u64,
    /// The first run that has the published symptom.
    found_in: Option<String>,
    runs: usize,
    seconds: u64,
    /// All kinds of failures that the search has met.
    failures: Vec<String>,
}

/// Hunts the bugs among `cells`, which were made from `rows`, for `time` each.
pub(super) fn run(
    rows: &[SingleRun],
    cells: &[Cell],
    (time, scenarios): (Duration, &[String]),
    context: &Context,
) -> anyhow::Result<Exit> {
    let (place, mut hunts) = (context.place(), Vec::new());
    for cell in cells {
        let row = rows.iter().find(|row| row.labels == cell.labels);
        if let Some((row, symptom)) = row.zip(cell.symptom.as_deref()) {
            let options = Options {
                seed: cell.seed,
                shard: 1,
                ..Options::default()
            };
            let hunter = Hunter::new(
                place.clone(),
                search(row, cell, scenarios, &place)?,
                options,
            );
            hunts.push((cell, symptom, hunter));
        }
    }
    let plans: Vec<&Plan> = hunts.iter().flat_map(|it| it.2.plans()).collect();
    plans.iter().try_for_each(|plan| place.check(plan))?;
    let launcher = Launcher::prepare(&place, plans, false, Progress::brief(context.json))?;
    let (planned, mut results, mut ended) = (hunts.len(), Vec::new(), Ok(()));
    for (cell, symptom, mut hunter) in hunts {
        if launcher.is_interrupted() {
            break;
        }
        let name = described(&cell.labels).join(" ");
        launcher.progress.log(&format!("hunt {}", name.trim_end()));
        let start = Instant::now();
        let found = hunter.find(&launcher, symptom, time);
        let found = found.unwrap_or_else(|error| {
            ended = Err(error.context(name));
            None
        });
        results.push(Hunted {
            labels: cell.labels.clone(),
            seed: cell.seed,
            found_in: found.map(|folder| folder.name()),
            runs: hunter.summary.runs,
            seconds: start.elapsed().as_secs(),
            failures: hunter.summary.failures().map(ToString::to_string).collect(),
        });
    }
    let ended = ended.and(launcher.release());
    context.print(&results, table(&results))?;
    let found = results.iter().filter(|it| it.found_in.is_some()).count();
    let exit = if found == planned {
        Exit::Valid
    } else {
        Exit::Unknown
    };
    context.conclude(exit, ended)
}

fn search(
    row: &SingleRun,
    cell: &Cell,
    scenarios: &[String],
    place: &Place,
) -> anyhow::Result<standard::Search> {
    let plan = Plan::of(cell.loaded.clone(), cell.seed).map_err(UsageError::wrap)?;
    let file = plan.system.source.file.to_string_lossy();
    let set = row.set.iter();
    let set = set.map(|(name, value)| (name.clone(), value.to_string()));
    standard::search(&file, &set.collect(), cell.seed, scenarios, place)
}

fn described(labels: &BTreeMap<String, String>) -> [String; 4] {
    OF_BUGS.map(|name| labels.get(name).cloned().unwrap_or_default())
}

fn table(results: &[Hunted]) -> Table {
    let figures = ["result", "runs", "time", "all failures"];
    let mut table = table::table([OF_BUGS, figures].concat());
    for hunted in results {
        let result = hunted.found_in.as_ref();
        let figures = [
            result.map_or("missed".into(), |run| format!("found in {run}")),
            hunted.runs.to_string(),
            format!("{} s", hunted.seconds),
            hunted.failures.join("; "),
        ];
        table.add_row([described(&hunted.labels), figures].concat());
    }
    table
}

#[cfg(test)]
mod tests {
    use super::super::Sheet;
    use super::*;

    #[test]
    fn a_hunt_gets_the_settings_of_a_row_but_not_those_of_its_playbook() {
        let rows = Sheet::Bugs.matrix().unwrap().runs();
        let is_wanted = |row: &SingleRun| row.labels["bug"] == "ZOOKEEPER-1675";
        let at = rows.iter().position(is_wanted).unwrap();
        let cell = &Sheet::Bugs.cells(1).unwrap()[at];
        assert!(cell.loaded.playbook.system.with.contains_key("tick_ms"));
        let place = Place {
            selector: "lab".into(),
            store: "store".into(),
        };
        let plans = search(&rows[at], cell, &[], &place).unwrap().plans;
        let with = serde_json::json!(plans[0].loaded.playbook.system.with);
        assert_eq!(
            with,
            serde_json::json!({"reads": "sync", "version": "3.9.4"})
        );
    }
}
