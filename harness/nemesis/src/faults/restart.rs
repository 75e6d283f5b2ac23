//! Restart: restarts the daemons one after the other, as a rolling upgrade does.
//!
//! Installation ends when the last daemon has started. Healing starts any that stopped since.

use std::time::Duration;

use ordeal_yaml::units::Span;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Outage, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    acts_on_role: true,
    outage: Some(Outage::Restart),
    ..Properties::new(Strain::Ordinary)
};

/// Restarts the daemons one after the other, as a rolling upgrade does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {on: all}")]
pub struct Restart {
    /// The nodes to restart.
    #[serde(default = "Target::all")]
    on: Target,
    /// The time from the start of one restart to the next.
    #[serde(default = "two_seconds")]
    between: Span,
}

fn two_seconds() -> Span {
    Span::seconds(2)
}

impl FaultKind for Restart {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        let mut next = Duration::ZERO;
        Plan::on_each(targets, "restarted one after the other", |_| {
            let after = next;
            next = next.saturating_add(self.between.0);
            Ok(Action::Restart { after })
        })
    }
}
