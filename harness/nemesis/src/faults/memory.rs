//! Memory: other work uses some of the host's memory.
//!
//! Creates a file in `/dev/shm`. The fault is rejected if it would leave too little for the host's other
//! programs. In a lab, the memory is the machine's.

use ordeal_agent::requests::faults::HostFault;
use ordeal_yaml::units::Jittered;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties::new(Strain::Shortage);

/// Uses some of the host's memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {size_mb: 64}")]
pub struct Memory {
    /// The nodes that lose memory.
    #[serde(default)]
    on: Target,
    /// The amount of memory to use, in megabytes.
    #[schemars(range(min = 1))]
    size_mb: Jittered<u32>,
}

impl FaultKind for Memory {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.size_mb], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        let effect = format!("with {} MB less memory", self.size_mb);
        Plan::on_each(targets, &effect, |_| {
            Ok(Action::Agent(HostFault::Memory {
                size_mb: *self.size_mb,
            }))
        })
    }
}
