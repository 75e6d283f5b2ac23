//! The page of a hunt.
//!
//! A hunt stores its progress in a JSON file, and rewrites that after each run. Its runs, its findings and its verdict can change
//! after it has ended, so they are taken from the store.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result};
use minijinja::context;
use minijinja::value::Serde;
use ordeal_checker::Verdict;
use ordeal_store::hunts;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::files;
use super::render::render;
use super::summary::{RunState, RunSummary, StoreView};
use crate::findings::{Finding, State};
use crate::report::{Hosting, many};

/// The stored values that decide what the page says. The others are only printed.
#[derive(Deserialize)]
struct Stored {
    system: String,
    runs: Vec<String>,
    verdict: Option<Verdict>,
    /// True if the hunt would have been valid without its findings.
    is_conclusive: Option<bool>,
    /// Why the hunt proves less than its counts suggest.
    caveat: Option<String>,
    /// The findings that a pattern of `--known` matches.
    #[serde(default)]
    known_by_pattern: BTreeSet<String>,
    #[serde(default)]
    is_running: bool,
    /// By the name of the scene.
    #[serde(default)]
    scene_runs: BTreeMap<String, SceneRuns>,
}

/// The names of the runs that have had a scene.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SceneRuns {
    /// These had no other fault.
    pub rehearsals: BTreeSet<String>,
    pub strikes: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Activity {
    Running,
    Stopped,
    Killed,
}

/// A hunt as it is now.
pub(super) struct HuntView<'a> {
    store: &'a StoreView<'a>,
    values: Value,
    stored: Stored,
    pub(super) runs: Vec<&'a RunSummary>,
    findings: Vec<&'a Finding>,
    pub(super) activity: Activity,
}

impl<'a> HuntView<'a> {
    /// `page` is the name of the stored page. None if the store has only that page, as after a merge.
    pub(super) fn read(store: &'a StoreView<'a>, page: &str) -> Result<Option<Self>> {
        let page = store.path.join(page);
        let file = page.with_extension("json");
        let Some(text) = files::read(&file) else {
            return Ok(None);
        };
        let what = || format!("cannot parse {}", file.display());
        let values: Value = serde_json::from_str(&text).with_context(what)?;
        if values.get("runs").is_none() {
            return Ok(None);
        }
        let stored = Stored::deserialize(&values).with_context(what)?;

        let activity = match stored.is_running {
            false => Activity::Stopped,
            true if hunts::is_running(&page) => Activity::Running,
            true => Activity::Killed,
        };
        let names: BTreeSet<&String> = stored.runs.iter().collect();
        let runs = store.runs.iter().filter(|it| names.contains(&it.run));
        let is_own = |finding: &&Finding| finding.runs.iter().any(|run| names.contains(run));
        Ok(Some(Self {
            store,
            runs: runs.collect(),
            findings: store.findings.iter().filter(is_own).collect(),
            activity,
            values,
            stored,
        }))
    }

    pub(super) fn system(&self) -> &str {
        &self.stored.system
    }

    /// `first pass: 40%`.
    pub(super) fn progress(&self) -> Option<String> {
        let pass = &self.values["hunt"]["pass"];
        Some(format!(
            "{} pass: {}%",
            pass["name"].as_str()?,
            pass["percent"]
        ))
    }

    fn deleted(&self) -> usize {
        self.stored.runs.len().saturating_sub(self.runs.len())
    }

    fn state_of(&self, finding: &Finding) -> State {
        match finding.state {
            State::New if self.stored.known_by_pattern.contains(&finding.id) => State::Known,
            state => state,
        }
    }

    /// Valid only if the hunt has ended by itself, all its runs are there, and each of its findings is known.
    pub(super) fn verdict(&self) -> Verdict {
        let open = self
            .findings
            .iter()
            .filter(|it| self.state_of(it) != State::Known);
        let verdicts: Vec<Verdict> = open.map(|it| it.verdict).collect();
        if verdicts.contains(&Verdict::Invalid) {
            return Verdict::Invalid;
        }

        let was_valid = self.stored.verdict == Some(Verdict::Valid);
        let is_whole = self.activity == Activity::Stopped
            && self.deleted() == 0
            && self.runs.iter().all(|it| it.state != RunState::Damaged);
        if verdicts.is_empty() && is_whole && self.stored.is_conclusive.unwrap_or(was_valid) {
            Verdict::Valid
        } else {
            Verdict::Unknown
        }
    }

    fn headline(&self) -> String {
        let findings = many(self.findings.len(), "finding");
        let mut sentences = vec![format!("{findings} in {}.", many(self.runs.len(), "run"))];
        match self.deleted() {
            0 => {}
            1 => sentences.push("1 more run was deleted.".into()),
            deleted => sentences.push(format!("{deleted} more runs were deleted.")),
        }
        sentences.extend(self.stored.caveat.clone());
        sentences.join(" ")
    }

    /// A finding, with its example among the runs of this hunt.
    fn finding_row(&self, finding: &Finding) -> minijinja::Value {
        let own = || {
            let all = finding.occurrences.iter();
            all.filter(|it| self.stored.runs.contains(&it.run))
        };
        let example = own()
            .find(|it| it.run == finding.example.run)
            .or_else(|| own().next());

        let stored = self.values["hunt"]["findings"].as_array();
        let is_same = |it: &&Value| {
            let id = it["id"].as_str().unwrap_or_default();
            id == finding.id || finding.former_ids.contains(id)
        };
        let smallest = stored.into_iter().flatten().find(is_same);
        let smallest = smallest.map(|it| &it["smallest"]).and_then(|smallest| {
            let name = ordeal_store::sweeps::name_of(smallest["run"].as_str()?);
            Some(context! { run => &*self.store.run(&name)?.run, ..Serde(smallest) })
        });
        context! {
            state => Serde(self.state_of(finding)),
            example => Serde(example),
            has_own_error => example.is_some_and(|it| it.failure.is_specific()),
            smallest,
            ..Serde(finding)
        }
    }

    /// The run with the worst state among these.
    fn worst(&self, names: &BTreeSet<String>) -> Option<&RunSummary> {
        let runs = names.iter().filter_map(|name| self.store.run(name));
        runs.min_by_key(|it| it.state)
    }

    pub(super) fn page(&self, hosting: Hosting) -> Result<String> {
        let scenes = self.stored.scene_runs.iter().map(|(scene, runs)| {
            let worst = context! {
                rehearsal => Serde(self.worst(&runs.rehearsals)),
                strike => Serde(self.worst(&runs.strikes)),
            };
            (scene.clone(), worst)
        });
        let undecided = self.runs.iter().filter(|it| {
            matches!(
                it.state,
                RunState::Unknown | RunState::Unfinished | RunState::Damaged
            )
        });
        let findings = self.findings.iter().map(|it| self.finding_row(it));
        let values = context! {
            page => Serde(&self.values),
            verdict => self.verdict().name(),
            headline => self.headline(),
            activity => Serde(self.activity),
            findings => findings.collect::<Vec<_>>(),
            undecided => Serde(undecided.collect::<Vec<_>>()),
            scenes => scenes.collect::<BTreeMap<_, _>>(),
            is_live => self.activity == Activity::Running && !matches!(hosting, Hosting::Export),
            is_file => matches!(hosting, Hosting::File),
        };
        let title = format!("Hunt on {}", self.stored.system);
        render(include_str!("templates/hunt.html"), &title, values)
    }
}

/// The page to store for a hunt that has stored its values. `page` is the name of its file.
pub fn hunt_page(store: &Path, page: &str) -> Result<String> {
    let store = StoreView::read(store)?;
    let hunt = HuntView::read(&store, page)?.context("the hunt has stored no values")?;
    hunt.page(Hosting::File)
}
