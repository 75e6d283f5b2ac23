//! Collects how the operations of a file have ended, without judging it.
//!
//! Only the whole file shows what a value means: a missing flag matters if other records have it. Records that
//! agree in all that bears on the outcome share an [`Ending`], so that it is judged once.

use serde_json::Value;

use super::cell::Cell;
use super::names::Kind;

/// The number of recent endings that a record is compared with.
const RECENT: usize = 4;

/// The kind of answer in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// There is no field for one, so the completion repeats the argument.
    Echo,
    Null,
    Zero,
    /// A zero that may just fill an unused field, as in Go.
    Unset,
    False,
    Data,
}

/// What a record shows besides the values that tell its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) f: u16,
    pub(super) kind: Kind,
    pub(super) answer: Answer,
    /// True if the field `output` has a value.
    pub(super) has_output: bool,
    pub(super) has_end: bool,
    pub(super) has_version: bool,
}

impl Shape {
    pub(super) fn has_read(self) -> bool {
        self.kind == Kind::Read && self.answer == Answer::Data
    }

    fn slot(self) -> usize {
        usize::from(self.f) << 6
            | (self.answer as usize) << 3
            | usize::from(self.has_version) << 2
            | usize::from(self.has_output) << 1
            | usize::from(self.has_end)
    }
}

pub(super) struct Ending {
    pub(super) shape: Shape,
    /// The fields that tell the outcome and are not null, with their values.
    pub(super) signals: Vec<(usize, Value)>,
    pub(super) first_row: usize,
}

#[derive(Default)]
pub(super) struct Endings {
    pub(super) distinct: Vec<Ending>,
    /// The row of each completion, and the number of its ending.
    pub(super) rows: Vec<(u32, u32)>,
    /// By shape: the endings that were last used. An older one is added again, which is cheaper than a search.
    recent: Vec<[u32; RECENT]>,
}

impl Endings {
    #[inline]
    pub(super) fn add(&mut self, row: usize, shape: Shape, signals: &[&(usize, Cell)]) {
        let slot = shape.slot();
        if self.recent.len() <= slot {
            self.recent.resize(slot + 1, [u32::MAX; RECENT]);
        }
        let recent = &mut self.recent[slot];
        let is_same = |ending: &Ending| {
            let mut pairs = ending.signals.iter().zip(signals);
            ending.signals.len() == signals.len()
                && pairs.all(|(old, new)| old.0 == new.0 && new.1.is(&old.1))
        };
        let is_own = |it: &u32| self.distinct.get(*it as usize).is_some_and(is_same);
        if let Some(at) = recent.iter().position(is_own) {
            recent.swap(0, at);
        } else {
            recent.rotate_right(1);
            recent[0] = self.distinct.len() as u32;
            self.distinct.push(Ending {
                shape,
                signals: signals.iter().map(|it| (it.0, it.1.value())).collect(),
                first_row: row,
            });
        }
        self.rows.push((row as u32, recent[0]));
    }

    /// Takes over the endings of a later part of the file. `functions` has the new numbers of its functions.
    pub(super) fn append(&mut self, other: Endings, first_row: usize, functions: &[u16]) {
        let known = self.distinct.len() as u32;
        self.rows.reserve(other.rows.len());
        for (row, ending) in other.rows {
            self.rows.push((row + first_row as u32, ending + known));
        }
        for mut ending in other.distinct {
            ending.shape.f = functions[usize::from(ending.shape.f)];
            ending.first_row += first_row;
            self.distinct.push(ending);
        }
    }
}
