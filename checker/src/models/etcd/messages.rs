//! Requests and responses, as etcd's robustness tests record them. A field that is missing has its zero value, as in Go.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::history::Json;
use crate::history::entry::Entry;
use crate::one_pass::Tally;

pub(super) const PUT: &str = "put-operation";
pub(super) const DELETE: &str = "delete-operation";
pub(super) const RANGE: &str = "range-operation";

/// A request with its response.
pub(super) struct Request<'a> {
    pub(super) entry: &'a Entry<'a>,
    pub(super) input: Input<'a>,
    /// The revision in the response. Zero if the outcome is unknown.
    pub(super) revision: u64,
    /// True if the response says that a condition did not hold.
    pub(super) has_failed: bool,
    /// One for each step that was taken, or that of a range.
    pub(super) results: Box<[StepResult<'a>]>,
}

pub(super) enum Input<'a> {
    Range(Range<'a>),
    Transaction(Transaction<'a>),
    /// Each has the ID of a lease.
    Grant(u64),
    Revoke(u64),
}

pub(super) struct Transaction<'a> {
    pub(super) conditions: Box<[Condition<'a>]>,
    on_success: Box<[Step<'a>]>,
    on_failure: Box<[Step<'a>]>,
}

/// Compares the version of a key, or its revision if the version is zero.
pub(super) struct Condition<'a> {
    pub(super) key: Cow<'a, str>,
    pub(super) version: u64,
    pub(super) revision: u64,
}

pub(super) enum Step<'a> {
    Put {
        key: Cow<'a, str>,
        hash: u64,
        lease: u64,
    },
    Delete {
        key: Cow<'a, str>,
    },
    Range(Box<Range<'a>>),
}

pub(super) struct Range<'a> {
    pub(super) start: Cow<'a, str>,
    pub(super) end: Cow<'a, str>,
    pub(super) limit: usize,
    /// The revision to read at, or zero for the current one.
    pub(super) revision: u64,
    pub(super) is_keys_only: bool,
}

#[derive(Default)]
pub(super) struct StepResult<'a> {
    pub(super) records: Box<[Shown<'a>]>,
    /// The number of keys in the range, which may exceed its limit.
    pub(super) count: u64,
    pub(super) deleted: u64,
}

/// A key as a response shows it.
pub(super) struct Shown<'a> {
    pub(super) key: Cow<'a, str>,
    pub(super) hash: u64,
    pub(super) has_value: bool,
    pub(super) revision: u64,
    /// Older recordings have no versions.
    pub(super) version: Option<u64>,
}

impl<'a> Request<'a> {
    pub(super) fn new<'h: 'a>(tally: &Tally<'h>, entry: &'a Entry<'a>) -> Self {
        let input = Input::new(tally.view(entry.argument));
        let [range, revision, txn] = tally
            .view(entry.answer)
            .get_all(["Range", "Revision", "Txn"]);
        let [failure, results] = txn.get_all(["Failure", "Results"]);
        Request {
            entry,
            revision: number(revision),
            has_failed: failure.is_true(),
            results: match input {
                Input::Range(_) => [StepResult::new(range)].into(),
                _ => all(results, StepResult::new),
            },
            input,
        }
    }

    /// The steps that were taken, according to the response.
    pub(super) fn steps(&self) -> &[Step<'a>] {
        match &self.input {
            Input::Transaction(txn) => txn.steps(!self.has_failed),
            _ => &[],
        }
    }

    /// True if the response says that the store was changed.
    pub(super) fn is_change(&self) -> bool {
        self.steps()
            .iter()
            .any(|step| matches!(step, Step::Put { .. }))
            || self.results.iter().any(|it| it.deleted > 0)
    }

    /// The revision whose contents the response shows.
    pub(super) fn read_at(&self) -> u64 {
        match self.input {
            Input::Range(Range {
                revision: past @ 1..,
                ..
            }) => past,
            _ => self.revision,
        }
    }

    /// The keys in the response.
    pub(super) fn shown(&self) -> impl Iterator<Item = &Shown<'a>> {
        self.results.iter().flat_map(|result| &result.records)
    }

    pub(super) fn is_revocation(&self) -> bool {
        matches!(self.input, Input::Revoke(_))
    }
}

impl<'a> Input<'a> {
    fn new(request: Json<'a>) -> Self {
        let [grant, revoke, range, txn] =
            request.get_all(["LeaseGrant", "LeaseRevoke", "Range", "Txn"]);
        if range.is_object() {
            return Input::Range(Range::new(range));
        }
        if let Some(lease) = revoke.get("LeaseID").as_u64() {
            return Input::Revoke(lease);
        }
        if let Some(lease) = grant.get("LeaseID").as_u64() {
            return Input::Grant(lease);
        }

        let [conditions, on_failure, on_success] =
            txn.get_all(["Conditions", "OperationsOnFailure", "OperationsOnSuccess"]);
        Input::Transaction(Transaction {
            conditions: all(conditions, Condition::new),
            on_success: all(on_success, Step::new),
            on_failure: all(on_failure, Step::new),
        })
    }
}

impl<'a> Transaction<'a> {
    pub(super) fn steps(&self, succeeds: bool) -> &[Step<'a>] {
        if succeeds {
            &self.on_success
        } else {
            &self.on_failure
        }
    }
}

impl<'a> Condition<'a> {
    fn new(condition: Json<'a>) -> Self {
        let [key, version, revision] =
            condition.get_all(["Key", "ExpectedVersion", "ExpectedRevision"]);
        Condition {
            key: text(key),
            version: number(version),
            revision: number(revision),
        }
    }
}

impl<'a> Step<'a> {
    fn new(step: Json<'a>) -> Self {
        let [kind, put, delete, range] = step.get_all(["Type", "Put", "Delete", "Range"]);
        if kind == PUT {
            let [key, value, lease] = put.get_all(["Key", "Value", "LeaseID"]);
            Step::Put {
                key: text(key),
                hash: hash(value),
                lease: number(lease),
            }
        } else if kind == DELETE {
            Step::Delete {
                key: text(delete.get("Key")),
            }
        } else {
            Step::Range(Range::new(range).into())
        }
    }
}

impl<'a> Range<'a> {
    fn new(range: Json<'a>) -> Self {
        let [start, end, limit, revision, keys_only] =
            range.get_all(["Start", "End", "Limit", "Revision", "KeysOnly"]);
        Range {
            start: text(start),
            end: text(end),
            limit: limit.as_u64().map_or(usize::MAX, |it| it as usize),
            revision: number(revision),
            is_keys_only: keys_only.is_true(),
        }
    }
}

impl<'a> StepResult<'a> {
    fn new(result: Json<'a>) -> Self {
        let [records, count, deleted] = result.get_all(["KVs", "Count", "Deleted"]);
        StepResult {
            records: all(records, Shown::new),
            count: number(count),
            deleted: number(deleted),
        }
    }
}

impl<'a> Shown<'a> {
    pub(super) fn new(record: Json<'a>) -> Self {
        let [key, value, revision, version] =
            record.get_all(["Key", "Value", "ModRevision", "Version"]);
        Shown {
            key: text(key),
            hash: hash(value),
            has_value: !value.is_null(),
            revision: number(revision),
            version: version.as_u64(),
        }
    }
}

/// The elements of a list, parsed. Most lists have one, and there are millions, so they get no spare capacity.
pub(super) fn all<'a, T>(list: Json<'a>, parse: fn(Json<'a>) -> T) -> Box<[T]> {
    let items: SmallVec<[Json; 4]> = list.items().collect();
    items.iter().copied().map(parse).collect()
}

/// Long values are recorded as their FNV-1a hash, so all values are compared by it.
pub(super) fn hash(value: Json) -> u64 {
    let [hash, contents] = value.get_all(["Hash", "Value"]);
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let of_text = || text(contents).bytes().fold(0x811c_9dc5, step).into();
    hash.as_u64().unwrap_or_else(of_text)
}

pub(super) fn text(value: Json<'_>) -> Cow<'_, str> {
    value.as_str().unwrap_or_default()
}

pub(super) fn number(value: Json) -> u64 {
    value.as_u64().unwrap_or_default()
}
