//! Folds the runs that a hunt, a sweep or another search has made into one row of the first page.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::files;
use super::summary::RunSummary;

#[derive(Default, Serialize)]
pub(super) struct Search<'a> {
    /// Selects its runs in a query.
    pub(super) key: String,
    kind: &'static str,
    system: String,
    /// Its own page, by its path in the store.
    page: Option<String>,
    /// The start of its first run, or else the time of its page.
    started: String,
    verdicts: BTreeMap<&'static str, usize>,
    #[serde(skip)]
    pub(super) runs: Vec<&'a RunSummary>,
}

/// Some of the values of a hunt's page. Earlier releases list no runs, and a merged store has only the page.
#[derive(Default, Deserialize)]
#[serde(default)]
struct HuntValues {
    system: String,
    runs: Vec<String>,
}

/// The searches of a store, the latest first. `all` are its runs in that order.
pub(super) fn of<'a>(store: &Path, all: &'a [RunSummary]) -> Vec<Search<'a>> {
    let pages = files::searches(store);
    let mut searches: BTreeMap<String, Search<'_>> = BTreeMap::new();
    let mut hunt_of = HashMap::new();
    for page in ordeal_store::hunt_pages(store) {
        let file = store.join(&page);
        let values =
            files::read(&file.with_extension("json")).and_then(|it| serde_json::from_str(&it).ok());
        let HuntValues { system, runs } = values.unwrap_or_default();
        hunt_of.extend(runs.into_iter().map(|run| (run, page.clone())));
        let written = file
            .metadata()
            .and_then(|it| it.modified())
            .map(humantime::format_rfc3339_seconds);
        let started = written
            .map(|it| format!("{it}").replace('T', " "))
            .unwrap_or_default();
        let hunt = Search {
            key: page.clone(),
            kind: "Hunt",
            system,
            page: Some(page.clone()),
            started,
            ..Search::default()
        };
        searches.insert(page, hunt);
    }
    for run in all.iter().filter(|it| it.is_trial) {
        let hunt = hunt_of.get(&run.run).map(|page| ("Hunt", page.clone()));
        // The sweep of a hunt has a row of its own too, for its page.
        let sweep = run
            .run
            .split_once('@')
            .map(|(_, sweep)| ("Sweep", format!("{sweep}/report.html")));
        let other = (hunt.is_none() && sweep.is_none()).then(|| {
            let kind = if run.is_repetition {
                "Shrinking and retests"
            } else {
                "Other searches"
            };
            (kind, format!("{kind} {} {:.10}", run.system, run.started))
        });
        for (kind, key) in [hunt, sweep, other].into_iter().flatten() {
            let search = searches.entry(key).or_insert_with_key(|key| Search {
                key: key.clone(),
                kind,
                system: run.system.clone(),
                page: pages.contains(key).then(|| key.clone()),
                ..Search::default()
            });
            search.started.clone_from(&run.started);
            *search.verdicts.entry(run.verdict).or_default() += 1;
            search.runs.push(run);
        }
    }
    let mut searches: Vec<_> = searches.into_values().collect();
    searches.sort_by(|one, other| other.started.cmp(&one.started));
    searches
}
