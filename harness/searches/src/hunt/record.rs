//! What a hunt stores in the folders of its runs. It has no other state, so it resumes from the store, and shards are combined by
//! merging their stores.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use ordeal_store::verdict::failure::Failure;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::reach::Reached;
use super::schedule::Schedule;
use crate::call_coverage::{Cell, Status};
use crate::shrink::Shrunk;

/// What stages have noted about a run, each under a key of its own.
pub(super) type Accounts = Map<String, Value>;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// The ID of the hunt's playbook that the run belongs to.
    pub(super) hunt: String,
    pub(super) attempt: Attempt,
    /// False if the run proves nothing.
    pub(super) is_decided: bool,
    pub(super) shrunk: Vec<(Failure, Shrunk)>,
    #[serde(default)]
    pub(super) reached: Reached,
    /// True if it takes the place of a run that the hunt's own load has left undecided.
    #[serde(default)]
    pub(super) is_repetition: bool,
    #[serde(flatten)]
    pub(super) accounts: Accounts,
}

impl Record {
    pub(super) const FILE: &str = "hunt.json";

    /// None for the run of another stage.
    pub(super) fn account<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>> {
        let stored = self.accounts.get(key).unwrap_or(&Value::Null);
        Option::deserialize(stored)
            .with_context(|| format!("cannot read `{key}` in {}", Self::FILE))
    }
}

/// What a run has tried and shown.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Attempt {
    /// Empty unless it varies a playbook.
    pub(super) schedule: Schedule,
    pub(super) behaviours: BTreeSet<u64>,
    pub(super) failures: Vec<Failure>,
}

/// How far one sweep has come. It is stored with the run that the sweep has recorded.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Swept {
    pub(super) hunt: String,
    pub(super) variant: usize,
    pub(super) shard: (usize, usize),
    /// The number of passes that it has finished.
    pub(super) passes: usize,
    /// Those that were tried, and all.
    pub(super) classes: (usize, usize),
    pub(super) cells: Vec<(Cell, Status)>,
    pub(super) unconfirmed: Vec<String>,
}

impl Swept {
    pub(super) const FILE: &str = "swept.json";
}
