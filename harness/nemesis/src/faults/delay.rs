//! Delay: delays the packets that a node sends to the other nodes. See [`netem`].

use ordeal_yaml::units::{Jittered, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Target, View, draw, netem};

pub(super) const PROPERTIES: Properties = netem::PROPERTIES;

/// Delays the packets that a node sends to the other nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {by: 100ms, jitter: 20ms}"
)]
pub struct Delay {
    /// The nodes whose packets are delayed.
    #[serde(default)]
    pub(super) on: Target,
    /// The mean delay.
    pub(super) by: Jittered<Span>,
    /// The maximum random deviation from the mean. With jitter, packets may be reordered.
    #[serde(default)]
    pub(super) jitter: Span,
}

impl FaultKind for Delay {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.by], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let netem = format!(
            "delay {} {}",
            netem::span(*self.by),
            netem::span(self.jitter)
        );
        let effect = format!("sending packets {} ± {} late", self.by, self.jitter);
        netem::plan(&mut self.on, &netem, &effect, view, rng)
    }
}
