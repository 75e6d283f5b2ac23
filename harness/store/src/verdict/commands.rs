//! The outcomes of the playbook's `commands`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How often a command ran, and how the runs ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandRecord {
    pub name: String,
    /// The number of runs by outcome: `passed`, `failed`, `tolerated`, `timed out`, `killed` or
    /// `stopped`.
    pub runs: BTreeMap<String, u64>,
}

impl CommandRecord {
    pub fn total(&self) -> u64 {
        self.runs.values().sum()
    }

    /// `2 failed, 17 passed`.
    pub fn outcomes(&self) -> String {
        let counts = self.runs.iter();
        let counts: Vec<String> = counts.map(|(name, it)| format!("{it} {name}")).collect();
        if counts.is_empty() {
            return "never ran".to_owned();
        }
        counts.join(", ")
    }
}
