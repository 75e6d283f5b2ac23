//! Reorder: lets some packets from a node to the other nodes overtake the rest. See
//! [`netem`].

use ordeal_yaml::units::{Jittered, Share, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Target, View, draw, netem};

pub(super) const PROPERTIES: Properties = netem::PROPERTIES;

/// Lets some packets from a node to the other nodes overtake the rest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {share: 5%, by: 10ms}")]
pub struct Reorder {
    /// The nodes whose packets are reordered.
    #[serde(default)]
    on: Target,
    /// The share of packets that overtake the others.
    share: Jittered<Share>,
    /// The delay of the other packets.
    by: Jittered<Span>,
}

impl FaultKind for Reorder {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.share], rng);
        draw([&mut self.by], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let (delay, share) = (netem::span(*self.by), netem::percent(*self.share));
        let effect = format!("sending all but {} of packets {} late", self.share, self.by);
        let netem = format!("delay {delay} reorder {share}");
        netem::plan(&mut self.on, &netem, &effect, view, rng)
    }
}
