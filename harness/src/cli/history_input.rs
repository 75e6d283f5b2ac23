//! Finds and reads the history that a command line names.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use indicatif::{ProgressBar, ProgressStyle};
use ordeal_checker::Source;
use ordeal_checker::history::{self, Format, Mapping, ReadError, ReadOptions};

use super::{Context, UsageError};

/// How to read a history.
#[derive(Clone, Debug, Args)]
pub(super) struct Reading {
    /// Format of the file [default: detected, also CSV]
    #[arg(long, value_enum)]
    format: Option<InputFormat>,

    /// Whether values are Jepsen's independent tuples [key value] [default: detected]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true",
          require_equals = true)]
    independent: Option<bool>,

    /// A YAML file that says what fields, operations and outcomes mean; `ordeal check --draft-mapping` drafts one
    #[arg(long, value_name = "FILE")]
    pub(super) mapping: Option<PathBuf>,

    /// Rename functions, such as write-set=add,read-set-all=read
    #[arg(long, value_name = "OLD=NEW", value_delimiter = ',', value_parser = renaming)]
    map: Vec<(String, String)>,

    /// Say what fields or columns mean, such as process=who,start=sent,key=request.name [default: recognised by their names]
    ///
    /// The meanings are process, f, key, value, input, output, old, new, start, end, duration, time, type, id, status, error,
    /// outcome, ok, applied, found, unknown, node, index, revision and ignore. Times take a unit, as in `duration_ms`.
    #[arg(long, value_name = "MEANING=NAME", value_delimiter = ',')]
    field: Vec<String>,
}

impl Reading {
    pub(super) fn mapping(&self) -> Result<Mapping, UsageError> {
        let read = |file: &PathBuf| ordeal_yaml::source::Source::read(file)?.parse::<Mapping>();
        let mapping = self.mapping.as_ref().map(read).transpose();
        let mut mapping = mapping
            .map_err(|error| UsageError(error.to_string()))?
            .unwrap_or_default();
        mapping.rename_functions(&self.map);
        for field in &self.field {
            let pair =
                renaming(field).map_err(|_| format!("expected MEANING=NAME, found {field:?}"));
            pair.and_then(|(meaning, name)| mapping.set_field(&meaning, &name))
                .map_err(|why| UsageError(format!("--field: {why}")))?;
        }
        Ok(mapping)
    }

    pub(super) fn options(&self) -> ReadOptions {
        let format = self.format.map(|format| match format {
            InputFormat::Jsonl => Format::Jsonl,
            InputFormat::Edn => Format::Edn,
            InputFormat::Text => Format::Text,
            InputFormat::Json => Format::Json,
            InputFormat::PolySi => Format::PolySi,
        });
        ReadOptions {
            format,
            independent: self.independent,
            ..ReadOptions::default()
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum InputFormat {
    /// One JSON object per line, as `ordeal run` writes it
    Jsonl,
    /// Jepsen's op maps, one after another or in a vector
    Edn,
    /// Lines of Jepsen's log or history.txt
    Text,
    /// JSON objects in an array or on many lines; also of etcd's robustness tests and of dbcop
    Json,
    /// Text of `PolySI` and `IsoVista`
    PolySi,
}

/// Opens a file or the history of a run, shows the progress while it is consumed, and explains errors.
pub(super) fn read<T>(
    path: &Path,
    reading: &Reading,
    context: &Context,
    consume: impl FnOnce(Source, &Mapping) -> Result<T, ReadError>,
) -> anyhow::Result<T> {
    let mapping = reading.mapping()?;
    let path = find(path, context);
    ordeal_store::version::check(folder(&path))?;
    let options = reading.options();
    let progress = progress(path.display().to_string());
    let result = open(&path, &progress).and_then(|input| {
        consume(
            Source {
                input: &mut progress.wrap_read(input),
                options,
                renames: &[],
                folder: folder(&path),
            },
            &mapping,
        )
    });
    progress.finish_and_clear();
    result.map_err(|error| explain(error, &path))
}

/// The names and the contents of the files of one history, which may have `bytes_max` together.
pub(super) fn load(
    paths: &[PathBuf],
    context: &Context,
    mut bytes_max: u64,
) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let mut files = Vec::new();
    let mut seen = std::collections::HashSet::new();
    for path in paths.iter().map(|it| find(it, context)) {
        let name = path.display().to_string();
        if !seen.insert(path.canonicalize().unwrap_or_else(|_| path.clone())) {
            return Err(UsageError(format!("{name} is named twice; name each file once")).into());
        }
        if paths.len() > 1 && folder(&path).join("run.json").exists() {
            return Err(UsageError(format!(
                "cannot join {name} with other files: it belongs to a run; check each run by itself"
            ))
            .into());
        }
        ordeal_store::version::check(folder(&path))?;
        let mut bytes = Vec::new();
        let length = open(&path, &ProgressBar::hidden())
            .and_then(|input| {
                Ok(input
                    .take(bytes_max.saturating_add(1))
                    .read_to_end(&mut bytes)?)
            })
            .map_err(|error| explain(error, &path))?;
        bytes_max = bytes_max
            .checked_sub(length as u64)
            .ok_or(ReadError::OutOfMemory)?;
        files.push((name, bytes));
    }
    Ok(files)
}

/// Adds the path to an error, and what to do.
pub(super) fn explain(error: ReadError, path: &Path) -> anyhow::Error {
    match error {
        limit @ (ReadError::OutOfTime | ReadError::OutOfMemory) => limit.into(),
        ReadError::Syntax { .. } | ReadError::Binary(_) => {
            UsageError(format!("{}: {error}", path.display())).into()
        }
        ReadError::Io(error) if error.kind() == io::ErrorKind::NotFound && path.is_dir() => {
            let expected = "expected history.jsonl, history.blocks, history.edn, history.txt, \
                            test.jepsen or test.fressian in it; name the folder of one run, or a file";
            UsageError(format!(
                "the folder {} has no history: {expected}",
                path.display()
            ))
            .into()
        }
        ReadError::Io(error) if error.kind() == io::ErrorKind::NotFound => {
            let expected = "expected a history, a run's folder, or the name of a run in the store";
            UsageError(format!("{} does not exist: {expected}", path.display())).into()
        }
        ReadError::Io(error)
            if matches!(
                error.kind(),
                io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData
            ) || error.to_string().contains("incomplete") =>
        {
            let expected = "the compressed file is truncated or damaged";
            UsageError(format!("{}: {expected} ({error})", path.display())).into()
        }
        ReadError::Io(error) => {
            anyhow::Error::from(error).context(format!("cannot read {}", path.display()))
        }
    }
}

fn open(path: &Path, progress: &ProgressBar) -> Result<Box<dyn io::Read>, ReadError> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin().lock()));
    }
    let (input, length) = history::open(path)?;
    progress.set_length(length);
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}: {percent}% read, {elapsed}") {
        progress.set_style(style);
    }
    Ok(input)
}

/// The path itself, or the run of this name in the store.
pub(super) fn find(path: &Path, context: &Context) -> PathBuf {
    let stored = context.store.join(path);
    if !path.exists() && stored.is_dir() {
        stored
    } else {
        path.to_owned()
    }
}

/// The path itself if it is a folder, or the folder that contains it.
pub(super) fn folder(path: &Path) -> &Path {
    path.ancestors()
        .find(|it| it.is_dir())
        .unwrap_or(Path::new("."))
}

/// A spinner on stderr once it takes over two seconds; hidden if stderr is not a terminal.
pub(super) fn progress(what: String) -> ProgressBar {
    let bar = ProgressBar::new_spinner().with_message(what);
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}, {elapsed}") {
        bar.set_style(style);
    }
    bar.enable_steady_tick(Duration::from_secs(2));
    bar
}

fn renaming(text: &str) -> Result<(String, String), String> {
    let names = text.split_once('=');
    let names = names.filter(|(old, new)| !old.is_empty() && !new.is_empty());
    let (old, new) = names.ok_or("expected OLD=NEW")?;
    Ok((old.to_owned(), new.to_owned()))
}
