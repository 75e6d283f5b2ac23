//! Finds the operations of a history that a model does not understand.
//!
//! They may be of another workload, or a client may have answered in a form that the model does not
//! know. A history with such an operation is never valid. It is invalid only if it has a violation
//! that the operation cannot explain, whatever it did: see [`independent_parts`].

use hashbrown::HashMap;
use serde_json::Value;

use super::options::Options;
use super::{Format, Model, confirmation};
use crate::history::entry::{Entry, entries};
use crate::history::{Extent, History, Process, Type, ValueId};
use crate::report::{NotUnderstood, Report};

/// Counts the operations that a model understands, and lists the others.
pub(crate) struct Survey<'a> {
    history: &'a History,
    model: &'a Model,
    understood: u64,
    /// The number of other operations that did not fail.
    relevant: u64,
    others: Vec<(Part, NotUnderstood)>,
    /// The id of the value `false`, if it occurs.
    false_id: Option<ValueId>,
}

/// The part of an operation that is not understood.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Name,
    Argument,
    Answer,
    /// The answer casts doubt on the argument.
    Confirmation,
}

impl<'a> Survey<'a> {
    /// Surveys a whole history.
    ///
    /// # Errors
    /// If the history is malformed.
    pub(crate) fn of(history: &'a History, model: &'a Model) -> Result<Self, String> {
        let mut survey = Self::new(history, model);
        for entry in entries(history)? {
            survey.understands(&entry);
        }
        Ok(survey)
    }

    /// True if the model understands every operation.
    pub(crate) fn is_complete(history: &History, model: &Model) -> bool {
        let survey = Survey::new(history, model);
        match entries(history) {
            Ok(entries) => entries.iter().all(|entry| survey.flaw(entry).is_none()),
            // The check will say what is wrong.
            Err(_) => history
                .rows()
                .all(|op| op.process == Process::Nemesis || model.understands(op.f)),
        }
    }

    pub(crate) fn new(history: &'a History, model: &'a Model) -> Self {
        Survey {
            history,
            model,
            understood: 0,
            relevant: 0,
            others: Vec::new(),
            false_id: history.values().find(&Value::Bool(false)),
        }
    }

    /// True if the model understands an operation; counts it.
    pub(crate) fn understands(&mut self, entry: &Entry) -> bool {
        let Some((part, reason)) = self.flaw(entry) else {
            self.understood += 1;
            return true;
        };
        self.relevant += u64::from(entry.may_have_happened());
        let same = |(other, it): &&mut (Part, NotUnderstood)| *other == part && it.f == entry.f;
        match self.others.iter_mut().find(same) {
            Some((_, known)) => known.count += 1,
            None => self.others.push((
                part,
                NotUnderstood {
                    f: entry.f.to_owned(),
                    count: 1,
                    first: self.history.index(entry.invoked as usize),
                    reason,
                },
            )),
        }
        false
    }

    /// The part of an operation that is not understood, and what was expected.
    fn flaw(&self, entry: &Entry) -> Option<(Part, String)> {
        let Some(operation) = self.model.operation(entry.f) else {
            let names: Vec<&str> = self.model.operations.iter().map(|it| it.names[0]).collect();
            let expected = || format!("expected one of {}", names.join(", "));
            return (!names.is_empty()).then(|| (Part::Name, expected()));
        };
        let value = |id| self.history.values().value(id);
        let view = |id| self.history.values().view(id);
        let rejects = |format: Format, id| !format.accepts_view(view(id));
        let flaw = |part: Part, expected: &str| {
            let (name, id) = match part {
                Part::Argument => ("argument", entry.argument),
                _ => ("answer", entry.answer),
            };
            let found = shortened(&value(id));
            Some((part, format!("{name} {found}: expected {expected}")))
        };
        let (argument, answer) = (operation.argument, operation.answer);
        if entry.may_have_happened() && rejects(argument, entry.argument) {
            return flaw(Part::Argument, argument.text);
        }
        if !entry.is_ok() {
            return None;
        }
        if answer.is_ignored()
            && operation.refusal.is_none()
            && Some(entry.answer) == self.false_id
            && entry.answer != entry.argument
        {
            let expected = "the operation to fail, or an answer that confirms it";
            return flaw(Part::Answer, expected);
        }
        let is_late = answer.is_ignored() && !argument.is_ignored();
        if is_late && entry.argument.is_null() && confirmation::is_data(&value(entry.answer)) {
            let expected = "the argument in the invocation, or no answer";
            return flaw(Part::Confirmation, expected);
        }
        if operation.is_confirmed && entry.answer != entry.argument {
            let is_changed = if argument.has_steps() {
                confirmation::changes_steps(view(entry.argument), view(entry.answer))
            } else {
                confirmation::changes(&value(entry.argument), &value(entry.answer))
            };
            if is_changed {
                let expected = format!("to confirm {}", shortened(&value(entry.argument)));
                return flaw(Part::Confirmation, &expected);
            }
        }
        if rejects(answer, entry.answer) {
            return flaw(Part::Answer, answer.text);
        }
        None
    }

    /// The report, without a verdict when operations that may matter were not understood.
    pub(crate) fn apply(self, report: Report) -> Report {
        let others: u64 = self.others.iter().map(|(_, it)| it.count).sum();
        if others == 0 || (self.relevant == 0 && self.understood > 0) {
            return report;
        }
        let all = others + self.understood;
        let share = if self.understood == 0 {
            format!("none of the {all} operations")
        } else {
            format!("only {} of {all} operations", self.understood)
        };
        let reasons: Vec<String> = self.others.iter().map(|(_, it)| it.to_string()).collect();
        let mut report = report.without_verdict(format!(
            "the model {} understands {share}: {}",
            self.model,
            reasons.join("; ")
        ));
        report.figures.ops = all;
        report.not_understood = self.others.into_iter().map(|(_, it)| it).collect();
        report
    }
}

/// Two parts of a history whose violations do not depend on any operation that is not understood.
///
/// The first has the keys without such operations. The second ends each key before the first one is
/// invoked; if only its answer is not understood, its outcome is taken as unknown instead.
pub(crate) fn independent_parts(history: &History, options: &Options) -> Option<[History; 2]> {
    let (entries, survey) = (entries(history).ok()?, Survey::new(history, &options.model));
    let level = options.transactions.level;
    let ignores_real_time = history.is_without_real_time()
        || (options.model.has_levels() && level == level.without_real_time());
    // The row at which each affected key ends. Null stands for all keys.
    let mut ends: HashMap<ValueId, u32> = HashMap::new();
    let mut is_weakened = vec![false; history.len()];
    for entry in entries.iter().filter(|it| it.may_have_happened()) {
        let Some((part, _)) = survey.flaw(entry) else {
            continue;
        };
        // The argument of an unknown operation may name other keys.
        let is_local = options.by_key && (part != Part::Name || entry.argument.is_null());
        let key = if is_local { entry.key } else { ValueId::NULL };
        let end = ends.entry(key).or_insert(u32::MAX);
        match part {
            Part::Answer => is_weakened[entry.ended as usize] = true,
            _ if ignores_real_time => *end = 0,
            _ => *end = entry.invoked.min(*end),
        }
    }
    let mut end_by_row = vec![Some(0); history.len()];
    for entry in entries.iter().filter(|it| options.model.understands(it.f)) {
        let end = [entry.key, ValueId::NULL]
            .iter()
            .filter_map(|key| ends.get(key).copied())
            .min();
        for row in entry
            .completed()
            .into_iter()
            .chain([entry.invoked as usize])
        {
            end_by_row[row] = end;
        }
    }
    Some([Extent::SomeKeys, Extent::Prefix].map(|extent| {
        let is_kept = |row: &usize| {
            end_by_row[*row].is_none_or(|end| extent == Extent::Prefix && *row < end as usize)
        };
        let mut part = history.rebuilt(&mut (0..history.len()).filter(is_kept), &mut |row, op| {
            if is_weakened[row] {
                (op.type_, op.value) = (Type::Info, Value::Null);
            }
            true
        });
        part.extent = extent;
        part
    }))
}

/// The beginning of a value that may be long.
fn shortened(value: &Value) -> String {
    const CHARACTERS_MAX: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
