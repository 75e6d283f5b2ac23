//! `ordeal hunt`: searches for schedules of faults that break a system.

use std::path::PathBuf;

use anyhow::bail;
use clap::Args;
use ordeal_yaml::units::Span;

use crate::cli::arguments::{Set, Shard};
use crate::cli::{Context, Exit, UsageError};
use crate::experiments::Place;
use crate::experiments::hunt::standard::{self, Search};
use crate::experiments::hunt::{Goal, Hunter, Options};
use crate::runner::{Plan, Progress};

/// Search for schedules of faults that break a system, and shrink each failure
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal hunt --system my-system.yaml --for 10m\n  \
    ordeal hunt --system etcd --set version=3.4.16\n  \
    ordeal hunt --system etcd --known 'crc mismatch'\n  \
    ordeal hunt standard --for 30m\n  \
    ordeal hunt my-test.yaml --for 8h --shard 2/4 --store shard-2\n  \
    ordeal hunt my-test.yaml --for 0s      # only show the findings so far\n\n\
    The same command continues a hunt. After fixing the system, start a new one with another --seed.")]
pub(super) struct Hunt {
    /// Playbook whose faults and load are varied
    #[arg(required_unless_present = "system", conflicts_with = "system")]
    playbook: Option<PathBuf>,

    /// A system's file or name, instead of a playbook: generate episodes from its workloads, its settings
    /// and the faults that it should survive
    #[arg(long, value_name = "FILE")]
    system: Option<String>,

    /// With --system: vary fixed scenarios, such as `crashes` or `all`, in place of generating episodes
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

    /// The most labs that search side by side, while processors are idle [default: six for each,
    /// up to 24]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=32))]
    labs: Option<u8>,

    /// With --system: the number of episodes on each cluster before a new one is deployed, up to 50
    /// [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=50), requires = "system", conflicts_with_all = ["playbook", "scenario"])]
    episodes: Option<u8>,

    /// Time for searching and shrinking, not counting the runs of --confirm
    #[arg(long = "for", value_name = "TIME", default_value = "30m")]
    time: Span,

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
            let search =
                standard::search(system, &self.set.values(), self.seed, &self.scenario, place);
            return search.map_err(|error| UsageError(format!("{error:#}")).into());
        };
        let plan = Plan::read(playbook, &self.set.values(), Some(self.seed));
        let plan = plan.map_err(UsageError::wrap)?;
        if plan.loaded.playbook.faults.is_empty() {
            bail!(UsageError(
                "the playbook has no faults to vary; add `faults: standard`".into()
            ));
        }
        plan.check_manual_steps(false).map_err(UsageError::wrap)?;
        Ok(Search {
            plans: vec![plan],
            grammar: None,
            dropped: Vec::new(),
        })
    }

    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let usual = Options::default();
        let options = Options {
            seed: self.seed,
            shard: self.shard.number,
            confirm: self.confirm,
            labs: self.labs.map_or(usual.labs, usize::from),
            episodes: self.episodes.map_or(usual.episodes, usize::from),
            goal: if self.fail_fast {
                Goal::First
            } else {
                Goal::All
            },
            known: self.known.clone(),
        };
        let mut hunter = Hunter::resume(context.place(), self.search(&context.place())?, options)?;
        let mut result = Ok(());
        if !self.time.0.is_zero() {
            result = hunter.search(self.time.0, Progress::brief(context.json))?;
        }
        // A store may be read-only.
        if let Err(error) = hunter.write_page() {
            crate::stderr::note(format_args!("warning: {error:#}"));
        }
        let summary = &hunter.summary;
        context.print(summary, summary)?;
        context.conclude(summary.exit(), result)
    }
}
