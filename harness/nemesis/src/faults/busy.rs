//! Busy: other work uses the host's processors.
//!
//! The nodes of a lab share the machine's processors, so the fault slows all of them.

use ordeal_agent::requests::faults::HostFault;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties::new(Strain::Ordinary);

/// Runs other work on the host's processors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {on: one}")]
pub struct Busy {
    /// The nodes to keep busy.
    #[serde(default)]
    on: Target,
    /// The number of busy threads. Defaults to one for each processor.
    #[serde(default)]
    #[schemars(range(max = 256))]
    threads: u8,
}

impl FaultKind for Busy {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        Plan::on_each(targets, "busy with other work", |_| {
            Ok(Action::Agent(HostFault::Burn {
                threads: self.threads,
            }))
        })
    }
}
