//! `ordeal bisect`: finds the commit that introduced a failure, even an intermittent one.

use std::path::PathBuf;

use clap::Args;
use ordeal_runner::{Plan, Progress};
use ordeal_searches::bisect::{bisect, commits};

use crate::cli::arguments::{LabCount, Set};
use crate::cli::{Context, Exit, UsageError};

/// Find the commit of your system that introduced a violation
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal bisect my-test.yaml --good v1.2 --bad HEAD -- make server\n  \
    ordeal bisect my-test.yaml --good v1.2 --bad main --runs 30 -- cargo build --release\n\n\
    Run it in a clean git checkout of the system. Each commit is built with the command and tested \
    until it fails. The number of runs without a failure that count as good follows from how often the \
    bad commit fails. Commits that cannot be built or tested are skipped.")]
pub(super) struct Bisect {
    /// The playbook that finds the violation
    playbook: PathBuf,

    /// A commit without the violation
    #[arg(long, value_name = "REV")]
    good: String,

    /// A later commit with the violation
    #[arg(long, value_name = "REV", default_value = "HEAD")]
    bad: String,

    /// Maximum number of runs for each commit
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    runs: u32,

    #[command(flatten)]
    set: Set,

    #[command(flatten)]
    labs: LabCount,

    /// The command that builds a commit
    #[arg(last = true, required = true, value_name = "BUILD COMMAND")]
    build: Vec<String>,
}

impl Bisect {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let commits = commits(&self.good, &self.bad).map_err(UsageError::wrap)?;
        // Read once: old commits need not have the playbook.
        let plan =
            Plan::read(&self.playbook, &self.set.values(), None).map_err(UsageError::wrap)?;
        let (place, progress) = (context.place(), Progress::brief(context.json));
        let finding = bisect(
            &place,
            &plan,
            &commits,
            self.build,
            self.runs,
            (&self.labs).into(),
            progress,
        )?;
        context.print(&finding, finding.text()?)?;
        Ok(Exit::Valid)
    }
}
