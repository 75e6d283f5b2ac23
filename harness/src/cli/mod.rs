//! The command line. [`commands`] has one module per subcommand; the other modules are shared.
//!
//! Results go to stdout and logs to stderr. Errors are printed in [`main`].

mod arguments;
mod campaign;
mod commands;
mod context;
mod help;
mod history_input;
mod model;
mod operate;
mod show;
mod table;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use rustix::process::{Resource, getrlimit, setrlimit};

use commands::Cli;
pub use context::{Context, Global};
pub use ordeal_store::exit::{Exit, Refused, Unfinished, UsageError};

/// The clap command, also used for completions and man pages.
pub fn command() -> clap::Command {
    help::grouped(help::concise(Cli::command().mut_subcommands(with_examples)))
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
    let context = Context::new(cli.global.clone());
    let hidden = ordeal_control::secrets::command_line::hide().map_err(anyhow::Error::msg);
    match hidden.and_then(|()| cli.run(&context)) {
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
