//! Duplicate: sends some packets from a node to the other nodes twice. See [`netem`].

use ordeal_yaml::units::{Jittered, Share};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Target, View, draw, netem};

pub(super) const PROPERTIES: Properties = netem::PROPERTIES;

/// Sends some packets from a node to the other nodes twice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {share: 5%}")]
pub struct Duplicate {
    /// The nodes whose packets are duplicated.
    #[serde(default)]
    on: Target,
    /// The share of packets to duplicate.
    share: Jittered<Share>,
}

impl FaultKind for Duplicate {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.share], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let netem = format!("duplicate {}", netem::percent(*self.share));
        let effect = format!("sending {} of packets twice", self.share);
        netem::plan(&mut self.on, &netem, &effect, view, rng)
    }
}
