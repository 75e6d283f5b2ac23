//! `ordeal hunt`: searches for schedules of faults that break a system.

use std::path::PathBuf;

use anyhow::bail;
use clap::Args;
use clap::builder::ArgPredicate;
use ordeal_launch::Place;
use ordeal_launch::trials::Budget;
use ordeal_review::findings::known::Known;
use ordeal_runner::{Plan, Progress};
use ordeal_searches::hunt::standard::{self, Search};
use ordeal_searches::hunt::{Goal, Hunter, Options, Pass};
use ordeal_yaml::units::Span;

use crate::cli::arguments::{LabCount, Set, Shard};
use crate::cli::{Context, Exit, UsageError};

/// Search for schedules of faults that break a system, and shrink each failure
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal hunt --system my-system.yaml --for 10m\n  \
    ordeal hunt --system my-system.yaml --passes 1\n  \
    ordeal hunt --system etcd --set version=3.4.16\n  \
    ordeal hunt --system etcd --known 'crc mismatch'\n  \
    ordeal hunt standard --for 30m\n  \
    ordeal hunt my-test.yaml --for 8h --shard 2/4 --store shard-2\n  \
    ordeal hunt my-test.yaml --for 0s      # only show the findings so far\n\n\
    The same command continues a hunt. A changed system, or another --seed, starts a new one.")]
pub(super) struct Hunt {
    /// Playbook whose faults and load are varied
    #[arg(required_unless_present = "system", conflicts_with = "system")]
    playbook: Option<PathBuf>,

    /// A system's file or name, instead of a playbook: search with its workloads, its settings
    /// and the faults that it should survive
    #[arg(long, value_name = "FILE")]
    system: Option<String>,

    /// With --system: only these stages (basics, sweep, scenes, episodes) or scenes (scene:snapshot); or else fixed
    /// scenarios, such as `crashes` or `all`
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "system",
        conflicts_with = "playbook"
    )]
    scenario: Vec<String>,

    /// A regular expression for a finding that you know; it is listed, but neither shrunk nor counted in the
    /// exit code
    #[arg(long, value_name = "REGEX", value_parser = |text: &str| regex_lite::Regex::new(text).map(|_| text.to_owned()))]
    known: Vec<String>,

    #[command(flatten)]
    labs: LabCount,

    /// With --system: only random episodes, this many on each cluster, up to 50
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=50), requires = "system", conflicts_with_all = ["playbook", "scenario"])]
    episodes: Option<u8>,

    /// With --system: stop at the end of this pass. 1 has each fault, scene and class of calls once, 2 all pairs, 3 the rest
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=3), requires = "system", conflicts_with_all = ["playbook", "episodes"])]
    passes: Option<u8>,

    /// Time for searching; with --passes, the default is 24h
    #[arg(
        long = "for",
        value_name = "TIME",
        default_value = "30m",
        default_value_if("passes", ArgPredicate::IsPresent, "24h")
    )]
    time: Span,

    /// Time after --for in which the last runs must end [default: a quarter of it, and at least 1m]
    #[arg(long, value_name = "TIME")]
    overtime: Option<Span>,

    /// Stop at the first finding that is not known, and do not shrink it
    #[arg(long)]
    fail_fast: bool,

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

impl Hunt {
    fn search(&self, place: &Place) -> anyhow::Result<Search> {
        let Some(playbook) = &self.playbook else {
            let system = self.system.as_deref().unwrap_or_default();
            let names = self
                .episodes
                .map_or_else(|| self.scenario.clone(), |_| vec!["episodes".into()]);
            let search = standard::search(system, &self.set.values(), self.seed, &names, place);
            return search.map_err(|error| UsageError(format!("{error:#}")).into());
        };
        let plan = Plan::read(playbook, &self.set.values(), Some(self.seed));
        let plan = plan.map_err(UsageError::wrap)?;
        if plan.loaded.playbook.faults.is_empty() {
            bail!(UsageError(
                "the playbook has no faults to vary; add `faults: standard`".into()
            ));
        }
        if plan.loaded.playbook.nemesis.is_some() {
            bail!(UsageError(
                "a hunt varies schedules, and this playbook has a nemesis program instead; use `ordeal run --repeat N`".into()
            ));
        }
        plan.check_manual_steps(false).map_err(UsageError::wrap)?;
        Ok(Search::of_playbooks(vec![plan], Vec::new()))
    }

    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let (usual, budget) = (
            Options::default(),
            Budget::new(self.time.0, self.overtime.map(|it| it.0)),
        );
        let options = Options {
            seed: self.seed,
            shard: (self.shard.number, self.shard.of),
            confirm: self.confirm,
            labs: (&self.labs).into(),
            episodes: self.episodes.map_or(usual.episodes, usize::from),
            goal: if self.fail_fast {
                Goal::First
            } else {
                Goal::All
            },
            last_pass: self.passes.map(|it| Pass::ALL[usize::from(it) - 1]),
            known: self.known.clone(),
            listed: Known::read(&Known::file(&context.store))
                .map_err(UsageError::wrap)?
                .into(),
        };
        let (place, progress) = (context.place(), Progress::brief(context.json));
        let search = self.search(&place)?;
        if self.passes.is_some() && !search.has_passes() {
            bail!(UsageError(
                "random runs have no passes; leave out --passes or --scenario".into()
            ));
        }
        let mut hunter = Hunter::new(place, search, options);
        let result = if budget.time.is_zero() {
            hunter.resume(&progress)?;
            Ok(())
        } else {
            // A build can change the files under test.
            hunter.prepare(&progress)?;
            hunter.resume(&progress)?;
            hunter.search(budget, progress)?
        };
        // A store may be read-only.
        if let Err(error) = hunter.publish(false) {
            ordeal_control::stderr::note(format_args!("warning: {error:#}"));
        }
        let summary = &hunter.summary;
        context.print(summary, summary)?;
        context.conclude(summary.exit(), result)
    }
}
