//! The in-memory log since the last compaction, and how much of it is on disk.
//!
//! Indexes increase by one, without gaps. Three indexes divide the log:
//!
//! ```text
//!   start │ first ……… stable ……… submitted ……… last
//!         │           └ on disk  └ handed to the disk
//! ```
//!
//! Invariants:
//!
//! 1. `start < first ≤ last + 1`. `start` is the last compacted entry, whose position is kept.
//! 2. `stable ≤ submitted ≤ last`.
//! 3. Truncation lowers `submitted`, `stable`, and the index that each write in flight will make
//!    stable. The completion of an overwritten write therefore never marks the entries that
//!    replaced it as stable, not even if a later truncation restores entries of the same index and
//!    term.

use std::collections::VecDeque;

use crate::entry::{Entry, Index, Position, Term};

/// The log; see the invariants above.
#[derive(Debug)]
pub(crate) struct Log {
    start: Position,
    entries: VecDeque<Entry>,
    size_bytes: usize,
    submitted: Index,
    stable: Index,
    /// For each write in flight, the last index that its completion makes stable.
    in_flight: VecDeque<Index>,
    /// Where the disk must truncate its log before the next write.
    truncate_from: Option<Index>,
}

/// Changes to the log that have not been handed to the disk.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    pub(crate) truncate_from: Option<Index>,
    pub(crate) entries: Vec<Entry>,
}

impl Log {
    /// The log as read from disk.
    pub(crate) fn restored(start: Position, entries: Vec<Entry>) -> Log {
        let last = entries.last().map_or(start.index, |entry| entry.index);
        Log {
            start,
            size_bytes: entries.iter().map(Entry::size_bytes).sum(),
            entries: entries.into(),
            submitted: last,
            stable: last,
            in_flight: VecDeque::new(),
            truncate_from: None,
        }
    }

    pub(crate) fn start(&self) -> Position {
        self.start
    }

    pub(crate) fn first_index(&self) -> Index {
        self.start.index + 1
    }

    pub(crate) fn last_index(&self) -> Index {
        self.start.index + self.entries.len() as u64
    }

    pub(crate) fn last(&self) -> Position {
        self.entries.back().map_or(self.start, Entry::position)
    }

    /// The last index on disk.
    pub(crate) fn stable(&self) -> Index {
        self.stable
    }

    pub(crate) fn get(&self, index: Index) -> Option<&Entry> {
        self.entries
            .get(index.checked_sub(self.first_index())? as usize)
    }

    /// The position of an entry in the log, or of the last compacted one.
    pub(crate) fn position(&self, index: Index) -> Option<Position> {
        if index == self.start.index {
            return Some(self.start);
        }
        self.get(index).map(Entry::position)
    }

    pub(crate) fn term(&self, index: Index) -> Option<Term> {
        self.position(index).map(|position| position.term)
    }

    pub(crate) fn contains(&self, position: Position) -> bool {
        self.position(position.index) == Some(position)
    }

    /// The first known position of each of the latest `count` terms, oldest first.
    pub(crate) fn term_starts(&self, count: usize) -> Vec<Position> {
        let mut starts = Vec::new();
        let mut last = Some(self.last());
        while let Some(Position { term, .. }) = last.filter(|_| starts.len() < count) {
            if term == self.start.term {
                starts.push(self.start);
                break;
            }
            let older = self.entries.partition_point(|entry| entry.term < term);
            let index = self.first_index() + older as Index;
            starts.push(Position { index, term });
            last = self.position(index - 1);
        }
        starts.reverse();
        starts
    }

    /// The last entry that can match another log whose entry at `index` has this `term`: the last
    /// one at or below `index` with no higher term.
    pub(crate) fn last_possible_match(&self, index: Index, term: Term) -> Position {
        let mut index = index.min(self.last_index());
        while let Some(position) = self.position(index) {
            if position.term <= term || index == 0 {
                return position;
            }
            index -= 1;
        }
        self.start
    }

    /// The entries from `from` to `to`, limited to `max_bytes` but at least one; and their size.
    pub(crate) fn slice(&self, from: Index, to: Index, max_bytes: usize) -> (Vec<Entry>, usize) {
        let low = (from.max(self.first_index()) - self.first_index()) as usize;
        let high = (to.min(self.last_index()) + 1).saturating_sub(self.first_index()) as usize;
        if low >= high {
            return (Vec::new(), 0);
        }
        let mut bytes = 0;
        let mut count = 0;
        for entry in self.entries.range(low..high) {
            let size = entry.size_bytes();
            if count > 0 && bytes + size > max_bytes {
                break;
            }
            bytes += size;
            count += 1;
        }
        (
            self.entries.range(low..low + count).cloned().collect(),
            bytes,
        )
    }

    /// The size of the whole log.
    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The size of the entries after `after`, up to and including `to`.
    pub(crate) fn range_bytes(&self, after: Index, to: Index) -> usize {
        (after + 1..=to)
            .filter_map(|index| self.get(index))
            .map(Entry::size_bytes)
            .sum()
    }

    /// The first index of the longest tail that ends with `last` and stays within both limits.
    pub(crate) fn tail_start(&self, last: Index, entries_max: u64, bytes_max: usize) -> Index {
        let oldest = (last + 1).saturating_sub(entries_max);
        let (mut from, mut bytes) = (last + 1, 0);
        while from > oldest
            && let Some(entry) = self.get(from - 1)
            && bytes + entry.size_bytes() <= bytes_max
        {
            bytes += entry.size_bytes();
            from -= 1;
        }
        from
    }

    pub(crate) fn append(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index() + 1, "the log has no gaps");
        self.size_bytes += entry.size_bytes();
        self.entries.push_back(entry);
    }

    /// Removes the entries from `index` on.
    pub(crate) fn truncate(&mut self, index: Index) {
        assert!(
            index > self.start.index,
            "a compacted entry is never truncated"
        );
        let kept = (index - self.first_index()) as usize;
        let removed = self.entries.drain(kept.min(self.entries.len())..);
        self.size_bytes -= removed.map(|entry| entry.size_bytes()).sum::<usize>();
        if index <= self.submitted {
            self.truncate_from = Some(self.truncate_from.map_or(index, |from| from.min(index)));
            self.submitted = index - 1;
            self.stable = self.stable.min(index - 1);
            for last in &mut self.in_flight {
                *last = (*last).min(index - 1);
            }
        }
    }

    /// Removes the entries up to `index`, which a snapshot covers. Entries not yet on disk are
    /// kept.
    pub(crate) fn compact(&mut self, index: Index) {
        let index = index.min(self.stable);
        let Some(start) = self.position(index) else {
            return;
        };
        let removed = self.entries.drain(..(index - self.start.index) as usize);
        self.size_bytes -= removed.map(|entry| entry.size_bytes()).sum::<usize>();
        self.start = start;
    }

    /// Replaces the whole log by a snapshot that ends at `start`. The disk does the same when it
    /// installs the snapshot, so nothing has to be written.
    pub(crate) fn reset(&mut self, start: Position) {
        self.start = start;
        self.entries.clear();
        self.size_bytes = 0;
        self.submitted = start.index;
        self.stable = start.index;
        self.truncate_from = None;
        self.in_flight.iter_mut().for_each(|last| *last = 0);
    }

    pub(crate) fn has_unwritten(&self) -> bool {
        self.submitted < self.last_index() || self.truncate_from.is_some()
    }

    /// Takes all changes that the disk lacks, as one write in flight.
    pub(crate) fn take_unwritten(&mut self) -> Unwritten {
        let (entries, _) = self.slice(self.submitted + 1, self.last_index(), usize::MAX);
        self.submitted = self.last_index();
        self.in_flight.push_back(self.submitted);
        Unwritten {
            truncate_from: self.truncate_from.take(),
            entries,
        }
    }

    /// Completes the oldest write in flight.
    pub(crate) fn write_completed(&mut self) {
        let last = self.in_flight.pop_front().expect("a write is in flight");
        self.stable = self.stable.max(last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Payload;

    fn entries(indexes: std::ops::RangeInclusive<Index>, term: Term) -> Vec<Entry> {
        indexes
            .map(|index| Entry {
                index,
                term,
                payload: Payload::Empty,
            })
            .collect()
    }

    #[test]
    fn completing_an_overwritten_write_marks_only_surviving_entries_as_stable() {
        let mut log = Log::restored(Position::default(), entries(1..=4, 1));
        for entry in entries(5..=7, 2) {
            log.append(entry);
        }
        assert_eq!(log.take_unwritten().entries.len(), 3);
        // A second leader overwrites entries 6 and 7; a third restores the original ones.
        log.truncate(6);
        for entry in entries(6..=6, 3) {
            log.append(entry);
        }
        assert_eq!(log.take_unwritten().truncate_from, Some(6));
        log.truncate(6);
        for entry in entries(6..=7, 2) {
            log.append(entry);
        }
        assert_eq!(log.take_unwritten().truncate_from, Some(6));

        log.write_completed();
        assert_eq!(log.stable(), 5);
        log.write_completed();
        assert_eq!(log.stable(), 5);
        log.write_completed();
        assert_eq!(log.stable(), 7);
    }

    #[test]
    fn the_size_follows_every_change() {
        let mut log = Log::restored(Position::default(), entries(1..=9, 1));
        let each = log.size_bytes() / 9;
        log.truncate(8);
        log.append(entries(8..=8, 2).remove(0));
        log.compact(3);
        assert_eq!(log.size_bytes(), 5 * each);
        log.reset(Position { index: 20, term: 2 });
        assert_eq!(log.size_bytes(), 0);
    }

    #[test]
    fn a_tail_stays_within_both_limits() {
        let mut log = Log::restored(Position::default(), entries(1..=8, 1));
        let each = log.size_bytes() / 8;
        log.compact(3);
        assert_eq!(log.tail_start(7, 100, 3 * each), 5);
        assert_eq!(log.tail_start(7, 2, 3 * each), 6);
        assert_eq!(log.tail_start(7, 100, usize::MAX), 4);
        assert_eq!(log.tail_start(7, 0, usize::MAX), 8);
    }

    #[test]
    fn the_search_for_a_match_skips_whole_terms() {
        let mut all = entries(1..=3, 1);
        all.extend(entries(4..=6, 4));
        let log = Log::restored(Position::default(), all);
        let position = |index, term| Position { index, term };
        assert_eq!(log.last_possible_match(9, 5), position(6, 4));
        assert_eq!(log.last_possible_match(9, 3), position(3, 1));
        assert_eq!(log.last_possible_match(9, 0), position(0, 0));
    }

    #[test]
    fn compaction_keeps_the_position_before_the_first_entry() {
        let mut log = Log::restored(Position::default(), entries(1..=9, 1));
        log.compact(4);
        assert_eq!(log.first_index(), 5);
        assert_eq!(log.term(4), Some(1));
        assert_eq!(log.term(3), None);
        assert_eq!(log.slice(1, 6, usize::MAX).0.len(), 2);
    }
}
