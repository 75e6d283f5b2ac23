//! The page of a sweep. It is drawn from the sweep's summary, and from the runs and findings that the store has now.

use std::path::Path;

use anyhow::{Context as _, Result};
use minijinja::context;
use minijinja::value::Serde;
use ordeal_checker::Verdict;
use ordeal_store::sweeps::{RUNS, SUMMARY};
use serde::Deserialize;
use serde_json::Value;

use super::files;
use super::render::render;
use super::summary::StoreView;
use crate::report::Hosting;

/// A sweep as it is now.
pub(super) struct SweepView<'a> {
    store: &'a StoreView<'a>,
    /// The name of its folder.
    name: &'a str,
    summary: Value,
    pub(super) verdict: Verdict,
}

impl<'a> SweepView<'a> {
    /// None for a sweep that has no summary yet.
    pub(super) fn read(store: &'a StoreView<'a>, name: &'a str) -> Result<Option<Self>> {
        let file = store.path.join(name).join(SUMMARY);
        let Some(text) = files::read(&file) else {
            return Ok(None);
        };
        let what = || format!("cannot parse {}", file.display());
        let summary: Value = serde_json::from_str(&text).with_context(what)?;
        Ok(Some(Self {
            store,
            name,
            verdict: Verdict::deserialize(&summary["verdict"]).with_context(what)?,
            summary,
        }))
    }

    /// `12 of 30 kinds of calls`.
    pub(super) fn progress(&self) -> String {
        let total = &self.summary["total"];
        let (tried, all) = (&total["classes_tried"], &total["classes"]);
        format!("{tried} of {all} kinds of calls")
    }

    /// The name of a run's folder, if the run is still there. The summary has its path on the machine that made it.
    fn run(&self, path: &Value) -> Option<String> {
        let folder = Path::new(path.as_str()?).file_name()?.to_str()?;
        let run = self.store.run(&format!("{folder}@{}", self.name));
        run.map(|_| folder.to_owned())
    }

    /// The states that fail for one reason.
    fn ways(&self, field: &str) -> Vec<minijinja::Value> {
        let ways = self.summary[field].as_array().into_iter().flatten();
        let way = |stored: &Value| {
            let finding = stored["id"].as_str().and_then(|id| self.store.finding(id));
            context! {
                finding => Serde(finding),
                folder => self.run(&stored["run"]),
                ..Serde(stored)
            }
        };
        ways.map(way).collect()
    }

    pub(super) fn page(&self, hosting: Hosting) -> Result<String> {
        let values = context! {
            sweep => Serde(&self.summary),
            name => self.name,
            runs => RUNS,
            recorded => self.run(&self.summary["recorded_run"]),
            confirmed => self.ways("findings"),
            unconfirmed => self.ways("unconfirmed"),
            is_file => matches!(hosting, Hosting::File),
            root => "../",
        };
        let system = self.summary["system"].as_str().unwrap_or_default();
        let title = format!("Sweep of {system}");
        render(include_str!("templates/sweep.html"), &title, values)
    }
}

/// The page to store for a sweep that has stored its summary in this folder.
pub fn sweep_page(folder: &Path) -> Result<String> {
    let store = folder.parent().context("a sweep is in a store")?;
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let store = StoreView::read(store)?;
    let sweep = SweepView::read(&store, &name)?.context("the sweep has stored no summary")?;
    sweep.page(Hosting::File)
}
