//! Power cut: kills the daemon and discards everything it had not synced. Healing starts it again.
//!
//! Kills the daemon, shuts the file system down without flushing its journal, and mounts it
//! again, which recovers only what had reached the disk.
//!
//! That needs `xfs_io` and an ext4 or xfs disk that nothing else uses. Otherwise, and for torn or
//! reordered writes, the injector's file system undoes the writes.

use ordeal_agent::Unsynced;
use ordeal_agent::requests::faults::{Ability, HostFault, PowerLoss};
use ordeal_system::injector::Layer;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Outage, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    discards_unsynced_writes: true,
    escapes_containers: true,
    host_requirement: Some(Ability::CutPower),
    outage: Some(Outage::Down),
    ..Properties::new(Strain::Ordinary)
};

/// Kills the daemon and discards everything it had not synced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {on: minority}")]
pub struct PowerCut {
    /// The nodes that lose power.
    #[serde(default)]
    pub on: Target,
    /// Any folder on the disk. Defaults to the system's first data folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// The effect on unsynced writes.
    #[serde(default)]
    pub unsynced: Unsynced,
    /// Also lose changes that ext4 and xfs would keep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict: Option<Strict>,
    /// The effect on files that were created, renamed, removed or resized since the last sync. Defaults to
    /// `kept` for torn and reordered writes without `strict`, and otherwise to `lost`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<Names>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Names {
    /// These changes are undone.
    Lost,
    /// They have reached the disk, unlike the data.
    Kept,
}

impl PowerCut {
    fn keeps_names(&self) -> bool {
        let by_default = self.unsynced != Unsynced::Lost && self.strict.is_none();
        self.names.map_or(by_default, |it| it == Names::Kept)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Strict {
    /// Creating, renaming and removing a file are only durable after an fsync of its folder.
    Posix,
}

impl FaultKind for PowerCut {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn layer(&self) -> Option<Layer> {
        if self.strict.is_some() {
            return Some(Layer::StrictDisk);
        }
        Some(match self.unsynced {
            Unsynced::Lost if !self.keeps_names() => Layer::DiskIfShared,
            _ => Layer::Disk,
        })
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        let folder = view.folder_or_data(self.folder.as_ref());
        let plan = Plan::on_each(targets, "without power", |name| {
            Ok(Action::AgentKill(HostFault::CutPower(PowerLoss {
                daemon: view.pidfile(name)?.into(),
                folder: folder.into(),
                unsynced: self.unsynced,
                seed: rng.next_u64(),
                is_strict: self.strict.is_some(),
                keeps_names: self.keeps_names(),
            })))
        })?;
        let disk = Some(folder.to_owned());
        Ok(Plan { disk, ..plan })
    }
}
