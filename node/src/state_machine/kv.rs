//! Operations on keys.

use std::collections::BTreeMap;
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
        let mut ranges: Vec<_> = groups
            .iter()
            .map(|state| state.range(prefix, after))
            .collect();
        // The next record of each range, by its key and the range's position.
        let mut heads = BTreeMap::new();
        for (at, range) in ranges.iter_mut().enumerate() {
            heads.extend(range.next().map(|(key, record)| ((key, at), record)));
        }

        let mut page = Page::default();
        while let Some(((key, at), record)) = heads.pop_first() {
            let len = page.len + key.len() + record.value.json_len();
            if page.items.len() == limit || (len > ANSWER_LEN_MAX && !page.items.is_empty()) {
                page.more = true;
                break;
            }
            page.items
                .push((Bytes::copy_from_slice(key), record.clone()));
            page.len = len;
            heads.extend(ranges[at].next().map(|(key, record)| ((key, at), record)));
        }
        page
    }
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
