//! `ordeal explain`: finds out by experiment which faults cause a violation.

use clap::Args;
use ordeal_runner::Progress;
use ordeal_searches::explain::{self, Experiment, Explanation, list};

use crate::cli::arguments::LabCount;
use crate::cli::table::table;
use crate::cli::{Context, Exit};

/// Repeat an invalid run with fewer faults, to find the cause of the violation
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal explain latest\n  \
    ordeal explain latest --times 20\n\n\
    The faults up to the violation are repeated: all, none, all but one, and each alone. More than six \
    are examined by kind. The exit code is 2 if no cause was found. If the runs are too few to tell, the \
    result says how many are needed.")]
pub(super) struct Explain {
    /// Name of an invalid run, or ID of a finding
    #[arg(default_value = "latest")]
    run: String,

    /// How often to run each variant of the plan
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(3..=i64::from(explain::TIMES_MAX)))]
    times: u32,

    #[command(flatten)]
    labs: LabCount,
}

impl Explain {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let (recorded, failure) = context.open_failure("explain", &self.run)?;
        let place = context.place_to_repeat(&recorded)?;
        let progress = Progress::brief(context.json);
        let explanation = explain::explain(
            &place,
            &recorded,
            &failure,
            self.times,
            (&self.labs).into(),
            progress,
        )?;
        context.print(&explanation, text(&explanation))?;
        Ok(if explanation.is_explained {
            Exit::Valid
        } else {
            Exit::Unknown
        })
    }
}

fn text(explanation: &Explanation) -> String {
    let mut table = table(["faults", "failed", "passed", "inconclusive"]);
    for Experiment { faults, trials } in &explanation.experiments {
        let counts = [trials.failed, trials.passed, trials.inconclusive].map(|it| it.to_string());
        table.add_row([list(faults)].into_iter().chain(counts));
    }
    format!("{table}\n\n{}", explanation.conclusions.join("\n"))
}
