//! A history in columns.

mod marks;
mod metadata;
mod origin;
mod recorded;
mod sparse;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serde_json::Value;

use super::error::Unexpected;
use super::op::{Op, Process, Type};
use super::values::{ValueId, Values, name};
pub(crate) use marks::Marks;
pub(super) use metadata::FIELDS_MAX;
pub(crate) use metadata::TimeUnit;
use metadata::Timing;
use origin::Origin;
pub(super) use origin::locate;
use sparse::Sparse;

/// Ops in the order in which they were recorded. That order is the real-time order.
///
/// # Examples
/// ```
/// use ordeal_checker::history::{History, Op, Type};
///
/// let ops = [Op::new(0, Type::Invoke, "read", ()), Op::new(0, Type::Ok, "read", 7)];
/// let history: History = ops.into_iter().collect();
/// assert_eq!(history.len(), 2);
/// assert_eq!(history.op(1).value, 7);
/// ```
#[derive(Clone, Debug, Default)]
pub struct History {
    time: Vec<u64>,
    process: Vec<u32>,
    /// Function number and type, the type in the low two bits.
    tag: Vec<u16>,
    key: Vec<ValueId>,
    value: Vec<ValueId>,
    /// The index of each op that does not follow the index before it.
    index: Sparse<u64>,
    error: Sparse<ValueId>,
    node: Sparse<ValueId>,
    revision: Sparse<u64>,
    /// The line of each op in the user's file. Empty if there is no such file.
    line: Vec<u32>,
    /// The completions whose outcomes are open, with the numbers of their subjects in `origin`.
    open: Sparse<u32>,
    origin: Arc<Origin>,
    recorded: Option<Arc<recorded::Recorded>>,
    functions: Vec<String>,
    values: Values,
    notes: Vec<String>,
    /// Fields of clients' ops that are not recognized, with their values. Only a mapped file keeps long ones.
    ignored_fields: Vec<(String, Sparse<ValueId>)>,
    is_without_real_time: bool,
    /// The row in the file at which another recording begins, and the index of that op.
    restart: Option<(usize, u64)>,
    pub(crate) extent: Extent,
    pub(crate) timing: Timing,
    /// A by-product of pairing the ops: see [`History::may_answer`].
    pub(super) answering: OnceLock<u64>,
}

/// How much of a recording a history contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Extent {
    #[default]
    Whole,
    /// All operations on some of the keys.
    SomeKeys,
    /// Later operations and some answers are missing, so only final findings count.
    Prefix,
}

/// One op, borrowed.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// Nanoseconds since the run began.
    pub time: u64,
    /// The process.
    pub process: Process,
    /// Invocation or completion.
    pub type_: Type,
    /// The name of the operation.
    pub f: &'a str,
    /// The object that the operation is about.
    pub key: ValueId,
    /// The argument or the answer.
    pub value: ValueId,
}

/// The maximum number of distinct names, which are searched linearly.
const FUNCTIONS_MAX: usize = 1 << 10;
const TOO_MANY_FUNCTIONS: &str = "at most 1024 functions in a history";

impl History {
    /// An empty history.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of ops.
    pub fn len(&self) -> usize {
        self.time.len()
    }

    /// True if there are no ops.
    pub fn is_empty(&self) -> bool {
        self.time.is_empty()
    }

    /// Appends an op.
    ///
    /// # Panics
    /// If the history has more than 1,024 distinct names of operations.
    pub fn push(&mut self, op: &Op) {
        self.try_push(op).expect(TOO_MANY_FUNCTIONS);
    }

    /// Appends an op. Fails if the history would have too many names of operations.
    pub(super) fn try_push(&mut self, op: &Op) -> Result<(), Unexpected> {
        let f = self.try_function(&op.f)?;
        let key = self.values.intern(&op.key);
        let value = self.values.intern(&op.value);
        let row = self.push_row(op.time, op.process.raw(), op.type_, f, key, value);
        self.set_index(row, op.index);
        if let Some(error) = &op.error {
            let error = self.values.intern(&error.as_str().into());
            self.set_error(row, error);
        }
        if let Some(node) = &op.node {
            let node = self.values.intern(&node.as_str().into());
            self.set_node(row, node);
        }
        if let Some(revision) = op.revision {
            self.set_revision(row, revision);
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn push_row(
        &mut self,
        time: u64,
        process: u32,
        type_: Type,
        f: u16,
        key: ValueId,
        value: ValueId,
    ) -> usize {
        let row = self.time.len();
        assert!(
            row < u32::MAX as usize / 2,
            "a history holds fewer than 2^31 ops"
        );
        self.answering.take();
        self.time.push(time);
        self.process.push(process);
        self.tag.push(f << 2 | type_ as u16);
        self.key.push(key);
        self.value.push(value);
        row
    }

    /// Appends the ops of another history, without its notes. None, and no new op, if there would be too many
    /// ops or names, or a new ignored field.
    pub(super) fn append(&mut self, other: &History) -> Option<()> {
        let first = self.len();
        (!other.is_empty() && first + other.len() < u32::MAX as usize / 2).then_some(())?;
        let fields = other
            .ignored_fields()
            .map(|name| self.ignored_fields().position(|it| it == name));
        let fields: Vec<usize> = fields.collect::<Option<_>>()?;
        let functions = other.functions.iter().map(|name| self.function(name));
        let functions: Vec<u16> = functions.collect::<Option<_>>()?;
        let tag = |tag: &u16| functions[usize::from(tag >> 2)] << 2 | tag & 3;
        let id = self.values.adopt(&other.values);
        self.answering.take();
        self.time.extend(&other.time);
        self.line.extend(&other.line);
        self.process.extend(&other.process);
        self.tag.extend(other.tag.iter().map(tag));
        self.key.extend(other.key.iter().map(&id));
        self.value.extend(other.value.iter().map(&id));
        self.error.append(&other.error, first, &id);
        self.node.append(&other.node, first, &id);
        self.revision.append(&other.revision, first, u64::clone);
        for (at, (_, field)) in fields.into_iter().zip(&other.ignored_fields) {
            self.ignored_fields[at].1.append(field, first, &id);
        }
        for subject in other.ambiguities() {
            self.leave_open(subject.clone());
        }
        for &row in [0].iter().chain(&other.index.rows) {
            self.set_index(first + row as usize, other.index(row as usize));
        }
        Some(())
    }

    pub(crate) fn set_value(&mut self, row: usize, value: ValueId) {
        self.answering.take();
        self.value[row] = value;
    }

    pub(crate) fn set_type(&mut self, row: usize, type_: Type) {
        self.answering.take();
        self.tag[row] = self.tag[row] & !3 | type_ as u16;
    }

    pub(super) fn set_function(&mut self, row: usize, function: u16) {
        self.answering.take();
        self.tag[row] = function << 2 | self.tag[row] & 3;
    }

    /// Makes an operation a read of null. `read` is the number of a function.
    pub(crate) fn set_read_of_null(&mut self, [invocation, completion]: [usize; 2], read: u16) {
        for (row, type_) in [(invocation, Type::Invoke), (completion, Type::Ok)] {
            self.set_function(row, read);
            self.set_type(row, type_);
            self.set_value(row, ValueId::NULL);
        }
    }

    /// Turns completions into failures without a value, each with its error.
    pub(crate) fn set_failed(&mut self, failures: &[(usize, &str)]) {
        let mut errors: BTreeMap<usize, ValueId> = self.errors().collect();
        for &(row, error) in failures {
            self.set_type(row, Type::Fail);
            self.set_value(row, ValueId::NULL);
            errors.insert(row, self.values.string(error));
        }
        self.error = Sparse::default();
        for (row, error) in errors {
            self.set_error(row, error);
        }
    }

    pub(super) fn set_process(&mut self, row: usize, process: u32) {
        self.answering.take();
        self.process[row] = process;
    }

    pub(super) fn set_time(&mut self, row: usize, time: u64) {
        self.time[row] = time;
    }

    pub(crate) fn rename_function(&mut self, number: usize, name: &str) {
        name.clone_into(&mut self.functions[number]);
    }

    /// Renames operations, each from the first name to the second.
    pub fn rename_functions(&mut self, names: &[(String, String)]) {
        for number in 0..self.functions.len() {
            if let Some((_, name)) = names.iter().find(|(old, _)| *old == self.functions[number]) {
                self.rename_function(number, name);
            }
        }
    }

    pub(crate) fn set_index(&mut self, row: usize, index: u64) {
        let expected = match (self.index.rows.last(), self.index.values.last()) {
            (Some(&from), Some(&value)) => value.wrapping_add(row as u64 - u64::from(from)),
            _ => row as u64,
        };
        if index != expected {
            self.index.push(row, index);
        }
    }

    /// True if each op has a greater index than the one before it.
    pub(super) fn has_increasing_index(&self) -> bool {
        // Only ops whose index is not one more than the last are stored.
        let stored = self.index.rows.iter();
        let mut stored = stored.zip(&self.index.values);
        stored.all(|(&row, &value)| row == 0 || value > self.index(row as usize - 1))
    }

    pub(crate) fn set_key(&mut self, row: usize, key: ValueId) {
        self.key[row] = key;
    }

    pub(super) fn set_error(&mut self, row: usize, error: ValueId) {
        self.error.push(row, error);
    }

    pub(super) fn error_id(&self, row: usize) -> Option<ValueId> {
        self.error.get(row)
    }

    pub(super) fn set_node(&mut self, row: usize, node: ValueId) {
        self.node.push(row, node);
    }

    /// Removes all ops and returns them.
    pub(super) fn take(&mut self) -> History {
        let taken = std::mem::take(self);
        self.is_without_real_time = taken.is_without_real_time;
        self.timing.clone_from(&taken.timing);
        taken
    }

    pub(crate) fn set_revision(&mut self, row: usize, revision: u64) {
        self.revision.push(row, revision);
    }

    /// The number of a name. None if there are too many names.
    pub(crate) fn function(&mut self, name: &str) -> Option<u16> {
        if let Some(at) = self.functions.iter().position(|known| known == name) {
            return Some(at as u16);
        }
        if self.functions.len() == FUNCTIONS_MAX {
            return None;
        }
        self.functions.push(name.to_owned());
        Some(self.functions.len() as u16 - 1)
    }

    pub(super) fn try_function(&mut self, name: &str) -> Result<u16, Unexpected> {
        self.function(name)
            .ok_or_else(|| Unexpected::new(TOO_MANY_FUNCTIONS, format!("{name:?}")))
    }

    /// The number of a row's function.
    pub(crate) fn function_of(&self, row: usize) -> usize {
        usize::from(self.tag[row] >> 2)
    }

    /// The names of operations, by number.
    pub(crate) fn functions(&self) -> &[String] {
        &self.functions
    }

    pub(super) fn time_column(&self) -> &[u64] {
        &self.time
    }

    pub(crate) fn process_column(&self) -> &[u32] {
        &self.process
    }

    pub(crate) fn tag_column(&self) -> &[u16] {
        &self.tag
    }

    pub(crate) fn key_column(&self) -> &[ValueId] {
        &self.key
    }

    pub(crate) fn value_column(&self) -> &[ValueId] {
        &self.value
    }

    /// One op, borrowed.
    #[inline]
    pub fn row(&self, row: usize) -> Row<'_> {
        let tag = self.tag[row];
        Row {
            time: self.time[row],
            process: Process::from_raw(self.process[row]),
            type_: Type::ALL[usize::from(tag & 3)],
            f: &self.functions[usize::from(tag >> 2)],
            key: self.key[row],
            value: self.value[row],
        }
    }

    /// All ops, borrowed, in order.
    pub fn rows(&self) -> impl ExactSizeIterator<Item = Row<'_>> {
        (0..self.len()).map(|row| self.row(row))
    }

    /// One op, owned.
    pub fn op(&self, row: usize) -> Op {
        let it = self.row(row);
        let text = |id| name(self.values.value(id));
        Op {
            index: self.index(row),
            time: it.time,
            process: it.process,
            type_: it.type_,
            f: it.f.to_owned(),
            key: self.values.value(it.key),
            value: self.values.value(it.value),
            error: self.error.get(row).map(text),
            node: self.node.get(row).map(text),
            revision: self.revision.get(row),
        }
    }

    /// The name of the node that an op is about.
    pub fn node(&self, row: usize) -> Option<ValueId> {
        self.node.get(row)
    }

    /// All ops, owned, in order.
    pub fn ops(&self) -> impl ExactSizeIterator<Item = Op> {
        (0..self.len()).map(|row| self.op(row))
    }

    /// A history of some of the ops.
    #[must_use]
    pub fn filtered(&self, mut keep: impl FnMut(&Op) -> bool) -> History {
        self.rebuilt(&mut (0..self.len()), &mut |_, op| keep(op))
    }

    /// A history of some rows, with the same notes. `edit` may change the op of a row, and returns
    /// false to leave it out.
    pub(crate) fn rebuilt(
        &self,
        rows: &mut dyn Iterator<Item = usize>,
        edit: &mut dyn FnMut(usize, &mut Op) -> bool,
    ) -> History {
        let mut history = History::new().with_metadata_of(self);
        for row in rows {
            let mut op = self.op(row);
            if !edit(row, &mut op) {
                continue;
            }
            for ((_, old), (_, new)) in self.ignored_fields.iter().zip(&mut history.ignored_fields)
            {
                if let Some(id) = old.get(row) {
                    new.push(
                        history.time.len(),
                        history.values.intern(&self.values.value(id)),
                    );
                }
            }
            history.push(&op);
            history.copy_origin(self, row);
        }
        history
    }

    /// A history of these rows, in their order. Much faster than [`History::rebuilt`], but it keeps all values.
    pub(crate) fn selected(&self, rows: &[u32]) -> History {
        let mut history = self.renumbered(rows);
        for (new, &old) in rows.iter().enumerate() {
            history.set_index(new, self.index(old as usize));
        }
        history
    }

    /// Like [`History::selected`], but the index of each op is its new row.
    pub(super) fn renumbered(&self, rows: &[u32]) -> History {
        fn pick<T: Copy>(column: &[T], rows: &[u32]) -> Vec<T> {
            rows.iter().map(|&row| column[row as usize]).collect()
        }
        let fields = self.ignored_fields.iter();
        History {
            time: pick(&self.time, rows),
            process: pick(&self.process, rows),
            tag: pick(&self.tag, rows),
            key: pick(&self.key, rows),
            value: pick(&self.value, rows),
            error: self.error.selected(rows, self.len()),
            node: self.node.selected(rows, self.len()),
            revision: self.revision.selected(rows, self.len()),
            line: if self.has_lines() {
                pick(&self.line, rows)
            } else {
                Vec::new()
            },
            open: self.open.selected(rows, self.len()),
            functions: self.functions.clone(),
            values: self.values.clone(),
            ignored_fields: fields
                .map(|(name, it)| (name.clone(), it.selected(rows, self.len())))
                .collect(),
            extent: self.extent,
            ..History::new().with_metadata_of(self)
        }
    }

    /// The op's index in the recording.
    pub fn index(&self, row: usize) -> u64 {
        let at = self
            .index
            .rows
            .partition_point(|&from| from as usize <= row);
        match at.checked_sub(1) {
            Some(at) => {
                self.index.values[at].wrapping_add(row as u64 - u64::from(self.index.rows[at]))
            }
            None => row as u64,
        }
    }

    /// The error of an op that failed or has an unknown outcome.
    pub fn error(&self, row: usize) -> Option<String> {
        self.error.get(row).map(|id| name(self.values.value(id)))
    }

    /// The rows at which an operation of this name succeeded with this answer.
    pub(crate) fn rows_answering(&self, f: &str, answer: bool) -> Vec<usize> {
        let Some(answer) = self.values.find(&answer.into()) else {
            return Vec::new();
        };
        let is_wanted = |op: Row| op.value == answer && op.type_ == Type::Ok && op.f == f;
        (0..self.len())
            .filter(|&row| is_wanted(self.row(row)))
            .collect()
    }

    /// The rows that have errors, with these.
    pub(crate) fn errors(&self) -> impl Iterator<Item = (usize, ValueId)> {
        let rows = self.error.rows.iter().map(|&row| row as usize);
        rows.zip(self.error.values.iter().copied())
    }

    /// The rows with this error.
    pub(crate) fn rows_with_error(&self, error: &str) -> Vec<u32> {
        let Some(wanted) = self.values.find(&Value::from(error)) else {
            return Vec::new();
        };
        let pairs = self.error.rows.iter().zip(&self.error.values);
        pairs
            .filter(|&(_, &id)| id == wanted)
            .map(|(&row, _)| row)
            .collect()
    }

    /// The position that the system gave the operation in its own order.
    pub fn revision(&self, row: usize) -> Option<u64> {
        self.revision.get(row)
    }

    /// True if any op has a revision.
    pub(crate) fn has_revisions(&self) -> bool {
        !self.revision.rows.is_empty()
    }

    /// The interned values.
    pub fn values(&self) -> &Values {
        &self.values
    }

    pub(crate) fn values_mut(&mut self) -> &mut Values {
        &mut self.values
    }

    /// Bytes of memory held.
    pub fn memory_bytes(&self) -> usize {
        self.time.capacity() * 8
            + (self.process.capacity() + self.line.capacity()) * 4
            + self.tag.capacity() * 2
            + (self.key.capacity() + self.value.capacity()) * 4
            + self.index.memory_bytes()
            + self.error.memory_bytes()
            + self.open.memory_bytes()
            + self.node.memory_bytes()
            + self.revision.memory_bytes()
            + self
                .ignored_fields
                .iter()
                .map(|(_, it)| it.memory_bytes())
                .sum::<usize>()
            + self.values.memory_bytes()
    }
}

impl<'a> Extend<&'a Op> for History {
    fn extend<I: IntoIterator<Item = &'a Op>>(&mut self, ops: I) {
        ops.into_iter().for_each(|op| self.push(op));
    }
}

impl FromIterator<Op> for History {
    fn from_iter<I: IntoIterator<Item = Op>>(ops: I) -> Self {
        let mut history = History::new();
        ops.into_iter().for_each(|op| history.push(&op));
        history
    }
}
