//! `ordeal report`: prints or writes the report of a run.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use ordeal_control::stderr::note;
use ordeal_review::report::{self, NotARun, Report};
use serde_json::json;

use crate::cli::{Context, Exit, UsageError, show};

/// Show the report of a run as text, HTML, XML, Markdown, JSON or SVG
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal report                          show a summary of the last run\n  \
    ordeal report --format html            write report.html to the run's folder\n  \
    ordeal report --format html --at 12.4  with all operations around this second\n  \
    ordeal report --format svg --output chart.svg\n  \
    ordeal report --upstream -o issue.md   for the maintainers of the system\n  \
    ordeal report RUN --format junit --output junit.xml\n  \
    ordeal report --format markdown >> \"$GITHUB_STEP_SUMMARY\"")]
pub(super) struct ReportCommand {
    /// Name or folder of the run, or ID of a finding
    #[arg(default_value = "latest")]
    run: PathBuf,

    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,

    /// For an invalid run, also print the settings, the figures and every anomaly
    #[arg(long)]
    full: bool,

    /// Output file, or - for stdout [default: stdout; for html, report.html in the run's folder]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Give the page full detail around this second [default: around violations and faults]
    #[arg(long, value_name = "SECOND")]
    at: Option<f64>,

    /// Write an issue for the system's maintainers, which they can follow without Ordeal, and its archive
    #[arg(long, conflicts_with_all = ["format", "at", "schema"])]
    upstream: bool,

    /// Print the JSON Schema of the format `json`
    #[arg(long, conflicts_with_all = ["run", "format", "output", "at"])]
    schema: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Short summary for the terminal
    Text,
    /// Self-contained HTML page
    Html,
    /// XML for CI (`JUnit`), with a test case for each property and coverage goal
    Junit,
    /// Markdown for a CI job summary
    Markdown,
    /// JSON, as described by --schema
    Json,
    /// Chart of throughput, latency and faults
    Svg,
}

impl ReportCommand {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        if self.schema {
            let schema = schemars::schema_for!(report::JsonReport);
            context.print_text(serde_json::to_string_pretty(&schema)?)?;
            return Ok(Exit::Valid);
        }
        let stored = context.store.join(&self.run);
        let name = self.run.to_string_lossy();
        let finding = ordeal_review::findings::is_id(&name).then(|| context.open_finding(&name));
        let example = finding.transpose()?.map(|it| it.example);
        let folder = match [&stored, &self.run].into_iter().find(|it| it.exists()) {
            Some(folder) => folder.clone(),
            None => context
                .open_run(example.as_ref().map_or(&name, |it| &it.run))?
                .path()
                .to_owned(),
        };
        let report = Report::read_at(&folder, self.at).map_err(|error| {
            match error.downcast::<NotARun>() {
                Ok(error) => UsageError::wrap(error),
                Err(error) => error,
            }
        })?;
        if self.upstream {
            let failure = example.map(|it| it.failure);
            let (issue, archive) = ordeal_review::upstream::issue(&report, failure)
                .map_err(|error| UsageError(format!("{error:#}")))?;
            note(format_args!(
                "attach {}, and read both before you send them. {archive}",
                archive.path.display()
            ));
            match self.output.filter(|path| path.as_os_str() != "-") {
                Some(path) => write(&path, &issue, context)?,
                None => context.print(
                    &json!({"issue": issue, "archive": archive.path, "files": archive.files, "left_out": archive.left_out}),
                    issue.trim_end(),
                )?,
            }
            return Ok(Exit::Valid);
        }
        let format = if context.json {
            Format::Json
        } else {
            self.format
        };
        let text = match format {
            Format::Text if self.full => report.terminal(context.color),
            Format::Text => show::text(context, &report),
            Format::Html => report.html()?,
            Format::Svg => report.svg()?,
            Format::Junit => report.junit(),
            Format::Markdown => report.markdown(),
            Format::Json => serde_json::to_string_pretty(&report.json())?,
        };
        let output = self
            .output
            .or_else(|| (format == Format::Html).then(|| folder.join(report::PAGE)))
            .filter(|path| path.as_os_str() != "-");
        match output {
            None => context.print_text(text)?,
            Some(path) => write(&path, &text, context)?,
        }
        Ok(Exit::Valid)
    }
}

fn write(path: &Path, text: &str, context: &Context) -> anyhow::Result<()> {
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
    context.print(&path, path.display())
}
