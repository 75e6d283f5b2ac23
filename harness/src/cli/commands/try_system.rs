//! `ordeal try`: tries every operation of a system, before a run.

use std::path::PathBuf;

use clap::Args;
use ordeal_runner::{Progress, TriedOperation, try_operations};
use ordeal_searches::{Launcher, tryout};
use ordeal_yaml::source::shortened;

use crate::cli::arguments::Set;
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};

/// How much of a request or response to show, in characters.
const SHOWN_MAX: usize = 400;

/// Start one node of a system, and show the request and the answer of each operation
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal try my-system.yaml\n  \
    ordeal try my-system.yaml --nodes 3\n  \
    ordeal try etcd --set serializable=true\n  \
    ordeal try my-system.yaml --workload semaphore.py\n  \
    ordeal try my-system.yaml --json\n\n\
    Exit codes: 0 every operation succeeded, 2 some did not, 3 a client or an answer is wrong.")]
pub(super) struct Try {
    /// The system: a file, or the name of one that comes with ordeal
    system: String,

    /// Try the operations of this workload program, instead of those of the built-in workloads
    #[arg(long, value_name = "FILE")]
    workload: Vec<PathBuf>,

    /// Start at least this many nodes, for a system that does not work alone
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=99))]
    nodes: u8,

    #[command(flatten)]
    set: Set,
}

impl Try {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let plan = tryout::plan(
            &self.system,
            &self.set.values(),
            self.nodes.into(),
            &self.workload,
        )?;
        context.place().check(&plan)?;
        let progress = Progress::new(context.json);
        let tried = Launcher::scope(&context.place(), [&plan], false, progress, |launcher| {
            let (cluster, progress) = (&launcher.cluster, &launcher.progress);
            let plan = plan.clone().on(cluster).map_err(UsageError::wrap)?;
            let logs = tempfile::tempdir()?;
            launcher.block_on(try_operations(&plan, cluster, logs.path(), progress))
        });
        let tried = tried?.cleanly()?;
        context.print(&tried, text(&tried))?;
        Ok(if tried.iter().any(|one| one.problem.is_some()) {
            Exit::Harness
        } else if tried.iter().any(|one| !one.is_ok) {
            Exit::Unknown
        } else {
            Exit::Valid
        })
    }
}

fn text(tried: &[TriedOperation]) -> comfy_table::Table {
    let mut table = table(["", "operation", "sent", "received", "outcome"]);
    for one in tried {
        let mark = if one.is_ok { "✓" } else { "✗" };
        let outcome = match &one.problem {
            Some(problem) => format!("{}: {problem}", one.outcome),
            None => one.outcome.clone(),
        };
        let short = |text: &str| shortened(text.to_owned(), SHOWN_MAX);
        table.add_row([
            mark,
            &format!("{}: {}", one.workload, one.operation),
            &short(&one.exchange.sent),
            &short(&one.exchange.received),
            &short(&outcome),
        ]);
    }
    table
}
