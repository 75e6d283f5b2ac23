//! A history may be derived from another: as a prefix, with other spellings of its values, or as another reading. A proof
//! still shows each op as it was recorded.

use std::sync::{Arc, OnceLock};

use super::History;
use crate::history::{Op, Type};

#[derive(Debug)]
pub(super) struct Recorded {
    history: History,
    /// The rows in the order of their indexes. Empty unless all indexes differ.
    rows: OnceLock<Vec<u32>>,
}

impl History {
    /// Keeps the history that this one is derived from, or the one that that is derived from.
    pub(crate) fn set_derived_from(&mut self, original: &History) {
        let recorded = || {
            Arc::new(Recorded {
                history: original.clone(),
                rows: OnceLock::new(),
            })
        };
        self.recorded = Some(original.recorded.clone().unwrap_or_else(recorded));
    }

    /// A copy to derive another history from.
    pub(crate) fn derived(&self) -> History {
        let mut copy = self.clone();
        copy.set_derived_from(self);
        copy
    }

    /// The recorded history, and the row in it that has this op.
    fn recorded_row(&self, row: usize) -> (&History, usize) {
        let found = self
            .recorded
            .as_deref()
            .and_then(|Recorded { history, rows }| {
                let index = |row: &u32| history.index(*row as usize);
                let rows = rows.get_or_init(|| {
                    let mut rows: Vec<u32> = (0..history.len() as u32).collect();
                    if history.has_increasing_index() {
                        return rows;
                    }
                    rows.sort_by_cached_key(index);
                    let are_unique = rows.is_sorted_by(|one, next| index(one) < index(next));
                    if are_unique { rows } else { Vec::new() }
                });
                let at = rows.binary_search_by_key(&self.index(row), index).ok()?;
                Some((history, rows[at] as usize))
            });
        found.unwrap_or((self, row))
    }

    /// An op as it was recorded, with the key that it was checked under. One whose outcome was taken as unknown says so.
    pub(crate) fn shown_op(&self, row: usize) -> Op {
        let (history, at) = self.recorded_row(row);
        let (own, mut op) = (self.op(row), history.op(at));
        if own.type_ == Type::Info && op.type_ != Type::Info {
            (op.type_, op.value) = (own.type_, own.value);
        }
        Op { key: own.key, ..op }
    }

    /// The recorded completion of an invocation that has none in this history, with its row in the recording.
    pub(crate) fn later_completion(&self, invocation: usize) -> Option<(usize, Op)> {
        let (history, at) = self.recorded_row(invocation);
        let processes = history.process_column();
        let next = (at + 1..history.len()).find(|&row| processes[row] == processes[at])?;
        (history.row(next).type_ != Type::Invoke).then(|| (next, history.op(next)))
    }

    /// The shown ops of some rows and the `later` completions, in the order of the recording.
    pub(crate) fn shown_ops(
        &self,
        rows: impl Iterator<Item = usize>,
        mut later: Vec<(usize, Op)>,
    ) -> Vec<Op> {
        later.extend(rows.map(|row| (self.recorded_row(row).1, self.shown_op(row))));
        later.sort_by_key(|it| it.0);
        later.into_iter().map(|it| it.1).collect()
    }
}
