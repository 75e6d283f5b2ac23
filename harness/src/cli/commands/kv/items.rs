//! Keys with their values, as the node returns them. A value stays text, so that its numbers keep their digits.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Item {
    pub(super) key: String,
    pub(super) value: Box<RawValue>,
    pub(super) revision: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Page {
    pub(super) items: Vec<Item>,
    pub(super) more: bool,
}

impl Item {
    pub(super) fn line(&self) -> String {
        format!("{}\t{}", self.key, self.value)
    }
}
