//! Folds the runs that a hunt, a sweep or another search has made into one row of the first page.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use ordeal_store::sweeps;
use serde::Serialize;

use super::files;
use super::hunt::{Activity, HuntView};
use super::summary::{RunState, RunSummary, StoreView};
use super::sweep::SweepView;
use crate::report::{Hosting, PAGE};

#[derive(Default, Serialize)]
pub(super) struct Search<'a> {
    /// Selects its runs in a query.
    pub(super) key: String,
    kind: &'static str,
    system: String,
    /// Its own page, by its path in the store.
    page: Option<String>,
    /// True if the store has only that page as it was written, which is served but not exported.
    is_page_stored: bool,
    /// The start of its first run.
    started: String,
    /// Its verdict, or `running`, `killed`, `unfinished` or `damaged`.
    state: Option<&'static str>,
    progress: Option<String>,
    /// The number of its runs in each state.
    counts: Vec<(RunState, usize)>,
    #[serde(skip)]
    pub(super) runs: Vec<&'a RunSummary>,
}

impl<'a> Search<'a> {
    fn new(kind: &'static str, key: String, runs: Vec<&'a RunSummary>) -> Self {
        let mut counts = BTreeMap::new();
        for run in &runs {
            *counts.entry(run.state).or_default() += 1;
        }
        let first = runs.iter().rfind(|it| it.state != RunState::Damaged);
        Self {
            key,
            kind,
            system: first.map(|it| it.system.clone()).unwrap_or_default(),
            started: first.map(|it| it.started.clone()).unwrap_or_default(),
            counts: counts.into_iter().collect(),
            runs,
            ..Self::default()
        }
    }

    fn of_hunt(store: &'a StoreView<'a>, page: &str) -> Self {
        let without_runs = Self {
            page: Some(page.to_owned()),
            is_page_stored: true,
            ..Self::new("Hunt", page.to_owned(), Vec::new())
        };
        match HuntView::read(store, page) {
            Ok(Some(hunt)) => Self {
                system: hunt.system().to_owned(),
                page: Some(page.to_owned()),
                state: Some(match hunt.activity {
                    Activity::Running => "running",
                    Activity::Killed => "killed",
                    Activity::Stopped => hunt.verdict().name(),
                }),
                progress: hunt.progress(),
                ..Self::new("Hunt", page.to_owned(), hunt.runs.clone())
            },
            Ok(None) => without_runs,
            Err(error) => without_runs.damaged(&error),
        }
    }

    fn of_sweep(store: &'a StoreView<'a>, name: &str) -> Self {
        let is_own = |run: &&RunSummary| run.run.split_once('@').is_some_and(|it| it.1 == name);
        let page = format!("{name}/{PAGE}");
        let runs = store.runs.iter().filter(is_own).collect();
        let row = Self::new("Sweep", page.clone(), runs);
        match SweepView::read(store, name) {
            Ok(Some(sweep)) => Self {
                page: Some(page),
                state: Some(sweep.verdict.name()),
                progress: Some(sweep.progress()),
                ..row
            },
            Ok(None) => Self {
                state: Some("unfinished"),
                ..row
            },
            Err(error) => row.damaged(&error),
        }
    }

    fn damaged(self, error: &anyhow::Error) -> Self {
        Self {
            page: None,
            state: Some("damaged"),
            progress: Some(format!("{error:#}")),
            ..self
        }
    }

    /// The path of its page, unless the site cannot draw that.
    pub(super) fn drawn_page(&self) -> Option<&str> {
        self.page.as_deref().filter(|_| !self.is_page_stored)
    }
}

/// The searches of a store, the latest first. The sweep of a hunt has a row of its own too, for its page.
pub(super) fn of<'a>(store: &'a StoreView<'a>) -> Vec<Search<'a>> {
    let hunts = ordeal_store::hunts::pages(store.path).map(|page| Search::of_hunt(store, &page));
    let mut searches: Vec<Search<'_>> = hunts.collect();
    for folder in sweeps::folders(store.path) {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        searches.push(Search::of_sweep(store, &name));
    }

    // The other trials have one row for each kind, system and day.
    let folded = searches.iter().flat_map(|it| &it.runs);
    let folded: BTreeSet<&String> = folded.map(|it| &it.run).collect();
    let mut others: BTreeMap<(&'static str, String), Vec<&RunSummary>> = BTreeMap::new();
    for run in &store.runs {
        if !run.is_trial || folded.contains(&run.run) {
            continue;
        }
        let kind = if run.is_repetition {
            "Shrinking and retests"
        } else {
            "Other searches"
        };
        let key = format!("{kind} {} {:.10}", run.system, run.started);
        others.entry((kind, key)).or_default().push(run);
    }
    let others = others.into_iter();
    searches.extend(others.map(|((kind, key), runs)| Search::new(kind, key, runs)));

    searches.sort_by(|one, other| (&other.started, &other.key).cmp(&(&one.started, &one.key)));
    searches
}

/// Draws the page of a hunt or a sweep, by its path in the store. None if there is no such page, or only a stored one.
pub(super) fn page(store: &StoreView<'_>, path: &str, hosting: Hosting) -> Result<Option<String>> {
    if !files::searches(store.path).iter().any(|it| it == path) {
        return Ok(None);
    }
    let page = match path.split_once('/') {
        Some((sweep, _)) => SweepView::read(store, sweep)?.map(|it| it.page(hosting)),
        None => HuntView::read(store, path)?.map(|it| it.page(hosting)),
    };
    page.transpose()
}
