//! Long forks: two readers that see two independent writes in opposite orders.
//!
//! Each key is written once, by a transaction of its own, and reads ask for groups of keys.
//! Under snapshot isolation, one read cannot see write A without B while another sees B without A.
//! Groups may overlap.

use hashbrown::HashMap;
use serde_json::json;
use smallvec::SmallVec;

use super::{Finding, Model, Operation};
use crate::history::Json;
use crate::history::entry::Entry;
use crate::model::operation::{Format, is_transaction_of};
use crate::one_pass::{Tally, check_keys};

/// `txn` writes a key once, or reads a group of keys.
pub const MODEL: Model = Model {
    name: "long-fork",
    summary: "no two reads see two writes in opposite orders",
    operations: &[Operation::transaction(STEPS)],
    findings: &[Finding::violation(
        "long-fork",
        "one read saw the write of {one} and not that of {other}, and another saw the opposite",
    )
    .plural("long forks")],
    spans_keys: true,
    check: |history, options| check_keys(history, options, check_forks),
    needs_real_time: false,
    ..Model::DEFAULT
};

const STEPS: Format = Format::new(
    r#"a list of ["w", key, value] and ["r", key, value]"#,
    r#"[["r", "x", 1], ["r", "y", null]]"#,
    |value| is_transaction_of(value, &["w", "r"]),
);

/// Two keys, the smaller number first, with a read that saw only the first and one that saw only
/// the second.
type Pairs<'a> = HashMap<(u32, u32), [Option<&'a Entry<'a>>; 2]>;

/// The function, the key and the value of each step.
fn steps(transaction: Json<'_>) -> impl Iterator<Item = [Json<'_>; 3]> {
    transaction.items().filter_map(Json::as_tuple)
}

/// The values that were written, by their keys.
fn written<'a>(tally: &mut Tally<'a>, entries: &[Entry]) -> HashMap<Json<'a>, Json<'a>> {
    let mut written = HashMap::new();
    for entry in entries {
        for [f, key, value] in steps(tally.view(entry.argument)) {
            if f == "w" && *written.entry(key).or_insert(value) != value {
                tally.unusable(|| {
                    format!("key {key} was written twice: expected one write of each key")
                });
            }
        }
    }
    written
}

fn check_forks(tally: &mut Tally, entries: &[Entry]) {
    let written = written(tally, entries);
    let mut numbers: HashMap<Json, u32> = HashMap::new();
    let mut names: Vec<Json> = Vec::new();
    let mut pairs = Pairs::new();
    for entry in entries.iter().filter(|entry| entry.is_ok()) {
        let steps: SmallVec<[_; 4]> = steps(tally.view(entry.answer)).collect();
        if steps.iter().any(|&[f, _, _]| f != "r") {
            continue;
        }
        tally.count("reads", 1);

        let mut seen: SmallVec<[u32; 4]> = SmallVec::new();
        let mut unseen = seen.clone();
        for [_, key, value] in steps {
            let number = *numbers.entry(key).or_insert_with(|| {
                names.push(key);
                names.len() as u32 - 1
            });
            if value.is_null() {
                unseen.push(number);
                continue;
            }
            seen.push(number);
            // A key that had a value before its write would seem to show that write.
            if written.get(&key).is_some_and(|written| *written != value) {
                tally.unusable(|| {
                    format!("key {key} was read as {value}, which nobody wrote: expected null before its write")
                });
            }
        }

        for (&seen, &unseen) in seen.iter().flat_map(|s| unseen.iter().map(move |u| (s, u))) {
            let sides = pairs
                .entry((seen.min(unseen), seen.max(unseen)))
                .or_default();
            let own = usize::from(seen > unseen);
            sides[own].get_or_insert(entry);
            if let Some(other) = sides[1 - own] {
                let details =
                    || json!({"one": names[seen as usize], "other": names[unseen as usize]});
                tally.found("long-fork", &[*entry, *other], details);
            }
        }
    }
    tally.count("keys", names.len() as u64);
}
