//! The search of `ordeal hunt`.
//!
//! A hunt is a list of stages, each of which implements [`stage::Stage`]. With only a system file, these are [`basics`], [`sweeps`],
//! [`scenes`] and random [`episodes`]; all but the last work in [`passes`]. With playbooks, the only stage is [`variations`].
//! [`standard`] chooses them.
//!
//! The [`engine`] asks the stages for work whenever a lab is free, and shrinks what they find. [`results`] stores a [`record`] with each
//! run and tells all stages, and [`status`] sums up. The [`findings`] are those of the store.

mod adaptation;
mod basics;
mod behaviours;
mod engine;
mod episodes;
mod findings;
mod grammar;
mod passes;
mod reach;
mod record;
mod results;
mod scenarios;
mod scenes;
mod schedule;
mod stage;
pub mod standard;
mod status;
mod subject;
mod summary;
mod sweeps;
#[cfg(test)]
mod tests;
mod variations;
mod work_list;

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Result;
use ordeal_launch::launcher::Place;
use ordeal_launch::trials::Labs;
use ordeal_playbook::Playbook;
use ordeal_review::findings::known::Known;
use ordeal_runner::Plan;
use ordeal_store::verdict::Results;

use crate::call_coverage::CallCoverage;
use findings::StoreView;
use grammar::Situation;
pub use passes::Pass;
use stage::{Origin, Overview, Stage, Work};
use standard::Search;
use summary::Summary;

#[derive(Debug, Clone)]
pub struct Options {
    pub seed: u64,
    /// The number of this shard, and of all. Each shard tries different schedules.
    pub shard: (usize, usize),
    /// The number of runs of each smallest plan.
    pub confirm: u32,
    pub labs: Labs,
    /// The number of episodes in each generated run.
    pub episodes: usize,
    /// Regular expressions for the findings that need not be shrunk, and do not fail the hunt.
    pub known: Vec<String>,
    /// The same holds for the findings that the team knows.
    pub listed: Arc<Known>,
    pub goal: Goal,
    /// The hunt ends with this pass. It then has no episodes, which belong to none.
    pub last_pass: Option<Pass>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            seed: 1,
            shard: (1, 1),
            confirm: 0,
            labs: Labs::up_to(None),
            episodes: 1,
            known: Vec::new(),
            listed: Arc::default(),
            goal: Goal::All,
            last_pass: None,
        }
    }
}

/// What ends a hunt before its time is over. It does not guide the search.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Goal {
    /// Nothing. Only such a hunt shrinks its findings.
    #[default]
    All,
    /// A finding that is not known.
    First,
    /// A violation that matches a regular expression, in a run in which these kinds of faults had an effect.
    Symptom(String, Vec<&'static str>),
}

impl Goal {
    /// The symptom of a playbook. If that has unusual faults, such as `damage`, the symptom without them is another bug.
    pub(crate) fn symptom_of(playbook: &Playbook, symptom: &str) -> Goal {
        let usual = grammar::kinds();
        let kinds = playbook.faults.iter().map(|it| it.fault.kind());
        let unusual = kinds.filter(|kind| usual.iter().all(|it| it != kind));
        Goal::Symptom(symptom.to_owned(), unusual.collect())
    }

    fn is_symptom_in(&self, results: &Results) -> bool {
        let Goal::Symptom(symptom, kinds) = self else {
            return false;
        };
        let has_struck = |kind: &&str| {
            let mut turns = results.faults.iter();
            turns.any(|turn| turn.kind == *kind && turn.is_effective())
        };
        results.has_symptom(symptom) && kinds.iter().all(has_struck)
    }
}

/// A playbook of the hunt. If the stages generate their own, it only says what those need.
struct HuntedPlaybook {
    /// The same for all commands and shards that continue each other.
    id: String,
    plan: Plan,
    /// Those that its runs have shown.
    behaviours: HashSet<u64>,
}

/// When this command first worked on a pass, and how much of it was done then.
#[derive(Clone, Copy)]
struct PassStart {
    at: Instant,
    done: usize,
}

pub struct Hunter {
    options: Options,
    place: Place,
    /// There is at least one.
    playbooks: Vec<HuntedPlaybook>,
    /// In the order of their yield.
    stages: Vec<Box<dyn Stage>>,
    /// Those that the logs of generated runs are searched for.
    situations: Vec<Situation>,
    /// The work that the sweeps and the scenes share.
    calls: CallCoverage,
    view: StoreView,
    passes_begun: BTreeMap<Pass, PassStart>,
    /// Tells the site that the hunt is running.
    announcement: Option<File>,
    /// The number of latest runs in which the harness failed.
    harness_failures: u32,
    pub summary: Summary,
    /// The first run that has met the goal.
    pub found_in: Option<String>,
}

impl Hunter {
    /// A hunt that ignores earlier runs.
    pub fn new(place: Place, search: Search, options: Options) -> Self {
        let mut summary = Summary {
            place: place.clone(),
            ..Summary::default()
        };
        for gap in &search.dropped {
            summary.add_gap(gap);
        }

        let mut playbooks = Vec::new();
        for plan in &search.plans {
            let playbook = &plan.loaded.playbook;
            let kinds = playbook.faults.iter().map(|entry| entry.fault.kind());
            summary
                .faults
                .extend(kinds.map(|kind| (kind.to_owned(), 0)));
            summary.not_reached.push(playbook.name.clone());
            playbooks.push(HuntedPlaybook {
                id: format!("{} {}", plan.digest(), options.seed),
                plan: plan.clone(),
                behaviours: HashSet::new(),
            });
        }

        let calls = CallCoverage::default();
        let mut hunter = Hunter {
            situations: search.situations(),
            stages: search.into_stages(&options, &calls),
            options,
            place,
            playbooks,
            calls,
            view: StoreView::default(),
            passes_begun: BTreeMap::new(),
            announcement: None,
            harness_failures: 0,
            summary,
            found_in: None,
        };
        let kinds = hunter.overview().fault_kinds.into_iter();
        hunter.summary.faults.extend(kinds.map(|kind| (kind, 0)));
        hunter
    }

    pub fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.playbooks.iter().map(|playbook| &playbook.plan)
    }

    fn overview(&self) -> Overview {
        let mut overview = Overview::default();
        for stage in &self.stages {
            stage.describe(&self.summary.reach, &mut overview);
        }
        overview
    }

    /// The next work of a stage, adapted to what the hunt has found.
    fn next_work(&mut self, stage: usize) -> Result<Option<Work>> {
        let mut work = self.stages[stage].next(&self.summary.reach)?;
        let failing = self.summary.failing_workloads();
        let gaps = match &mut work {
            None => Vec::new(),
            Some(Work::Sweep(task)) => {
                adaptation::leave_out_workloads(&mut task.plan, &failing, &[])?
            }
            Some(Work::Run(trial)) => {
                let spare = &self.playbooks[trial.playbook()]
                    .plan
                    .loaded
                    .playbook
                    .workloads;
                let gaps = adaptation::leave_out_workloads(&mut trial.plan, &failing, spare)?;
                if let Origin::Generated(_) = trial.origin {
                    adaptation::demand_availability(&mut trial.plan)?;
                }
                gaps
            }
        };
        for gap in &gaps {
            self.summary.add_gap(gap);
        }
        Ok(work)
    }
}
