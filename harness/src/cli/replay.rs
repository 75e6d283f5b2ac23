//! `ordeal replay`: repeats a recorded run.

use clap::Args;

use super::launch::{self, Launcher};
use super::{Context, Exit};
use crate::runner::{Plan, Progress};
use crate::store::RunFolder;

/// Repeat a run with the same operations and faults, on the current build of the system
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  ordeal replay latest\n  ordeal replay latest --times 5")]
pub(super) struct Replay {
    /// Name of the run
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
        let launcher = Launcher::prepare(context, [&plan], false, progress)?;
        let replayed = self.replay(context, &recorded, &launcher);
        let released = launcher.release();
        context.conclude(replayed?, released)
    }

    fn replay(
        &self,
        context: &Context,
        recorded: &RunFolder,
        launcher: &Launcher,
    ) -> anyhow::Result<Exit> {
        let mut worst = Exit::Valid;
        let (mut invalid, mut done) = (0, 0);
        while done < self.times {
            let ran = launcher.run(Plan::replay(recorded)?)?;
            let exit = launch::show(context, &ran.report)?;
            done += 1;
            invalid += u32::from(exit == Exit::Invalid);
            worst = worse(worst, exit);
            if launcher.is_interrupted() && done < self.times {
                worst = worse(worst, Exit::Unknown);
                break;
            }
        }
        if self.times > 1 {
            context.print_text(format!("{invalid} of {done} replays were invalid"))?;
        }
        Ok(worst)
    }
}

/// The worse of two results: a violation, then a harness failure, then an unknown verdict.
fn worse(one: Exit, other: Exit) -> Exit {
    let severity = |exit| match exit {
        Exit::Valid => 0,
        Exit::Unknown => 1,
        Exit::Harness | Exit::Usage => 2,
        Exit::Invalid => 3,
    };
    std::cmp::max_by_key(other, one, |exit| severity(*exit))
}
