//! Checks a history from a file that may be larger than memory.
//!
//! A history that takes at most a quarter of the memory budget is checked as a whole. A larger one
//! is distributed over [`buckets`] on disk by the hash of each key. Keys are independent objects, so
//! the history is valid if and only if each bucket is. A bucket that is still too large is
//! distributed again. All operations on one key must fit in memory.
//!
//! One thread reads and routes the ops while another writes them. Then buckets are loaded in
//! parallel, as many as fit in a quarter of the budget, and checked one after another.

mod buckets;
mod router;
mod writer;

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use crate::history::mapping::is_explained;
use crate::history::{
    Format, History, Mapping, Marks, Process, ReadError, ReadOptions, Subject, Type,
};
use crate::model::Model;
use crate::model::options::Options;
use crate::models::AUTOMATIC;
use crate::pipeline::choice;
use crate::pipeline::evidence::Evidence;
use crate::pipeline::misread::has_key_and_answer;
use crate::report::{Report, Verdict};
use buckets::Buckets;
use router::Router;
use writer::Writer;

/// A file to check.
pub struct Source<'a> {
    /// Its contents. Only JSONL and blocks may be larger than memory.
    pub input: &'a mut dyn Read,
    /// How to read it. The deadline also applies to the checks. Without one, the time budget of a
    /// large history is granted again for each ten million ops.
    pub options: ReadOptions,
    /// Functions to rename, each from the first name to the second.
    pub renames: &'a [(String, String)],
    /// The folder for temporary files, if it is writable. Falls back to the system's temporary
    /// folder.
    pub folder: &'a Path,
}

/// One check of a file.
pub struct Task<'a> {
    /// The model and its options.
    pub options: Options,
    /// Selects the processes whose operations are checked. Defaults to all.
    pub processes: Option<Box<dyn Fn(Process) -> bool + 'a>>,
}

impl Task<'_> {
    fn selects(&self, process: Process) -> bool {
        self.processes
            .as_ref()
            .is_none_or(|selects| selects(process))
    }

    /// The size from which a history is split by key.
    fn bytes_max(&self) -> usize {
        let may_span_keys = self.options.model == AUTOMATIC && self.options.named_level().is_some();
        if self.options.by_key && !self.options.model.spans_keys && !may_span_keys {
            (self.options.budget.available_bytes() / 4) as usize
        } else {
            usize::MAX
        }
    }

    /// Checks a history in memory. A deadline replaces the time budget.
    pub fn check(&self, history: &History, deadline: Option<Instant>) -> Report {
        let mut options = self.options.clone();
        if let Some(deadline) = deadline {
            options.budget.time = deadline.saturating_duration_since(Instant::now());
        }
        match self.processes {
            None => crate::check(history, &options),
            Some(_) => crate::check(&history.filtered(|op| self.selects(op.process)), &options),
        }
    }
}

/// Reads a file once and returns a report for each task.
///
/// # Errors
/// If the file cannot be read within the limits, or a temporary file cannot be written.
///
/// # Examples
/// ```no_run
/// use ordeal_checker::{Options, Source, Task, check_source};
///
/// let source = Source {
///     input: &mut std::fs::File::open("history.blocks")?,
///     options: Default::default(),
///     renames: &[],
///     folder: ".".as_ref(),
/// };
/// let task = Task { options: Options::default(), processes: None };
/// println!("{:?}", check_source(source, &[task])?[0].verdict);
/// # Ok::<(), ordeal_checker::history::ReadError>(())
/// ```
pub fn check_source(source: Source<'_>, tasks: &[Task<'_>]) -> Result<Vec<Report>, ReadError> {
    check_mapped(source, &Mapping::default(), tasks)
}

/// Like [`check_source`], for a file whose fields are not all recognised by their names.
///
/// # Errors
/// Those of [`check_source`].
pub fn check_mapped(
    source: Source<'_>,
    mapping: &Mapping,
    tasks: &[Task<'_>],
) -> Result<Vec<Report>, ReadError> {
    let mut mapping = mapping.clone();
    mapping.rename_functions(source.renames);
    crate::panics::catch(|| read_and_check(source, &mapping, tasks)).unwrap_or_else(|why| {
        let unknown = |task: &Task| Report::unknown(task.options.model.name(), &why);
        Ok(tasks.iter().map(unknown).collect())
    })
}

/// What a history has besides the ops that buckets keep.
#[derive(Default)]
struct Dropped {
    /// An unknown field; if possible, one whose name does not explain it.
    field: Option<String>,
    marks: Marks,
}

impl Dropped {
    fn collect(&mut self, part: &History) {
        let fields = part.ignored_fields().chain(self.field.as_deref());
        self.field = fields.min_by_key(|it| is_explained(it)).map(str::to_owned);
        // Only all buckets together show whether a lost field may have the keys or the answers.
        let mut losses = part.losses(Format::Blocks);
        losses.retain(|it| !matches!(it, Subject::Lost(_)));
        self.marks.collect(part, &losses);
    }
}

fn read_and_check(
    source: Source<'_>,
    mapping: &Mapping,
    tasks: &[Task<'_>],
) -> Result<Vec<Report>, ReadError> {
    let started = Instant::now();
    crate::budget::start_threads()?;
    let bytes_max = tasks
        .iter()
        .map(Task::bytes_max)
        .max()
        .unwrap_or(usize::MAX);
    let mut routers: Vec<Router> = tasks.iter().map(|_| Router::default()).collect();
    let mut notes: Vec<String> = Vec::new();
    let mut dropped = Dropped::default();
    // The model that the first part suggests, for tasks that name none.
    let mut choice = None;
    let needs_choice = tasks.iter().any(|task| task.options.model == AUTOMATIC);
    let needs_levels = tasks.iter().all(|task| task.options.model.has_levels());
    let Source {
        input,
        options,
        folder,
        ..
    } = source;
    let (all, whole) = std::thread::scope(|scope| {
        let mut writer: Option<Writer<'_>> = None;
        let whole = mapping.read_parts(input, options, bytes_max, &mut |part| {
            let writer = match &mut writer {
                Some(writer) => writer,
                None => writer.insert(Writer::start(scope, folder, tasks.len(), bytes_max)?),
            };

            notes.extend_from_slice(part.notes());
            if needs_choice {
                choice.get_or_insert_with(|| choice::choose(&part, needs_levels, None));
            }
            dropped.collect(&part);
            let part = Arc::new(part);
            for (number, router) in routers.iter_mut().enumerate() {
                let rows = (0..part.len()).filter(|&row| {
                    let process = part.row(row).process;
                    process != Process::Nemesis && tasks[number].selects(process)
                });
                writer.add(number, &part, rows.map(|row| router.route(&part, row)))?;
            }
            Ok(())
        });
        (writer.map(Writer::finish), whole)
    });
    // An error of the writer comes first, because it also stops the reader.
    let all = all.transpose()?.unwrap_or_default();
    let deadline = options.deadline;
    if let Some(history) = whole? {
        return Ok(tasks
            .iter()
            .map(|task| task.check(&history, deadline))
            .collect());
    }
    notes.push("the history is large: it was checked key by key from disk".into());
    // A copy states its model at its end.
    let mut marked = History::new();
    dropped.marks.apply(&mut marked);
    let is_stated = marked.origin().stated.model.is_some();
    if is_stated {
        choice = Some(choice::choose(&marked, needs_levels, None));
    }
    let mut reports = Vec::new();
    for ((buckets, router), task) in all.into_iter().zip(&routers).zip(tasks) {
        let check = |options| check_buckets(buckets, router, options, deadline, &dropped);
        let name = task.options.model.name();
        let mut report = match choice.as_ref().filter(|_| task.options.model == AUTOMATIC) {
            None => check(task.options.clone())?,
            Some(Ok(model)) if model.spans_keys => {
                let reason = format!(
                    "the history is large and seems to be one of {model}: confirm that with --model"
                );
                Report::unknown(name, reason)
            }
            Some(Ok(model)) => {
                choice::noted(check(task.options.with_model(model.clone()))?, is_stated)
            }
            Some(Err(reason)) => Report::unknown(name, reason),
        };
        report.notes.extend_from_slice(&notes);
        report.figures.elapsed_ms = started.elapsed().as_secs_f64() * 1e3;
        reports.push(report);
    }
    Ok(reports)
}

fn check_buckets(
    buckets: Buckets,
    router: &Router,
    options: Options,
    deadline: Option<Instant>,
    dropped: &Dropped,
) -> Result<Report, ReadError> {
    const OPS_PER_BUDGET: usize = 10_000_000;
    let model = options.model.clone();
    let budget = options.budget;
    if let Some(problem) = router.problem() {
        let reason = format!(
            "the history is too large for the memory budget, and cannot be split by key: {problem}"
        );
        return Ok(Report::unknown(model.name(), reason));
    }
    let time = budget
        .time
        .saturating_mul(1 + (buckets.ops() / OPS_PER_BUDGET) as u32);
    let deadline = deadline.or(Instant::now().checked_add(time));
    let mut total = Report::new(model.name(), Verdict::Valid);
    let mut task = Task {
        options,
        processes: None,
    };
    let mut crosses_keys: Option<String> = None;
    let mut doubtful_field = dropped.field.as_deref();
    let mut is_free_form = false;
    let mut evidence = Evidence::default();
    buckets.visit(budget.available_bytes() as usize, deadline, &mut |bucket| {
        let report = match bucket {
            Ok((mut history, held)) => {
                dropped.marks.apply(&mut history);
                is_free_form = history.origin().is_free_form;
                task.options.budget.memory_bytes = budget.memory_bytes.saturating_sub(held as u64);
                let report = task.check(&history, deadline);
                evidence.add(
                    &model,
                    &history,
                    &task.options.with_stated(&history).initial,
                );
                if crosses_keys.is_none() {
                    crosses_keys = unknown_with_argument(&model, &history, &report);
                }
                doubtful_field = doubtful_field.filter(|_| !has_key_and_answer(&model, &history));
                report
            }
            Err(reason) => Report::unknown(model.name(), reason),
        };
        // One explanation is enough.
        task.options.explain &= report.verdict != Verdict::Invalid;
        merge(&mut total, report);
    })?;
    if let Some(unknown) = total
        .not_understood
        .iter()
        .find(|it| Some(&it.f) == crosses_keys.as_ref())
    {
        let reason = format!("the model {model} does not understand {unknown}");
        return Ok(total.without_verdict(reason));
    }
    let unexplained = dropped
        .field
        .as_deref()
        .filter(|it| is_free_form && total.verdict != Verdict::Unknown && !is_explained(it));
    if let Some(name) = unexplained.or(doubtful_field.filter(|_| total.verdict == Verdict::Invalid))
    {
        let verdict = total.verdict.name();
        return Ok(total.without_verdict(format!(
            "the history is {verdict} if its field `{name}` does not matter, which a check from disk \
             cannot tell; remove the field, or raise the memory budget"
        )));
    }
    evidence.apply(&model, &mut total);
    Ok(total)
}

/// The name of an unknown operation with an argument, which may name a key in another bucket.
fn unknown_with_argument(model: &Model, history: &History, report: &Report) -> Option<String> {
    let has_argument = |f: &str| {
        let mut ops = history.rows();
        ops.any(|op| op.type_ == Type::Invoke && op.f == f && !op.value.is_null())
    };
    let mut others = report.not_understood.iter();
    let found = others.find(|it| !model.understands(&it.f) && has_argument(&it.f));
    found.map(|it| it.f.clone())
}

/// Merges in the report on other keys. The first report with the worst verdict gives the
/// explanation.
fn merge(total: &mut Report, mut other: Report) {
    const KEYS_MAX: usize = 1000;
    if total.verdict.and(other.verdict) != total.verdict {
        std::mem::swap(total, &mut other);
    }
    total.figures.ops += other.figures.ops;
    total.figures.keys += other.figures.keys;
    total.figures.memory_bytes = total.figures.memory_bytes.max(other.figures.memory_bytes);
    total.keys.extend(other.keys);
    total.keys.truncate(KEYS_MAX);
    other.notes.retain(|note| !total.notes.contains(note));
    total.notes.extend(other.notes);
    for new in other.anomalies {
        match total.anomalies.iter_mut().find(|it| it.name == new.name) {
            Some(known) => known.count += new.count,
            None => total.anomalies.push(new),
        }
    }
    for new in other.not_understood {
        match total.not_understood.iter_mut().find(|it| it.f == new.f) {
            Some(known) => known.count += new.count,
            None => total.not_understood.push(new),
        }
    }
    total.details.merge(other.details);
}
