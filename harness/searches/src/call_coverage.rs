//! Which classes of calls to the disk have met a crash, and which an error.
//!
//! The first pass of a hunt wants each such *cell* once. Its sweep and its scenes both reach cells, and claim them here, so that
//! neither repeats the work of the other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use ordeal_control::digest::sha256;
use serde::{Deserialize, Serialize};

/// A cell whose call has not occurred in this many attempts is left to the next pass.
const MISSES_MAX: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Harm {
    Crash,
    Error,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Cell {
    /// The call and the pattern of its file: `fsync /data/*.wal`.
    pub(crate) class: String,
    pub(crate) harm: Harm,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) is_covered: bool,
    misses: u32,
    /// True if a sweep can rebuild the state, which is much cheaper than a run.
    pub(crate) is_cheap: bool,
    #[serde(skip)]
    holder: Holder,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Holder {
    #[default]
    Nobody,
    Lab,
    OtherShard,
}

impl Status {
    pub(crate) fn is_settled(&self) -> bool {
        self.is_covered || self.misses >= MISSES_MAX
    }

    fn is_free(&self) -> bool {
        !self.is_settled() && self.holder == Holder::Nobody
    }
}

/// True if something with a name belongs to a shard: its number, and the number of shards.
pub(crate) fn is_in_shard(name: &str, (shard, shards): (usize, usize)) -> bool {
    let digest = || usize::from_str_radix(&sha256(name.as_bytes())[..8], 16).unwrap_or_default();
    shards == 1 || digest() % shards + 1 == shard
}

/// Its clones share their cells.
#[derive(Debug, Clone, Default)]
pub(crate) struct CallCoverage(Arc<Mutex<BTreeMap<Cell, Status>>>);

impl CallCoverage {
    fn cells(&self) -> MutexGuard<'_, BTreeMap<Cell, Status>> {
        self.0.lock().expect("no lab panics")
    }

    fn edit<T>(&self, cell: &Cell, change: impl FnOnce(&mut Status) -> T) -> T {
        change(self.cells().entry(cell.clone()).or_default())
    }

    /// Adds a cell that a stage can reach.
    pub(crate) fn offer(&self, cell: &Cell, is_cheap: bool) {
        self.edit(cell, |it| it.is_cheap |= is_cheap);
    }

    pub(crate) fn leave_to_other_shard(&self, cell: &Cell) {
        self.edit(cell, |it| it.holder = Holder::OtherShard);
    }

    pub(crate) fn has(&self, cell: &Cell) -> bool {
        self.cells().contains_key(cell)
    }

    pub(crate) fn needs_a_run(&self, cell: &Cell) -> bool {
        self.cells()
            .get(cell)
            .is_some_and(|it| it.is_free() && !it.is_cheap)
    }

    /// False if the cell needs no attempt, or is getting one.
    pub(crate) fn claim(&self, cell: &Cell) -> bool {
        self.edit(cell, |it| {
            it.is_free().then(|| it.holder = Holder::Lab).is_some()
        })
    }

    /// Ends an attempt. `has_landed` is None if it was not made.
    pub(crate) fn settle(&self, cell: &Cell, has_landed: Option<bool>) {
        self.edit(cell, |it| {
            it.is_covered |= has_landed == Some(true);
            it.misses += u32::from(has_landed == Some(false));
            if it.holder == Holder::Lab {
                it.holder = Holder::Nobody;
            }
        });
    }

    /// The cells of this shard.
    pub(crate) fn own(&self) -> Vec<(Cell, Status)> {
        let all = self.cells().clone().into_iter();
        all.filter(|it| it.1.holder != Holder::OtherShard).collect()
    }

    /// Adds what an earlier command or another shard has stored.
    pub(crate) fn merge(&self, stored: &[(Cell, Status)]) {
        for (cell, other) in stored {
            self.edit(cell, |it| {
                it.is_covered |= other.is_covered;
                it.is_cheap |= other.is_cheap;
                it.misses = it.misses.max(other.misses);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_has_one_attempt_at_a_time_until_it_is_covered_or_missed_twice() {
        let cell = &Cell {
            class: "fsync log".into(),
            harm: Harm::Error,
        };
        for attempts in [&[None, Some(true)][..], &[Some(false), None, Some(false)]] {
            let calls = CallCoverage::default();
            for has_landed in attempts {
                assert!(calls.claim(cell) && !calls.claim(cell));
                calls.settle(cell, *has_landed);
            }
            let resumed = CallCoverage::default();
            resumed.merge(&calls.own());
            assert!(!resumed.claim(cell));
        }
    }
}
