//! Measures which published or planted bugs the standard search finds.
//!
//! The search gets a row's system file and the values of its `set`. It knows nothing of the playbook.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use ordeal_launch::Place;
use ordeal_launch::launcher::is_interrupted;
use ordeal_launch::trials::Budget;
use ordeal_playbook::matrix::{Cell, SingleRun};
use ordeal_runner::{Plan, Progress};
use ordeal_store::exit::UsageError;
use serde::{Deserialize, Serialize};

use super::gallery::Sheet;
use super::hunt::{Goal, Hunter, Options, standard};

/// In the store: one line for each search that has come to its end.
const FILE: &str = "rediscoveries.jsonl";

/// How to search for each bug.
pub struct Series<'a> {
    pub time: Duration,
    pub scenarios: &'a [String],
    /// Leaves out the searches that the store has from this commit of Ordeal.
    pub resume: bool,
}

/// Searches with equal conditions can stand in for each other.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Conditions {
    pub labels: BTreeMap<String, String>,
    seed: u64,
    limit_seconds: f64,
    scenarios: Vec<String>,
    commit: String,
}

/// The result of the search for one bug.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Hunted {
    #[serde(flatten)]
    pub conditions: Conditions,
    /// The first run that has the published symptom, or any violation if the bug is planted.
    pub found_in: Option<String>,
    pub runs: usize,
    pub seconds: u64,
    /// All kinds of failures that the search has met.
    pub failures: Vec<String>,
}

pub struct Rediscovery {
    pub results: Vec<Hunted>,
    pub has_found_all: bool,
    /// An error, if a search or the clean-up has failed.
    pub ended: anyhow::Result<()>,
}

/// Hunts the bugs among `cells`, which are rows of `sheet`.
pub fn hunt(
    place: &Place,
    (sheet, cells): (Sheet, &[Cell]),
    series: &Series,
    progress: &Progress,
) -> anyhow::Result<Rediscovery> {
    let (rows, mut hunts) = (sheet.matrix()?.runs(), Vec::new());
    let stored = if series.resume {
        stored(place)
    } else {
        Vec::new()
    };
    for cell in cells {
        let row = rows.iter().find(|row| row.labels == cell.labels);
        let (set, goal) = match row.zip(cell.symptom.as_deref()) {
            _ if sheet == Sheet::Planted => (system_of(cell), Goal::First),
            Some((row, symptom)) => (
                set_of(row),
                Goal::symptom_of(&cell.loaded.playbook, symptom),
            ),
            None => continue,
        };
        let conditions = Conditions {
            labels: cell.labels.clone(),
            seed: cell.seed,
            limit_seconds: series.time.as_secs_f64(),
            scenarios: series.scenarios.to_vec(),
            commit: ordeal_store::commit().into(),
        };
        let options = Options {
            seed: cell.seed,
            goal,
            ..Options::default()
        };
        let search = search(&set, cell, series.scenarios, place)?;
        let earlier = stored.iter().rfind(|it| it.conditions == conditions);
        hunts.push((
            conditions,
            earlier,
            Hunter::new(place.clone(), search, options),
        ));
    }
    let mut open = hunts.iter().filter(|it| it.1.is_none());
    open.try_for_each(|it| it.2.prepare(progress))?;

    let (planned, mut results, mut ended) = (hunts.len(), Vec::new(), Ok(()));
    for (conditions, earlier, mut hunter) in hunts {
        if let Some(earlier) = earlier {
            results.push(earlier.clone());
            continue;
        }
        let labels = ["bug", "system", "version"].map(|it| conditions.labels.get(it));
        let labels: Vec<String> = labels.into_iter().flatten().cloned().collect();
        let name = labels.join(" ");
        progress.log(&format!("hunt {} of {planned}: {name}", results.len() + 1));
        let start = Instant::now();
        let searched = hunter.search(Budget::new(series.time, None), progress.clone());
        let searched = hunter.publish(false).and(searched);
        let hunted = Hunted {
            conditions,
            found_in: hunter.found_in,
            runs: hunter.summary.runs,
            seconds: start.elapsed().as_secs(),
            failures: hunter.summary.failures().map(ToString::to_string).collect(),
        };
        match searched.flatten() {
            Err(error) => ended = Err(error.context(name)),
            Ok(()) if is_interrupted() => {}
            Ok(()) => ended = ended.and(keep(place, &hunted)),
        }
        results.push(hunted);
        if is_interrupted() {
            break;
        }
    }
    Ok(Rediscovery {
        has_found_all: results.iter().filter(|it| it.found_in.is_some()).count() == planned,
        results,
        ended,
    })
}

/// A line that a crash has cut is left out, so its search is repeated.
fn stored(place: &Place) -> Vec<Hunted> {
    let text = std::fs::read_to_string(place.store.join(FILE)).unwrap_or_default();
    text.lines().flat_map(serde_json::from_str).collect()
}

fn keep(place: &Place, hunted: &Hunted) -> anyhow::Result<()> {
    let (path, line) = (place.store.join(FILE), serde_json::to_string(hunted)?);
    let file = std::fs::File::options()
        .create(true)
        .append(true)
        .open(&path);
    file.and_then(|mut it| it.write_all(format!("\n{line}").as_bytes()))
        .with_context(|| format!("cannot write {}", path.display()))
}

type Set = BTreeMap<String, String>;

fn set_of(row: &SingleRun) -> Set {
    let set = row.set.iter();
    set.map(|(name, value)| (name.clone(), value.to_string()))
        .collect()
}

/// The parameters that the playbook gives its system.
fn system_of(cell: &Cell) -> Set {
    let with = cell.loaded.playbook.system.with.iter();
    with.map(|(name, value)| (name.clone(), value.to_string()))
        .collect()
}

fn search(
    set: &Set,
    cell: &Cell,
    scenarios: &[String],
    place: &Place,
) -> anyhow::Result<standard::Search> {
    let plan = Plan::of(cell.loaded.clone(), cell.seed).map_err(UsageError::wrap)?;
    let file = plan.system.source.file.to_string_lossy();
    standard::search(&file, set, cell.seed, scenarios, place)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ordeal_playbook::matrix;

    use super::*;

    #[test]
    fn a_bug_that_needs_damaged_files_is_not_found_without_them() {
        let plan = Plan::read(
            Path::new("nats/record/nats-flipped-bits"),
            &BTreeMap::new(),
            Some(1),
        )
        .unwrap();
        assert_eq!(
            Goal::symptom_of(&plan.loaded.playbook, "lost"),
            Goal::Symptom("lost".into(), vec!["damage"])
        );
    }

    #[test]
    fn the_hunt_for_a_planted_bug_gets_only_its_name() {
        let cells = Sheet::Planted.cells(1).unwrap();
        let is_wanted = |it: &&Cell| it.labels["bug"] == "stale-reads";
        let cell = cells.iter().find(is_wanted).unwrap();
        let search = search(&system_of(cell), cell, &[], &Place::default()).unwrap();
        assert_eq!(
            serde_json::json!(search.plans[0].loaded.playbook.system.with),
            serde_json::json!({"binary": "ordeal-node-bugs", "bugs": ["stale-reads"]})
        );
    }

    #[test]
    fn a_hunt_gets_the_settings_of_a_row_but_not_those_of_its_playbook() {
        let record = matrix::read(Path::new("campaigns/record")).unwrap();
        let rows = record.runs();
        let is_wanted = |row: &SingleRun| row.labels["bug"] == "ZOOKEEPER-1675";
        let at = rows.iter().position(is_wanted).unwrap();
        let cell = &record.cells(&BTreeMap::new(), 1).unwrap()[at];
        assert!(cell.loaded.playbook.system.with.contains_key("tick_ms"));
        let place = Place {
            selector: "lab".into(),
            store: "store".into(),
        };
        let plans = search(&set_of(&rows[at]), cell, &[], &place).unwrap().plans;
        let with = serde_json::json!(plans[0].loaded.playbook.system.with);
        assert_eq!(
            with,
            serde_json::json!({"reads": "sync", "version": "3.9.4"})
        );
    }
}
