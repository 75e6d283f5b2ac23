//! `ordeal sweep`: crashes a system at every call to its disk.

use std::path::PathBuf;

use clap::Args;
use ordeal_launch::trials::{Budget, Labs, labs_max, labs_min};
use ordeal_playbook::system_parameters;
use ordeal_runner::{Plan, Progress};
use ordeal_searches::sweep::{self, Model, Options, playbooks};
use ordeal_yaml::units::Span;

use crate::cli::arguments::{Set, Shard};
use crate::cli::{Context, Exit, UsageError};

/// Crash a system at every call to its disk, and check that it recovers
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal sweep --system my-system.yaml\n  \
    ordeal sweep --system etcd --set version=3.4.16\n  \
    ordeal sweep --system raft-node --nodes 3 --for 1h\n  \
    ordeal sweep my-test.yaml --models kill,posix --quick --fail-fast\n  \
    ordeal sweep my-test.yaml --for 0s      # only show the findings so far\n\n\
    The same command continues a sweep. A changed system, or another --seed, starts a new one.")]
pub(super) struct Sweep {
    /// Playbook whose system and workloads are used
    #[arg(required_unless_present = "system", conflicts_with = "system")]
    playbook: Option<PathBuf>,

    /// A system's file or name, instead of a playbook: use all its workloads
    #[arg(long, value_name = "FILE")]
    system: Option<String>,

    /// Size of the cluster [default: the smallest that the system promises]
    #[arg(long, value_name = "N", conflicts_with = "playbook", value_parser = clap::value_parser!(u8).range(1..=250))]
    nodes: Option<u8>,

    #[command(flatten)]
    set: Set,

    /// What happens at each call [default: kill,ext4,error]
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    models: Vec<Model>,

    /// Time after which no further state is tried
    #[arg(long = "for", value_name = "TIME", default_value = "5m")]
    time: Span,

    /// Time after --for in which the last runs must end [default: a quarter of it, and at least 1m]
    #[arg(long, value_name = "TIME")]
    overtime: Option<Span>,

    /// Try only one state of each class
    #[arg(long)]
    quick: bool,

    /// Stop at the first finding
    #[arg(long)]
    fail_fast: bool,

    /// Seed of the recorded run; each seed is a separate sweep
    #[arg(long, default_value_t = 1)]
    seed: u64,

    /// Try one shard of the classes of states, such as 1/4
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,

    /// Number of labs that work side by side [default: two to six for each processor, by the load]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=64))]
    labs: Option<u16>,
}

impl Sweep {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let budget = Budget::new(self.time.0, self.overtime.map(|it| it.0));
        let set = self.set.values();
        let base = match (&self.playbook, &self.system) {
            (Some(file), _) => Plan::read(file, &set, Some(self.seed)).map_err(Into::into),
            (None, system) => playbooks::of_system(
                system.as_deref().unwrap_or_default(),
                system_parameters(&set),
                self.nodes.map(usize::from),
                self.seed,
            ),
        };
        let plan = base.and_then(|it| playbooks::recording(it, &context.place()));
        let plan = plan.map_err(|error| UsageError(format!("{error:#}")))?;
        let options = Options {
            models: self.models.into_iter().collect(),
            is_quick: self.quick,
            fails_fast: self.fail_fast,
            shard: (self.shard.number, self.shard.of),
        };
        let count = self
            .labs
            .map_or(labs_min()..=labs_max(), |it| it.into()..=it.into());
        let (mut summary, result) = sweep::run(
            &context.place(),
            &plan,
            options,
            (Labs { count, keep: false }, budget),
            &Progress::brief(context.json),
        )?;
        summary.place = context.place();
        context.print(&summary, &summary)?;
        context.conclude(summary.exit(), result)
    }
}
