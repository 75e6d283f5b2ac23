//! The contents of etcd at one revision, and what requests do to them.

use std::collections::{BTreeMap, BTreeSet};

use super::messages::{Input, Range, Request, Shown, Step, StepResult, Transaction};

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Store<'a> {
    pub(super) revision: u64,
    records: BTreeMap<&'a str, Record>,
    /// The keys that this revision changed, each with its record before.
    pub(super) changed: BTreeMap<&'a str, Option<Record>>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Record {
    pub(super) hash: u64,
    revision: u64,
    version: u64,
    pub(super) lease: u64,
}

impl Record {
    /// True if a response shows this record.
    pub(super) fn is_shown_by(&self, shown: &Shown, is_key_only: bool) -> bool {
        let has_value = if is_key_only {
            !shown.has_value
        } else {
            self.hash == shown.hash
        };
        has_value
            && self.revision == shown.revision
            && shown.version.is_none_or(|it| it == self.version)
    }
}

impl<'a> Store<'a> {
    pub(super) fn new() -> Self {
        Store {
            revision: 1,
            ..Store::default()
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Record> {
        self.records.get(key)
    }

    /// True if a response shows a stored key.
    pub(super) fn has(&self, shown: &Shown, is_key_only: bool) -> bool {
        let record = self.get(&shown.key);
        record.is_some_and(|it| it.is_shown_by(shown, is_key_only))
    }

    /// Applies a request. Returns true if its response is right.
    pub(super) fn apply(&mut self, request: &'a Request) -> bool {
        match &request.input {
            Input::Range(range) => self.is_range(range, &request.results[0]),
            Input::Transaction(txn) => self.commit(txn, request),
            Input::Grant(_) => true,
            Input::Revoke(lease) => {
                self.end_lease(*lease);
                self.revision == request.revision
            }
        }
    }

    fn commit(&mut self, txn: &'a Transaction, response: &Request) -> bool {
        let succeeds = txn.conditions.iter().all(|condition| {
            let record = self.get(&condition.key).copied().unwrap_or_default();
            match condition.version {
                0 => record.revision == condition.revision,
                version => record.version == version,
            }
        });

        let next = self.revision + 1;
        let nothing = StepResult::default();
        let mut is_right = succeeds != response.has_failed;
        for (at, step) in txn.steps(succeeds).iter().enumerate() {
            let result = response.results.get(at).unwrap_or(&nothing);
            match step {
                Step::Put { key, hash, lease } => {
                    let record = Record {
                        hash: *hash,
                        revision: next,
                        version: self.get(key).map_or(0, |it| it.version) + 1,
                        lease: *lease,
                    };
                    self.set(key, Some(record), next);
                }
                Step::Delete { key } => {
                    let existed = self.get(key).is_some();
                    is_right &= result.deleted == u64::from(existed);
                    if existed {
                        self.set(key, None, next);
                    }
                }
                Step::Range(range) => is_right &= self.is_range(range, result),
            }
        }
        is_right
    }

    /// The stores in which one of the leases that have keys has expired.
    pub(super) fn after_an_expiry(&self) -> impl Iterator<Item = Store<'a>> {
        let leases = self.records.values().map(|record| record.lease);
        let leases: BTreeSet<u64> = leases.filter(|lease| *lease != 0).collect();
        leases.into_iter().map(|lease| {
            let mut after = self.clone();
            after.end_lease(lease);
            after
        })
    }

    fn end_lease(&mut self, lease: u64) {
        let next = self.revision + 1;
        let leased = self.records.iter().filter(|(_, it)| it.lease == lease);
        for key in leased.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.set(key, None, next);
        }
    }

    fn set(&mut self, key: &'a str, record: Option<Record>, revision: u64) {
        if std::mem::replace(&mut self.revision, revision) != revision {
            self.changed.clear();
        }
        let before = match record {
            Some(record) => self.records.insert(key, record),
            None => self.records.remove(key),
        };
        self.changed.entry(key).or_insert(before);
    }

    fn is_range(&self, range: &Range, result: &StepResult) -> bool {
        let start: &str = &range.start;
        let keys = self.records.range(start..).map(|(key, _)| *key);
        let keys = keys.take_while(|&key| match &*range.end {
            "" => key == start,
            "\0" => true,
            end => key < end,
        });
        keys.clone().count() as u64 == result.count
            && keys
                .take(range.limit)
                .eq(result.records.iter().map(|it| &*it.key))
            && result
                .records
                .iter()
                .all(|it| self.has(it, range.is_keys_only))
    }
}
