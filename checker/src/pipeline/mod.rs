//! The steps of a check that are the same for every model.
//!
//! 1. [`conventions`] fills in the keys and arguments that a recording left blank.
//! 2. The model checks the history.
//! 3. The verdict is withdrawn if the [`survey`] finds operations that the model does not
//!    understand, if the recording may have been [`misread`], or if it has an unknown
//!    [`key_field`].
//! 4. A valid verdict needs [`evidence`], and must account for the [`answers`] to writes, also
//!    if they are [`booleans`].
//! 5. [`initial`] suggests an initial value that would explain a violation.
//! 6. An [`excerpt`] is checked again for the anomalies that it can prove.
//! 7. [`blame`] names the [`culprit`] of a violation.
//! 8. All this is repeated for the other readings of each [`ambiguity`] that the [`DETECTORS`] find.
//!
//! Before them, [`choice`] picks a model if none was named, and [`spelling`] gives operations its names.
//! After them, [`sources`] relates the report to the user's file.

pub(crate) mod ambiguity;
mod answers;
mod booleans;
pub(crate) mod choice;
mod conventions;
mod culprit;
pub(crate) mod evidence;
mod excerpt;
mod initial;
mod key_field;
mod key_words;
pub(crate) mod misread;
mod narrowing;
pub(crate) mod questions;
mod recording;
pub(crate) mod sources;
pub(crate) mod spelling;
mod value_field;

use std::time::Instant;

use serde_json::Value;

use crate::blame;
use crate::history::{Extent, History};
use crate::model::definition::Custom;
use crate::model::options::Options;
use crate::model::survey::{self, Survey};
use crate::model::{Model, Operation};
use crate::report::{Report, Verdict};
use ambiguity::{Detector, Reason};

/// The readings of each are checked with all before it.
const DETECTORS: [Detector; 11] = [
    recording::unchecked,
    recording::tuples,
    recording::ties,
    recording::rounding,
    recording::order,
    questions::outcomes,
    value_field::fields,
    key_words::spellings,
    value_field::spellings,
    questions::placeholders,
    narrowing::times,
];

pub(crate) fn check(history: &History, options: &Options) -> Report {
    let history = spelling::apply(std::slice::from_ref(&options.model), history);
    let mut report = ambiguity::check(&history, options, &DETECTORS, &check_reading);
    initial::add_note(&mut report);
    report
}

/// The detectors that need no model of ours.
pub(crate) const WITHOUT_A_MODEL: [Detector; 2] = [recording::unchecked, questions::outcomes];

/// Checks one reading of a history.
fn check_reading(history: &History, options: &Options) -> Report {
    let model = &options.model;
    let mut report = match model.custom() {
        Some(_) => check_custom(history, options),
        None => check_built_in(history, options),
    };
    // A user's check words its own findings.
    if !matches!(model.custom(), Some(Custom::Inspection(_))) {
        blame::add(&mut report);
    }
    report
}

fn check_built_in(history: &History, options: &Options) -> Report {
    let is_implied = |other: &&Model| history.has_function(|f| other.understands(f));
    let implied = options.model.defers_to.filter(is_implied);
    let model = implied.map_or_else(
        || options.model.clone(),
        |it| options.with_model(it.clone()).model,
    );
    if let Err(reason) = model.accepts_initial(&options.initial) {
        return Report::unknown(model.name(), reason);
    }
    let mut answering = history.origin().stated.answers.keys();
    if let Some(f) = answering.find(|f| model.operation(f).is_none()) {
        let reason = format!(
            "the mapping has `answers` for {f:?}, which is no operation of the model {model}: use the model's name for it"
        );
        return Report::unknown(model.name(), reason);
    }
    let started = Instant::now();
    let check_paired = |history: &History| {
        let (history, unknown_argument) = conventions::apply(&model, history);
        let check = |history: &History, explain: bool| {
            let options = Options {
                model: model.clone(),
                by_key: options.by_key && !model.spans_keys,
                explain: options.explain && explain,
                ..options.remaining_since(started)
            };
            check_completed(history, unknown_argument, &options)
        };
        answers::check(&history, &model, &check)
    };
    let report = check_paired(history);
    // A history whose ops cannot be paired has no verdict, and no count of operations.
    let is_unpaired = report.verdict == Verdict::Unknown && report.figures.ops == 0;
    let excerpt = is_unpaired.then(|| excerpt::check(history, &model, &check_paired));
    excerpt.flatten().unwrap_or(report)
}

/// Checks a history against a custom model. Most steps do not apply, because only the model knows
/// what its operations mean.
fn check_custom(history: &History, options: &Options) -> Report {
    let model = &options.model;
    let (history, _) = conventions::apply(model, history);
    let mut options = options.clone();
    options.by_key &= !model.spans_keys;
    let report = check_model(&history, &options);
    let mut report = report.unwrap_or_else(|reason| Report::unknown(model.name(), reason));
    evidence::require(model, &history, &Value::Null, &mut report);
    if history.origin().is_free_form {
        report = key_field::settle(&history, &options, report);
    }
    report
}

/// Checks a history whose blanks are filled in. `unknown_argument` is the row of the first operation
/// that may have written anything.
fn check_completed(history: &History, unknown_argument: Option<u32>, options: &Options) -> Report {
    let (model, started) = (&options.model, Instant::now());
    let options = || options.remaining_since(started);
    let mut report = check_strictly(history, &options());
    if report.details.mapping_lines.first() == Some(&misread::numbers_as_text())
        && !history.origin().stated.has_numbers_as_text
    {
        // Such a history is invalid as it is, so a violation with numbers is one in both readings.
        let converted = conventions::with_numbers(history);
        let mut other = check_completed(&converted, unknown_argument, &options());
        if other.verdict == Verdict::Invalid {
            let note = "the proof takes a text that spells a number as that number";
            other.notes.push(note.into());
            return other;
        }
    }
    if report.not_understood.is_empty() {
        culprit::find(history, &options(), &mut report);
    } else {
        let parts = survey::independent_parts(history, &options());
        let parts = parts.iter().flatten();
        let mut reports = parts.map(|part| check_strictly(part, &options()));
        if let Some(mut violation) = reports.find(|it| it.verdict == Verdict::Invalid) {
            let note = |reason| format!("{reason}; the violation does not depend on them");
            violation.notes.extend(report.reason.map(note));
            violation.not_understood = report.not_understood;
            report = violation;
        }
    }
    if let Some(row) = unknown_argument.filter(|_| report.verdict == Verdict::Invalid) {
        let mut before = history.rebuilt(&mut (0..row as usize), &mut |_, _| true);
        before.extent = Extent::Prefix;
        before.set_derived_from(history);
        report = check_strictly(&before, &options());
        if report.verdict != Verdict::Invalid {
            let index = history.index(row as usize);
            let reason =
                format!("op {index} may have written any value: it has no argument and no answer");
            return Reason::from(reason).withdraw(report);
        }
    }
    if history.extent != Extent::Whole {
        return report;
    }
    evidence::require(model, history, &options().initial, &mut report);
    let report = key_field::settle(history, &options(), report);
    initial::suggest(history, &options(), report)
}

/// Checks a history. The verdict is unknown if any of it is not understood.
fn check_strictly(history: &History, options: &Options) -> Report {
    let model = &options.model;
    let report = check_model(history, options);
    let is_checked = report.is_ok();
    let mut report = report.unwrap_or_else(|reason| Report::unknown(model.name(), reason));
    let may_be_foreign = !is_checked || may_not_understand(model, history);
    if may_be_foreign
        && report.not_understood.is_empty()
        && let Ok(survey) = Survey::of(history, model)
    {
        report = survey.apply(report);
    }
    let misread = misread::nothing_written(model, history).or_else(|| {
        let is_invalid = report.verdict == Verdict::Invalid;
        is_invalid.then(|| misread::false_alarm(model, history, &options.initial))?
    });
    match misread {
        Some(reason) => reason.withdraw(report),
        None => report,
    }
}

/// True if the history may have operations that the model does not understand, judging without
/// pairs.
fn may_not_understand(model: &Model, history: &History) -> bool {
    let refusal = Value::Bool(false);
    let no = history.values().find(&refusal);
    let has_false = no.is_some_and(|it| history.value_column().contains(&it));
    let rejects = |it: &Operation| it.answer.is_ignored() || !it.answer.accepts(&refusal);
    let is_refused = |f: &str| has_false && model.operation(f).is_some_and(rejects);
    history.has_function(|f| !model.understands(f) || is_refused(f))
}

/// Runs the model's check, at a weaker level if only the order within each process is known.
fn check_model(history: &History, options: &Options) -> Result<Report, String> {
    if !history.is_without_real_time() {
        return (options.model.check)(history, options);
    }
    let mut options = options.clone();
    let (model, why) = (&options.model, history.why_without_real_time());
    if model.needs_real_time && !model.has_levels() {
        let reason = format!("this model needs to know which operations overlapped, and {why}");
        return Ok(Report::unknown(model.name(), reason));
    }
    let level = options.transactions.level;
    options.transactions.level = level.without_real_time();
    let report = (model.check)(history, &options)?;
    let decided = options.transactions.level;
    if model.has_levels() && decided != level && report.verdict == Verdict::Valid {
        return Ok(report.without_verdict(format!(
            "{decided} holds; {level} needs to know which operations overlapped, and {why}"
        )));
    }
    Ok(report)
}
