//! Corrupt: flips a bit in some packets from a node to the other nodes. See [`netem`].
//!
//! Checksums are not corrected, so TCP discards such a packet and sends it again.

use ordeal_yaml::units::{Jittered, Share};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Target, View, draw, netem};

pub(super) const PROPERTIES: Properties = netem::PROPERTIES;

/// Flips a bit in some packets from a node to the other nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {share: 5%}")]
pub struct Corrupt {
    /// The nodes whose packets are corrupted.
    #[serde(default)]
    on: Target,
    /// The share of packets to corrupt.
    share: Jittered<Share>,
}

impl FaultKind for Corrupt {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.share], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let netem = format!("corrupt {}", netem::percent(*self.share));
        let effect = format!("sending {} of packets with a wrong bit", self.share);
        netem::plan(&mut self.on, &netem, &effect, view, rng)
    }
}
