//! `ordeal history`: generates, inspects, filters and converts histories.

mod generate;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use ordeal_checker::history::generate::generate_parts;
use ordeal_checker::history::{Format, History, Process, Type, Writer};
use ordeal_control::stderr::note;
use serde::Serialize;

use crate::cli::arguments::json_or_string;
use crate::cli::history_input::{Reading, find, read};
use crate::cli::{Context, Exit, UsageError};
use generate::Generate;

/// Generate, inspect, filter and convert histories
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal history stats latest\n  \
    ordeal history head latest\n  \
    ordeal history filter latest --key k3\n  \
    ordeal history convert history.edn history.jsonl\n  \
    ordeal history generate --ops 5000 --cas 0.2 --seed 7\n  \
    ordeal history generate --model list-append --anomaly G-single -o bad.jsonl\n\n\
    Histories are printed as JSON Lines, also with --json.")]
pub(super) struct HistoryCommand {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Generate a random history
    Generate(Generate),
    /// Summarise a history
    Stats(Input),
    /// Show the first ops
    Head {
        #[command(flatten)]
        input: Input,
        /// Number of ops
        #[arg(short, default_value_t = 10)]
        n: usize,
    },
    /// Extract some of the ops
    Filter(Filter),
    /// Write a history in another format
    Convert {
        #[command(flatten)]
        input: Input,
        /// Output file: .blocks (compact), or .jsonl or .edn, optionally with .gz or .zst; - for JSONL on stdout
        to: PathBuf,
    },
}

#[derive(Debug, Args)]
struct Input {
    /// A history file, - for stdin, or a run
    #[arg(value_name = "FILE|RUN")]
    history: PathBuf,
    #[command(flatten)]
    reading: Reading,
}

#[derive(Debug, Args)]
struct Filter {
    #[command(flatten)]
    input: Input,
    /// Only this key, as JSON or bare text
    #[arg(long)]
    key: Option<String>,
    /// Only this process, a number or nemesis
    #[arg(long)]
    process: Option<String>,
    /// Only this function
    #[arg(long)]
    f: Option<String>,
    /// Output file; - for stdout
    #[arg(short, long, default_value = "-")]
    output: PathBuf,
}

/// A summary of a history.
#[derive(Debug, Default, Serialize)]
struct Stats {
    ops: usize,
    nemesis_ops: usize,
    processes: usize,
    keys: usize,
    seconds: f64,
    /// The number of ops by function and type.
    functions: BTreeMap<String, BTreeMap<&'static str, usize>>,
    notes: Vec<String>,
}

impl HistoryCommand {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match self.action {
            Action::Generate(options) => {
                let mut parts = generate_parts(&options.recipe()?);
                let mut writer = create(&options.output)?;
                written(
                    parts.try_for_each(|part| writer.append(&part)),
                    &options.output,
                )?;
            }
            Action::Stats(input) => {
                let stats = stats(&input.read(context)?);
                context.print(&stats, stats.text())?;
            }
            Action::Head { input, n } => {
                let history = input.read(context)?;
                let mut rows = 0..n;
                let first = history.filtered(|_| rows.next().is_some());
                let stdout = Path::new("-");
                written(create(stdout)?.append(&first), stdout)?;
            }
            Action::Filter(filter) => filter
                .input
                .copy(&filter.output, context, &|part| filter.apply(&part))?,
            Action::Convert { input, to } => input.copy(&to, context, &|part| part)?,
        }
        Ok(Exit::Valid)
    }
}

impl Input {
    fn read(&self, context: &Context) -> anyhow::Result<History> {
        read(&self.history, &self.reading, context, |source, mapping| {
            mapping.read(source.input, source.options)
        })
    }

    /// Writes an edited copy. A large history is copied in parts.
    fn copy(
        &self,
        to: &Path,
        context: &Context,
        edit: &dyn Fn(History) -> History,
    ) -> anyhow::Result<()> {
        const WHOLE_BYTES_MAX: usize = 256 << 20;
        let format = output_format(to)?;
        let (mut writer, mut failure) = (None, None);
        let mut append = |part: History| -> io::Result<()> {
            for field in part.ignored_fields().filter(|_| writer.is_none()) {
                note(if format == Format::Blocks {
                    format!(
                        "warning: the copy lacks the field `{field}`, which may change its verdict"
                    )
                } else {
                    format!(
                        "the copy has only numbers and short texts in the field `{field}`, and true for other values"
                    )
                });
            }
            match &mut writer {
                Some(writer) => writer,
                None => writer.insert(Writer::create(to, format)?),
            }
            .append(&edit(part))
        };
        // A file that may be the input is not overwritten before all of it is read.
        let is_input = fs::canonicalize(to).is_ok_and(|to| {
            fs::canonicalize(find(&self.history, context)).is_ok_and(|it| to.starts_with(it))
        });
        let bytes_max = if is_input {
            usize::MAX
        } else {
            WHOLE_BYTES_MAX
        };
        let copied = read(&self.history, &self.reading, context, |source, mapping| {
            let mut each =
                |part: History| append(part).map_err(|error| failure.insert(error).kind().into());
            let whole = mapping.read_parts(source.input, source.options, bytes_max, &mut each)?;
            Ok(whole.map_or(Ok(()), each)?)
        });
        failure.map_or(copied, |error| written(Err(error), to))
    }
}

impl Filter {
    fn apply(&self, history: &History) -> History {
        let key = self.key.as_deref().map(json_or_string);
        history.filtered(|op| {
            key.as_ref().is_none_or(|key| *key == op.key)
                && self.f.as_ref().is_none_or(|f| *f == op.f)
                && (self.process.as_ref()).is_none_or(|it| *it == op.process.to_string())
        })
    }
}

fn output_format(path: &Path) -> Result<Format, UsageError> {
    match Format::of_name(path) {
        Some(format @ (Format::Jsonl | Format::Edn | Format::Blocks)) => Ok(format),
        _ if path == Path::new("-") => Ok(Format::Jsonl),
        _ => {
            let expected =
                "expected the extension .jsonl or .edn (optionally with .gz or .zst), or .blocks";
            Err(UsageError(format!("{}: {expected}", path.display())))
        }
    }
}

fn create(path: &Path) -> anyhow::Result<Writer> {
    let writer = Writer::create(path, output_format(path)?);
    writer.with_context(|| format!("cannot write {}", path.display()))
}

/// Adds the path to a write error. A closed pipe is not an error.
fn written(result: io::Result<()>, path: &Path) -> anyhow::Result<()> {
    match result {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(error).with_context(|| format!("cannot write {}", path.display()))
        }
        _ => Ok(()),
    }
}

fn stats(history: &History) -> Stats {
    let mut stats = Stats {
        ops: history.len(),
        notes: history.notes().to_vec(),
        ..Stats::default()
    };
    let mut processes = std::collections::HashSet::new();
    let mut keys = std::collections::HashSet::new();
    for row in history.rows() {
        stats.seconds = stats.seconds.max(row.time as f64 / 1e9);
        if row.process == Process::Nemesis {
            stats.nemesis_ops += 1;
            continue;
        }
        processes.insert(row.process);
        if row.type_ == Type::Invoke && !row.key.is_null() {
            keys.insert(row.key);
        }
        let types = stats.functions.entry(row.f.to_owned()).or_default();
        *types.entry(row.type_.name()).or_default() += 1;
    }
    stats.processes = processes.len();
    stats.keys = keys.len();
    stats
}

impl Stats {
    fn text(&self) -> String {
        let mut lines = vec![format!(
            "{} ops by {} processes on {} keys in {:.3} s; {} nemesis ops",
            self.ops, self.processes, self.keys, self.seconds, self.nemesis_ops
        )];
        for (f, types) in &self.functions {
            let types: Vec<String> = types
                .iter()
                .map(|(type_, count)| format!("{type_} {count}"))
                .collect();
            lines.push(format!("{f}: {}", types.join(", ")));
        }
        lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
        lines.join("\n")
    }
}
