//! The command line, with one file per subcommand.
//!
//! A subcommand is a struct of arguments with `run(self, &Context) -> anyhow::Result<Exit>`. It
//! runs on the main thread without an async runtime. It first enters its cluster and then calls
//! [`context::block_on`]. Results go to stdout and logs to stderr. Errors are printed in [`main`].

mod arguments;
mod bench;
mod bisect;
mod campaign;
mod check;
mod choose;
mod cluster;
mod cluster_backup;
mod cluster_deploy;
mod cluster_nodes;
mod cluster_status;
mod completions;
mod context;
mod demo;
mod diff;
mod doctor;
mod exit;
mod explain;
mod fault;
mod gallery;
mod generate;
mod heal;
mod history;
mod history_input;
mod hunt;
mod kv;
mod kv_watch;
mod lab;
mod lab_bench;
mod launch;
mod man;
mod members;
mod new;
mod operate;
mod playbook;
mod recheck;
mod reference;
mod replay;
mod report;
mod run;
mod runs;
mod serve;
mod shipped;
mod shrink;
mod signals;
mod table;
mod trial;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::runner::serve_as_worker;

pub use context::{Context, Global};
pub use exit::{Exit, Refused, Unfinished, UsageError};

/// Test replicated systems for consistency under faults
#[derive(Debug, Parser)]
#[command(
    name = "ordeal",
    version,
    propagate_version = true,
    arg_required_else_help = true,
    after_help = "Exit codes: 0 success or valid, 1 invalid, 2 unknown or too little coverage, \
                  3 harness failure, 64 usage error."
)]
pub struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Run(run::Run),
    Demo(demo::Demo),
    Gallery(gallery::Gallery),
    New(new::New),
    Try(trial::Try),
    Report(report::ReportCommand),
    Check(check::Check),
    History(history::HistoryCommand),
    Playbook(playbook::Playbook),
    Runs(runs::Runs),
    Serve(serve::Serve),
    Diff(diff::Diff),
    Recheck(recheck::Recheck),
    Replay(replay::Replay),
    Hunt(hunt::Hunt),
    Shrink(shrink::Shrink),
    Explain(explain::Explain),
    Bisect(bisect::Bisect),
    Bench(bench::Bench),
    Lab(lab::LabCommand),
    Doctor(doctor::Doctor),
    Use(choose::Use),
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

impl Command {
    fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match self {
            Self::Run(command) => command.run(context),
            Self::Demo(command) => command.run(context),
            Self::Gallery(command) => command.run(context),
            Self::New(command) => command.run(context),
            Self::Try(command) => command.run(context),
            Self::Playbook(command) => command.run(context),
            Self::Runs(command) => command.run(context),
            Self::Serve(command) => command.run(context),
            Self::Diff(command) => command.run(context),
            Self::Recheck(command) => command.run(context),
            Self::Replay(command) => command.run(context),
            Self::Hunt(command) => command.run(context),
            Self::Shrink(command) => command.run(context),
            Self::Explain(command) => command.run(context),
            Self::Bisect(command) => command.run(context),
            Self::Bench(command) => command.run(context),
            Self::Completions(command) => command.run(context),
            Self::Man(command) => command.run(context),
            Self::Lab(command) => command.run(context),
            Self::LabInit { step, name, value } => {
                ordeal_control::cluster::lab::init(&step, &name, &value)?;
                Ok(Exit::Valid)
            }
            Self::Worker => serve_as_worker(&context::runtime()?).map(|()| Exit::Valid),
            Self::Doctor(command) => command.run(context),
            Self::Use(command) => command.run(context),
            Self::Fault(command) => command.run(context),
            Self::Heal(command) => command.run(context),
            Self::Report(command) => command.run(context),
            Self::Cluster(command) => command.run(context),
            Self::Members(command) => command.run(context),
            Self::Kv(command) => command.run(context),
            Self::Check(command) => command.run(context),
            Self::History(command) => command.run(context),
        }
    }
}

/// The clap command, also used for completions and man pages.
pub fn command() -> clap::Command {
    Cli::command().mut_subcommands(with_examples)
}

/// Copies a command's examples to the help texts of the subcommands that they use.
fn with_examples(parent: clap::Command) -> clap::Command {
    let examples = parent
        .get_after_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let name = parent.get_name().to_owned();
    parent.mut_subcommands(|child| {
        if child.get_after_help().is_some() {
            return child;
        }
        let prefix = format!("ordeal {name} {}", child.get_name());
        let is_of_child = |line: &&str| {
            let rest = line.trim_start().strip_prefix(&prefix);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        };
        let lines: Vec<&str> = examples.lines().filter(is_of_child).collect();
        let text = format!("Examples:\n{}", lines.join("\n"));
        if lines.is_empty() {
            child
        } else {
            child.after_help(text)
        }
    })
}

/// Parses the arguments, runs the subcommand, and prints its error if it fails.
pub fn main() -> ExitCode {
    let cli = match parse() {
        Ok(cli) => cli,
        Err(error) => {
            // `--help` and `--version` are also reported as errors, but printed to stdout.
            let exit = if error.use_stderr() {
                Exit::Usage
            } else {
                Exit::Valid
            };
            if exit == Exit::Usage && std::env::args_os().any(|argument| argument == "--json") {
                let text = error.render().to_string();
                context::print_json_error(text.trim_start_matches("error: ").trim_end(), exit);
            } else {
                // Fails if the output is closed, which cannot be reported anywhere.
                let _ = error.print();
            }
            return exit.into();
        }
    };
    raise_open_files_limit();
    let context = Context::new(cli.global);
    match cli.command.run(&context) {
        Ok(exit) => exit.into(),
        Err(error) => context.print_error(&error).into(),
    }
}

/// The usual soft limit of 1024 is too low for a hundred hosts or a thousand clients.
fn raise_open_files_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    // Not higher, because some programs that inherit the limit close every possible file.
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(65_536);
    limit.current = limit.current.map(|current| current.max(wanted));
    // `ordeal doctor` reports a limit that is too low.
    let _ = setrlimit(Resource::Nofile, limit);
}

/// Handles `--no-color` before parsing, so that it also applies to help texts.
fn parse() -> Result<Cli, clap::Error> {
    let mut command = command();
    if std::env::args_os().any(|argument| argument == "--no-color") {
        command = command.color(clap::ColorChoice::Never);
    }
    Cli::from_arg_matches(&command.try_get_matches()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_examples() {
        fn check(parent: &clap::Command) {
            for command in parent.get_subcommands().filter(|it| !it.is_hide_set()) {
                let help = command.get_after_help().map(ToString::to_string);
                let has_examples = help.is_some_and(|help| help.contains("Examples:"));
                assert!(has_examples, "`{parent} {command}` has no examples");
                check(command);
            }
        }
        check(&command());
    }

    #[test]
    fn the_command_definition_is_valid() {
        command().debug_assert();
    }
}
