//! What the hosts report while a fault is installed.

use std::cmp::Reverse;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most losses that are kept of one fault.
const LOSSES_MAX: usize = 10;

/// Unsynced writes that a power cut has discarded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Loss {
    pub node: String,
    pub file: String,
    pub bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// Remarks for the fault's description.
    pub(crate) texts: Vec<String>,
    /// The largest first.
    pub(crate) losses: Vec<Loss>,
}

impl Notes {
    pub(crate) fn add(&mut self, other: Notes) {
        self.texts.extend(other.texts);
        self.texts.dedup();
        self.losses.extend(other.losses);
        self.losses.sort_by_key(|loss| Reverse(loss.bytes));
        self.losses.truncate(LOSSES_MAX);
    }
}

impl From<Vec<String>> for Notes {
    fn from(texts: Vec<String>) -> Self {
        let losses = Vec::new();
        Self { texts, losses }
    }
}
