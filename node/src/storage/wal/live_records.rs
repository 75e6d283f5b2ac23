//! The live records of the log: those that later ones have not replaced.
//!
//! Recovery collects them to restore the groups. The writer keeps them to know which segments are
//! still needed, and to copy the last live records of an old segment to the end of the log without
//! reading the file. The entries share their commands with Raft's own copy.

use super::record::Record;
use crate::encoding::{self, GroupId};
use raft::{Entry, HardState, Index, Restored, SnapshotMeta};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// A value and the segment that contains its latest record.
#[derive(Clone, Debug)]
struct Located<T> {
    value: T,
    segment: u64,
}

#[derive(Clone, Debug, Default)]
struct GroupRecords {
    hard_state: Option<Located<HardState>>,
    snapshot: Option<Located<SnapshotMeta>>,
    wiped: Option<Located<bool>>,
    /// Sorted by index. During recovery, entries that were copied may be missing until their copy
    /// is read.
    entries: VecDeque<Located<Entry>>,
    /// Size of `entries` in bytes.
    len: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LiveRecords {
    groups: BTreeMap<GroupId, GroupRecords>,
}

impl LiveRecords {
    /// Adds a record that was written to a segment or read from it.
    pub(crate) fn add(&mut self, group: GroupId, record: &Record, segment: u64) {
        if matches!(record, Record::Opened(_) | Record::Closed | Record::Sealed) {
            return;
        }
        let log = self.groups.entry(group).or_default();
        match record {
            Record::HardState(value) => {
                let value = *value;
                log.hard_state = Some(Located { value, segment });
            }
            Record::Wiped(value) => {
                let value = *value;
                log.wiped = Some(Located { value, segment });
            }
            Record::Snapshot(value) => {
                let value = value.clone();
                log.remove_up_to(value.index);
                log.snapshot = Some(Located { value, segment });
            }
            Record::Truncate(from) => log.truncate(*from),
            Record::Entries(entries) => {
                if let Some(first) = entries.first() {
                    log.truncate(first.index);
                }
                for entry in entries {
                    log.insert(log.entries.len(), entry, segment);
                }
            }
            Record::CopiedEntries(entries) => {
                for entry in entries {
                    log.add_copy(entry, segment);
                }
            }
            Record::Opened(_) | Record::Closed | Record::Sealed => {}
        }
    }

    /// The oldest segment that contains a live record.
    pub(crate) fn oldest_segment(&self) -> Option<u64> {
        let groups = self.groups.values();
        groups.flat_map(GroupRecords::segments).min()
    }

    /// The oldest segment that contains a live entry.
    pub(crate) fn oldest_entry_segment(&self) -> Option<u64> {
        let entries = self.groups.values().flat_map(|log| &log.entries);
        entries.map(|entry| entry.segment).min()
    }

    /// True if the segment contains a live record.
    pub(crate) fn uses(&self, segment: u64) -> bool {
        let mut segments = self.groups.values().flat_map(GroupRecords::segments);
        segments.any(|used| used == segment)
    }

    /// Approximate size of the live records in bytes.
    pub(crate) fn len(&self) -> u64 {
        self.groups.values().map(|log| log.len + 128).sum()
    }

    /// Copies of the live records in segments up to `last`: approximately `len_max` bytes, but at
    /// least one record.
    pub(crate) fn copies(&self, last: u64, len_max: u64) -> Vec<(GroupId, Record)> {
        let mut records = Vec::new();
        let mut len = 0;
        for (&group, log) in &self.groups {
            if len >= len_max {
                break;
            }
            if log.segments().any(|segment| segment <= last) {
                len += log.copy(group, last, len_max - len, &mut records);
            }
        }
        records
    }

    /// Restores all groups, or returns the first group that has gaps between its entries.
    pub(crate) fn restored(&self) -> Result<BTreeMap<GroupId, Restored>, GroupId> {
        let groups = self.groups.iter();
        groups
            .map(|(&group, log)| Ok((group, log.restored().ok_or(group)?)))
            .collect()
    }
}

impl GroupRecords {
    fn remove_up_to(&mut self, index: Index) {
        let count = self
            .entries
            .partition_point(|entry| entry.value.index <= index);
        self.remove(0..count);
    }

    fn truncate(&mut self, from: Index) {
        // Every append takes this path, and a search would cause a cache miss at each step.
        if self
            .entries
            .back()
            .is_none_or(|last| last.value.index < from)
        {
            return;
        }
        let count = self
            .entries
            .partition_point(|entry| entry.value.index < from);
        self.remove(count..self.entries.len());
    }

    fn remove(&mut self, positions: Range<usize>) {
        for entry in self.entries.drain(positions) {
            self.len -= len(&entry);
        }
    }

    fn insert(&mut self, at: usize, entry: &Entry, segment: u64) {
        let entry = Located {
            value: entry.clone(),
            segment,
        };
        self.len += len(&entry);
        self.entries.insert(at, entry);
    }

    /// Adds a copy of an entry, whose original is either known or in a segment that was recycled.
    fn add_copy(&mut self, entry: &Entry, segment: u64) {
        let at = self
            .entries
            .partition_point(|known| known.value.index < entry.index);
        match self.entries.get_mut(at) {
            Some(known) if known.value.index == entry.index => known.segment = segment,
            _ => self.insert(at, entry, segment),
        }
    }

    /// The segment of each record. They are not sorted, since copies are in later segments.
    fn segments(&self) -> impl Iterator<Item = u64> {
        let entries = self.entries.iter().map(|entry| entry.segment);
        let hard_state = self.hard_state.as_ref().map(|located| located.segment);
        let snapshot = self.snapshot.as_ref().map(|located| located.segment);
        let wiped = self.wiped.as_ref().map(|located| located.segment);
        [hard_state, snapshot, wiped]
            .into_iter()
            .flatten()
            .chain(entries)
    }

    fn copy(
        &self,
        group: GroupId,
        last: u64,
        len_max: u64,
        records: &mut Vec<(GroupId, Record)>,
    ) -> u64 {
        fn old<T: Clone>(located: Option<&Located<T>>, last: u64) -> Option<T> {
            let located = located.filter(|located| located.segment <= last);
            located.map(|located| located.value.clone())
        }
        let hard_state = old(self.hard_state.as_ref(), last).map(Record::HardState);
        let snapshot = old(self.snapshot.as_ref(), last).map(Record::Snapshot);
        let wiped = old(self.wiped.as_ref(), last).map(Record::Wiped);
        let mut copied = 0;
        for record in [hard_state, snapshot, wiped].into_iter().flatten() {
            records.push((group, record));
            copied += 64;
        }
        let mut run: Vec<Entry> = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.segment <= last) {
            let contiguous = run
                .last()
                .is_none_or(|last| last.index + 1 == entry.value.index);
            if !contiguous {
                records.push((group, Record::CopiedEntries(std::mem::take(&mut run))));
            }
            run.push(entry.value.clone());
            copied += len(entry);
            if copied >= len_max {
                break;
            }
        }
        if !run.is_empty() {
            records.push((group, Record::CopiedEntries(run)));
        }
        copied
    }

    /// Returns `None` if there are gaps between the entries.
    fn restored(&self) -> Option<Restored> {
        let snapshot = self.snapshot.as_ref().map(|located| located.value.clone());
        let start = snapshot.as_ref().map_or(0, |meta| meta.index);
        let indexes = self.entries.iter().map(|entry| entry.value.index);
        if !indexes.eq((start + 1..).take(self.entries.len())) {
            return None;
        }
        let hard_state = self.hard_state.as_ref().map(|located| located.value);
        let entries = self.entries.iter().map(|entry| entry.value.clone());
        Some(Restored {
            hard_state: hard_state.unwrap_or_default(),
            snapshot,
            entries: entries.collect(),
            wiped: self.wiped.as_ref().is_some_and(|located| located.value),
        })
    }
}

fn len(entry: &Located<Entry>) -> u64 {
    encoding::entry_len(&entry.value) as u64
}
