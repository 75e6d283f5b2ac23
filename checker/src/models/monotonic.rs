//! Monotonic sessions: no process ever sees a value go back.
//!
//! For keys whose values only grow. Within one process
//! - **monotonic reads**: no read is below an earlier read;
//! - **read your writes**: no read is below what the process wrote before;
//! - **monotonic writes**: every increment returns a value above all that the process saw before.
//!
//! A process ends with a write of unknown outcome, so such a write is ignored.

use hashbrown::HashMap;
use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::model::operation::{Format, INTEGER};
use crate::one_pass::{Tally, after_greatest, check_keys};

/// `read`, `write` of a value greater than all before, `inc` that returns the new value.
pub const MODEL: Model = Model {
    name: "monotonic",
    summary: "no process sees an increasing value decrease",
    operations: &[
        Operation::new(&["read"])
            .answers(VALUE)
            .null_means("the key was never written"),
        Operation::new(&["write"]).takes(INTEGER),
        Operation::new(&["inc"]).answers(INTEGER),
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
    ],
    tolerates_uncertain_times: true,
    check: |history, options| check_keys(history, options, check_sessions),
    ..Model::DEFAULT
};

const VALUE: Format = Format::new("an integer of at most 64 bits", "3", |value| {
    value.is_i64() || value.is_null()
});

/// The greatest values that a process has read and written.
#[derive(Clone, Copy, Default)]
struct Session<'a> {
    read: Option<(i64, Entry<'a>)>,
    written: Option<(i64, Entry<'a>)>,
}

/// None is the value of a key before its first write, and below all others.
type Value = Option<i64>;

fn check_sessions(tally: &mut Tally, entries: &[Entry]) {
    let writes = entries.iter().filter(|entry| entry.f == "write");
    let writes: Vec<(i64, Entry)> = writes
        .filter_map(|entry| Some((tally.integer(entry.argument)?, *entry)))
        .collect();
    if let Some([(before, _), (after, _)]) =
        after_greatest(&writes).find(|[before, after]| before.0 >= after.0)
    {
        tally.unusable(|| {
            format!("a client wrote {after} after {before}: expected that each write is greater than all before")
        });
    }
    let mut sessions: HashMap<u32, Session> = HashMap::new();
    for entry in entries.iter().filter(|entry| entry.is_ok()) {
        let is_write = entry.f == "write";
        let value = tally.integer(if is_write {
            entry.argument
        } else {
            entry.answer
        });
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
                tally.found(name, &[earlier, *entry], details);
            }
        };
        match entry.f {
            "read" => {
                compare("non-monotonic-read", session.read);
                compare("own-write-unread", session.written);
                raise(&mut session.read, value, *entry);
            }
            "inc" => {
                compare("non-monotonic-write", session.read);
                compare("non-monotonic-write", session.written);
                raise(&mut session.written, value, *entry);
            }
            _ => raise(&mut session.written, value, *entry),
        }
    }
}

/// Keeps the greater value.
fn raise<'a>(kept: &mut Option<(i64, Entry<'a>)>, value: Value, by: Entry<'a>) {
    if value > kept.map(|(kept, _)| kept) {
        *kept = value.map(|value| (value, by));
    }
}
