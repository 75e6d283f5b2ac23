//! `ordeal try`: tries every operation of a system, before a run.

use std::path::{Path, PathBuf};

use clap::Args;
use ordeal_system::program::{Options, Script};
use ordeal_system::workload::{Kind, Load};
use ordeal_system::{check_parameters, compile, find, nodes_needed};
use ordeal_yaml::source::{Document, Source, shortened};
use serde_json::json;

use crate::cli::arguments::Set;
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};
use crate::experiments::Launcher;
use crate::playbook;
use crate::runner::{Plan, Progress, TriedOperation, placeholders, try_operations};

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
        let plan = self.plan()?;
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

    /// A playbook with every workload whose operations the system has.
    fn plan(&self) -> anyhow::Result<Plan> {
        let file = &ordeal_system::former::follow(Path::new(&self.system));
        let name = if file.is_file() {
            std::path::absolute(file)?.display().to_string()
        } else {
            self.system.clone()
        };
        let source = find(&name, Path::new(".")).map_err(UsageError)?;
        if let Ok(Document::Playbook) = source.kind() {
            let message =
                format!("{name} is a playbook, not a system; run it with `ordeal run {name}`");
            return Err(UsageError(message).into());
        }
        let with = playbook::system_parameters(&self.set.values());
        if file.is_file() {
            Plan::check_system_with(file, &with).map_err(UsageError::wrap)?;
        }
        let nodes = nodes_needed(&source, &with, self.nodes.into());
        let system =
            compile(&source, &with, placeholders(nodes, nodes)).map_err(UsageError::wrap)?;
        check_parameters(&system.definition, &with).map_err(|(_, why)| UsageError(why))?;
        let mut loads = Vec::new();
        for file in &self.workload {
            Script::read(file, &Options::new()).map_err(UsageError)?;
            // No history is checked, and `stats` accepts all operations.
            loads.push(json!({"use": file.to_string_lossy(), "clients": 1, "check": "stats"}));
        }
        let mut possible = Vec::new();
        for kind in Kind::all().filter(|_| self.workload.is_empty()) {
            let load = json!({"kind": kind, "clients": 1, "keys": 2});
            let mut load: Load = serde_json::from_value(load)?;
            load.fit(&system);
            if system
                .check_operations(kind.name(), kind.needs(&load))
                .is_ok()
            {
                possible.push(load);
            }
        }
        // Workloads share names such as `add`. Those that the system promises say what a name means.
        let is_promised = |load: &&Load| {
            system
                .definition
                .promises
                .workloads
                .iter()
                .any(|it| it == load.kind.name())
        };
        let promised = possible.iter().filter(is_promised);
        let taken: Vec<&str> = promised.flat_map(|load| load.kind.needs(load)).collect();
        let is_meant =
            |load: &&Load| is_promised(load) || load.kind.needs(load).any(|f| !taken.contains(&f));
        loads.extend(possible.iter().filter(is_meant).map(|load| json!(load)));
        if loads.is_empty() {
            let message = format!(
                "{}: no workload can use these operations; see `ordeal playbook operations`, \
                 or name a workload of your own with --workload",
                source.file.display()
            );
            return Err(UsageError(message).into());
        }
        let playbook = json!({
            "name": "try",
            "system": {"use": name, "with": with},
            "nodes": nodes,
            "workloads": loads,
        });
        let source = Source {
            file: "(try)".into(),
            text: playbook.to_string(),
        };
        let loaded = playbook::parse(source).map_err(UsageError::wrap)?;
        Plan::of(loaded, 1).map_err(UsageError::wrap)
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
