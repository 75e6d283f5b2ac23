//! The global options, output, and the async runtime for all commands.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context as _;
use clap::Args;
use ordeal_control::runtime::runtime;
use ordeal_control::stderr::{end_silence, labelled_note, note, printable};
use ordeal_control::{secrets, user_state};
use ordeal_launch::Place;
use ordeal_launch::launcher::lab_name;
use ordeal_review::findings::known::Known;
use ordeal_review::findings::{self, Finding};
use ordeal_review::report::shell_word;
use ordeal_store::RunFolder;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::failure::Failure;
use ordeal_yaml::source::shortened;
use serde::Serialize;
use serde_json::json;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::{fmt, prelude::*};

use super::{Exit, UsageError};

/// The only control sequences that reach a terminal: our colours.
const STYLES: [&str; 5] = [
    "\x1b[0m",
    "\x1b[2m",
    "\x1b[1;31m",
    "\x1b[1;32m",
    "\x1b[1;33m",
];

/// A status that is shown repeatedly begins with this: it moves to the top left, and clears the screen.
pub(super) const CLEAR: &str = "\x1b[H\x1b[2J";

/// The writer of the log. It gets each event in one piece.
struct MaskedStderr;

impl Write for MaskedStderr {
    fn write(&mut self, event: &[u8]) -> std::io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        std::io::stderr().write_all(secrets::mask(&text).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        std::io::stderr().flush()
    }
}

/// Options that all commands accept.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// Directory where runs are stored
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        env = "ORDEAL_STORE",
        default_value = Place::DEFAULT_STORE
    )]
    pub store: PathBuf,

    /// Cluster to use: lab, lab:NAME, vagrant, ssh:NAME,…, podman:NAME,…, docker:NAME,…,
    /// kubernetes:NAMESPACE/LABEL=VALUE, an inventory or a Compose file
    #[arg(long, global = true, value_name = "CLUSTER", env = "ORDEAL_ON")]
    pub on: Option<String>,

    /// Print results as JSON
    #[arg(long, global = true)]
    pub json: bool,

    /// Increase log verbosity (up to -vvv)
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,

    /// Disable colored output (also with the environment variable `NO_COLOR`)
    #[arg(long, global = true)]
    pub no_color: bool,
}

/// The global options after parsing.
#[derive(Debug, Default)]
pub struct Context {
    /// The folder where runs are stored.
    pub store: PathBuf,
    /// Print results as JSON.
    pub json: bool,
    /// Print in color.
    pub color: bool,
    on: Option<String>,
    has_printed: AtomicBool,
}

impl Context {
    /// Opens a run in the store. The ID of a finding stands for its smallest run.
    pub(super) fn open_run(&self, run: &str) -> anyhow::Result<RunFolder> {
        let finding = findings::is_id(run)
            .then(|| self.open_finding(run))
            .transpose()?;
        let run = finding.as_ref().map_or(run, |it| &it.example.run);
        RunFolder::open(&self.store, run).map_err(UsageError::wrap)
    }

    pub(super) fn open_finding(&self, id: &str) -> anyhow::Result<Finding> {
        let known = Known::read(&Known::file(&self.store)).map_err(UsageError::wrap)?;
        let (all, _) = findings::of_store(&self.store, &known)?;
        let named = all
            .into_iter()
            .filter(|it| it.id == id || it.former_ids.contains(id));
        named.min_by_key(|it| it.id != id).ok_or_else(|| {
            let store = self.store.display();
            UsageError(format!(
                "no run in {store} has the finding {id}; run `ordeal findings` for a list"
            ))
            .into()
        })
    }

    /// The violation of a finding, or the first one of a run, for a verb that needs one.
    pub(super) fn open_failure(
        &self,
        verb: &str,
        name: &str,
    ) -> anyhow::Result<(RunFolder, Failure)> {
        if findings::is_id(name) {
            let example = self.open_finding(name)?.example;
            return Ok((self.open_run(&example.run)?, example.failure));
        }
        let run = self.open_run(name)?;
        let failure = Failure::of(&run.read_json("results.json")?);
        let failure = failure.ok_or_else(|| {
            UsageError(format!("cannot {verb} {}: it is not invalid", run.name()))
        })?;
        Ok((run, failure))
    }

    /// Evaluates the options and sets up logging. Call it only once.
    pub(super) fn new(global: Global) -> Self {
        let color = !global.no_color
            && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::io::stdout().is_terminal()
            && std::io::stderr().is_terminal();
        let level = match global.verbose {
            0 => "warn",
            1 => "warn,ordeal=info,ordeal_checker=info",
            2 => "info,ordeal=debug,ordeal_checker=debug",
            _ => "trace",
        };
        let parse = |filter: &str| filter.parse::<Targets>().ok();
        let named = std::env::var("ORDEAL_LOG").ok();
        let filter = named.as_deref().and_then(parse).or_else(|| parse(level));
        let layer = fmt::layer()
            .with_writer(|| MaskedStderr)
            .with_ansi(color)
            .with_target(global.verbose > 1);
        tracing_subscriber::registry()
            .with(filter.unwrap_or_default())
            .with(layer)
            .init();
        Self {
            store: global.store,
            json: global.json,
            color,
            on: global.on,
            has_printed: AtomicBool::new(false),
        }
    }

    /// The selector of the cluster for operator commands: `--on`, the cluster selected with
    /// `ordeal use`, or the local lab.
    pub fn selector(&self) -> String {
        let named = self.on.clone().or_else(user_state::selected_cluster);
        named.unwrap_or_else(|| "lab".into())
    }

    /// The selector of the cluster for test runs: `--on`, or the local lab. `ordeal use` is
    /// ignored, because a run deletes all data on its cluster.
    pub fn run_selector(&self) -> &str {
        self.on.as_deref().unwrap_or(Place::DEFAULT_SELECTOR)
    }

    /// The cluster and the store for test runs.
    pub(super) fn place(&self) -> Place {
        Place {
            selector: self.run_selector().to_owned(),
            store: self.store.clone(),
        }
    }

    /// The cluster and the store for repeating a run. Its hosts are never used unasked, so the user learns if
    /// it moves to a lab.
    pub(super) fn place_to_repeat(&self, run: &RunFolder) -> anyhow::Result<Place> {
        let cluster = run.read_json::<RunRecord>("run.json")?.cluster;
        let was_on_compose = Setup::read(run.path()).is_some_and(|it| it.compose.is_some());
        if let Some(selector) = cluster["selector"].as_str()
            && self.on.is_none()
            && lab_name(selector).is_none()
            && !was_on_compose
        {
            note(format_args!(
                "{} ran on other hosts, and is repeated in a lab; add `--on {}` to use them again",
                run.name(),
                shell_word(selector)
            ));
        }
        Ok(self.place())
    }

    /// The value of `--on`.
    pub fn named_selector(&self) -> Option<&str> {
        self.on.as_deref()
    }

    /// Prints `result` as JSON with `--json`, and `text` otherwise.
    pub fn print(
        &self,
        result: &impl Serialize,
        text: impl std::fmt::Display,
    ) -> anyhow::Result<()> {
        if self.json {
            self.print_text(serde_json::to_string_pretty(result)?)
        } else {
            self.print_text(text)
        }
    }

    /// Prints `result` with `--json`, and nothing otherwise.
    pub(super) fn print_if_json(&self, result: &impl Serialize) -> anyhow::Result<()> {
        if self.json {
            self.print(result, "")?;
        }
        Ok(())
    }

    /// Prints text that is only meant for people. Prints nothing with `--json`.
    pub(super) fn print_unless_json(&self, text: impl std::fmt::Display) -> anyhow::Result<()> {
        if self.json {
            return Ok(());
        }
        self.print_text(text)
    }

    /// Prints text to stdout. A closed pipe (`| head`) is not an error.
    pub fn print_text(&self, text: impl std::fmt::Display) -> anyhow::Result<()> {
        self.print_to_reader(text).map(drop)
    }

    /// Like [`print_text`](Self::print_text). Returns false if the pipe is closed.
    pub(super) fn print_to_reader(&self, text: impl std::fmt::Display) -> anyhow::Result<bool> {
        self.has_printed.store(true, Ordering::Relaxed);
        end_silence();
        let text = text.to_string();
        let own = if self.color { &STYLES[..] } else { &[] };
        let clear = if self.color && text.starts_with(CLEAR) {
            CLEAR
        } else {
            ""
        };
        let text = printable(&secrets::mask(text[clear.len()..].trim_end()), own);
        match writeln!(std::io::stdout(), "{clear}{text}") {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
                Err(error).context("cannot write to stdout")
            }
            written => Ok(written.is_ok()),
        }
    }

    /// Combines a verdict with the result of another step, such as stopping the lab. A violation
    /// takes precedence: the error is then only printed.
    pub(super) fn conclude(&self, exit: Exit, step: anyhow::Result<()>) -> anyhow::Result<Exit> {
        match step {
            Err(error) if exit == Exit::Invalid => {
                self.print_error(&error);
                Ok(exit)
            }
            step => step.map(|()| exit),
        }
    }

    /// True with `--json` until a result is printed. Scripts expect a single value on stdout.
    fn owes_json(&self) -> bool {
        self.json && !self.has_printed.load(Ordering::Relaxed)
    }

    /// Prints an error to stderr, or to stdout in place of a JSON result. Returns its exit code.
    pub(super) fn print_error(&self, error: &anyhow::Error) -> Exit {
        let exit = Exit::of_error(error);
        // Errors may quote input of any length.
        let message = shortened(secrets::mask(&format!("{error:#}")).into_owned(), 8_000);
        if self.owes_json() {
            print_json_error(&message, exit);
            return exit;
        }
        let label = if self.color {
            "\x1b[1;31merror:\x1b[0m"
        } else {
            "error:"
        };
        labelled_note(label, format_args!(" {message}"));
        exit
    }
}

/// Prints an error as the command's result, so that scripts find exactly one JSON value on stdout.
pub(super) fn print_json_error(message: &str, exit: Exit) {
    let error = json!({"error": message, "exit_code": exit as u8});
    // Fails if stdout is closed, which cannot be reported anywhere.
    let _ = writeln!(std::io::stdout(), "{error:#}");
}

/// Runs a future on a new [`runtime`].
pub(super) fn block_on<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    runtime()?.block_on(future)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_violation_takes_precedence_over_an_error() {
        let context = Context::default();
        let after_error = |exit| context.conclude(exit, Err(anyhow::anyhow!("expected by a test")));
        assert_eq!(after_error(Exit::Invalid).ok(), Some(Exit::Invalid));
        assert!(after_error(Exit::Valid).is_err());
    }

    #[test]
    fn an_error_is_json_only_until_a_result_is_printed() {
        let context = Context {
            json: true,
            ..Context::default()
        };
        context.print_unless_json("progress").unwrap();
        assert!(context.owes_json());
        context.print(&"expected by a test", "").unwrap();
        assert!(!context.owes_json());
    }
}
