//! The contents of etcd at one revision, and what requests do to them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::model::operation::list;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Store<'a> {
    pub(super) revision: u64,
    records: BTreeMap<&'a str, Record>,
    /// The keys that this revision changed, each with its record before.
    pub(super) changed: BTreeMap<&'a str, Option<Record>>,
    /// The rows of the requests of unknown outcome that took effect, sorted.
    pub(super) used: Vec<u32>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Record {
    pub(super) hash: u64,
    revision: u64,
    version: u64,
    pub(super) lease: u64,
}

impl Record {
    /// True if a response shows this record. Older recordings have no versions.
    pub(super) fn is_shown_by(&self, found: &Value, is_key_only: bool) -> bool {
        let value = &found["Value"];
        let has_value = if is_key_only {
            value.is_null()
        } else {
            self.hash == hash(value)
        };
        has_value
            && self.revision == number(&found["ModRevision"])
            && found["Version"]
                .as_u64()
                .is_none_or(|it| it == self.version)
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
    pub(super) fn has(&self, found: &Value, is_key_only: bool) -> bool {
        let record = self.get(text(&found["Key"]));
        record.is_some_and(|it| it.is_shown_by(found, is_key_only))
    }

    /// Applies a request. Returns true if its response is right.
    pub(super) fn apply(&mut self, input: &'a Value, output: &Value) -> bool {
        if input["Range"].is_object() {
            return self.is_range(&input["Range"], &output["Range"]);
        }
        let next = self.revision + 1;
        if let Some(lease) = revoked_lease(input) {
            self.end_lease(lease);
            return output.is_null() || self.revision == number(&output["Revision"]);
        }
        let succeeds = list(&input["Txn"]["Conditions"]).iter().all(|condition| {
            let record = self.get(text(&condition["Key"]));
            let record = record.copied().unwrap_or_default();
            match number(&condition["ExpectedVersion"]) {
                0 => record.revision == number(&condition["ExpectedRevision"]),
                version => record.version == version,
            }
        });
        let mut is_right = succeeds != (output["Txn"]["Failure"] == true);
        for (at, step) in steps(input, succeeds).iter().enumerate() {
            let result = &output["Txn"]["Results"][at];
            match text(&step["Type"]) {
                "put-operation" => {
                    let key = text(&step["Put"]["Key"]);
                    let record = Record {
                        hash: hash(&step["Put"]["Value"]),
                        revision: next,
                        version: self.get(key).map_or(0, |it| it.version) + 1,
                        lease: number(&step["Put"]["LeaseID"]),
                    };
                    self.set(key, Some(record), next);
                }
                "delete-operation" => {
                    let key = text(&step["Delete"]["Key"]);
                    let existed = self.get(key).is_some();
                    is_right &= number(&result["Deleted"]) == u64::from(existed);
                    if existed {
                        self.set(key, None, next);
                    }
                }
                _ => is_right &= self.is_range(&step["Range"], result),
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

    fn is_range(&self, range: &Value, result: &Value) -> bool {
        let (start, end) = (text(&range["Start"]), text(&range["End"]));
        let keys = self.records.range(start..).map(|(key, _)| *key);
        let keys = keys.take_while(|&key| match end {
            "" => key == start,
            "\0" => true,
            _ => key < end,
        });
        let limit = range["Limit"].as_u64().map_or(usize::MAX, |it| it as usize);
        let found = list(&result["KVs"]);
        keys.clone().count() as u64 == number(&result["Count"])
            && keys.take(limit).eq(found.iter().map(|it| text(&it["Key"])))
            && found
                .iter()
                .all(|it| self.has(it, range["KeysOnly"] == true))
    }
}

pub(super) fn revoked_lease(request: &Value) -> Option<u64> {
    request["LeaseRevoke"]["LeaseID"].as_u64()
}

/// Long values are recorded as their FNV-1a hash, so all values are compared by it.
pub(super) fn hash(value: &Value) -> u64 {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let of_text = || text(&value["Value"]).bytes().fold(0x811c_9dc5, step).into();
    value["Hash"].as_u64().unwrap_or_else(of_text)
}

pub(super) fn steps(request: &Value, succeeds: bool) -> &[Value] {
    let branch = if succeeds {
        "OperationsOnSuccess"
    } else {
        "OperationsOnFailure"
    };
    list(&request["Txn"][branch])
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}
