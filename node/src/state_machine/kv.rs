//! Operations on keys.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Bound;

use bytes::Bytes;

use super::command::{Expect, Outcome, Refusal};
use super::value::Value;
use super::{ANSWER_LEN_MAX, CHANGE_KEY, Record, State};

/// Part of a range of keys: at most a number of items, and at most [`ANSWER_LEN_MAX`] bytes unless
/// the first item alone is longer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Page {
    pub(crate) items: Vec<(Bytes, Record)>,
    /// Total length of their keys and values in a response.
    pub(crate) len: usize,
    /// True if there are more keys after the last item.
    pub(crate) more: bool,
}

impl Page {
    /// The first `limit` keys of all these groups that start with `prefix` and sort after `after`.
    /// Besides those, it looks at only one key of each group.
    pub(crate) fn of(groups: &[State], prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Page {
        Page::of_records(merged(groups, prefix, after), limit)
    }

    /// The same page, or None as soon as its keys and values exceed a length. So this takes little time whatever is stored.
    pub(crate) fn if_short(
        groups: &[State],
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
        len_max: usize,
    ) -> Option<Page> {
        let mut len = 0;
        let records = merged(groups, prefix, after).take_while(|(key, record)| {
            len += key.len() + record.value.bytes().len();
            len <= len_max
        });
        let page = Page::of_records(records, limit);
        (len <= len_max).then_some(page)
    }

    fn of_records<'a>(records: impl Iterator<Item = (&'a [u8], &'a Record)>, limit: usize) -> Page {
        let mut page = Page::default();
        for (key, record) in records {
            let len = page.len + key.len() + record.value.json_len();
            if page.items.len() == limit || (len > ANSWER_LEN_MAX && !page.items.is_empty()) {
                page.more = true;
                break;
            }
            page.items
                .push((Bytes::copy_from_slice(key), record.clone()));
            page.len = len;
        }
        page
    }
}

/// The records of several groups in the order of their keys.
fn merged<'a>(
    groups: &'a [State],
    prefix: &'a [u8],
    after: Option<&'a [u8]>,
) -> impl Iterator<Item = (&'a [u8], &'a Record)> {
    let ranges = groups
        .iter()
        .map(|state| state.range(prefix, after).peekable());
    let mut ranges: Vec<_> = ranges.collect();
    // The next key of each range, with the range's position.
    let mut heads = BinaryHeap::new();
    for (at, range) in ranges.iter_mut().enumerate() {
        heads.extend(range.peek().map(|(key, _)| Reverse((*key, at))));
    }
    std::iter::from_fn(move || {
        let Reverse((_, at)) = heads.pop()?;
        let next = ranges[at].next();
        heads.extend(ranges[at].peek().map(|(key, _)| Reverse((*key, at))));
        next
    })
}

impl State {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        self.records.get(key)
    }

    /// The keys that start with `prefix` and sort after `after`.
    fn range<'a>(
        &'a self,
        prefix: &'a [u8],
        after: Option<&'a [u8]>,
    ) -> impl Iterator<Item = (&'a [u8], &'a Record)> {
        let from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            _ => Bound::Included(prefix),
        };
        let rest = self.records.range::<_, [u8]>((from, Bound::Unbounded));
        rest.map(|(key, record)| (&key[..], record))
            .skip_while(|(key, _)| *key == CHANGE_KEY)
            .take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Sets or deletes a key at a new revision.
    pub(super) fn set(&mut self, key: Bytes, value: Option<Value>) -> Outcome {
        self.revision += 1;
        self.store(key, value);
        Outcome::Written {
            revision: self.revision,
        }
    }

    pub(super) fn delete(&mut self, key: &Bytes) -> Outcome {
        let existed = self.get(key).is_some();
        if existed {
            self.set(key.clone(), None);
        }
        Outcome::Deleted { existed }
    }

    pub(super) fn cas(&mut self, key: Bytes, expect: &Expect, value: Option<Value>) -> Outcome {
        let found = self.get(&key);
        let holds = match (expect, found) {
            (Expect::Absent, None) => true,
            (Expect::Value(wanted), Some(record)) => record.value.matches(wanted),
            (Expect::Revision(revision), Some(record)) => record.revision == *revision,
            (Expect::Revision(revision), None) => *revision == 0,
            _ => false,
        };
        if !holds {
            return Outcome::Refused(self.mismatch(key));
        }
        self.set(key, value)
    }

    /// Reports the stored value, also in a transaction that wrote the key: that write is discarded,
    /// and a client needs the stored value and revision to retry.
    pub(super) fn mismatch(&self, key: Bytes) -> Refusal {
        let found = self.get(&key);
        let actual = found.map(|record| &record.value);
        Refusal::Mismatch {
            actual: actual
                .filter(|value| value.bytes().len() <= ANSWER_LEN_MAX)
                .cloned(),
            revision: found.map_or(0, |record| record.revision),
            key,
        }
    }

    /// Sets or deletes a key at the current revision, and updates the size of the state.
    pub(super) fn store(&mut self, key: Bytes, value: Option<Value>) {
        let key_len = key.len() as u64;
        let before = match value {
            Some(value) => {
                self.size_bytes += key_len + value.bytes().len() as u64;
                let revision = self.revision;
                self.records.insert(key.into(), Record { value, revision })
            }
            None => self.records.remove(&key[..]),
        };
        self.size_bytes -= before.map_or(0, |record| key_len + record.value.bytes().len() as u64);
    }
}
