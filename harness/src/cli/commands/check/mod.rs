//! `ordeal check`: decides whether a recorded history is consistent, whichever tool recorded it.

mod overtime;
mod text;

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, bail};
use clap::{Args, ValueEnum};
use ordeal_checker::history::{History, ReadError, ReadOptions};
use ordeal_checker::models::{Answers, Setting};
use ordeal_checker::transactions::NamedLevel;
use ordeal_checker::{
    Budget, Model, Options, Report, Task, Verdict, check_mapped, draft_mapping_for, models,
};
use ordeal_control::stderr::note;
use ordeal_review::report::page_of_history;
use ordeal_runner::checks::{judge, program};
use ordeal_store::record::{Part, RunRecord};
use serde::Serialize;
use serde_json::Value;

use crate::cli::history_input::{Reading, explain, find, folder, load, progress, read};
use crate::cli::model::{ModelChoice, ProgramOptions, Started};
use crate::cli::{Context, Exit, UsageError};
use text::text;

/// Check a recorded history: JSON, CSV, Jepsen's EDN, logs and store folders, and others
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal check latest\n  \
    ordeal check history.edn --model register\n  \
    ordeal check operations.csv --field process=who --html report.html\n  \
    ordeal check operations.csv --draft-mapping mapping.yaml\n  \
    ordeal check client-*.csv --mapping mapping.yaml --json\n  \
    ordeal check history.edn --model ./semaphore.py --option permits=3\n  \
    zcat big.jsonl.gz | ordeal check - --model list-append --budget 5m,8GB\n  \
    ordeal check history.jsonl --certify proof.json\n\n\
    Exit codes: 0 valid, 1 invalid, 2 unknown, 3 unreadable file or failed model, 64 bad input.")]
pub(super) struct Check {
    /// A history file, - for stdin, or a run: its name in the store or its folder; several files, such as one for each client, are one history
    #[arg(value_name = "FILE|RUN", required = true)]
    history: Vec<PathBuf>,

    /// Consistency model, or a program with one [default: that of the run's playbook, or the one that understands the history]
    #[arg(long, long_help = models_help())]
    model: Option<ModelChoice>,

    #[command(flatten)]
    program: ProgramOptions,

    /// Isolation level that transactions must satisfy, or regular, sequential, causal or a session guarantee for registers [default: that of the run's playbook, or
    /// strict-serializable]
    #[arg(long)]
    level: Option<NamedLevel>,

    /// Whether each key is an object, or all keys together are one
    #[arg(long, value_enum, default_value_t = By::Key)]
    by: By,

    /// Maximum time and memory; a history that needs more memory is checked key by key from disk
    #[arg(long, default_value = "60s,2GB", value_parser = budget)]
    budget: Budget,

    /// Initial value of each object, as JSON; registers also take one for each key: {"x": 0}
    #[arg(long, value_name = "JSON", value_parser = json, default_value = "null",
          allow_hyphen_values = true)]
    initial: Value,

    /// Assume that every failed cas found a different value, whatever its error
    #[arg(long)]
    failed_cas_differs: bool,

    /// What writes answer: old-value, new-value, offset, length, existed (deletes), applied (1 or 0 for true or false), or ignored if it does not matter
    /// [default: an acknowledgement, or any of these that makes the history valid]
    #[arg(long, value_name = "MEANING")]
    answers: Option<Answers>,

    /// Expected total of all bank accounts [default: that of most reads]
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    total: Option<i64>,

    /// Bank accounts that every read must have, such as alice,bob [default: any]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    accounts: Option<Vec<String>>,

    /// Allow bank accounts to be overdrawn
    #[arg(long)]
    negative_balances: bool,

    /// Show the whole explanation
    #[arg(long)]
    explain: bool,

    /// Write a proof of the verdict to a file
    #[arg(long, value_name = "FILE")]
    certify: Option<PathBuf>,

    /// Write a page with the proof and a timeline; the history must fit in memory
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,

    /// Draft a file for --mapping, with OPEN for each question that matters
    #[arg(long, value_name = "FILE")]
    draft_mapping: Option<PathBuf>,

    /// Number of threads [default: number of cores]
    #[arg(long, value_name = "N")]
    threads: Option<usize>,

    #[command(flatten)]
    reading: Reading,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum By {
    /// Each key is an object of its own
    Key,
    /// All keys together are one object
    Whole,
}

impl Check {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let recorded = recorded_parts(&find(&self.history[0], context));
        let started = self.program.start(self.model.as_ref(), |file| {
            let part = recorded.iter().find(|part| part.has_program(file));
            part.map(|it| it.options.clone()).unwrap_or_default()
        })?;
        let tasks = self
            .tasks(&recorded, started.as_ref())
            .map_err(UsageError)?;
        self.protect_input()?;
        let mut whole = None;
        let models: Vec<&str> = tasks.iter().map(|it| it.options.model.name()).collect();
        let mut check = || self.check(&tasks, context, &mut whole);
        let checked = if started.is_none() && !self.writes_a_file() {
            overtime::within(self.budget.time, check, || self.give_up(&models, context))
        } else {
            check()
        };
        let mut reports = match checked {
            Ok(reports) => reports,
            Err(error)
                if matches!(
                    error.downcast_ref(),
                    Some(ReadError::OutOfTime | ReadError::OutOfMemory)
                ) =>
            {
                over_budget(&models, error)
            }
            Err(error) => return Err(error),
        };
        if let Some(Started { judge, .. }) = &started {
            if let Some(failure) = judge.failure() {
                bail!(failure);
            }
            for line in judge.last_lines() {
                note(line);
            }
            if let Some(report) = reports.first_mut() {
                report.notes.extend(judge.notes());
            }
        }
        if self.model.is_none() {
            reports.extend(
                recorded
                    .iter()
                    .flat_map(|it| &it.programs)
                    .map(|it| not_run(it)),
            );
        }
        for report in &mut reports {
            if report.verdict == Verdict::Valid && report.figures.ops == 0 {
                report.verdict = Verdict::Unknown;
                report.reason = Some("the history has no operations".into());
            }
        }
        if let Some(path) = &self.certify {
            write_certificates(&reports, path)?;
        }
        self.print(&reports, context)?;
        if let Some(path) = &self.html {
            let page = page_of_history(&self.history[0], &whole.unwrap_or_default(), &reports)?;
            std::fs::write(path, page)
                .with_context(|| format!("cannot write the page to {}", path.display()))?;
        }
        let verdicts = reports.iter().map(|report| report.verdict);
        Ok(match verdicts.fold(Verdict::Valid, Verdict::and) {
            Verdict::Valid => Exit::Valid,
            Verdict::Invalid => Exit::Invalid,
            Verdict::Unknown => Exit::Unknown,
        })
    }

    fn print(&self, reports: &[Report], context: &Context) -> anyhow::Result<()> {
        let texts: Vec<String> = reports.iter().map(|it| text(it, self.explain)).collect();
        context.print(&one_or_list(reports)?, texts.join("\n\n"))
    }

    /// Such a check is not cut off, because the file of an earlier one would then stay in place.
    fn writes_a_file(&self) -> bool {
        self.html.is_some() || self.certify.is_some() || self.draft_mapping.is_some()
    }

    /// Prints the verdict on a check that is still running.
    fn give_up(&self, models: &[&str], context: &Context) -> Exit {
        if std::io::stderr().is_terminal() {
            // The line of the progress bar has not been ended.
            note("");
        }
        let cause = "the time budget ran out, which includes the wait for input";
        match self.print(&over_budget(models, cause), context) {
            Ok(()) => Exit::Unknown,
            Err(error) => context.print_error(&error),
        }
    }

    /// Reads and checks the history. Leaves it in `whole` if it had to be in memory.
    fn check(
        &self,
        tasks: &[Task],
        context: &Context,
        whole: &mut Option<History>,
    ) -> anyhow::Result<Vec<Report>> {
        let options = ReadOptions {
            deadline: Instant::now().checked_add(self.budget.time),
            memory_bytes: Some(self.budget.memory_bytes),
            ..self.reading.options()
        };
        let check_whole = |history| {
            let history = whole.insert(history);
            tasks
                .iter()
                .map(|it| it.check(history, options.deadline))
                .collect()
        };
        if let ([path], None) = (&self.history[..], &self.draft_mapping) {
            return read(path, &self.reading, context, |mut source, mapping| {
                source.options = options;
                match self.html {
                    None => check_mapped(source, mapping, tasks),
                    Some(_) => mapping.read(source.input, options).map(check_whole),
                }
            });
        }
        let mapping = self.reading.mapping()?;
        let files = load(&self.history, context, self.budget.memory_bytes)?;
        let explain = |error| match error {
            ReadError::Binary(message) if self.history.len() > 1 => UsageError(message).into(),
            error => explain(error, &self.history[0]),
        };
        let progress = progress("checking".into());
        let history = mapping.read_files(&files, options);
        let files = self.draft_mapping.as_ref().map(|path| (path, files));
        let reports: Result<Vec<Report>, _> = history.map(check_whole);
        progress.finish_and_clear();
        if let Some((path, files)) = files {
            // The check may have used up the time.
            let options = ReadOptions {
                deadline: Instant::now().checked_add(self.budget.time),
                ..options
            };
            let reports = reports.as_deref().unwrap_or_default();
            let draft = draft_mapping_for(&files, &mapping, options, reports);
            write_draft(&draft.map_err(explain)?, path)?;
        }
        reports.map_err(explain)
    }

    fn protect_input(&self) -> Result<(), UsageError> {
        if let Some(path) = self.draft_mapping.as_ref().filter(|it| it.exists()) {
            let path = path.display();
            return Err(UsageError(format!(
                "cannot draft a mapping: {path} exists; use it with --mapping {path}, or name a new file"
            )));
        }
        let histories = self.history.iter().map(|it| (it, "history"));
        let mappings = self.reading.mapping.iter().chain(&self.draft_mapping);
        let resolved = |path: &PathBuf| {
            path.canonicalize()
                .or_else(|_| std::path::absolute(path))
                .ok()
        };
        for (input, what) in histories.chain(mappings.map(|it| (it, "mapping"))) {
            let mut outputs = self.html.iter().chain(&self.certify);
            if let Some(path) = outputs.find(|it| resolved(it) == resolved(input)) {
                return Err(UsageError(format!(
                    "{} is the {what} itself: write to another file",
                    path.display()
                )));
            }
        }
        Ok(())
    }

    /// The checks of the run's workloads that have the given model, or else of the whole history.
    fn select<'a>(
        &self,
        recorded: &'a [Part],
        started: Option<&Started>,
    ) -> Result<Vec<Task<'a>>, String> {
        let given: Vec<Model> = match (&self.model, started) {
            (_, Some(it)) => it
                .built_in
                .iter()
                .cloned()
                .chain(it.judge.models())
                .collect(),
            (Some(ModelChoice::BuiltIn(model)), _) => vec![model.clone()],
            _ => Vec::new(),
        };
        let is_wanted = |part: &&Part| match &self.model {
            None => true,
            Some(ModelChoice::BuiltIn(model)) => part.model.as_ref() == Some(model),
            Some(ModelChoice::Program(file)) => part.has_program(file),
        };
        let mut tasks = Vec::new();
        for part in recorded.iter().filter(is_wanted) {
            judge::check_reliable(part)?;
            let own = part.model.as_ref().filter(|_| given.is_empty());
            let models = given.iter().chain(own);
            tasks.extend(models.map(|model| part.task(recorded, model)));
        }
        if !recorded.iter().any(|part| is_wanted(&part)) {
            let automatic = given.is_empty().then_some(match self.level {
                Some(_) => models::AUTOMATIC_WITH_LEVELS,
                None => models::AUTOMATIC,
            });
            tasks.extend(given.into_iter().chain(automatic).map(|model| {
                let mut options = Options::new(model);
                options.uncertainty = recorded.first().and_then(Part::uncertainty);
                let processes = None;
                Task { options, processes }
            }));
        }
        for Task { options, .. } in &mut tasks {
            if let Some(it) = started.filter(|it| it.built_in.as_ref() == Some(&options.model)) {
                options.initial = it.judge.description().initial_value();
            }
        }
        Ok(tasks)
    }

    /// The selected checks, with the options of the command line.
    fn tasks<'a>(
        &self,
        recorded: &'a [Part],
        started: Option<&Started>,
    ) -> Result<Vec<Task<'a>>, String> {
        let mut tasks = self.select(recorded, started)?;
        let chosen: Vec<Model> = tasks
            .iter()
            .map(|task| task.options.model.clone())
            .collect();
        self.level
            .map_or(Ok(()), |level| require_level(&chosen, level))?;
        for (flag, is_given, setting) in [
            (
                "--failed-cas-differs",
                self.failed_cas_differs,
                Setting::FailedCasDiffers,
            ),
            ("--total", self.total.is_some(), Setting::Bank),
            ("--accounts", self.accounts.is_some(), Setting::Bank),
            ("--negative-balances", self.negative_balances, Setting::Bank),
        ] {
            if is_given {
                require_setting(&chosen, flag, setting)?;
            }
        }
        if let Some(answers) = self.answers
            && !chosen
                .iter()
                .any(|it| *it == models::AUTOMATIC || it.knows_answers(answers))
        {
            let suitable = models::ALL.iter().filter(|it| it.knows_answers(answers));
            let names: Vec<&str> = suitable.map(Model::name).collect();
            return Err(format!(
                "--answers {answers} requires the model {}",
                names.join(" or ")
            ));
        }
        for Task { options, .. } in &mut tasks {
            options
                .model
                .accepts_initial(&self.initial)
                .map_err(|why| format!("--initial: {why}"))?;
            self.configure(options);
        }
        Ok(tasks)
    }

    fn configure(&self, options: &mut Options) {
        options.by_key = self.by == By::Key;
        options.budget = self.budget;
        if let Some(answers) = self.answers {
            options.model = options.model.clone().with_answers(answers);
        }
        if !self.initial.is_null() {
            options.initial = self.initial.clone();
        }
        if let Some(level) = self.level {
            options.set_level(level);
        }
        options.failed_cas_differs = self.failed_cas_differs;
        options.bank.total = self.total.or(options.bank.total);
        options.bank.accounts.clone_from(&self.accounts);
        options.bank.negative_balances |= self.negative_balances;
        options.certify = self.certify.is_some();
        options.threads = self.threads;
    }
}

fn over_budget(models: &[&str], cause: impl Display) -> Vec<Report> {
    let reason = format!("{cause}; raise it with --budget");
    let unknown = |model: &&str| Report::unknown(model, &reason);
    models.iter().map(unknown).collect()
}

/// The report for a program of a run. A history may come from anyone, so only `--model` runs code.
fn not_run(file: &Path) -> Report {
    let reason = format!(
        "not checked, because that would execute the run's program {}; if you trust it, use \
         `ordeal recheck`, or name it with --model",
        file.display()
    );
    Report::unknown(&program::model_name(file), reason)
}

/// Rejects a level that none of the chosen models takes.
pub(super) fn require_level(chosen: &[Model], level: NamedLevel) -> Result<(), String> {
    if chosen.iter().any(|model| model.takes_level(level)) {
        return Ok(());
    }
    let suitable = models::ALL.iter().filter(|model| model.takes_level(level));
    let names: Vec<&str> = suitable.map(Model::name).collect();
    Err(format!(
        "--level requires the model {} for {level}",
        names.join(" or ")
    ))
}

/// Rejects a flag that none of the chosen models takes.
fn require_setting(chosen: &[Model], flag: &str, setting: Setting) -> Result<(), String> {
    if chosen.iter().any(|model| model.takes(setting)) {
        return Ok(());
    }
    let suitable = models::ALL.iter().filter(|model| model.takes(setting));
    let names: Vec<&str> = suitable.map(Model::name).collect();
    Err(format!("{flag} requires the model {}", names.join(" or ")))
}

fn models_help() -> String {
    let mut lines =
        vec!["Consistency model, or the path of a program with one, such as ./mine.py [default: that of the run's playbook, or the one that understands the history]\n".to_owned()];
    for model in models::ALL {
        lines.push(format!("{model}: {}", model.summary));
        for it in model.operations {
            lines.push(format!(
                "    {} {} → {}",
                it.names.join("|"),
                it.argument.example,
                it.answer.example
            ));
        }
    }
    lines.join("\n")
}

/// The workloads of the run that a history belongs to. Empty if it is not part of a run.
fn recorded_parts(history: &Path) -> Vec<Part> {
    let record = std::fs::read(folder(history).join("run.json")).ok();
    let record = record.and_then(|bytes| serde_json::from_slice::<RunRecord>(&bytes).ok());
    record.map_or_else(Vec::new, |record| record.parts)
}

/// The JSON of a single item, or of a list if a run has several workloads.
fn one_or_list(items: &[impl Serialize]) -> serde_json::Result<Value> {
    match items {
        [one] => serde_json::to_value(one),
        several => serde_json::to_value(several),
    }
}

fn write_draft(draft: &str, path: &Path) -> anyhow::Result<()> {
    let name = path.display();
    std::fs::File::create_new(path)
        .and_then(|mut file| file.write_all(draft.as_bytes()))
        .with_context(|| format!("cannot write the mapping to {name}"))?;
    note(format!(
        "wrote {name}: replace any OPEN in it, then check again with --mapping {name}"
    ));
    Ok(())
}

fn write_certificates(reports: &[Report], path: &Path) -> anyhow::Result<()> {
    let proof = |report: &Report| {
        serde_json::json!({
            "verdict": report.verdict,
            "model": report.model,
            "proof": report.details,
            "counterexample": report.counterexample,
        })
    };
    let proofs: Vec<Value> = reports.iter().map(proof).collect();
    std::fs::write(path, serde_json::to_vec_pretty(&one_or_list(&proofs)?)?)
        .with_context(|| format!("cannot write the proof to {}", path.display()))
}

fn json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| format!("expected JSON: {error}"))
}

fn budget(text: &str) -> Result<Budget, String> {
    let mut budget = Budget::default();
    for part in text.split(',').map(str::trim) {
        if let Some(bytes) = bytes(part) {
            budget.memory_bytes = bytes;
        } else {
            budget.time = humantime::parse_duration(part).map_err(|_| {
                format!("expected a duration like 60s or a size like 2GB, found {part:?}")
            })?;
        }
    }
    Ok(budget)
}

fn bytes(text: &str) -> Option<u64> {
    let units = [
        ("GB", 1_000_000_000),
        ("GiB", 1 << 30),
        ("MB", 1_000_000),
        ("MiB", 1 << 20),
    ];
    let (number, unit) = units
        .iter()
        .find_map(|(name, unit)| Some((text.strip_suffix(name)?.trim(), *unit)))?;
    number.parse::<u64>().ok()?.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_option_needs_only_one_model_that_takes_it() {
        let chosen = [models::register::MODEL, models::bank::MODEL];
        assert_eq!(require_setting(&chosen, "--total", Setting::Bank), Ok(()));
    }

    #[test]
    fn a_budget_is_a_time_a_size_or_both() {
        let both = budget("5m,8GB").unwrap();
        assert_eq!(
            (both.time, both.memory_bytes),
            (Duration::from_secs(300), 8_000_000_000)
        );
        assert_eq!(
            budget("100ms").unwrap().memory_bytes,
            Budget::default().memory_bytes
        );
        assert!(budget("soon").unwrap_err().contains("60s"));
    }
}
