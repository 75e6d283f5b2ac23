//! The stages of a hunt that has only a system file, and how far each has come.

use std::fmt;

use ordeal_launch::trials::Source;
use serde::{Deserialize, Serialize};

use crate::call_coverage::{Cell, Status};

/// In the order of their yield.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Basics,
    Sweep,
    Scenes,
    /// Also the variations of playbooks.
    Episodes,
}

impl Stage {
    pub(super) const ALL: [Stage; 4] =
        [Stage::Basics, Stage::Sweep, Stage::Scenes, Stage::Episodes];

    pub(super) fn source(self) -> Source {
        [
            Source::Basics,
            Source::Sweep,
            Source::Scenes,
            Source::Episodes,
        ][self as usize]
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A stage or a scene.
#[derive(Debug, Default, Clone, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    /// What the numbers count.
    pub(super) unit: &'static str,
    pub(super) made: usize,
    /// As far as the recordings and rehearsals so far show.
    pub(super) possible: usize,
    /// The attempts in which a strike waited for its step in vain.
    pub(super) missed: usize,
    /// How long the rest would take in one lab.
    pub(super) seconds_left: Option<u64>,
    /// What the numbers leave out, or what would enable it.
    pub(super) note: Option<String>,
}

/// How far one sweep of a hunt has come. It is stored with the run that the sweep has recorded, so that merged stores have it.
#[derive(Debug, Default, Serialize, Deserialize)]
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
