//! `ordeal try`: tries every operation and probe of a system, before a run.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use clap::Args;
use ordeal_control::stderr::note;
use ordeal_launch::Launcher;
use ordeal_runner::{Progress, TriedOperation, try_operations};
use ordeal_searches::tryout;
use ordeal_yaml::source::shortened;

use crate::cli::arguments::Set;
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};

/// How much of a request or response to show, in characters.
const SHOWN_MAX: usize = 400;
const COLUMNS_MAX: u16 = 100;

/// Start a system, and try each operation, probe and chore, a failover and a restart
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal try my-system.yaml\n  \
    ordeal try my-system.yaml --nodes 3\n  \
    ordeal try etcd --set serializable=true\n  \
    ordeal try my-system.yaml --workload semaphore.py\n  \
    ordeal try my-system.yaml --json\n\n\
    Exit codes: 0 everything succeeded, 2 something did not, 3 a client, an answer or a probe is wrong.")]
pub(super) struct Try {
    /// The system: a file, or the name of one that comes with ordeal
    system: String,

    /// Try the operations of this workload program, instead of those of the built-in workloads
    #[arg(long, value_name = "FILE")]
    workload: Vec<PathBuf>,

    /// Start at least this many nodes [default: the smallest cluster in `promises.nodes`, or one node]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=99))]
    nodes: Option<u8>,

    #[command(flatten)]
    set: Set,
}

impl Try {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let plan_for =
            |nodes| tryout::plan(&self.system, &self.set.values(), nodes, &self.workload);
        let plan = plan_for(self.nodes.map(usize::from))?;
        context.place().check(&plan)?;
        let progress = Progress::new(context.json);
        let tried = Launcher::scope(&context.place(), [&plan], false, progress, |launcher| {
            let (cluster, progress) = (&launcher.cluster, &launcher.progress);
            let plan = match plan.clone().on(cluster) {
                Err(_) if self.nodes.is_none() && cluster.hosts.len() < plan.system.nodes.len() => {
                    progress.log(
                        "the cluster is smaller than `promises.nodes`, so no failover is tried",
                    );
                    plan_for(Some(1))?.on(cluster)
                }
                placed => placed,
            };
            let plan = plan.map_err(UsageError::wrap)?;
            let logs = tempfile::Builder::new()
                .prefix("ordeal-try-")
                .permissions(Permissions::from_mode(0o700))
                .tempdir()?;
            let tried = launcher.block_on(try_operations(&plan, cluster, logs.path(), progress));

            // The cause of a failure is often in a log, further up than an error quotes it.
            let has_failed = !tried
                .as_ref()
                .is_ok_and(|rows| rows.iter().all(|it| it.is_ok));
            if has_failed && logs.path().read_dir()?.next().is_some() {
                note(format_args!("the logs are in {}", logs.keep().display()));
            }
            tried
        });
        let mut tried = tried?.cleanly()?;
        if self.workload.is_empty() {
            tried.extend(tryout::hunt_limits(
                &self.system,
                &self.set.values(),
                &context.place(),
            ));
        }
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

fn text(tried: &[TriedOperation]) -> String {
    let mut table = table(["", "tried", "result"]);
    table.set_width(table.width().unwrap_or(COLUMNS_MAX).min(COLUMNS_MAX));
    for one in tried {
        let mark = match (one.is_ok, one.is_limited) {
            (true, false) => "✓",
            (true, true) if one.workload == "hunt" => "·",
            (true, true) => "!",
            (false, _) => "✗",
        };
        let short = |text: &str| shortened(text.to_owned(), SHOWN_MAX);
        let mut lines = vec![short(&one.outcome)];
        lines.extend(one.problem.clone());
        for (sign, text) in [('>', &one.exchange.sent), ('<', &one.exchange.received)] {
            lines.extend((!text.is_empty()).then(|| format!("{sign} {}", short(text))));
        }
        let what = format!("{}: {}", one.workload, one.operation);
        table.add_row([mark, &what, &lines.join("\n")]);
    }
    let failed = tried.iter().filter(|one| !one.is_ok).count();
    let summary = match failed {
        0 if tried.iter().any(|one| one.is_limited && !one.is_skipped) => {
            "Nothing has failed, but some answers are doubtful; see the rows with !.".to_owned()
        }
        0 if tried.iter().any(|one| one.is_limited) => {
            "No mistake was found. Rows with ! stay untested, and a hunt leaves out those with ·."
                .to_owned()
        }
        0 => "Everything has succeeded.".to_owned(),
        _ => format!(
            "{failed} of {} have failed; see the rows with ✗.",
            tried.len()
        ),
    };
    format!("{}\n\n{summary}", table.trim_fmt())
}
