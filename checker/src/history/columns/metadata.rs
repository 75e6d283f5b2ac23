//! What a history knows about its recording besides the ops: notes, unknown fields, and how far its
//! times can be trusted.

use serde_json::Value;

use super::{History, Sparse};
use crate::history::ambiguity::Subject;
use crate::history::values::ValueId;

/// How the times and the order of a history were obtained.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timing {
    pub(crate) unit: TimeUnit,
    /// True if the ops were sorted by time.
    pub(crate) is_sorted: bool,
    /// True if the file numbers its ops, which orders those with the same time.
    pub(crate) has_indexes: bool,
    /// Why the order of the file may not be that of real time.
    pub(crate) doubt: Option<String>,
}

/// How certain it is that the times are nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TimeUnit {
    /// They are integers of the field `time`, or positions.
    #[default]
    Assumed,
    /// They were converted from a unit that the recording states.
    Stated,
    /// They were converted from the most likely unit.
    Guessed,
}

/// The most distinct names of fields in a file.
pub(in crate::history) const FIELDS_MAX: usize = 1 << 10;

/// The longest text that is kept of an unrecognized field in Jepsen's format.
const LENGTH_MAX: usize = 64;

impl History {
    /// True if the recording does not tell which operations overlapped. Only the order of each
    /// process counts then.
    pub(crate) fn is_without_real_time(&self) -> bool {
        self.is_without_real_time
    }

    pub(in crate::history) fn set_without_real_time(&mut self) {
        self.is_without_real_time = true;
        self.note("the recording has no times: only the order within each process is known".into());
    }

    pub(in crate::history) fn restart(&self) -> Option<(usize, u64)> {
        self.restart
    }

    pub(in crate::history) fn set_restart(&mut self, row: Option<usize>) {
        self.restart = row.map(|row| (row, self.index(row)));
    }

    /// Oddities that a reader tolerated, such as a torn last line.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    pub(crate) fn note(&mut self, note: String) {
        self.notes.push(note);
    }

    /// Records that the file ends within a line or a block, which was left out.
    pub(in crate::history) fn note_truncated(&mut self, part: &str) {
        self.note(format!("ignored {part}, which is truncated"));
        self.leave_open(Subject::End);
    }

    /// The names of fields of clients' ops that are not recognized.
    pub fn ignored_fields(&self) -> impl Iterator<Item = &str> {
        self.ignored_fields.iter().map(|(name, _)| name.as_str())
    }

    /// True if an op has such a field, and it is not null, false or an empty list.
    pub(crate) fn has_ignored_field(&self, name: &str, row: u32) -> bool {
        let field = self.ignored_fields.iter().find(|(it, _)| it == name);
        let value = field.and_then(|(_, values)| values.get(row as usize));
        value.is_some_and(|it| !matches!(self.values.json_bytes(it), Some(b"false" | b"[]")))
    }

    /// True if such a field has no value but `false`, apart from those that were not kept.
    pub(crate) fn has_only_flags(&self, name: &str) -> bool {
        let mut values = self.values_of_field(name);
        values.all(|it| matches!(it.1, Value::Null | Value::Bool(false)))
    }

    /// The first unrecognized field with a value that is left out when a copy is read.
    pub(in crate::history) fn field_with_large_values(&self) -> Option<&str> {
        let is_large = |id: &ValueId| {
            let json = self.values.json_bytes(*id).unwrap_or_default();
            json.len() > LENGTH_MAX + 2 || matches!(json, [b'{' | b'[', ..])
        };
        let mut fields = self.ignored_fields.iter();
        let (name, _) = fields.find(|(_, field)| field.values.iter().any(is_large))?;
        Some(name)
    }

    /// The unknown fields that a verdict and a copy list: all but the marks of final reads, which models know.
    pub(crate) fn unused_fields(&self) -> impl Iterator<Item = &str> {
        self.ignored_fields().filter(|it| !it.starts_with("final"))
    }

    /// The unknown fields of which some op has a value.
    pub(in crate::history) fn fields_with_values(&self) -> impl Iterator<Item = &str> {
        let fields = self.ignored_fields.iter();
        fields.filter(|it| !it.1.rows.is_empty()).map(|it| &*it.0)
    }

    /// Records an unrecognized field of the next op. As many names are kept as a copy of any log can have.
    /// Unless it `is_needed`, a value other than a number, false or a short text is only kept as null.
    pub(in crate::history) fn ignore_field(&mut self, name: &str, value: &Value, is_needed: bool) {
        if self.ignored_fields.len() >= FIELDS_MAX && self.ignored_fields().all(|it| it != name) {
            return;
        }
        let field = self.add_ignored_field(name);
        let is_short = value.is_number()
            || *value == false
            || value.as_str().is_some_and(|it| it.len() <= LENGTH_MAX);
        if is_short || (is_needed && !value.is_null()) {
            let value = self.values.intern(value);
            self.keep_value(field, self.len(), value);
        } else if ![Value::Null, Value::Array(Vec::new())].contains(value) {
            self.keep_value(field, self.len(), ValueId::NULL);
        }
    }

    /// Copies the notes, the names of ignored fields, the lack of real time, and the restart.
    pub(in crate::history) fn with_metadata_of(mut self, other: &History) -> History {
        let names = other
            .ignored_fields()
            .map(|name| (name.to_owned(), Sparse::default()));
        self.ignored_fields.extend(names);
        self.adopt_metadata(other, &[]);
        self
    }

    /// Copies all that another history knows about the recording. If both have the same rows, that can include unknown `fields`.
    pub(in crate::history) fn adopt_metadata(&mut self, other: &History, fields: &[&str]) {
        for name in fields {
            if self.ignored_fields().any(|it| it == *name) {
                continue;
            }
            let field = self.add_ignored_field(name);
            for (row, value) in other.values_of_field(name) {
                let value = self.values.intern(&value);
                self.keep_value(field, row, value);
            }
        }
        self.notes.extend(other.notes.iter().cloned());
        self.is_without_real_time |= other.is_without_real_time;
        self.restart = other.restart;
        self.origin.clone_from(&other.origin);
        self.recorded.clone_from(&other.recorded);
        self.timing.clone_from(&other.timing);
    }

    /// Adds a note if time runs backwards.
    pub(in crate::history) fn note_time_order(&mut self) {
        let backwards = |pair: &[u64]| pair[1] < pair[0];
        let times = self.time.windows(2).filter(|pair| backwards(pair)).count();
        if let Some(row) = self.time.windows(2).position(backwards) {
            let (before, after, index) = (self.time[row], self.time[row + 1], self.index(row + 1));
            self.note(format!(
                "time runs backwards at op {index}, from {before} to {after} ns ({times} times in \
                 all)"
            ));
        }
    }

    /// Records that the order of the file may not be that of real time.
    pub(in crate::history) fn doubt_order(&mut self, why: String) {
        self.is_without_real_time = true;
        if self.timing.doubt.is_none() {
            self.note("only the order within each process is known".into());
            self.timing.doubt = Some(why);
        }
    }

    pub(in crate::history) fn leave_open(&mut self, subject: Subject) {
        if !self.is_open(&subject) {
            self.add_subject(subject);
        }
    }

    pub(crate) fn is_open(&self, subject: &Subject) -> bool {
        self.ambiguities().contains(subject)
    }

    pub(crate) fn ambiguities(&self) -> &[Subject] {
        &self.origin.ambiguities
    }

    /// The ticks of [`Subject::Times`] and of [`Subject::Durations`], or 0.
    pub(crate) fn rounding_ns(&self) -> (u64, u64) {
        let subjects = self.ambiguities().iter();
        subjects.fold((0, 0), |(times, durations), subject| match *subject {
            Subject::Times(tick_ns) => (tick_ns, durations),
            Subject::Durations(tick_ns) => (times, tick_ns),
            _ => (times, durations),
        })
    }

    /// Why the history is without real time.
    pub(crate) fn why_without_real_time(&self) -> &str {
        let doubt = self.timing.doubt.as_deref();
        doubt.unwrap_or("the recording has no times")
    }

    /// The unknown fields of an op that a copy keeps: all but those that would clash with its numbers or
    /// its time. Values that were not kept are true.
    pub(in crate::history) fn ignored_fields_of(
        &self,
        row: usize,
    ) -> impl Iterator<Item = (&str, Value)> {
        self.ignored_fields
            .iter()
            .filter_map(move |(name, values)| {
                let value = Some(self.values.value(values.get(row)?)).filter(|it| !it.is_null());
                let is_kept = !["index", "time", "revision"].contains(&name.as_str());
                is_kept.then(|| (name.as_str(), value.unwrap_or(true.into())))
            })
    }

    /// The rows that have an unknown field, with its values. Long values are null.
    pub(in crate::history) fn values_of_field(
        &self,
        name: &str,
    ) -> impl Iterator<Item = (usize, Value)> {
        let field = self.ignored_fields.iter().find(|(it, _)| it == name);
        let pairs = field
            .into_iter()
            .flat_map(|(_, it)| it.rows.iter().zip(&it.values));
        pairs.map(|(&row, &id)| (row as usize, self.values.value(id)))
    }

    /// Converts the times to nanoseconds since the first.
    pub(in crate::history) fn rescale_times(&mut self, first: u64, unit_ns: u64) {
        for time in &mut self.time {
            *time = (*time - first) * unit_ns;
        }
    }

    /// Sets the time of each op. The field that they come from is then a known one.
    pub(in crate::history) fn take_times_from(&mut self, field: &str, times: Vec<u64>) {
        assert_eq!(times.len(), self.len());
        self.time = times;
        self.ignored_fields.retain(|(name, _)| name != field);
    }
}
