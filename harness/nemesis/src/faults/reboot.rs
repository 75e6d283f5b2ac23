//! Reboot: resets the hosts, or shuts them down cleanly, and waits until they are back. Healing starts the
//! daemon again. [`crate::rebooting`] has the steps.

use ordeal_system::injector::Layer;
use ordeal_yaml::shorthand;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Outage, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    discards_unsynced_writes: true,
    escapes_containers: true,
    outage: Some(Outage::Down),
    ..Properties::new(Strain::Ordinary)
};

/// Reboots the hosts. Either a target such as `leader`, or a map such as `{on: all, how: clean}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a target, or a map such as {on: one, how: clean}"
)]
#[schemars(transform = shorthand::schema("on"))]
pub struct Reboot {
    /// The nodes whose hosts reboot.
    #[serde(default)]
    on: Target,
    #[serde(default)]
    how: How,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum How {
    /// A reset, which loses all unsynced writes.
    #[default]
    Hard,
    /// The daemon is shut down, and then the host.
    Clean,
}

impl Reboot {
    pub(crate) fn is_hard(&self) -> bool {
        self.how == How::Hard
    }
}

impl FaultKind for Reboot {
    fn shorthand() -> Option<&'static str> {
        Some("on")
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn layer(&self) -> Option<Layer> {
        self.is_hard().then_some(Layer::DiskInLab)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let (targets, is_hard) = (self.on.resolve(view, rng)?, self.is_hard());
        let effect = if is_hard { "reset" } else { "rebooted" };
        Plan::on_each(targets, effect, |_| Ok(Action::Reboot { is_hard }))
    }
}
