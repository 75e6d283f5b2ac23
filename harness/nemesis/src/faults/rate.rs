//! Rate: limits the bandwidth from a node to the other nodes. See [`netem`].

use ordeal_yaml::units::Jittered;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Target, View, draw, netem};

pub(super) const PROPERTIES: Properties = netem::PROPERTIES;

/// The packet engine lets connections take turns, where netem has one queue. But it cannot keep up with a faster link.
const ENGINE_KBIT_MAX: u32 = 50_000;

/// Limits the bandwidth from a node to the other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Rate {
    /// The nodes whose bandwidth is limited.
    #[serde(default)]
    on: Target,
    /// The bandwidth in kilobits per second.
    #[schemars(range(min = 1))]
    pub kbit: Jittered<u32>,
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
        Plan::on_each(self.on.resolve(view, rng)?, &effect, |name| {
            Ok(Action::Shape {
                to: view.addresses_of_others(name)?,
                netem: netem.clone(),
                prefers_engine: *self.kbit <= ENGINE_KBIT_MAX,
            })
        })
    }
}
