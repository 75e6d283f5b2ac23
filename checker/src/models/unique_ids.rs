//! Unique IDs: no ID is given out twice.
//!
//! The IDs of a sequencer or a timestamp oracle must also increase: each exceeds all that were returned before it was asked for.
//!
//! Only acknowledged IDs count: nobody holds the others.

use hashbrown::HashMap;
use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::ValueId;
use crate::history::entry::Entry;
use crate::model::operation::{Format, INTEGER};
use crate::one_pass::{Tally, after_greatest, check_keys};

/// `generate` returns a new ID.
pub const MODEL: Model = Model {
    name: "unique-ids",
    summary: "no ID is given out twice",
    operations: &[Operation::new(&["generate"]).answers(ID)],
    findings: &[DUPLICATED],
    check: |history, options| check_keys(history, options, check_ids),
    needs_real_time: false,
    ..Model::DEFAULT
};

/// `generate` returns a greater integer than all before.
pub const INCREASING: Model = Model {
    name: "increasing-ids",
    summary: "as `unique-ids`, and each ID or timestamp exceeds all that were returned before it was asked for",
    operations: &[Operation::new(&["generate"]).answers(INTEGER)],
    findings: &[
        DUPLICATED,
        Finding::violation(
            "decreased",
            "ID {later} was given out after ID {earlier} had been returned",
        )
        .plural("IDs that went back"),
    ],
    check: |history, options| check_keys(history, options, check_order),
    ..Model::DEFAULT
};

const DUPLICATED: Finding =
    Finding::violation("duplicated", "ID {id} was given out twice").plural("duplicated IDs");

const ID: Format = Format::new("an ID", "\"a-17\"", |value| !value.is_null());

fn check_ids(tally: &mut Tally, entries: &[Entry]) {
    let mut first: HashMap<ValueId, Entry> = HashMap::new();
    for entry in entries.iter().filter(|entry| entry.is_ok()) {
        tally.count("ids", 1);
        if let Some(earlier) = first.insert(entry.answer, *entry) {
            let id = tally.value(entry.answer);
            tally.found("duplicated", &[earlier, *entry], || json!({"id": id}));
        }
    }
}

fn check_order(tally: &mut Tally, entries: &[Entry]) {
    check_ids(tally, entries);

    let answered = entries.iter().filter(|entry| entry.is_ok());
    let ids: Vec<(i64, Entry)> = answered
        .filter_map(|entry| Some((tally.integer(entry.answer)?, *entry)))
        .collect();
    for [(earlier, first), (later, second)] in after_greatest(&ids) {
        if later < earlier {
            tally.found(
                "decreased",
                &[first, second],
                || json!({"earlier": earlier, "later": later}),
            );
        }
    }
}
