//! `ordeal replay`: repeats a recorded run.

use clap::Args;
use ordeal_launch::Launcher;
use ordeal_runner::{Plan, Progress};

use crate::cli::show;
use crate::cli::{Context, Exit};

/// Repeat a run with the same operations and faults, on the current build of the system
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  ordeal replay latest\n  ordeal replay latest --times 5")]
pub(super) struct Replay {
    /// Name of the run, or ID of a finding
    #[arg(default_value = "latest")]
    run: String,

    /// Number of repetitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    times: u32,
}

impl Replay {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let recorded = context.open_run(&self.run)?;
        let progress = Progress::new(context.json);
        let plan = Plan::replay(&recorded)?;
        let replay = |launcher: &Launcher| self.replay(context, &plan, launcher);
        let place = context.place_to_repeat(&recorded)?;
        let replayed = Launcher::scope(&place, [&plan], false, progress, replay)?;
        context.conclude(replayed.value, replayed.released)
    }

    fn replay(&self, context: &Context, plan: &Plan, launcher: &Launcher) -> anyhow::Result<Exit> {
        if self.times == 1 {
            return show::show(context, &launcher.run(plan.clone())?.report);
        }
        let (mut exits, mut results) = (Vec::new(), Vec::new());
        for _ in 0..self.times {
            let report = launcher.run(plan.clone())?.report;
            exits.push(show::show_and_collect(context, &report, &mut results)?);
            if launcher.is_interrupted() {
                break;
            }
        }
        let invalid = exits.iter().filter(|exit| **exit == Exit::Invalid).count();
        let text = format!("{invalid} of {} replays were invalid", exits.len());
        let printed = context.print(&results, text);
        if exits.len() < self.times as usize {
            exits.push(Exit::Unknown);
        }
        let worst_first = [Exit::Invalid, Exit::Harness, Exit::Unknown];
        let worst = worst_first.into_iter().find(|exit| exits.contains(exit));
        context.conclude(worst.unwrap_or(Exit::Valid), printed)
    }
}
