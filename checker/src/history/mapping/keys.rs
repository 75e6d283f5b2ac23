//! Keys for which the user has named several fields.
//!
//! These may be the parts of a key, copies of it, or the places where different operations have it. Only the whole file shows
//! which, so a record first gets a list with an item for each field.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use serde_json::Value;

use super::cell::Cells;
use super::frequencies::most_frequent;
use super::layout::Layout;
use super::names::Role;
use super::statements::Field;
use crate::history::{History, ValueId};

impl Layout {
    /// The values of all fields for the key, with null for those that a record lacks.
    pub(super) fn key_fields_of(&self, cells: &Cells) -> Value {
        let value = |name: &str| {
            let cell = cells.iter().find(|it| self.names[it.0] == name);
            cell.map_or(Value::Null, |it| it.1.value())
        };
        self.key_parts.iter().map(|it| value(&it.name)).collect()
    }

    /// Replaces each such list by the key.
    pub(super) fn settle_keys(&self, history: &mut History) {
        if self.key_parts.is_empty() {
            return;
        }
        let ids = history.key_column().iter().filter(|it| !it.is_null());
        let lists = most_frequent(ids.copied(), |it| *it).into_iter();
        let lists: Vec<(ValueId, Parts)> = lists.map(|it| (it.0, parts(history, it.0))).collect();
        // Flags, and the usual names that a draft repeats, may name copies.
        let is_part = |it: &Field| it.is_from_file && Role::usual(&it.name) != Some(Role::Key);
        let differ = |parts: &Parts| parts.iter().any(|it| it.1 != parts[0].1);
        let is_composite =
            self.key_parts.iter().any(is_part) || lists.iter().any(|it| differ(&it.1));
        let positions = positions(self.key_parts.len(), lists.iter().map(|it| &it.1));
        let mut keys = HashMap::new();
        for (id, parts) in lists {
            let mut key = Vec::new();
            for (field, part) in parts {
                key.resize(positions[field], Value::Null);
                key.push(part);
            }
            let key = if is_composite {
                key.into()
            } else {
                key.pop().unwrap_or_default()
            };
            keys.insert(id, history.values_mut().intern(&key));
        }
        for row in 0..history.len() {
            if let Some(&key) = keys.get(&history.key_column()[row]) {
                history.set_key(row, key);
            }
        }
    }
}

/// The values that a record has, each with the number of its field among those for the key.
type Parts = Vec<(usize, Value)>;

fn parts(history: &History, list: ValueId) -> Parts {
    let list = history.values().value(list);
    let items = list.as_array().into_iter().flatten().cloned().enumerate();
    items.filter(|it| !it.1.is_null()).collect()
}

/// By field: its position in a key. Fields that some record has together get different ones.
fn positions<'a>(fields: usize, records: impl Iterator<Item = &'a Parts>) -> Vec<usize> {
    let neighbours = records.flat_map(|it| it.windows(2));
    let neighbours: BTreeSet<(usize, usize)> = neighbours.map(|it| (it[0].0, it[1].0)).collect();
    let mut positions = vec![0; fields];
    for (before, after) in neighbours {
        positions[after] = positions[after].max(positions[before] + 1);
    }
    positions
}
