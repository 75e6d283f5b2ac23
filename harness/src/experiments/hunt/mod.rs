//! The search of `ordeal hunt`.
//!
//! With only a system file, a [`grammar`] generates each run, steered by what the hunt has [reached](reach).
//!
//! With playbooks, it works like a coverage-guided fuzzer. Each run is reduced to the [`behaviours`] that it
//! showed. The next schedule is a mutation of an earlier one, chosen by how rare its behaviours are.
//!
//! A hunt has no state besides a file in the folder of each of its runs. So it resumes from the
//! store, and shards are combined by merging their stores.

mod behaviours;
mod corpus;
mod findings;
mod grammar;
mod labs;
mod reach;
mod scenarios;
mod schedule;
pub(crate) mod standard;
mod subject;
mod summary;

use std::time::Duration;

use anyhow::{Context as _, bail};
use ordeal_control::digest::sha256;
use ordeal_system::generator;
use ordeal_yaml::units::Span;
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

use super::doubt::doubt;
use super::launcher::{FinishedRun, Launcher, Place, changed};
use super::shrink::Shrunk;
use crate::exit::Exit;
use crate::playbook::Playbook;
use crate::runner::{Plan, Progress};
use crate::store::{self, RunFolder};
use crate::verdict::Results;
use crate::verdict::failure::Failure;
use corpus::{Attempt, Corpus};
use grammar::{Grammar, Order, Outline};
use reach::Reached;
use schedule::{Mutator, Schedule};
use standard::Search;
use summary::Summary;

const FILE: &str = "hunt.json";
/// One run in this many starts from a new schedule of the playbook.
const FRESH_EVERY: usize = 5;
/// The hunt stops if the harness fails this often in a row.
const HARNESS_FAILURES_MAX: u32 = 3;

/// The contents of [`FILE`].
#[derive(Debug, Serialize, Deserialize)]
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
}

#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) seed: u64,
    /// The number of this shard. Each shard tries different schedules.
    pub(crate) shard: usize,
    /// The number of runs of each smallest plan.
    pub(crate) confirm: u32,
    /// The most labs that search side by side.
    pub(crate) labs: usize,
    /// The number of episodes in each generated run.
    pub(crate) episodes: usize,
    /// Regular expressions for the findings that need not be shrunk, and do not fail the hunt.
    pub(crate) known: Vec<String>,
    pub(crate) goal: Goal,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            seed: 1,
            shard: 1,
            confirm: 0,
            labs: super::room::labs_max(),
            episodes: 1,
            known: Vec::new(),
            goal: Goal::All,
        }
    }
}

/// What ends a hunt before its time is over. It does not guide the search.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Goal {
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
    is_repetition: bool,
}

impl Track {
    fn variation(&self, number: usize, random: &mut impl Rng) -> anyhow::Result<(Schedule, Plan)> {
        let Track { plan, corpus, .. } = self;
        let fresh = Plan::of(plan.loaded.clone(), random.random::<u32>().into())?;
        let mut schedule = Schedule::of(&fresh);
        if let Some(earlier) = corpus.choose(random) {
            let parent = if number.is_multiple_of(FRESH_EVERY) {
                &schedule
            } else {
                earlier
            };
            schedule = Mutator::new(&fresh).mutate(parent, random);
        }
        let plan = changed(&fresh, |playbook| schedule.apply(playbook));
        let plan =
            plan.context("cannot vary the playbook: it would exceed a limit; use fewer clients")?;
        Ok((schedule, plan))
    }
}

pub(crate) struct Hunter {
    options: Options,
    place: Place,
    /// They take turns. There is at least one.
    tracks: Vec<Track>,
    grammar: Option<Grammar>,
    /// The number of latest runs in which the harness failed.
    harness_failures: u32,
    pub(crate) summary: Summary,
    /// The first run that has met the goal.
    pub(crate) found_in: Option<String>,
    pub(crate) is_interrupted: bool,
}

impl Hunter {
    /// A hunt that ignores earlier runs.
    pub(crate) fn new(place: Place, search: Search, options: Options) -> Self {
        let Search {
            plans,
            grammar,
            dropped,
        } = search;
        let playbooks = || plans.iter().map(|plan| &plan.loaded.playbook);
        let entries = playbooks().flat_map(|playbook| playbook.faults.iter());
        let mut summary = Summary {
            dropped,
            place: place.clone(),
            unmatched: options.known.clone(),
            faults: entries
                .map(|entry| (entry.fault.kind().into(), 0))
                .collect(),
            not_reached: playbooks().map(|playbook| playbook.name.clone()).collect(),
            ..Summary::default()
        };
        let kinds = grammar.iter().flat_map(Grammar::fault_kinds);
        summary
            .faults
            .extend(kinds.map(|kind| (kind.to_owned(), 0)));
        let tracks = plans.into_iter().map(|plan| Track {
            id: format!("{} {}", plan.digest(), options.seed),
            plan,
            corpus: Corpus::default(),
            begun: 0,
        });
        Hunter {
            tracks: tracks.collect(),
            options,
            place,
            grammar,
            harness_failures: 0,
            found_in: None,
            is_interrupted: false,
            summary,
        }
    }

    /// Reads the earlier runs of this hunt from the store.
    pub(crate) fn resume(place: Place, search: Search, options: Options) -> anyhow::Result<Self> {
        let mut hunter = Hunter::new(place, search, options);
        for folder in store::list(&hunter.place.store)? {
            if let Ok(record) = folder.read_json::<Record>(FILE)
                && let Some(track) = hunter.tracks.iter().position(|it| it.id == record.hunt)
            {
                hunter.add(track, &folder, record);
                hunter.tracks[track].begun += 1;
            }
        }
        Ok(hunter)
    }

    /// Its name is the same for all parts of a hunt.
    pub(crate) fn write_page(&mut self) -> anyhow::Result<()> {
        if self.summary.runs == 0 {
            return Ok(());
        }
        let name = format!("hunt-{:.8}.html", sha256(self.tracks[0].id.as_bytes()));
        let system = &self.tracks[0].plan.system.definition.name;
        self.summary.write_page(system, self.place.store.join(name))
    }

    pub(crate) fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.tracks.iter().map(|track| &track.plan)
    }

    /// Returns the number of new behaviours.
    fn add(&mut self, track: usize, folder: &RunFolder, record: Record) -> usize {
        let results = folder.read_json::<Results>("results.json").ok();
        for failure in &record.attempt.failures {
            let property = results.as_ref().and_then(|it| failure.evidence(it));
            let finding = self
                .summary
                .finding(failure, property.as_ref(), &self.options.known);
            finding.runs.push(folder.name());
            if let Some((_, shrunk)) = record.shrunk.iter().find(|it| it.0 == *failure) {
                finding.smallest = Some(shrunk.clone());
            }
        }
        let properties = results.iter().flat_map(|it| &it.properties);
        self.summary.findings.conclude(folder.name(), properties);
        let has_met_goal = match &self.options.goal {
            Goal::All => false,
            Goal::First => self.summary.exit() == Exit::Invalid,
            Goal::Symptom(symptom, kinds) => results.as_ref().is_some_and(|results| {
                let struck = || results.faults.iter().filter(|it| it.is_effective());
                results.has_symptom(symptom)
                    && kinds.iter().all(|kind| struck().any(|it| it.kind == *kind))
            }),
        };
        if has_met_goal {
            self.found_in.get_or_insert_with(|| folder.name());
        }
        self.summary.reach.add(record.reached);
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
        self.summary.runs += 1;
        self.summary.behaviours += new;
        let undecided = self
            .summary
            .undecided
            .saturating_sub(record.is_repetition.into());
        self.summary.undecided = undecided + usize::from(!record.is_decided);
        new
    }

    /// The next run, of the track that has had the fewest.
    fn draw(&mut self) -> anyhow::Result<Draw> {
        let begun = |track: &usize| self.tracks[*track].begun;
        let track = (0..self.tracks.len()).min_by_key(begun).unwrap_or_default();
        let (number, stream) = (begun(&track), format!("hunt {}", self.options.shard));
        self.tracks[track].begun += 1;
        let mut random = generator::random(self.options.seed, &stream, number as u64);
        let (schedule, mut plan, outline) = if let Some(grammar) = &self.grammar {
            let order = Order {
                number,
                episodes: self.options.episodes,
            };
            let (plan, outline) = grammar.run(order, &self.summary.reach, &mut random)?;
            (Schedule::of(&plan), plan, outline)
        } else {
            let (schedule, plan) = self.tracks[track].variation(number, &mut random)?;
            (schedule, plan, Outline::default())
        };
        plan.purpose = Some("hunt".into());
        plan.polls_less = self.grammar.is_some();
        // The failure of one workload must not cut the others short.
        plan.stop_on_violation = plan.loaded.playbook.workloads.len() == 1;
        Ok(Draw {
            track,
            schedule,
            plan,
            outline,
            is_repetition: false,
        })
    }

    /// Records a run. Fails if the harness keeps failing.
    fn conclude(
        &mut self,
        draw: Draw,
        ran: &FinishedRun,
        took: Duration,
        is_interrupted: bool,
        progress: &Progress,
    ) -> anyhow::Result<()> {
        let Draw {
            track,
            schedule,
            plan,
            outline,
            is_repetition,
        } = draw;
        let results = ran.report.results();
        let failures = Failure::all(results);
        self.is_interrupted |= is_interrupted;
        if is_interrupted && failures.is_empty() {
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
                &outline,
                &lines,
                took,
            )
        });
        let record = Record {
            hunt: self.tracks[track].id.clone(),
            attempt: Attempt {
                schedule,
                behaviours,
                failures,
            },
            is_decided,
            is_repetition,
            shrunk: Vec::new(),
            reached: reached.unwrap_or_default(),
        };
        ran.folder.write_json(FILE, &record)?;
        ran.folder.hand_over();
        let new = self.add(track, &ran.folder, record);
        let (number, name) = (self.summary.runs, ran.folder.name());
        progress.log(&format!(
            "{number:>4} {name}: {outcome}; new behaviours: {new}"
        ));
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

fn show_time_left(launcher: &Launcher, left: Duration) {
    let text = format!("{} left", Span::seconds(left.as_secs()));
    launcher.progress.set_position(&text);
}
