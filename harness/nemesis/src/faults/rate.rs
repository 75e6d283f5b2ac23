//! Rate: limits the bandwidth from a node to the other nodes. See [`netem`].

use ordeal_yaml::units::Jittered;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Target, View, draw, netem};

pub(super) const PROPERTIES: Properties = netem::PROPERTIES;

/// Limits the bandwidth from a node to the other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Rate {
    /// The nodes whose bandwidth is limited.
    #[serde(default)]
    on: Target,
    /// The bandwidth in kilobits per second.
    #[schemars(range(min = 1))]
    kbit: Jittered<u32>,
}

impl FaultKind for Rate {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.kbit], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let netem = format!("rate {}kbit", (*self.kbit).max(1));
        let effect = format!("limited to {} kbit/s", self.kbit);
        netem::plan(&mut self.on, &netem, &effect, view, rng)
    }
}
