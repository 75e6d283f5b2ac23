//! Monotonic sessions: no process ever sees a value go back.
//!
//! For keys whose values only grow. Within one process
//! - **monotonic reads**: no read is below an earlier read;
//! - **read your writes**: no read is below what the process wrote before;
//! - **monotonic writes**: every increment returns a value above all that the process saw before.
//!
//! A value may be an object with the values of several keys. A read of one is a snapshot, and all
//! snapshots must fit into one order in which no key goes back.
//!
//! A process ends with a write of unknown outcome, so such a write is ignored.

#![expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the path of a method of `Json` has one fixed lifetime"
)]

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::{Finding, Model, Operation};
use crate::cycles;
use crate::history::entry::Entry;
use crate::history::{History, Json, Process};
use crate::model::operation::Format;
use crate::model::options::Options;
use crate::one_pass::{Tally, after_greatest, check_keys};
use crate::report::Report;

/// `read`, `write` of a value greater than all before, `inc` that returns the new value.
pub const MODEL: Model = Model {
    name: "monotonic",
    summary: "no process sees an increasing value decrease",
    operations: &[
        Operation::new(&["read"])
            .answers(VALUES_OR_NULL)
            .reads_if(has_grown)
            .null_means("the key was never written"),
        Operation::new(&["write"]).takes(VALUES),
        Operation::new(&["inc"]).answers(VALUES),
    ],
    findings: &[
        Finding::violation(
            "non-monotonic-read",
            "process {process} read {before}, and later {after}, which is older",
        )
        .plural("non-monotonic reads"),
        Finding::violation(
            "own-write-unread",
            "process {process} wrote {before}, and later read {after}, which is older",
        )
        .plural("reads that missed their process's write"),
        Finding::violation(
            "non-monotonic-write",
            "process {process} had seen {before}, and its later increment made {after}",
        )
        .plural("non-monotonic increments"),
        Finding::violation(
            "incomparable-snapshots",
            "{reads} reads of the keys {keys} disagree on which of them is newer",
        )
        .plural("groups of snapshots that fit no order"),
    ],
    tolerates_uncertain_times: true,
    check,
    needs_clients: true,
    ..Model::DEFAULT
};

const VALUES: Format = Format::new(
    "an integer of at most 64 bits, or an object of them by key",
    "3",
    |value| value.is_i64() || is_snapshot(value, |it| it.is_i64()),
);

const VALUES_OR_NULL: Format = Format::new(VALUES.text, "3", |value| {
    let is_value = |it: Json| it.is_i64() || it.is_null();
    is_value(value) || is_snapshot(value, is_value)
});

fn is_snapshot(value: Json, is_value: fn(Json) -> bool) -> bool {
    value.is_object() && value.fields().all(|(_, it)| is_value(it))
}

/// True if a read has a value that a counter does not start with.
fn has_grown(answer: &Value, _initial: &Value) -> bool {
    let is_new = |it: &Value| it.as_i64().is_some_and(|it| it != 0);
    is_new(answer) || answer.as_object().is_some_and(|it| it.values().any(is_new))
}

/// A read of several keys has no key of its own, but must agree with the operations on each.
fn check(history: &History, options: &Options) -> Result<Report, String> {
    let mut ops = history.rows();
    let has_keyless = ops.any(|op| op.key.is_null() && op.process != Process::Nemesis);
    if !(options.by_key && has_keyless) {
        return check_keys(history, options, |tally, entries| {
            check_accesses(tally, entries, false);
        });
    }
    let together = Options {
        by_key: false,
        ..options.clone()
    };
    check_keys(history, &together, |tally, entries| {
        check_accesses(tally, entries, true);
    })
}

/// The value of a key. None is the value before its first write, and below all others.
type Number = Option<i64>;

/// Checks each key by itself, and then the snapshots. `has_keys` is true if the operations may be
/// about different keys.
fn check_accesses(tally: &mut Tally, entries: &[Entry], has_keys: bool) {
    let mut keys: BTreeMap<Option<Cow<str>>, Vec<(Number, Entry)>> = BTreeMap::new();
    let mut snapshots: Vec<Entry> = Vec::new();
    for &entry in entries.iter().filter(|it| it.f == "write" || it.is_ok()) {
        let id = match entry.f {
            "write" => entry.argument,
            _ => entry.answer,
        };
        let values = tally.view(id);
        if values.is_object() {
            snapshots.extend((entry.f == "read").then_some(entry));
            for (key, value) in values.fields() {
                let accesses = keys.entry(Some(key.name())).or_default();
                accesses.push((value.as_i64(), entry));
            }
        } else {
            let key = (has_keys && !entry.key.is_null()).then(|| tally.view(entry.key).name());
            let accesses = keys.entry(key).or_default();
            accesses.push((values.as_i64(), entry));
        }
    }
    let object = tally.key.clone();
    for (key, accesses) in &keys {
        tally.key = key.as_deref().map_or_else(|| object.clone(), Value::from);
        check_writes(tally, accesses);
        check_sessions(tally, accesses);
    }
    tally.key = object;
    if !tally.options.by_key {
        tally.report.figures.keys = keys.len() as u64;
    }
    if !snapshots.is_empty() {
        check_snapshots(tally, &snapshots, &keys);
    }
}

fn check_writes(tally: &mut Tally, accesses: &[(Number, Entry)]) {
    let writes = accesses.iter().filter(|(_, entry)| entry.f == "write");
    let writes: Vec<(i64, Entry)> = writes
        .filter_map(|&(value, entry)| Some((value?, entry)))
        .collect();
    if let Some([(before, _), (after, _)]) =
        after_greatest(&writes).find(|[before, after]| before.0 >= after.0)
    {
        tally.unusable(|| {
            format!("a client wrote {after} after {before}: expected that each write is greater than all before")
        });
    }
}

/// The greatest values that a process has read and written.
#[derive(Clone, Copy, Default)]
struct Session<'a> {
    read: Option<(i64, Entry<'a>)>,
    written: Option<(i64, Entry<'a>)>,
}

fn check_sessions(tally: &mut Tally, accesses: &[(Number, Entry)]) {
    let mut sessions: HashMap<u32, Session> = HashMap::new();
    for &(value, entry) in accesses.iter().filter(|(_, entry)| entry.is_ok()) {
        let session = sessions.entry(entry.process).or_default();
        let mut compare = |name, earlier: Option<(i64, Entry)>| {
            // A read may repeat a value, but an increment must exceed it.
            let back = |(before, _): &(i64, Entry)| match entry.f {
                "read" => value < Some(*before),
                _ => value <= Some(*before),
            };
            if let Some((before, earlier)) = earlier.filter(back) {
                let details =
                    || json!({"process": entry.process, "before": before, "after": value});
                tally.found(name, &[earlier, entry], details);
            }
        };
        match entry.f {
            "read" => {
                compare("non-monotonic-read", session.read);
                compare("own-write-unread", session.written);
                raise(&mut session.read, value, entry);
            }
            "inc" => {
                compare("non-monotonic-write", session.read);
                compare("non-monotonic-write", session.written);
                raise(&mut session.written, value, entry);
            }
            _ => raise(&mut session.written, value, entry),
        }
    }
}

/// Keeps the greater value.
fn raise<'a>(kept: &mut Option<(i64, Entry<'a>)>, value: Number, by: Entry<'a>) {
    if value > kept.map(|(kept, _)| kept) {
        *kept = value.map(|value| (value, by));
    }
}

/// A snapshot with a lower value of a key is older. That order must not have a cycle.
fn check_snapshots(
    tally: &mut Tally,
    snapshots: &[Entry],
    keys: &BTreeMap<Option<Cow<str>>, Vec<(Number, Entry)>>,
) {
    let number = |entry: &Entry| snapshots.binary_search_by_key(&entry.invoked, |it| it.invoked);
    // The nodes are the snapshots, and then one for each step of a key to its next value.
    let mut steps: Vec<Option<&str>> = Vec::new();
    let mut edges = Vec::new();
    for (key, accesses) in keys {
        let reads = accesses
            .iter()
            .filter_map(|(value, entry)| Some((*value, number(entry).ok()?)));
        let mut reads: Vec<(Number, usize)> = reads.collect();
        reads.sort_unstable();
        let mut before = None;
        for same in reads.chunk_by(|one, other| one.0 == other.0) {
            let after = snapshots.len() + steps.len();
            steps.push(key.as_deref());
            edges.extend(before.map(|before| (before, after)));
            for &(_, read) in same {
                edges.extend(before.map(|before| (before, read)));
                edges.push((read, after));
            }
            before = Some(after);
        }
    }
    for cycle in cycles::find(snapshots.len() + steps.len(), &edges) {
        let (reads, others): (Vec<usize>, Vec<usize>) =
            cycle.iter().partition(|&&it| it < snapshots.len());
        let proof: Vec<Entry> = reads.iter().map(|&it| snapshots[it]).collect();
        let keys: BTreeSet<_> = others
            .iter()
            .map(|it| steps[it - snapshots.len()])
            .collect();
        let details = || json!({"reads": proof.len(), "keys": keys});
        tally.found_some("incomparable-snapshots", &proof, details);
    }
}
