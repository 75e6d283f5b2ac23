//! `ordeal demo`: tests a correct cluster and a faulty one.

use std::collections::BTreeMap;
use std::path::Path;

use clap::{Args, ValueEnum};
use ordeal_launch::Launcher;
use ordeal_runner::{Plan, Progress};
use ordeal_store::verdict::Results;

use crate::cli::show;
use crate::cli::{Context, Exit, UsageError};

/// Test a correct cluster, then find the bug in a faulty one
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal doctor --fix && ordeal demo\n  \
    ordeal demo broken --keep")]
pub(super) struct Demo {
    /// Run only one part
    part: Option<Part>,

    /// Keep the lab running afterwards
    #[arg(long)]
    keep: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Five correct nodes, without any violation
    Sound,
    /// Nodes that serve stale reads, which must be detected
    Broken,
}

const PLAYBOOKS: [(Part, &str); 2] = [
    (Part::Sound, "quickstart"),
    (Part::Broken, "canary/stale-reads"),
];

impl Demo {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let mut plans = Vec::new();
        for (part, name) in PLAYBOOKS {
            if self.part.is_none_or(|wanted| wanted == part) {
                let plan = Plan::read(Path::new(name), &BTreeMap::new(), None);
                plans.push((part, plan.map_err(UsageError::wrap)?));
            }
        }
        // The second part is checked later, so that the first works without the package ordeal-canaries.
        context.place().check(&plans[0].1)?;
        let progress = Progress::new(context.json);
        let all: Vec<Plan> = plans.iter().map(|(_, plan)| plan.clone()).collect();
        let mut results = Vec::new();
        let shown = |launcher: &Launcher| show(context, plans, launcher, &mut results);
        let exit =
            Launcher::scope(&context.place(), &all, self.keep, progress, shown)?.cleanly()?;
        if context.json {
            context.print(&results, "")?;
        }
        Ok(exit)
    }
}

/// Runs each part and prints its results. Stops after an unexpected result.
fn show(
    context: &Context,
    plans: Vec<(Part, Plan)>,
    launcher: &Launcher,
    results: &mut Vec<Results>,
) -> anyhow::Result<Exit> {
    for (part, plan) in plans {
        if part == Part::Broken {
            context.print_unless_json(
                "\nNext, a cluster with a bug: its nodes serve reads from their local state.\n",
            )?;
        }
        context.place().check(&plan)?;
        let run = launcher.run(plan)?;
        let exit = show::show_and_collect(context, &run.report, results)?;
        match (part, exit) {
            (Part::Sound, Exit::Valid) => {
                context.print_unless_json("\nThe correct cluster passed.")?;
            }
            (Part::Broken, Exit::Invalid) => {
                context.print_unless_json("\nThe bug was detected.")?;
            }
            (Part::Broken, Exit::Valid) => {
                let folder = run.folder.path().display();
                context.print_unless_json(format!("\nThe bug was not detected; see {folder}"))?;
                return Ok(Exit::Unknown);
            }
            _ => return Ok(exit),
        }
    }
    Ok(Exit::Valid)
}
