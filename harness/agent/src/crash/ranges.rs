//! Sets of offsets in a file.

use std::collections::BTreeMap;
use std::ops::Range;

/// The end of each range by its start. No two ranges touch.
#[derive(Default)]
pub(crate) struct Ranges(BTreeMap<u64, u64>);

impl Ranges {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    pub(crate) fn insert(&mut self, range: &Range<u64>) {
        if !range.is_empty() {
            let joined = self.take_touching(range);
            self.0.insert(joined.start, joined.end);
        }
    }

    pub(super) fn remove(&mut self, range: &Range<u64>) {
        if !range.is_empty() {
            let joined = self.take_touching(range);
            self.insert(&(joined.start..range.start));
            self.insert(&(range.end..joined.end));
        }
    }

    pub(super) fn covers(&self, other: &Ranges) -> bool {
        other.iter().all(|range| {
            let before = self.0.range(..=range.start).next_back();
            before.is_some_and(|(_, end)| *end >= range.end)
        })
    }

    /// Removes the ranges that touch this one, and returns their union with it.
    fn take_touching(&mut self, range: &Range<u64>) -> Range<u64> {
        let mut joined = range.clone();
        while let Some((&start, &end)) = self.0.range(..=range.end).next_back()
            && end >= range.start
        {
            self.0.remove(&start);
            joined = joined.start.min(start)..joined.end.max(end);
        }
        joined
    }
}
