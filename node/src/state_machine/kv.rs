//! Operations on keys.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::command::{Action, Expect, Kind, MicroOp, Outcome, Refusal};
use super::value::Value;
use super::{ANSWER_LEN_MAX, APPEND_LEN_MAX, CHANGE_KEY, LIST_LEN_MAX, Record, State};

/// Part of a range of keys: at most a number of items, and at most [`ANSWER_LEN_MAX`] bytes unless
/// the first item alone is longer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Page {
    pub(crate) items: Vec<(Bytes, Record)>,
    /// True if there are more keys after the last item.
    pub(crate) more: bool,
}

impl Page {
    /// Takes items in order while they fit.
    fn fill(rest: impl Iterator<Item = (Bytes, Record)>, limit: usize) -> Page {
        let (mut items, mut len) = (Vec::new(), 0);
        for (key, record) in rest {
            len += item_len(&key, &record);
            if items.len() == limit || (len > ANSWER_LEN_MAX && !items.is_empty()) {
                return Page { items, more: true };
            }
            items.push((key, record));
        }
        Page { items, more: false }
    }

    /// Merges the first pages of two groups into the first page of both.
    pub(crate) fn merge(self, other: Page, limit: usize) -> Page {
        // A group that has more keys may have them anywhere after its last item.
        let end = [&self, &other]
            .into_iter()
            .filter(|page| page.more)
            .filter_map(|page| page.items.last())
            .map(|(key, _)| key.clone())
            .min();
        let mut items = self.items;
        items.extend(other.items);
        items.sort_by(|(left, _), (right, _)| left.cmp(right));
        if let Some(end) = &end {
            items.truncate(items.partition_point(|(key, _)| key <= end));
        }
        let page = Page::fill(items.into_iter(), limit);
        Page {
            more: page.more || end.is_some(),
            ..page
        }
    }

    /// Total length of keys and values in a response.
    pub(crate) fn len(&self) -> usize {
        let items = self.items.iter();
        items.map(|(key, record)| item_len(key, record)).sum()
    }
}

fn item_len(key: &[u8], record: &Record) -> usize {
    key.len() + record.value.json_len()
}

impl State {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        self.records.get(key)
    }

    /// Returns up to `limit` keys that start with `prefix` and sort after `after`.
    pub(crate) fn range(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Page {
        let from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            _ => Bound::Included(prefix),
        };
        let rest = self
            .records
            .range::<_, [u8]>((from, Bound::Unbounded))
            .skip_while(|(key, _)| &key[..] == CHANGE_KEY)
            .take_while(|(key, _)| key.starts_with(prefix));
        Page::fill(
            rest.map(|(key, record)| (Bytes::copy_from_slice(key), record.clone())),
            limit,
        )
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
            return self.mismatch(key);
        }
        self.set(key, value)
    }

    /// Executes micro-operations on an overlay, which is written to the state if none fails.
    pub(super) fn transact(&mut self, ops: Vec<MicroOp>) -> Outcome {
        let mut overlay: BTreeMap<Bytes, Option<Value>> = BTreeMap::new();
        let mut results = Vec::with_capacity(ops.len());
        let (mut answer_len, mut append_len) = (0, 0);
        for MicroOp { key, action } in ops {
            let stored = || self.get(&key).map(|record| record.value.clone());
            let current = || overlay.get(&key).cloned().unwrap_or_else(stored);
            let result = match action {
                Action::Read => {
                    let now = current();
                    answer_len += now.as_ref().map_or(0, |value| value.bytes().len());
                    if answer_len > ANSWER_LEN_MAX {
                        return Outcome::Refused(Refusal::TransactionTooLarge);
                    }
                    now
                }
                Action::Compare(wanted) => {
                    let holds = match (current(), &wanted) {
                        (Some(now), Some(wanted)) => now.matches(wanted),
                        (None, None) => true,
                        _ => false,
                    };
                    if !holds {
                        return self.mismatch(key);
                    }
                    None
                }
                Action::Write(value) => {
                    overlay.insert(key, value);
                    None
                }
                Action::Append(element) => {
                    // Taken out of the overlay, so that a list that is already a copy grows in
                    // place.
                    let list = if let Some(changed) = overlay.get_mut(&key) {
                        changed.take()
                    } else {
                        let list = stored();
                        append_len += list.as_ref().map_or(0, |list| list.bytes().len());
                        list
                    };
                    if append_len > APPEND_LEN_MAX {
                        return Outcome::Refused(Refusal::TransactionTooLarge);
                    }
                    let list = list.unwrap_or_else(|| Value::Json(Bytes::from_static(b"[]")));
                    let Some(list) = list.appended(&element) else {
                        let wanted = Kind::List;
                        return Outcome::Refused(Refusal::WrongKind { key, wanted });
                    };
                    if list.bytes().len() > LIST_LEN_MAX {
                        return Outcome::Refused(Refusal::ListTooLong { key });
                    }
                    overlay.insert(key, Some(list));
                    None
                }
                Action::Add(amount) => {
                    let sum = current()
                        .map_or(Some(0), |value| value.as_integer())
                        .and_then(|number| number.checked_add(amount));
                    let Some(sum) = sum else {
                        let wanted = Kind::Integer;
                        return Outcome::Refused(Refusal::WrongKind { key, wanted });
                    };
                    let sum = Some(Value::Json(sum.to_string().into()));
                    overlay.insert(key, sum.clone());
                    sum
                }
            };
            results.push(result);
        }
        if !overlay.is_empty() {
            self.revision += 1;
        }
        for (key, value) in overlay {
            self.store(key, value);
        }
        Outcome::Committed(results)
    }

    /// Reports the stored value, also in a transaction that wrote the key: that write is discarded,
    /// and a client needs the stored value and revision to retry.
    fn mismatch(&self, key: Bytes) -> Outcome {
        let found = self.get(&key);
        let actual = found.map(|record| &record.value);
        Outcome::Refused(Refusal::Mismatch {
            actual: actual
                .filter(|value| value.bytes().len() <= ANSWER_LEN_MAX)
                .cloned(),
            revision: found.map_or(0, |record| record.revision),
            key,
        })
    }

    /// Sets or deletes a key at the current revision, and updates the size of the state.
    fn store(&mut self, key: Bytes, value: Option<Value>) {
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
