//! The search of `ordeal hunt`.
//!
//! With only a system file, it has [`stages`]: each fault alone, sweeps, [`scenes`], and random episodes. A [`grammar`]
//! generates those, steered by what the hunt has [reached](reach). The others work in [`passes`].
//!
//! With playbooks, it works like a coverage-guided fuzzer. Each run is reduced to the [`behaviours`] that it
//! showed. The next schedule is a mutation of an earlier one, chosen by how rare its behaviours are.
//!
//! A hunt has no state besides a file in the folder of each of its runs. So it resumes from the
//! store, and shards are combined by merging their stores.

mod behaviours;
mod corpus;
mod draws;
mod findings;
mod grammar;
mod passes;
mod reach;
mod scenarios;
mod scenes;
mod schedule;
mod sources;
mod stages;
pub mod standard;
mod status;
mod subject;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::bail;
use ordeal_control::cluster::Kind;
use ordeal_launch::launcher::{FinishedRun, Place};
use ordeal_launch::trials::{Build, Labs, Pool, doubt};
use ordeal_playbook::Playbook;
use ordeal_review::findings::known::Known;
use ordeal_review::site::SceneRuns;
use ordeal_runner::{Plan, Progress};
use ordeal_store::verdict::failure::Failure;
use ordeal_store::{RunFolder, sweeps};
use serde::{Deserialize, Serialize};

use super::shrink::Shrunk;
use corpus::{Attempt, Corpus};
use findings::StoreView;
use grammar::{Grammar, Outline};
pub use passes::Pass;
use reach::Reached;
use scenes::Scenes;
use schedule::Schedule;
use stages::{Stage, Swept};
use standard::Search;
use summary::Summary;

const FILE: &str = "hunt.json";
/// The hunt stops if the harness fails this often in a row.
const HARNESS_FAILURES_MAX: u32 = 3;

/// The contents of [`FILE`].
#[derive(Debug, Default, Serialize, Deserialize)]
struct Record {
    hunt: String,
    attempt: Attempt,
    /// False if the run proves nothing.
    is_decided: bool,
    shrunk: Vec<(Failure, Shrunk)>,
    #[serde(default)]
    reached: Reached,
    /// True if it takes the place of a run that the hunt's own load has left undecided.
    #[serde(default)]
    is_repetition: bool,
    /// Its number among the runs with single faults, unless the time was over before its end.
    basic: Option<usize>,
    #[serde(default)]
    scenes: Vec<scenes::Account>,
}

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
}

/// A playbook, and the attempts that vary it.
struct Track {
    id: String,
    plan: Plan,
    corpus: Corpus,
    /// The number of its runs that have begun.
    begun: usize,
}

/// A run that is about to begin.
#[derive(Clone)]
struct Draw {
    track: usize,
    schedule: Schedule,
    plan: Plan,
    outline: Outline,
    part: Part,
}

#[derive(Clone)]
enum Part {
    Basic(usize),
    Scene(scenes::Task),
    Episode,
    /// It takes the place of a run that the hunt's own load has left undecided.
    Repetition,
}

pub struct Hunter {
    options: Options,
    place: Place,
    /// They take turns. There is at least one.
    tracks: Vec<Track>,
    grammar: Option<Grammar>,
    stages: Vec<Stage>,
    /// The numbers of the runs with single faults that have not begun, and of those that were made.
    basics: (BTreeSet<usize>, BTreeSet<usize>),
    sweeps: Vec<Plan>,
    /// By the name of the sweep's folder.
    swept: BTreeMap<String, Swept>,
    view: StoreView,
    /// When this command first worked on each pass, and how much of that was done then.
    passes_begun: BTreeMap<Pass, (Instant, usize)>,
    scenes: Scenes,
    /// By the name of the scene.
    scene_runs: BTreeMap<String, SceneRuns>,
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
        let Search {
            plans,
            grammar,
            dropped,
            mut stages,
            mut scenes,
            sweeps,
        } = search;
        scenes.shard = options.shard;
        scenes.last_pass = options.last_pass;
        stages.retain(|it| *it != Stage::Episodes || options.last_pass.is_none());
        let playbooks = || plans.iter().map(|plan| &plan.loaded.playbook);
        let entries = playbooks().flat_map(|playbook| playbook.faults.iter());
        let mut summary = Summary {
            place: place.clone(),
            faults: entries
                .map(|entry| (entry.fault.kind().into(), 0))
                .collect(),
            not_reached: playbooks().map(|playbook| playbook.name.clone()).collect(),
            ..Summary::default()
        };
        for gap in &dropped {
            summary.add_gap(gap);
        }
        let kinds = grammar
            .iter()
            .filter(|_| stages.contains(&Stage::Basics) || stages.contains(&Stage::Episodes))
            .flat_map(Grammar::fault_kinds);
        summary
            .faults
            .extend(kinds.map(|kind| (kind.to_owned(), 0)));
        let tracks = plans.into_iter().map(|plan| Track {
            id: format!("{} {}", plan.digest(), options.seed),
            plan,
            corpus: Corpus::default(),
            begun: 0,
        });
        let mut hunter = Hunter {
            tracks: tracks.collect(),
            options,
            place,
            grammar,
            harness_failures: 0,
            found_in: None,
            stages,
            sweeps,
            swept: BTreeMap::new(),
            view: StoreView::default(),
            passes_begun: BTreeMap::new(),
            scenes,
            scene_runs: BTreeMap::new(),
            announcement: None,
            basics: (BTreeSet::new(), BTreeSet::new()),
            summary,
        };
        hunter.basics.0 = hunter.own_basics().collect();
        hunter
    }

    /// The numbers of this shard's runs with single faults.
    fn own_basics(&self) -> impl Iterator<Item = usize> {
        let grammar = self
            .grammar
            .as_ref()
            .filter(|_| self.stages.contains(&Stage::Basics));
        let (shard, shards) = self.options.shard;
        (shard - 1..grammar.map_or(0, Grammar::basics)).step_by(shards)
    }

    /// Reads the earlier runs of this hunt from the store, as far as they have tested the current build.
    pub fn resume(&mut self, progress: &Progress) -> anyhow::Result<()> {
        let (build, mut changes) = (
            Build::of(&self.tracks[0].plan, &self.place, &mut [].into())?,
            Vec::new(),
        );
        for (_, folder) in sweeps::all_runs(&self.place.store)? {
            if let Ok(swept) = folder.read_json::<Swept>(Swept::FILE)
                && swept.hunt == self.tracks[0].id
                && swept.variant < self.sweeps.len()
                && build.change_since(folder.path()).is_none()
            {
                self.add_sweep(&folder, swept);
            }
            if let Ok(record) = folder.read_json::<Record>(FILE)
                && let Some(track) = self.tracks.iter().position(|it| it.id == record.hunt)
            {
                if let Some(change) = build.change_since(folder.path()) {
                    changes.push(change);
                    continue;
                }
                self.add(track, &folder, record);
                self.tracks[track].begun += 1;
            }
        }
        if let Some(change) = changes.last() {
            let runs = ordeal_review::report::many(changes.len(), "earlier run");
            progress.log(&format!(
                "leaving out {runs}: {change} has changed; `ordeal findings` has their findings"
            ));
        }
        // After the strikes, whose misses these include.
        for swept in self.swept.values() {
            self.scenes.calls.merge(&swept.cells);
        }
        self.sum_up()
    }

    fn add_sweep(&mut self, recorded: &RunFolder, swept: Swept) {
        let path = sweeps::path_in(&self.place.store, recorded);
        let name = path.split('/').next().unwrap_or_default();
        self.view.sweeps.insert(name.to_owned());
        self.swept.insert(name.to_owned(), swept);
    }

    pub fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.tracks.iter().map(|track| &track.plan)
    }

    /// Returns the number of new behaviours.
    fn add(&mut self, track: usize, folder: &RunFolder, record: Record) -> usize {
        // The view of the store reports a file that cannot be read.
        let results = folder.results().unwrap_or_default();
        let run = sweeps::path_in(&self.place.store, folder);
        self.view.searched.insert(run.clone(), record.shrunk);
        let has_met_goal = match &self.options.goal {
            Goal::All | Goal::First => false,
            Goal::Symptom(symptom, kinds) => results.as_ref().is_some_and(|results| {
                let struck = || results.faults.iter().filter(|it| it.is_effective());
                results.has_symptom(symptom)
                    && kinds.iter().all(|kind| struck().any(|it| it.kind == *kind))
            }),
        };
        for account in &record.scenes {
            account.note_run(&sweeps::name_of(&run), &mut self.scene_runs);
        }
        if has_met_goal {
            self.found_in.get_or_insert(run);
        }
        self.summary.reach.add(record.reached);
        self.basics.0.retain(|it| Some(*it) != record.basic);
        self.basics.1.extend(record.basic);
        for account in record.scenes {
            self.scenes.add(account);
        }
        let new = self.tracks[track].corpus.add(record.attempt);
        let name = &self.tracks[track].plan.loaded.playbook.name;
        self.summary.not_reached.retain(|it| it != name);
        for turn in results
            .iter()
            .flat_map(|it| &it.faults)
            .filter(|it| it.is_effective())
        {
            *self.summary.faults.entry(turn.kind.clone()).or_default() += 1;
        }
        for gap in results.iter().flat_map(|it| &it.gaps) {
            self.summary.add_gap(gap);
        }
        self.summary.runs += 1;
        self.summary.behaviours += new;
        let undecided = self
            .summary
            .undecided
            .saturating_sub(record.is_repetition.into());
        self.summary.undecided = undecided + usize::from(!record.is_decided);
        new
    }

    /// Records an invalid run of a sweep, unless an earlier command has.
    fn adopt(&mut self, run: &RunFolder, pool: &Pool) -> anyhow::Result<()> {
        if self
            .view
            .searched
            .contains_key(&sweeps::path_in(&self.place.store, run))
        {
            return Ok(());
        }
        let failures = Failure::all(&run.read_json("results.json")?);
        let outcome = failures
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        let attempt = Attempt {
            failures,
            ..Attempt::default()
        };
        self.store(
            0,
            run,
            Record {
                attempt,
                is_decided: true,
                ..Record::default()
            },
            &outcome,
            pool,
        )
    }

    fn store(
        &mut self,
        track: usize,
        run: &RunFolder,
        mut record: Record,
        outcome: &str,
        pool: &Pool,
    ) -> anyhow::Result<()> {
        record.hunt.clone_from(&self.tracks[track].id);
        run.write_json(FILE, &record)?;
        run.hand_over();
        let new = self.add(track, run, record);
        let (number, name) = (self.summary.runs, run.name());
        self.sum_up()?;
        self.publish(true)?;
        let gain = match &self.summary.pass {
            Some(pass) => format!("pass {} is {}% done", pass.name as u8 + 1, pass.percent),
            None => format!("new behaviours: {new}"),
        };
        pool.progress
            .log(&format!("{number:>4} {name}: {outcome}; {gain}"));
        if self.found_in.is_some() {
            pool.close();
        }
        Ok(())
    }

    /// Records a run. Fails if the harness keeps failing.
    fn conclude(
        &mut self,
        draw: &Draw,
        ran: &FinishedRun,
        took: Duration,
        pool: &Pool,
    ) -> anyhow::Result<()> {
        let Draw {
            track,
            schedule,
            plan,
            outline,
            part,
        } = draw;
        let results = ran.report.results();
        let failures = Failure::all(results);
        if results.interrupted.is_some()
            && failures.is_empty()
            && !pool.is_open_to(ordeal_launch::trials::Source::Shrink)
        {
            self.summary
                .cut_short
                .extend((!pool.is_closed()).then(|| ran.folder.name()));
            return Ok(());
        }
        let doubt = doubt(results);
        let is_decided = doubt.is_none() || !failures.is_empty();
        let outcome = match (failures.first(), doubt) {
            (Some(failure), _) => failure.to_string(),
            (None, Some(doubt)) => format!("undecided: {doubt}"),
            // Episodes wait for situations that may not occur.
            (None, None) => match results.missed_goals().find(|_| self.grammar.is_none()) {
                Some(goal) => format!("unknown: not met: {}", goal.name),
                None => "no violation".into(),
            },
        };
        let (behaviours, lines) = behaviours::of(results, &ran.folder.file("logs"));
        let reached = self.grammar.as_ref().map(|grammar| {
            Reached::of(
                &plan.loaded.playbook,
                ran,
                &grammar.situations,
                outline,
                &lines,
                took,
            )
        });
        let mut record = Record {
            attempt: Attempt {
                schedule: schedule.clone(),
                behaviours,
                failures,
            },
            is_decided,
            reached: reached.unwrap_or_default(),
            ..Record::default()
        };
        match part {
            Part::Basic(number) => {
                record.basic = results
                    .faults
                    .iter()
                    .all(|it| !it.is_left_out)
                    .then_some(*number);
            }
            Part::Scene(task) => {
                record.scenes =
                    self.scenes
                        .account(task, plan, ran, took, self.place.kind() == Kind::Lab);
            }
            Part::Repetition => record.is_repetition = true,
            Part::Episode => {}
        }
        self.store(*track, &ran.folder, record, &outcome, pool)?;
        if let Some(error) = results.harness.errors.first().filter(|_| !is_decided) {
            self.harness_failures += 1;
            if self.harness_failures == HARNESS_FAILURES_MAX {
                bail!("the harness failed in {HARNESS_FAILURES_MAX} runs in a row: {error}");
            }
        } else {
            self.harness_failures = 0;
        }
        Ok(())
    }
}
