//! A copy of a recording ends with marks: ops of the nemesis that keep what the recording states, leaves open and
//! has in unknown fields. A check from disk carries the same marks to each bucket.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::History;
use super::origin::FreeForm;
use crate::history::stated::Stated;
use crate::history::{Op, Process, Subject, Type, name};

/// The function of a mark.
const MARK: &str = "in-doubt";

/// The function of the mark for [`Subject::Unread`], whose value is only its text.
const UNREAD: &str = "not-understood";

/// The value of a mark that has neither a [`Subject`] nor the open outcomes.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mark {
    FreeForm(FreeForm),
    Stated(Stated),
    /// The names of the unknown fields.
    Ignored(Vec<String>),
    /// Only in copies of version 0.2.
    Failures,
}

/// The marks of a history that is read in parts.
#[derive(Default)]
pub(crate) struct Marks(Vec<(&'static str, Value)>);

impl Marks {
    /// Adds the marks among the ops of a part, and those of its own that a copy in blocks would get.
    pub(crate) fn collect(&mut self, part: &History, losses: &[Subject]) {
        for mark in part
            .marks_in_ops()
            .into_iter()
            .chain(part.own_marks(losses))
        {
            if !self.0.contains(&mark) {
                self.0.push(mark);
            }
        }
    }

    /// Gives the marks of the whole history to some of its ops.
    pub(crate) fn apply(&self, history: &mut History) {
        for (f, value) in &self.0 {
            history.restore_mark(f, value);
        }
    }
}

impl History {
    fn own_marks(&self, losses: &[Subject]) -> Vec<(&'static str, Value)> {
        let subjects = self.ambiguities().iter();
        let subjects = subjects.filter(|it| !matches!(it, Subject::Value(..)));
        let subjects = subjects.chain(losses).map(|subject| match subject {
            Subject::Unread(what, _) => (UNREAD, json!(what)),
            other => (MARK, json!(other)),
        });
        let ignored: Vec<String> = self.unused_fields().map(str::to_owned).collect();
        let stated = &self.origin.stated;
        let others = [
            self.origin.free_form().map(Mark::FreeForm),
            (*stated != Stated::default()).then(|| Mark::Stated(stated.clone())),
            (!ignored.is_empty()).then_some(Mark::Ignored(ignored)),
        ];
        let others = others.iter().flatten().map(|it| json!(it));
        let others = others.chain(self.open_rows_as_json());
        subjects.chain(others.map(|it| (MARK, it))).collect()
    }

    /// The marks of a copy in any format. `losses` are the ambiguities that only the copy has.
    pub(in crate::history) fn marks(&self, losses: &[Subject]) -> Option<History> {
        let last = self.len().checked_sub(1).map(|row| self.op(row));
        let (index, time) = last.map_or((0, 0), |it| (it.index.saturating_add(1), it.time));
        let op = |((f, value), number)| Op {
            index: index.saturating_add(number),
            time,
            process: Process::Nemesis,
            ..Op::new(0, Type::Info, f, value)
        };
        let mut marks: History = self
            .own_marks(losses)
            .into_iter()
            .zip(0..)
            .map(op)
            .collect();
        marks.is_without_real_time = self.is_without_real_time;
        marks.timing.clone_from(&self.timing);
        (!marks.is_empty()).then_some(marks)
    }

    /// Takes the marks of a copy out of its ops.
    pub(in crate::history) fn restore_marks(&mut self) {
        let marks = self.marks_in_ops();
        if marks.is_empty() {
            return;
        }
        // The names of the marks must go too. That is cheap if they are the last ones.
        let is_mark = |f: &str| [MARK, UNREAD].contains(&f);
        let kept = self.functions.iter().take_while(|f| !is_mark(f)).count();
        let others = (0..self.len() as u32).filter(|&row| self.function_of(row as usize) < kept);
        let others: Vec<u32> = others.collect();
        if others.len() + marks.len() == self.len() {
            *self = self.selected(&others);
            self.functions.truncate(kept);
        } else {
            *self = self.filtered(|op| !is_mark(&op.f) || op.process != Process::Nemesis);
        }
        Marks(marks).apply(self);
    }

    fn marks_in_ops(&self) -> Vec<(&'static str, Value)> {
        let mark = |f: &str| [MARK, UNREAD].into_iter().find(|it| *it == f);
        if self.functions.iter().all(|f| mark(f).is_none()) {
            return Vec::new();
        }
        let ops = self.rows().filter(|op| op.process == Process::Nemesis);
        ops.filter_map(|op| Some((mark(op.f)?, self.values.value(op.value))))
            .collect()
    }

    fn restore_mark(&mut self, f: &str, value: &Value) {
        if f == UNREAD {
            return self.leave_open(Subject::Unread(name(value.clone()), Vec::new()));
        }
        match (Subject::deserialize(value), Mark::deserialize(value)) {
            (Ok(subject), _) => self.leave_open(subject),
            (_, Ok(Mark::FreeForm(kept))) => self.restore_free_form(kept),
            (_, Ok(Mark::Stated(stated))) => self.origin_mut().stated.overrule(&stated),
            (_, Ok(Mark::Failures)) => self.restore_failures(),
            (_, Ok(Mark::Ignored(fields))) => {
                self.origin_mut().is_mapped = true;
                self.list_ignored_fields(&fields);
            }
            _ if self.restore_open_rows(value).is_some() => {}
            _ => {
                let what = format!("an op {MARK:?} of the nemesis");
                self.leave_open(Subject::Unread(what, Vec::new()));
            }
        }
    }
}
