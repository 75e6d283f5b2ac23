//! Loss: drops a share of the packets that a node receives from the other nodes.
//!
//! Uses the statistic match of iptables. Packets from the control host are never dropped.

use ordeal_yaml::units::{Jittered, Share};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties::NETWORK;

/// Drops a share of the packets that a node receives from the other nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {share: 20%}")]
pub struct Loss {
    /// The nodes that lose packets.
    #[serde(default)]
    on: Target,
    /// The share of packets to drop.
    share: Jittered<Share>,
}

impl FaultKind for Loss {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.share], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        let effect = format!("losing {} of incoming packets", self.share);
        Plan::on_each(targets, &effect, |name| {
            view.check_control(name)?;
            Ok(Action::Drop {
                from: view.addresses_of_others(name)?,
                share: self.share.0,
            })
        })
    }
}
