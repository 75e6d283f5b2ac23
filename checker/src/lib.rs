//! Decides whether a recorded history is consistent, and explains why not.
//!
//! # Examples
//! ```
//! use ordeal_checker::history::{History, Op, Type};
//! use ordeal_checker::{Options, Verdict, check, models};
//!
//! let history: History = [
//!     Op::new(0, Type::Invoke, "write", 1),
//!     Op::new(0, Type::Ok, "write", 1),
//!     Op::new(1, Type::Invoke, "read", ()),
//!     Op::new(1, Type::Ok, "read", 2),
//! ]
//! .into_iter()
//! .collect();
//! let report = check(&history, &Options::new(models::register::MODEL));
//! assert_eq!(report.verdict, Verdict::Invalid);
//! ```

#![warn(missing_docs, clippy::missing_errors_doc)]

/// The examples of the README compile.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod blame;
mod budget;
pub mod custom;
mod cycles;
pub mod findings;
mod glossary;
pub mod history;
mod integer;
mod large;
mod level;
mod linearizability;
mod model;
pub mod models;
mod objects;
mod one_pass;
mod panics;
mod parallel;
mod pipeline;
#[cfg(test)]
#[path = "../tests/random.rs"]
mod random;
mod report;
mod sort;
pub mod transactions;

pub use budget::Budget;
#[doc(hidden)]
pub use large::{Source, Task, check_mapped, check_source};
pub use model::Model;
pub use model::options::Options;
#[doc(hidden)]
pub use model::options::Uncertainty;
pub use objects::{Effect, Observed, Specification};
pub use report::{Anomaly, Figures, KeyReport, NotUnderstood, Report, Verdict};

use history::{History, Mapping, ReadError, ReadOptions};
use pipeline::ambiguity::obstacles;
use pipeline::spelling::unclear_operations;

/// Checks a history against the model in the options. A history that is malformed or exceeds the
/// budget is not an error: its verdict is unknown, with a reason. So is the verdict if the check panics.
///
/// # Examples
/// ```
/// use ordeal_checker::history::generate::{Recipe, generate};
/// use ordeal_checker::{Options, Verdict, check};
///
/// let history = generate(&Recipe::default());
/// assert_eq!(check(&history, &Options::default()).verdict, Verdict::Valid);
/// ```
pub fn check(history: &History, options: &Options) -> Report {
    let level = options.named_level();
    let report = timed(history, options, || {
        if options.model != models::AUTOMATIC {
            return pipeline::check(history, &options.with_stated(history));
        }
        match pipeline::choice::choose(history, options.model.has_levels(), level) {
            Ok(model) => {
                let mut options = options.with_model(model).with_stated(history);
                if let Some(level) = level {
                    options.set_level(level);
                }
                let is_stated = history.origin().stated.model.is_some();
                pipeline::choice::noted(pipeline::check(history, &options), is_stated)
            }
            Err(reason) => {
                let mut report = Report::unknown(options.model.name(), reason);
                report.figures.ops = history.calls().map_or(0, |calls| calls.len() as u64);
                report
            }
        }
    });
    let mut report = match level {
        Some(level) => level.judge(report),
        None => report,
    };
    pipeline::questions::mention(history, &options.with_stated(history), &mut report);
    pipeline::sources::add(history, &mut report);
    report
}

/// Drafts a mapping file in YAML for a history, even for one that cannot be read yet. The draft has what `mapping`
/// says and what was recognised, and `OPEN` for each question that keeps the model [`models::AUTOMATIC`] from a verdict. The
/// files are those of [`Mapping::read_files`].
///
/// # Errors
/// If a file has no records with named fields, or exceeds a limit of the options.
///
/// # Examples
/// ```
/// let csv = "op,value,start,end,error\nread,,10,20,gone\n";
/// let files = [("ops.csv".to_owned(), csv.into())];
/// let draft = ordeal_checker::draft_mapping(&files, &Default::default(), Default::default())?;
/// assert!(draft.contains("gone: OPEN"));
/// # Ok::<(), ordeal_checker::history::ReadError>(())
/// ```
#[doc(hidden)]
pub fn draft_mapping(
    files: &[(String, Vec<u8>)],
    mapping: &Mapping,
    options: ReadOptions,
) -> Result<String, ReadError> {
    let obstacles = |history: &History| {
        obstacles(&[check(
            history,
            &Options::new(models::AUTOMATIC).without_proof(),
        )])
    };
    mapping.draft(files, options, &obstacles, unclear_operations)
}

/// Like [`draft_mapping`], for files that have been checked with this mapping. It asks what keeps these reports from a verdict.
///
/// # Errors
/// Those of [`draft_mapping`].
#[doc(hidden)]
pub fn draft_mapping_for(
    files: &[(String, Vec<u8>)],
    mapping: &Mapping,
    options: ReadOptions,
    reports: &[Report],
) -> Result<String, ReadError> {
    mapping.draft(files, options, &|_| obstacles(reports), unclear_operations)
}

/// Checks that a history is linearizable with respect to a specification of your own. The model,
/// the initial value and the uncertainty in the options are ignored.
///
/// # Examples
/// See [`Specification`].
pub fn check_with<M: Specification>(model: &M, history: &History, options: &Options) -> Report {
    timed(history, options, || {
        pipeline::ambiguity::check(
            history,
            options,
            &pipeline::WITHOUT_A_MODEL,
            &|history, options| {
                let report = linearizability::check_objects(model, history, options);
                report.unwrap_or_else(|reason| Report::unknown(options.model.name(), reason))
            },
        )
    })
}

/// Runs a check on the requested number of threads. Adds its duration and the history's notes.
fn timed(history: &History, options: &Options, check: impl FnOnce() -> Report + Send) -> Report {
    let started = std::time::Instant::now();
    let check =
        || panics::catch(check).unwrap_or_else(|why| Report::unknown(options.model.name(), why));
    let mut report = match options.threads {
        None => check(),
        // Starting new threads would take longer.
        Some(threads) if threads == rayon::current_num_threads() => check(),
        Some(threads) => match rayon::ThreadPoolBuilder::new().num_threads(threads).build() {
            Ok(pool) => pool.install(check),
            Err(error) => Report::unknown("any", format!("cannot start threads: {error}")),
        },
    };
    report.notes.extend(history.notes().iter().cloned());
    report.figures.elapsed_ms = started.elapsed().as_secs_f64() * 1e3;
    report
}
