//! Measures which published bugs the standard search finds.
//!
//! The search gets a row's system file and the values of its `set`. It knows nothing of the playbook.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::Place;
use super::hunt::{Goal, Hunter, Options, standard};
use super::launcher::is_interrupted;
use super::trials::Budget;
use crate::exit::UsageError;
use crate::playbook::matrix::{Cell, SingleRun};
use crate::runner::{Plan, Progress};

/// The result of the search for one bug.
#[derive(Debug, Serialize)]
pub(crate) struct Hunted {
    pub(crate) labels: BTreeMap<String, String>,
    seed: u64,
    /// The first run that has the published symptom.
    pub(crate) found_in: Option<String>,
    pub(crate) runs: usize,
    pub(crate) seconds: u64,
    /// All kinds of failures that the search has met.
    pub(crate) failures: Vec<String>,
}

pub(crate) struct Rediscovery {
    pub(crate) results: Vec<Hunted>,
    pub(crate) has_found_all: bool,
    /// An error, if a search or the clean-up has failed.
    pub(crate) ended: anyhow::Result<()>,
}

/// Hunts the bugs among `cells`, which were made from `rows`, for `time` each.
pub(crate) fn hunt(
    place: &Place,
    rows: &[SingleRun],
    cells: &[Cell],
    (time, scenarios): (Duration, &[String]),
    progress: &Progress,
) -> anyhow::Result<Rediscovery> {
    let mut hunts = Vec::new();
    for cell in cells {
        let row = rows.iter().find(|row| row.labels == cell.labels);
        if let Some((row, symptom)) = row.zip(cell.symptom.as_deref()) {
            let options = Options {
                seed: cell.seed,
                goal: Goal::symptom_of(&cell.loaded.playbook, symptom),
                ..Options::default()
            };
            let search = search(row, cell, scenarios, place)?;
            hunts.push((cell, Hunter::new(place.clone(), search, options)));
        }
    }
    hunts.iter().try_for_each(|it| it.1.prepare(progress))?;

    let (planned, mut results, mut ended) = (hunts.len(), Vec::new(), Ok(()));
    for (cell, mut hunter) in hunts {
        let labels = ["bug", "system", "version"].map(|it| cell.labels.get(it));
        let labels: Vec<String> = labels.into_iter().flatten().cloned().collect();
        let name = labels.join(" ");
        progress.log(&format!("hunt {name}"));
        let start = Instant::now();
        if let Err(error) = hunter
            .search(Budget::new(time, None), progress.clone())
            .flatten()
        {
            ended = Err(error.context(name));
        }
        results.push(Hunted {
            labels: cell.labels.clone(),
            seed: cell.seed,
            found_in: hunter.found_in,
            runs: hunter.summary.runs,
            seconds: start.elapsed().as_secs(),
            failures: hunter.summary.failures().map(ToString::to_string).collect(),
        });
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::playbook::matrix;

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
        let plans = search(&rows[at], cell, &[], &place).unwrap().plans;
        let with = serde_json::json!(plans[0].loaded.playbook.system.with);
        assert_eq!(
            with,
            serde_json::json!({"reads": "sync", "version": "3.9.4"})
        );
    }
}
