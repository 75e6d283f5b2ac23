//! The link between a history and the user's files: the line of each op, and what they leave open.

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{History, Sparse};
use crate::history::ambiguity::{OpenRow, Outcomes};
use crate::history::stated::Stated;
use crate::history::{Subject, Type, ValueId};

/// What a history shares with all histories that are derived from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origin {
    /// If there are several files: the name of each, and the number of lines before it.
    pub(crate) files: Vec<(String, u64)>,
    /// Each field of a mapped file, with the name of its role.
    pub(crate) fields: Vec<(String, Option<&'static str>)>,
    /// All that the recording leaves open.
    pub(super) ambiguities: Vec<Subject>,
    /// True unless Jepsen's `type` states the outcomes. Unknown fields and odd answers may then matter.
    pub(crate) is_free_form: bool,
    /// The fields with the answers of reads, and with those of other operations.
    pub(crate) answer_fields: Option<[String; 2]>,
    /// Answers and expected values that the mapping declares to be ordinary values.
    pub(crate) plain_answers: HashSet<String>,
    /// In a copy, which has no `fields`: [`Origin::names_answers`] of the recording.
    named_answers: bool,
    /// True if the unknown fields stay unknown whatever their names, because a mapping has passed over them.
    pub(crate) is_mapped: bool,
    pub(crate) stated: Stated,
}

/// What a copy keeps of a free-form recording, so that it is checked in the same way although it has Jepsen's `type`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FreeForm {
    names_answers: bool,
    plain_answers: BTreeSet<String>,
    /// Only in copies of earlier releases, for [`Subject::Lost`].
    #[serde(default, skip_serializing)]
    lost_field: Option<String>,
}

impl Origin {
    /// False if the answers of reads may be in a field with another role.
    pub(crate) fn names_answers(&self) -> bool {
        let has = |role| self.fields.iter().any(|it| it.1 == Some(role));
        self.named_answers || has("output") || (has("value") && !has("outcome"))
    }

    pub(super) fn free_form(&self) -> Option<FreeForm> {
        self.is_free_form.then(|| FreeForm {
            names_answers: self.names_answers(),
            plain_answers: self.plain_answers.iter().cloned().collect(),
            lost_field: None,
        })
    }
}

/// The file that has a line of several joined files, and the line within it.
#[inline]
pub(crate) fn locate(files: &[(String, u64)], line: u64) -> Option<(&str, u64)> {
    let (name, before) = files[..files.partition_point(|it| it.1 < line)].last()?;
    Some((name, line - before))
}

impl History {
    pub(crate) fn origin(&self) -> &Origin {
        &self.origin
    }

    pub(crate) fn origin_mut(&mut self) -> &mut Origin {
        Arc::make_mut(&mut self.origin)
    }

    /// Gives this line to the ops that were added since the last call.
    #[inline]
    pub(in crate::history) fn end_line(&mut self, line: u64) {
        while self.line.len() < self.time.len() {
            self.line.push(line as u32);
        }
    }

    /// Gives a line of its own to each op that has none yet.
    pub(in crate::history) fn end_lines(&mut self, first: u64) {
        let count = (self.len() - self.line.len()) as u64;
        self.line.extend((first..first + count).map(|it| it as u32));
    }

    /// Makes the lines of a piece count from the start of its file.
    pub(in crate::history) fn shift_lines(&mut self, lines_above: u64) {
        for line in &mut self.line {
            *line = line.wrapping_add(lines_above as u32);
        }
    }

    /// Gives the new ops the line of an op in another history, and the last of them its open outcome.
    pub(in crate::history) fn copy_origin(&mut self, other: &History, row: usize) {
        if let Some(&line) = other.line.get(row) {
            self.end_line(line.into());
        }
        if let Some(subject) = other.open.get(row) {
            self.open.push(self.len() - 1, subject);
        }
    }

    /// False for binary files, for Ordeal's own recordings, and for histories that a program has built.
    pub(crate) fn has_lines(&self) -> bool {
        !self.is_empty() && self.line.len() == self.len()
    }

    /// The line of an op, with its file if there are several.
    pub(crate) fn line(&self, row: usize) -> Option<(Option<&str>, u64)> {
        let line = u64::from(*self.line.get(row)?);
        let located = locate(&self.origin.files, line);
        Some(located.map_or((None, line), |(file, line)| (Some(file), line)))
    }

    /// "line 7", "line 7 of a.csv" or "op 12".
    pub(crate) fn place(&self, row: usize) -> String {
        match self.line(row) {
            Some((Some(file), line)) => format!("line {line} of {file}"),
            Some((None, line)) => format!("line {line}"),
            None => format!("op {}", self.index(row)),
        }
    }

    /// The completions whose outcomes are open, in order.
    pub(crate) fn open_rows(&self) -> impl ExactSizeIterator<Item = OpenRow<'_>> {
        let pairs = self.open.rows.iter().zip(&self.open.values);
        pairs.map(|(&row, &subject)| self.open_row(row, subject))
    }

    fn open_row(&self, row: u32, subject: u32) -> OpenRow<'_> {
        let Subject::Value(field, value, outcomes) = &self.ambiguities()[subject as usize] else {
            unreachable!("only values leave outcomes open");
        };
        OpenRow {
            row: row as usize,
            field,
            value: value.into(),
            outcomes: *outcomes,
        }
    }

    /// Adds a subject without a search for the same one, and returns its number.
    pub(in crate::history) fn add_subject(&mut self, subject: Subject) -> u32 {
        self.origin_mut().ambiguities.push(subject);
        self.ambiguities().len() as u32 - 1
    }

    /// Takes rows with the numbers of [values](Subject::Value). A row may have several.
    pub(in crate::history) fn set_open_rows(&mut self, mut open: Vec<(u32, u32)>) {
        open.sort_unstable();
        let mut joined = HashMap::new();
        let (mut rows, mut values) = (Vec::new(), Vec::new());
        for same in open.chunk_by(|a, b| a.0 == b.0) {
            let (row, first) = same[0];
            let number = same[1..].iter().fold(first, |earlier, &(_, next)| {
                *joined
                    .entry((earlier, next))
                    .or_insert_with(|| self.join_values(earlier, next))
            });
            rows.push(row);
            values.push(number);
        }
        self.open = Sparse { rows, values };
    }

    /// The number of a value with the outcomes of both. If possible, it is one that may stand for a failure.
    fn join_values(&mut self, first: u32, second: u32) -> u32 {
        let [one, other] = [first, second].map(|it| self.open_row(0, it));
        if other.outcomes.is_within(one.outcomes) {
            return first;
        } else if one.outcomes.is_within(other.outcomes) {
            return second;
        }
        let both = one.outcomes | other.outcomes;
        let named = if one.outcomes.intersects(Outcomes::NO_EFFECT) {
            one
        } else {
            other
        };
        self.add_subject(Subject::Value(named.field.into(), named.value.into(), both))
    }

    pub(super) fn restore_free_form(&mut self, kept: FreeForm) {
        let origin = self.origin_mut();
        origin.is_free_form = true;
        origin.is_mapped = true;
        origin.named_answers = kept.names_answers;
        origin.plain_answers.extend(kept.plain_answers);
        if let Some(field) = kept.lost_field {
            self.leave_open(Subject::Lost(field));
        }
    }

    /// The open rows as a copy keeps them: `[index, field, value, outcomes]` for each.
    pub(super) fn open_rows_as_json(&self) -> Option<Value> {
        let entry = |it: OpenRow| json!([self.index(it.row), it.field, it.value, it.outcomes]);
        (self.open_rows().len() > 0).then(|| self.open_rows().map(entry).collect())
    }

    /// The reverse of [`History::open_rows_as_json`]. None for any other value.
    pub(super) fn restore_open_rows(&mut self, json: &Value) -> Option<()> {
        let mut by_index = HashMap::new();
        for (index, field, value, outcomes) in Vec::<(u64, _, _, _)>::deserialize(json).ok()? {
            let subject = self.add_subject(Subject::Value(field, value, outcomes));
            by_index.insert(index, subject);
        }
        let completions = (0..self.len()).filter(|&row| self.row(row).type_ != Type::Invoke);
        let open =
            completions.filter_map(|row| Some((row as u32, *by_index.get(&self.index(row))?)));
        self.set_open_rows(open.collect());
        Some(())
    }

    /// Opens the outcome of each `info` with the value `false`, as a copy of version 0.2 may ask.
    pub(super) fn restore_failures(&mut self) {
        let subject = Subject::Value("ok".into(), "false".into(), Outcomes::NOT_OK);
        let subject = self.add_subject(subject);
        let no = self.values.find(&false.into());
        let open = self
            .rows()
            .zip(0..)
            .filter(|(op, _)| op.type_ == Type::Info && Some(op.value) == no);
        self.set_open_rows(open.map(|(_, row)| (row, subject)).collect());
    }

    /// The number of an unknown field, for [`History::keep_value`].
    pub(in crate::history) fn add_ignored_field(&mut self, name: &str) -> usize {
        let known = self.ignored_fields().position(|it| it == name);
        known.unwrap_or_else(|| {
            self.ignored_fields
                .push((name.to_owned(), Sparse::default()));
            self.ignored_fields.len() - 1
        })
    }

    /// Adds unknown fields that no op has, such as those at the top of a file.
    pub(in crate::history) fn list_ignored_fields(&mut self, names: &[String]) {
        for name in names.iter().take(super::FIELDS_MAX) {
            self.add_ignored_field(name);
        }
    }

    #[inline]
    pub(in crate::history) fn keep_value(&mut self, field: usize, row: usize, value: ValueId) {
        self.ignored_fields[field].1.push(row, value);
    }

    /// The value of an unknown field in each row.
    pub(crate) fn ignored_column(&self, name: &str) -> Vec<ValueId> {
        let mut column = vec![ValueId::NULL; self.len()];
        for (_, field) in self.ignored_fields.iter().filter(|it| it.0 == name) {
            for (&row, &value) in field.rows.iter().zip(&field.values) {
                column[row as usize] = value;
            }
        }
        column
    }
}
