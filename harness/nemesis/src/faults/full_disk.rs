//! Full disk: fills the disk that contains the data, so that writes fail. Healing frees the space.
//!
//! Creates a file that takes all free space. The fault is rejected if more than `size-mb-max` is free.
//!
//! Unless the data has a disk that nothing else uses, the injector's file system rejects all writes
//! instead.

use ordeal_agent::requests::faults::HostFault;
use ordeal_system::injector::Layer;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    escapes_containers: true,
    ..Properties::new(Strain::Shortage)
};

/// Fills the disk that contains the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FullDisk {
    /// The nodes whose disk is filled.
    #[serde(default)]
    on: Target,
    /// Any folder on the disk. Defaults to the system's first data folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    folder: Option<String>,
    /// The maximum amount of free space to fill, in megabytes.
    #[serde(default = "two_gigabytes")]
    size_mb_max: u32,
}

fn two_gigabytes() -> u32 {
    2048
}

impl FaultKind for FullDisk {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn layer(&self) -> Option<Layer> {
        Some(Layer::DiskIfShared)
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        let folder = view.folder_or_data(self.folder.as_ref());
        let effect = format!("without free space in {folder}");
        let plan = Plan::on_each(targets, &effect, |_| {
            Ok(Action::Agent(HostFault::Fill {
                folder: folder.into(),
                size_mb_max: self.size_mb_max,
            }))
        })?;
        let disk = Some(folder.to_owned());
        Ok(Plan { disk, ..plan })
    }
}
