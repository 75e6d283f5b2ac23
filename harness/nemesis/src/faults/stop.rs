//! Stop: shuts the daemon down cleanly with SIGTERM. Healing starts it again.
//!
//! A daemon that does not stop in time is killed, and the description of the fault says so.

use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::kind::ANY_TARGET;
use crate::{Action, FaultKind, NemesisError, Outage, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    acts_on_role: true,
    outage: Some(Outage::Down),
    variants: ANY_TARGET,
    ..Properties::new(Strain::Ordinary)
};

/// Shuts the daemon down cleanly. Healing starts it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Stop(pub(super) Target);

impl FaultKind for Stop {
    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.0.resolve(view, rng)?;
        Plan::on_each(targets, "stopped", |_| Ok(Action::Stop))
    }
}
