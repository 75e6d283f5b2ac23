//! The subcommands of `ordeal`.
//!
//! A subcommand is a struct of arguments with `run(self, &Context) -> anyhow::Result<Exit>`. It
//! runs on the main thread without an async runtime. It first enters its cluster and then calls
//! [`block_on`](super::context::block_on).

mod bench;
mod bisect;
mod check;
mod cluster;
mod completions;
mod demo;
mod diff;
mod doctor;
mod explain;
mod fault;
mod findings;
mod gallery;
mod heal;
mod history;
mod hunt;
mod kv;
mod lab;
mod man;
mod members;
mod new;
mod playbook;
mod recheck;
mod replay;
mod report;
mod run;
mod runs;
mod serve;
mod shrink;
mod sweep;
mod try_system;
mod uninstall;
mod use_cluster;

use clap::{Parser, Subcommand};
use ordeal_control::runtime::runtime;
use ordeal_runner::serve_as_worker;

use super::{Context, Exit, Global};

/// Test replicated systems for consistency under faults
#[derive(Debug, Parser)]
#[command(
    name = "ordeal",
    version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("ORDEAL_COMMIT"), ")"),
    propagate_version = true,
    arg_required_else_help = true,
    after_help = "Exit codes: 0 success or valid, 1 invalid, 2 unknown, 3 harness failure, 64 usage error."
)]
pub(super) struct Cli {
    #[command(flatten)]
    pub(super) global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Run(run::Run),
    Demo(demo::Demo),
    Gallery(gallery::Gallery),
    New(new::New),
    Try(try_system::Try),
    Report(report::ReportCommand),
    Check(Box<check::Check>),
    History(history::HistoryCommand),
    Playbook(playbook::Playbook),
    Findings(findings::Findings),
    Runs(runs::Runs),
    Serve(serve::Serve),
    Diff(diff::Diff),
    Recheck(recheck::Recheck),
    Replay(replay::Replay),
    Hunt(hunt::Hunt),
    Sweep(sweep::Sweep),
    Shrink(shrink::Shrink),
    Explain(explain::Explain),
    Bisect(bisect::Bisect),
    Bench(bench::Bench),
    Lab(lab::LabCommand),
    Doctor(doctor::Doctor),
    Uninstall(uninstall::Uninstall),
    Use(use_cluster::Use),
    Fault(fault::FaultCommand),
    Heal(heal::Heal),
    Cluster(cluster::ClusterCommand),
    Members(members::Members),
    Kv(kv::Kv),
    Completions(completions::Completions),
    Man(man::Man),
    /// Run one step of starting a lab
    #[command(hide = true)]
    LabInit {
        step: String,
        name: String,
        value: String,
    },
    /// Run clients for a run on another machine
    #[command(hide = true)]
    Worker,
}

impl Cli {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match self.command {
            Command::Run(command) => command.run(context),
            Command::Demo(command) => command.run(context),
            Command::Gallery(command) => command.run(context),
            Command::New(command) => command.run(context),
            Command::Try(command) => command.run(context),
            Command::Playbook(command) => command.run(context),
            Command::Findings(command) => command.run(context),
            Command::Runs(command) => command.run(context),
            Command::Serve(command) => command.run(context),
            Command::Diff(command) => command.run(context),
            Command::Recheck(command) => command.run(context),
            Command::Replay(command) => command.run(context),
            Command::Hunt(command) => command.run(context),
            Command::Sweep(command) => command.run(context),
            Command::Shrink(command) => command.run(context),
            Command::Explain(command) => command.run(context),
            Command::Bisect(command) => command.run(context),
            Command::Bench(command) => command.run(context),
            Command::Completions(command) => command.run(context),
            Command::Man(command) => command.run(context),
            Command::Lab(command) => command.run(context),
            Command::LabInit { step, name, value } => {
                ordeal_control::cluster::lab::init(&step, &name, &value)?;
                Ok(Exit::Valid)
            }
            Command::Worker => serve_as_worker(&runtime()?).map(|()| Exit::Valid),
            Command::Doctor(command) => command.run(context),
            Command::Uninstall(command) => command.run(context),
            Command::Use(command) => command.run(context),
            Command::Fault(command) => command.run(context),
            Command::Heal(command) => command.run(context),
            Command::Report(command) => command.run(context),
            Command::Cluster(command) => command.run(context),
            Command::Members(command) => command.run(context),
            Command::Kv(command) => command.run(context),
            Command::Check(command) => command.run(context),
            Command::History(command) => command.run(context),
        }
    }
}
