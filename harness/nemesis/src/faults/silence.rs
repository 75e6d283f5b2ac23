//! Silence: the clients of some nodes begin no operation.
//!
//! A steady trickle of writes heals many bugs, because each write makes the leader send its log again. The runner holds the
//! clients back, and no host is changed.

use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    needs_run: true,
    ..Properties::new(Strain::Ordinary)
};

/// The clients that call these nodes begin no operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Silence(pub Target);

impl FaultKind for Silence {
    fn works_when_frozen(&self) -> bool {
        true
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        // To other faults, `all` means the nodes that run now. A node that returns must have no clients either.
        let view = view.among_servers();
        let targets = match self.0 {
            Target::All => view.nodes.clone(),
            _ => self.0.resolve(&view, rng)?,
        };
        Ok(Plan {
            description: format!("the clients of {} are silent", targets.join(" ")),
            targets,
            ..Plan::default()
        })
    }
}
