//! `ordeal run`: runs playbooks and campaigns.

use std::io::IsTerminal;
use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use ordeal_control::stderr::note;
use ordeal_launch::Launcher;
use ordeal_launch::campaign::Campaign;
use ordeal_launch::trials::Labs;
use ordeal_playbook::Loaded;
use ordeal_playbook::matrix::{self, Cell};
use ordeal_review::findings::known::Known;
use ordeal_review::findings::known_in;
use ordeal_runner::{Plan, Progress};

use crate::cli::arguments::{Set, Shard, parameter};
use crate::cli::campaign;
use crate::cli::show;
use crate::cli::{Context, Exit, UsageError};

/// Run playbooks: deploy the system, inject faults, and check the history
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal run quickstart\n  \
    ordeal run my-test.yaml --seed 7 --set rate=500\n  \
    ordeal run standard --set nodes=3 --set system=etcd --set system.heartbeat_ms=100\n  \
    ordeal run canary/stale-reads --on lab:mine --keep\n  \
    ordeal run tests/*.yaml --repeat 3 --fail-fast\n  \
    ordeal run --matrix campaigns/bugs --seed 1 --shard 2/4 --resume\n\n\
    `ordeal playbook list` shows the playbooks that come with ordeal.")]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub(super) struct Run {
    /// Playbooks to run: files, or names of those that come with ordeal
    #[arg(required_unless_present = "matrix", conflicts_with = "matrix")]
    playbooks: Vec<PathBuf>,

    /// Seed for operations and faults; for a campaign, the first seed [default: random]
    #[arg(long)]
    seed: Option<u64>,

    #[command(flatten)]
    set: Set,

    /// Run each playbook N times, with consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with = "matrix",
          value_parser = clap::value_parser!(u64).range(1..=100_000))]
    repeat: u64,

    /// Run all combinations of a matrix file
    #[arg(long, value_name = "FILE")]
    matrix: Option<PathBuf>,

    /// Run only one part of a campaign, such as 1/4
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,

    /// Run only the combinations with this label, such as reads=lease; repeat for several
    #[arg(long, value_name = "AXIS=VALUE", value_parser = parameter, requires = "matrix")]
    only: Vec<(String, String)>,

    /// Continue a campaign: skip the runs whose results are in the store
    #[arg(long)]
    resume: bool,

    /// Stop a campaign after the first unexpected verdict
    #[arg(long)]
    fail_fast: bool,

    /// The most runs of a campaign side by side, in further labs; they affect each other's throughput
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    labs: u8,

    /// Stop a run as soon as a violation is proven
    #[arg(long)]
    stop_on_violation: bool,

    /// Record the messages between nodes, and show them in the report
    #[arg(long)]
    flight_recorder: bool,

    /// Keep the lab running if it was started for this run
    #[arg(long)]
    keep: bool,
}

impl Run {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match &self.playbooks[..] {
            [playbook] if self.repeat == 1 && self.shard.is_none() && !self.resume => {
                let plan = Plan::read(playbook, &self.set.values(), self.seed);
                self.once(context, plan.map_err(UsageError::wrap)?)
            }
            _ => {
                let mut campaign = self.campaign()?;
                for cell in &mut campaign.cells {
                    cell.loaded.playbook.flight_recorder |= self.flight_recorder;
                }
                let (_, exit) = campaign::run(
                    campaign,
                    context,
                    Labs {
                        keep: self.keep,
                        ..Labs::up_to(Some(self.labs))
                    },
                    campaign::table,
                )?;
                Ok(exit)
            }
        }
    }

    fn once(&self, context: &Context, mut plan: Plan) -> anyhow::Result<Exit> {
        plan.stop_on_violation = self.stop_on_violation;
        plan.loaded.playbook.flight_recorder |= self.flight_recorder;
        let at_terminal = std::io::stdin().is_terminal();
        plan.check_manual_steps(at_terminal)
            .map_err(UsageError::wrap)?;
        context.place().check(&plan)?;
        let list = Known::file(&context.store);
        let known = Known::read(&list).map_err(UsageError::wrap)?;

        let progress = Progress::new(context.json);
        let run = |launcher: &Launcher| launcher.run(plan.clone());
        let ran = Launcher::scope(&context.place(), [&plan], self.keep, progress, run)?;
        let mut exit = show::show(context, &ran.value.report)?;

        let ids = known_in(&ran.value.folder, &known)?;
        if !ids.is_empty() {
            let (ids, list) = (ids.join(", "), list.display());
            note(format_args!(
                "known: this run has only {ids} of {list}, so the exit code is 0"
            ));
            exit = Exit::Valid;
        }
        context.conclude(exit, ran.released)
    }

    /// The campaign, reduced to the selected shard.
    fn campaign(&self) -> anyhow::Result<Campaign> {
        let set = self.set.values();
        let (name, mut cells) = if let Some(file) = &self.matrix {
            let sheet = matrix::read(file).map_err(UsageError::wrap)?;
            let seed = self.first_seed(sheet.fixes_seeds(), None)?;
            let cells = sheet.cells(&set, seed).map_err(UsageError::wrap)?;
            (sheet.matrix.name, cells)
        } else {
            let loaded = self
                .playbooks
                .iter()
                .map(|file| ordeal_playbook::load(file, &set));
            let loaded: Vec<Loaded> = loaded.collect::<Result<_, _>>().map_err(UsageError::wrap)?;
            let first = &loaded[0].playbook;
            let name = match loaded.len() {
                1 => first.name.clone(),
                many => format!("{}-and-{}-more", first.name, many - 1),
            };
            let seed = self.first_seed(false, first.seed)?;
            let cells = matrix::repeated(loaded, seed, self.repeat);
            (name, cells)
        };
        let of = cells.len();
        cells.retain(|cell| self.selects(cell));
        if cells.is_empty() && !self.only.is_empty() {
            return Err(UsageError(
                "no combination has the labels of --only; see `axes` and `set` in the matrix file"
                    .into(),
            )
            .into());
        }
        if let Some(shard) = self.shard {
            cells = shard.select(cells);
        }
        Ok(Campaign {
            name,
            cells,
            of,
            resume: self.resume,
            fail_fast: self.fail_fast,
            stop_on_violation: self.stop_on_violation,
        })
    }

    /// True if the cell has one of the values of each axis that `--only` names.
    fn selects(&self, cell: &Cell) -> bool {
        self.only.iter().all(|(axis, _)| {
            let label = cell.labels.get(axis);
            label.is_some_and(|label| self.only.contains(&(axis.clone(), label.clone())))
        })
    }

    /// All shards of a campaign need the same seed, so it must be given explicitly.
    fn first_seed(&self, fixed: bool, own: Option<u64>) -> anyhow::Result<u64> {
        let seed = self.seed.or(own);
        if seed.is_none() && !fixed {
            let why = "--shard requires --seed, because all shards need the same plan";
            ensure!(self.shard.is_none(), UsageError(why.into()));
            let why = "--resume requires the --seed that the campaign was started with";
            ensure!(!self.resume, UsageError(why.into()));
        }
        // Short enough to read, and incrementing it cannot overflow.
        Ok(seed.unwrap_or_else(|| rand::random::<u64>() >> 32))
    }
}
