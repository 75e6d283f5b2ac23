//! Manual: asks a person to do something, and waits until it is done.
//!
//! The runner shows the step. The nemesis itself changes nothing.

use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Excuse, FaultKind, NemesisError, Plan, View};

/// Asks a person to do something, such as `replace the disk of n2`, and waits until it is done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Manual(pub String);

impl FaultKind for Manual {
    fn excuse() -> Excuse {
        Excuse::Crash
    }

    fn changes_members(&self) -> bool {
        true
    }

    fn needs_run() -> bool {
        true
    }

    fn is_instant(&self) -> bool {
        true
    }

    fn plan(&mut self, _: &View, _: &mut dyn Rng) -> Result<Plan, NemesisError> {
        Ok(Plan {
            description: self.0.clone(),
            ..Plan::default()
        })
    }
}
