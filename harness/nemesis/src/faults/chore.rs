//! Chore: maintenance that the system file defines, such as a compaction or a backup.
//!
//! It must not change what clients see, so it excuses nothing but a pause in the service.

use ordeal_system::System;
use ordeal_yaml::shorthand;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    is_instant: true,
    installs_in_background: true,
    needs_run: true,
    ..Properties::new(Strain::Ordinary)
};

/// Runs a chore of the system file: its name, or a map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "the name of a chore of the system file, or a map such as {name: compact, on: leader}"
)]
#[schemars(transform = shorthand::schema("name"))]
pub struct Chore {
    /// Its name under `chores` in the system file.
    pub(super) name: String,
    /// The nodes that do it, one after the other.
    #[serde(default)]
    pub(super) on: Target,
}

impl FaultKind for Chore {
    fn shorthand() -> Option<&'static str> {
        Some("name")
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        system.chore(&self.name).map(drop)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        Ok(Plan {
            description: format!("{} did the chore `{}`", targets.join(" "), self.name),
            chore: Some(self.name.clone()),
            targets,
            ..Plan::default()
        })
    }
}

impl crate::Fault {
    /// The name of its chore, if it is one.
    pub fn chore_name(&self) -> Option<&str> {
        match self {
            Self::Chore(chore) => Some(&chore.name),
            _ => None,
        }
    }
}
