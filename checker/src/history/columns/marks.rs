//! A copy of a recording ends with marks: ops of the nemesis that keep what the recording left open.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Doubt, History};
use crate::history::{Op, Process, Type, name};

/// The function of the op that names a part of the recording that was not understood.
const UNREAD: &str = "not-understood";

/// The function of the op that keeps a [`Doubt`] in a copy.
const DOUBT: &str = "in-doubt";

/// The marks of a history that is read in parts.
#[derive(Default)]
pub(crate) struct Marks {
    doubts: Vec<Value>,
    unread: Option<String>,
}

impl Marks {
    pub(crate) fn collect(&mut self, part: &History) {
        self.doubts.extend(part.marked_doubts());
        self.unread = self.unread.take().or_else(|| part.unread());
    }

    /// Gives the doubts of the whole history to some of its ops.
    pub(crate) fn apply(&self, history: &mut History) {
        self.doubts.iter().for_each(|it| history.restore_doubt(it));
        if let Some(what) = &self.unread {
            history.add_unread(what.clone());
        }
    }
}

impl History {
    /// The first part of the recording that was not understood, and may change the verdict.
    pub(crate) fn unread(&self) -> Option<String> {
        self.unread.clone().or_else(|| {
            self.functions().iter().find(|f| *f == UNREAD)?;
            let mark = self
                .rows()
                .find(|op| op.f == UNREAD && op.process == Process::Nemesis)?;
            Some(name(self.values.value(mark.value)))
        })
    }

    /// Ops that keep the doubts, the open questions and [`History::unread`] in a copy, whatever its format.
    /// `omitted` names a part that the copy lacks.
    pub(in crate::history) fn marks(&self, omitted: Option<&String>) -> Option<History> {
        let doubts = self.doubts.iter().map(|it| json!(it));
        let doubts = doubts
            .chain(
                self.origin
                    .free_form_as_json(self.field_with_large_values()),
            )
            .chain(self.questions_as_json())
            .map(|it| (DOUBT, it));
        let marks = self
            .unread
            .iter()
            .chain(omitted)
            .map(|it| (UNREAD, json!(it)))
            .chain(doubts);
        let last = self.len().checked_sub(1).map(|row| self.op(row));
        let (index, time) = last.map_or((0, 0), |it| (it.index.saturating_add(1), it.time));
        let op = |((f, value), number)| Op {
            index: index.saturating_add(number),
            time,
            process: Process::Nemesis,
            ..Op::new(0, Type::Info, f, value)
        };
        let mut mark: History = marks.zip(0..).map(op).collect();
        mark.is_without_real_time = self.is_without_real_time;
        mark.timing.clone_from(&self.timing);
        (!mark.is_empty()).then_some(mark)
    }

    /// Takes the doubts of a copy out of its ops.
    pub(in crate::history) fn restore_doubts(&mut self) {
        let marks = self.marked_doubts();
        if marks.is_empty() {
            return;
        }
        // The name of the marks must go too. That is cheap if it is the last one.
        let last = self.functions.len() - 1;
        let others = (0..self.len() as u32).filter(|&row| self.function_of(row as usize) != last);
        let others: Vec<u32> = others.collect();
        if self.functions[last] == DOUBT && others.len() + marks.len() == self.len() {
            *self = self.selected(&others);
            self.functions.pop();
        } else {
            *self = self.filtered(|op| op.f != DOUBT || op.process != Process::Nemesis);
        }
        for mark in &marks {
            self.restore_doubt(mark);
        }
    }

    fn marked_doubts(&self) -> Vec<Value> {
        if self.functions.iter().all(|f| f != DOUBT) {
            return Vec::new();
        }
        let marks = self
            .rows()
            .filter(|op| op.process == Process::Nemesis && op.f == DOUBT);
        marks.map(|op| self.values.value(op.value)).collect()
    }

    fn restore_doubt(&mut self, mark: &Value) {
        match Doubt::deserialize(mark) {
            Ok(Doubt::Failures) => self.restore_failures(),
            Ok(doubt) => self.doubt(doubt),
            Err(_) if self.origin_mut().restore_free_form(mark).is_some() => {}
            Err(_) if self.restore_questions(mark).is_some() => {}
            Err(_) => self.add_unread(format!("an op {DOUBT:?} of the nemesis")),
        }
    }
}
