//! Long forks: two readers that see two independent writes in opposite orders.
//!
//! Each key is written once, by a transaction of its own, and reads ask for groups of keys.
//! Under snapshot isolation, one read cannot see write A without B while another sees B without A.
//! Groups may overlap.

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::model::operation::{Format, is_transaction_of, list};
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
type Pairs<'a> = HashMap<(u32, u32), [Option<Entry<'a>>; 2]>;

/// The values that were written, with their keys.
fn written(tally: &mut Tally, entries: &[Entry]) -> HashMap<Value, Value> {
    let mut written = HashMap::new();
    for entry in entries {
        let steps = tally.value(entry.argument);
        for step in list(&steps).iter().filter(|step| step[0] == "w") {
            let value = written.entry(step[1].clone()).or_insert(step[2].clone());
            if *value != step[2] {
                let key = &step[1];
                tally.unusable(|| {
                    format!("key {key} was written twice: expected one write of each key")
                });
            }
        }
    }
    written
}

/// Before its write a key must be null. A read of another value would seem to have seen the write.
fn check_initial_nulls(tally: &mut Tally, written: &HashMap<Value, Value>, steps: &[Value]) {
    let was_written = |step: &&Value| {
        let value = written.get(&step[1]);
        step[2].is_null() || value.is_none_or(|value| *value == step[2])
    };
    if let Some(step) = steps.iter().find(|step| !was_written(step)) {
        tally.unusable(|| {
            let (key, value) = (&step[1], &step[2]);
            format!(
                "key {key} was read as {value}, which nobody wrote: expected null before its write"
            )
        });
    }
}

fn check_forks(tally: &mut Tally, entries: &[Entry]) {
    let mut numbers: HashMap<Value, u32> = HashMap::new();
    let mut names: Vec<Value> = Vec::new();
    let mut pairs = Pairs::new();
    let written = written(tally, entries);
    for entry in entries.iter().filter(|entry| entry.is_ok()) {
        let Value::Array(steps) = tally.value(entry.answer) else {
            continue;
        };
        if steps.iter().any(|step| step[0] != "r") {
            continue;
        }
        check_initial_nulls(tally, &written, &steps);
        tally.count("reads", 1);
        let (mut seen, mut unseen) = (Vec::new(), Vec::new());
        for step in &steps {
            let key = *numbers.entry(step[1].clone()).or_insert_with_key(|key| {
                names.push(key.clone());
                names.len() as u32 - 1
            });
            let side = if step[2].is_null() {
                &mut unseen
            } else {
                &mut seen
            };
            side.push(key);
        }
        for (&seen, &unseen) in seen.iter().flat_map(|s| unseen.iter().map(move |u| (s, u))) {
            let sides = pairs
                .entry((seen.min(unseen), seen.max(unseen)))
                .or_default();
            let own = usize::from(seen > unseen);
            sides[own].get_or_insert(*entry);
            if let Some(other) = sides[1 - own] {
                let details =
                    || json!({"one": names[seen as usize], "other": names[unseen as usize]});
                tally.found("long-fork", &[*entry, other], details);
            }
        }
    }
    tally.count("keys", names.len() as u64);
}
