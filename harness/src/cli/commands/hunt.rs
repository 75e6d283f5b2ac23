//! `ordeal hunt`: searches for schedules of faults that break a system.
//!
//! A hunt has no state besides a file in the folder of each of its runs. So it resumes from the
//! store, and shards are combined by merging their stores.

use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use clap::Args;
use ordeal_checker::Verdict;
use ordeal_control::yaml::units::Span;
use ordeal_system::generator;
use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::shrink::{SearchLimits, Shrunk, shrink};
use crate::cli::arguments::{Set, Shard};
use crate::cli::launch::{self, Launcher, changed};
use crate::cli::{Context, Exit, UsageError};
use crate::hunt::{Attempt, Corpus, Mutator, Schedule, behaviours};
use crate::runner::{Plan, Progress};
use crate::store::{self, RunFolder};
use crate::verdict::failure::Failure;

const FILE: &str = "hunt.json";
/// One run in this many starts from a new schedule of the playbook.
const FRESH_EVERY: usize = 5;
/// The hunt stops if the harness fails this often in a row.
const HARNESS_FAILURES_MAX: u32 = 3;

/// Search for schedules of faults that break a system, and shrink each failure
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal hunt standard --for 30m\n  \
    ordeal hunt my-test.yaml --for 8h --shard 2/4 --store shard-2\n  \
    ordeal hunt my-test.yaml --for 0s      # only show the findings so far\n\n\
    The same command continues a hunt. After fixing the system, start a new one with another --seed.")]
pub(super) struct Hunt {
    /// Playbook whose faults and load are varied
    playbook: PathBuf,

    /// Time for searching and shrinking, not counting the runs of --confirm
    #[arg(long = "for", value_name = "TIME", default_value = "30m")]
    time: Span,

    /// Seed of the search; each seed is a separate hunt
    #[arg(long, default_value_t = 1)]
    seed: u64,

    #[command(flatten)]
    set: Set,

    /// Run one shard of a hunt, such as 1/4; each shard tries different schedules
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,

    /// Number of runs of each smallest plan, to measure how often it fails
    #[arg(long, value_name = "N", default_value_t = 3)]
    confirm: u32,
}

/// The contents of [`FILE`].
#[derive(Debug, Serialize, Deserialize)]
struct Record {
    hunt: String,
    attempt: Attempt,
    /// False if the run proves nothing.
    is_decided: bool,
    shrunk: Vec<(Failure, Shrunk)>,
}

#[derive(Debug, Default, Serialize)]
struct Summary {
    runs: usize,
    undecided: usize,
    behaviours: usize,
    findings: Vec<Finding>,
}

/// All runs that failed in the same way.
#[derive(Debug, Serialize)]
struct Finding {
    failure: Failure,
    runs: Vec<String>,
    smallest: Option<Shrunk>,
}

impl Hunt {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let plan = Plan::read(&self.playbook, &self.set.values(), Some(self.seed));
        let plan = plan.map_err(UsageError::wrap)?;
        if plan.loaded.playbook.faults.is_empty() {
            bail!(UsageError(
                "the playbook has no faults to vary; add `faults: standard`".into()
            ));
        }
        plan.check_manual_steps(false).map_err(UsageError::wrap)?;
        let mut hunter = Hunter {
            id: format!("{} {}", plan.digest(), self.seed),
            options: &self,
            context,
            plan,
            corpus: Corpus::default(),
            summary: Summary::default(),
        };
        hunter.resume()?;
        let mut result = Ok(());
        if !self.time.0.is_zero() {
            launch::check(context, &hunter.plan)?;
            let progress = Progress::brief(context.json);
            let launcher = Launcher::prepare(context, [&hunter.plan], false, progress)?;
            result = hunter.hunt(&launcher).and(launcher.release());
        }
        let summary = &hunter.summary;
        context.print(summary, summary)?;
        context.conclude(summary.exit(), result)
    }
}

struct Hunter<'a> {
    id: String,
    options: &'a Hunt,
    context: &'a Context,
    plan: Plan,
    corpus: Corpus,
    summary: Summary,
}

impl Hunter<'_> {
    fn resume(&mut self) -> anyhow::Result<()> {
        for folder in store::list(&self.context.store)? {
            if let Ok(record) = folder.read_json::<Record>(FILE)
                && record.hunt == self.id
            {
                self.add(&folder, record);
            }
        }
        Ok(())
    }

    /// Returns the number of new behaviours.
    fn add(&mut self, folder: &RunFolder, record: Record) -> usize {
        for failure in &record.attempt.failures {
            self.summary.finding(failure).runs.push(folder.name());
        }
        for (failure, shrunk) in record.shrunk {
            self.summary.finding(&failure).smallest = Some(shrunk);
        }
        let new = self.corpus.add(record.attempt);
        self.summary.runs = self.corpus.runs();
        self.summary.behaviours = self.corpus.behaviours();
        self.summary.undecided += usize::from(!record.is_decided);
        new
    }

    /// Searches for failures. Up to a third of the time is spent on shrinking them.
    fn hunt(&mut self, launcher: &Launcher) -> anyhow::Result<()> {
        let (start, time) = (Instant::now(), self.options.time.0);
        let mut harness_failures = 0;
        while !launcher.is_interrupted() {
            let left = time.saturating_sub(start.elapsed());
            launcher
                .progress
                .set_position(&format!("{} left", Span::seconds(left.as_secs())));
            let findings = &self.summary.findings;
            let open: Vec<usize> = (0..findings.len())
                .filter(|at| findings[*at].smallest.is_none())
                .collect();
            if left <= time / 3 && !open.is_empty() {
                self.shrink(launcher, open[0], left / open.len() as u32)?;
            } else if left.is_zero() {
                break;
            } else if let Some(error) = self.attempt(launcher)? {
                harness_failures += 1;
                if harness_failures == HARNESS_FAILURES_MAX {
                    bail!("the harness failed in {harness_failures} runs in a row: {error}");
                }
            } else {
                harness_failures = 0;
            }
        }
        Ok(())
    }

    fn next_plan(&self) -> anyhow::Result<(Schedule, Plan)> {
        let number = self.corpus.runs();
        let stream = format!("hunt {}", self.options.shard.number);
        let mut random = generator::random(self.options.seed, &stream, number as u64);
        let fresh = Plan::of(self.plan.loaded.clone(), random.random::<u32>().into())?;
        let mut schedule = Schedule::of(&fresh);
        if let Some(earlier) = self.corpus.choose(&mut random) {
            let parent = if number.is_multiple_of(FRESH_EVERY) {
                &schedule
            } else {
                earlier
            };
            schedule = Mutator::new(&fresh).mutate(parent, &mut random);
        }
        let plan = changed(&fresh, |playbook| schedule.apply(playbook));
        let mut plan =
            plan.context("cannot vary the playbook: it would exceed a limit; use fewer clients")?;
        plan.purpose = Some("hunt".into());
        plan.stop_on_violation = true;
        Ok((schedule, plan))
    }

    /// Runs one schedule. Returns the harness error, if one left the run undecided.
    fn attempt(&mut self, launcher: &Launcher) -> anyhow::Result<Option<String>> {
        let (schedule, plan) = self.next_plan()?;
        let ran = launcher.run(plan)?;
        let results = ran.report.results();
        let failures = Failure::all(results);
        if launcher.is_interrupted() && failures.is_empty() {
            return Ok(None);
        }
        // The run's verdict is not used, because some faults of a random schedule cannot be
        // installed.
        let has_held = results.harness.ok
            && results.figures.ok > 0
            && results
                .properties
                .iter()
                .all(|it| it.verdict == Verdict::Valid);
        let outcome = match failures.first() {
            Some(failure) => failure.to_string(),
            None if has_held => "no violation".into(),
            None => "undecided".into(),
        };
        let is_decided = has_held || !failures.is_empty();
        let behaviours = behaviours::of(results, &ran.folder.file("logs"));
        let record = Record {
            hunt: self.id.clone(),
            attempt: Attempt {
                schedule,
                behaviours,
                failures,
            },
            is_decided,
            shrunk: Vec::new(),
        };
        ran.folder.write_json(FILE, &record)?;
        ran.folder.hand_over();
        let new = self.add(&ran.folder, record);
        let (number, name) = (self.summary.runs, ran.folder.name());
        launcher.progress.log(&format!(
            "{number:>4} {name}: {outcome}; new behaviours: {new}"
        ));
        Ok(results
            .harness
            .errors
            .first()
            .filter(|_| !is_decided)
            .cloned())
    }

    fn shrink(
        &mut self,
        launcher: &Launcher,
        finding: usize,
        time: Duration,
    ) -> anyhow::Result<()> {
        let finding = &mut self.summary.findings[finding];
        let folder = self.context.open_run(&finding.runs[0])?;
        let limits = SearchLimits {
            tries: 1,
            runs: 30,
            confirm: self.options.confirm,
            deadline: Some(Instant::now() + time),
        };
        let failure = finding.failure.clone();
        let (shrunk, _) = shrink(launcher, &folder, failure.clone(), limits)?;
        if !launcher.is_interrupted() {
            let mut record: Record = folder.read_json(FILE)?;
            record.shrunk.push((failure, shrunk.clone()));
            folder.write_json(FILE, &record)?;
            folder.hand_over();
        }
        finding.smallest = Some(shrunk);
        Ok(())
    }
}

impl Summary {
    fn finding(&mut self, failure: &Failure) -> &mut Finding {
        let known = self.findings.iter().position(|it| it.failure == *failure);
        let at = known.unwrap_or_else(|| {
            self.findings.push(Finding {
                failure: failure.clone(),
                runs: Vec::new(),
                smallest: None,
            });
            self.findings.len() - 1
        });
        &mut self.findings[at]
    }

    fn exit(&self) -> Exit {
        if !self.findings.is_empty() {
            Exit::Invalid
        } else if self.runs == 0 || self.undecided > 0 {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (runs, findings) = (self.runs, &self.findings);
        write!(f, "runs: {runs}, undecided: {}, ", self.undecided)?;
        write!(f, "behaviours: {}, ", self.behaviours)?;
        write!(f, "findings: {}", findings.len())?;
        for finding in findings {
            writeln!(f, "\n\n{}", finding.failure)?;
            writeln!(f, "  found in:   {} of {runs} runs", finding.runs.len())?;
            let mut run = &finding.runs[0];
            if let Some(smallest) = &finding.smallest {
                writeln!(f, "  smallest:   {}", smallest.size)?;
                writeln!(
                    f,
                    "  reproduced: {} of {} times",
                    smallest.failed, smallest.repeated
                )?;
                run = &smallest.run;
            }
            write!(f, "  repeat it:  ordeal replay {run}")?;
        }
        Ok(())
    }
}
