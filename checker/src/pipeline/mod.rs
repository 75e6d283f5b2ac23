//! The steps of a check that are the same for every model.
//!
//! 1. [`conventions`] fills in the keys and arguments that a recording left blank.
//! 2. The model checks the history.
//! 3. The verdict is withdrawn if the [`survey`] finds operations that the model does not
//!    understand, if the recording may have been [`misread`], or if it has an unknown
//!    [`key_field`].
//! 4. [`initial`] suggests an initial value that would explain a violation.
//! 5. If the recorded times are uncertain, [`narrowing`] repeats all this with shorter intervals.

mod conventions;
mod initial;
mod key_field;
mod misread;
pub(crate) mod narrowing;

use std::time::Instant;

use serde_json::Value;

use crate::history::{Extent, History};
use crate::model::survey::{self, Survey};
use crate::models::{Model, etcd, kv, register};
use crate::options::Options;
use crate::report::{Report, Verdict};

impl Model {
    /// Checks a history.
    pub(crate) fn check(&self, history: &History, options: &Options) -> Report {
        if let Err(reason) = self.accepts_initial(&options.initial) {
            return Report::unknown(self.name, reason);
        }
        // The format of etcd's recordings implies their model.
        let is_etcd = history
            .functions()
            .iter()
            .any(|f| etcd::MODEL.understands(f));
        if is_etcd && [register::MODEL, kv::MODEL].contains(self) {
            return etcd::MODEL.check(history, options);
        }
        let started = Instant::now();
        let options = || {
            let mut options = options.clone();
            options.model = *self;
            options.by_key &= !self.spans_keys;
            options.budget.time = options.budget.time.saturating_sub(started.elapsed());
            options
        };
        let (history, unknown_argument) = conventions::apply(self, history);
        let mut report = self.check_strictly(&history, &options());
        if !report.not_understood.is_empty() {
            let parts = survey::independent_parts(&history, &options());
            let mut reports = parts
                .iter()
                .flatten()
                .map(|part| self.check_strictly(part, &options()));
            if let Some(mut violation) = reports.find(|it| it.verdict == Verdict::Invalid) {
                violation.notes.extend(
                    report
                        .reason
                        .map(|it| format!("{it}; the violation does not depend on them")),
                );
                violation.not_understood = report.not_understood;
                report = violation;
            }
        }
        if let Some(row) = unknown_argument.filter(|_| report.verdict == Verdict::Invalid) {
            let mut before = history.rebuilt(&mut (0..row as usize), &mut |_, _| true);
            before.extent = Extent::Prefix;
            report = self.check_strictly(&before, &options());
            if report.verdict != Verdict::Invalid {
                let index = history.index(row as usize);
                return report.without_verdict(format!(
                    "op {index} may have written any value: it has no argument and no answer"
                ));
            }
        }
        if history.extent != Extent::Whole {
            return report;
        }
        if report.verdict == Verdict::Valid {
            report.notes.extend(misread::nothing_read(self, &history));
        }
        let report = key_field::check_again(self, &history, &options(), report);
        initial::suggest(self, &history, &options(), report)
    }

    /// Checks a history. The verdict is unknown if any of it is not understood.
    fn check_strictly(&self, history: &History, options: &Options) -> Report {
        let report = if history.is_without_real_time() {
            self.check_without_real_time(history, options.clone())
        } else {
            (self.check)(history, options)
        };
        let is_checked = report.is_ok();
        let mut report = report.unwrap_or_else(|reason| Report::unknown(self.name, reason));
        let may_be_foreign = !is_checked || self.may_not_understand(history);
        if may_be_foreign
            && report.not_understood.is_empty()
            && let Ok(survey) = Survey::of(history, *self)
        {
            report = survey.apply(report);
        }
        let misread = misread::nothing_written(self, history).or_else(|| {
            let is_invalid = report.verdict == Verdict::Invalid;
            is_invalid.then(|| misread::false_alarm(self, history, &options.initial))?
        });
        match misread {
            Some(reason) => report.without_verdict(reason),
            None => report,
        }
    }

    /// True if the history may have operations that the model does not understand, judging without
    /// a scan of the ops.
    fn may_not_understand(&self, history: &History) -> bool {
        let no = Value::Bool(false);
        let has_no = history.values().find(&no).is_some();
        let mut functions = history.functions().iter();
        !functions.all(|f| {
            let operation = self.operation(f);
            let is_refused =
                operation.is_some_and(|it| it.answer.is_ignored() || !it.answer.accepts(&no));
            self.understands(f) && !(has_no && is_refused)
        })
    }

    /// Checks a history of which only the order within each process is known.
    fn check_without_real_time(
        &self,
        history: &History,
        mut options: Options,
    ) -> Result<Report, String> {
        if self.needs_real_time && !self.has_levels() {
            let reason = "this model needs to know which operations overlapped, and the recording has no times";
            return Ok(Report::unknown(self.name, reason));
        }
        let level = options.transactions.level;
        options.transactions.level = level.without_real_time();
        let mut report = (self.check)(history, &options)?;
        let decided = options.transactions.level;
        if self.has_levels() && decided != level && report.verdict == Verdict::Valid {
            report.verdict = Verdict::Unknown;
            report.reason = Some(format!(
                "{decided} holds; {level} needs to know which operations overlapped, and the recording has no times"
            ));
        }
        Ok(report)
    }
}
