//! Unique IDs: no ID is given out twice.
//!
//! Only acknowledged IDs count: nobody holds the others.

use hashbrown::HashMap;
use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::ValueId;
use crate::history::entry::Entry;
use crate::model::operation::Format;
use crate::one_pass::{Tally, check_keys};

/// `generate` returns a new ID.
pub const MODEL: Model = Model {
    name: "unique-ids",
    summary: "no ID is given out twice",
    operations: &[Operation::new(&["generate"]).answers(ID)],
    findings: &[
        Finding::violation("duplicated", "ID {id} was given out twice").plural("duplicated IDs"),
    ],
    check: |history, options| check_keys(history, options, check_ids),
    needs_real_time: false,
    ..Model::DEFAULT
};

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
