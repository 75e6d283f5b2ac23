//! Damage: kills the daemon and damages one of its files, as a failing disk does. Healing starts
//! the daemon again, but does not repair the file.
//!
//! Truncates one of the files that match, or flips one bit in it. A rollback first copies all files
//! and folders that match, lets the daemon keep running, and then restores the copies.
//!
//! Refuses symbolic links, other mounts, files with a hard link elsewhere, and a rollback whose copy would
//! take more than half of the free space in `/var/tmp`. A copy that cannot be restored stays there.

use std::path::Path;
use std::time::Duration;

use ordeal_agent::requests::faults::{DamagedFiles, FileChoice, FileDamage, HostFault};
use ordeal_system::System;
use ordeal_yaml::units::{Jittered, Span};
use rand::{Rng, RngExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Action, FaultKind, NemesisError, Outage, Plan, Properties, Strain, Target, View, draw,
};

pub(super) const PROPERTIES: Properties = Properties {
    outage: Some(Outage::Down),
    ..Properties::new(Strain::Damage)
};

/// Kills the daemon and damages one of its files, as a failing disk does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {files: /var/lib/x/*.wal, how: flip}"
)]
pub struct Damage {
    /// The nodes whose files are damaged.
    #[serde(default)]
    pub on: Target,
    /// A shell pattern. Only `wipe` has none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    files: String,
    /// The file to damage, if several match. Defaults to `newest`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    which: Option<Which>,
    /// The kind of damage.
    #[serde(default)]
    how: DamageKind,
    /// The number of bytes that `truncate` cuts off.
    #[serde(default = "default_bytes")]
    bytes: Jittered<u32>,
    /// The age of the copies that `rollback` restores, at most 30s.
    #[serde(default = "default_age")]
    by: Span,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum DamageKind {
    /// Cut off the end of the file.
    #[default]
    Truncate,
    /// Flip one random bit.
    Flip,
    /// Replace all files and folders that match with older copies.
    Rollback,
    /// Empty all data folders, as a new disk does.
    Wipe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Which {
    /// The file that was written last.
    Newest,
    /// The file that was written first.
    Oldest,
    Largest,
    Random,
}

fn default_bytes() -> Jittered<u32> {
    64.into()
}

fn default_age() -> Span {
    Span(Duration::from_secs(2))
}

impl Damage {
    /// Flips a bit in the largest of some files.
    pub fn flip_in_largest(on: Target, files: String) -> Damage {
        Damage {
            on,
            files,
            which: Some(Which::Largest),
            how: DamageKind::Flip,
            bytes: default_bytes(),
            by: default_age(),
        }
    }

    /// Damage is never repaired, so the files must be in one of the system's data folders.
    fn check_confined(&self, data: &[String]) -> Result<(), String> {
        if self.how == DamageKind::Wipe {
            return (!data.is_empty())
                .then_some(())
                .ok_or_else(|| "`wipe` needs `data:` folders in the system file".into());
        }
        let files = Path::new(&self.files);
        let is_inside = data.iter().any(|folder| files.starts_with(folder));
        if !is_inside || self.files.contains("..") {
            return Err(format!(
                "cannot damage {}: expected a path in the system's `data:` folders [{}]",
                self.files,
                data.join(", ")
            ));
        }
        Ok(())
    }
}

impl FaultKind for Damage {
    fn preparation(&self) -> Option<String> {
        (self.how == DamageKind::Rollback).then(|| format!("copied {}", self.files))
    }

    fn works_when_frozen(&self) -> bool {
        self.how != DamageKind::Rollback
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn check_options(&self) -> Result<(), String> {
        if self.by.0 > Duration::from_secs(30) {
            return Err("expected at most 30s for `by`".into());
        }
        if self.how == DamageKind::Wipe && (self.which.is_some() || !self.files.is_empty()) {
            return Err("`wipe` empties all data folders; remove `files` and `which`".into());
        } else if self.how != DamageKind::Wipe && self.files.is_empty() {
            return Err("missing field `files`".into());
        }
        if self.how == DamageKind::Rollback && self.which.is_some() {
            return Err("a rollback restores all files that match; remove `which`".into());
        }
        Ok(())
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        self.check_confined(&system.definition.data)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.bytes], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        self.check_confined(view.data())
            .map_err(NemesisError::BadOptions)?;
        let targets = self.on.resolve(view, rng)?;
        let Self { files, how, by, .. } = &*self;
        let effect = match how {
            DamageKind::Rollback => format!("{files} as it was {by} earlier"),
            DamageKind::Wipe => "empty data folders".into(),
            _ => format!("a damaged file in {files}"),
        };
        Plan::on_each(targets, &format!("killed, with {effect}"), |name| {
            let files = DamagedFiles {
                daemon: view.pidfile(name)?.into(),
                pattern: files.clone(),
                data_folders: view.data().to_vec(),
            };
            if *how == DamageKind::Rollback {
                return Ok(Action::AgentKill(HostFault::Rollback(files, by.0)));
            } else if *how == DamageKind::Wipe {
                return Ok(Action::AgentKill(HostFault::Wipe(files)));
            }
            let position_per_mille = rng.random_range(0..1000_u32);
            let damage = match how {
                DamageKind::Flip => FileDamage::Flip { position_per_mille },
                _ => FileDamage::Truncate { bytes: *self.bytes },
            };
            let choice = match self.which.unwrap_or(Which::Newest) {
                Which::Newest => FileChoice::Newest,
                Which::Oldest => FileChoice::Oldest,
                Which::Largest => FileChoice::Largest,
                Which::Random => FileChoice::Nth(rng.next_u32()),
            };
            Ok(Action::AgentKill(HostFault::Damage(files, choice, damage)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_confined_to_the_data_folders() {
        for (files, is_allowed) in [
            ("/srv/db", true),
            ("/srv/db/*.wal", true),
            ("/srv/db*", false),
            ("/srv/db/../www", false),
            ("/var/lib/dpkg", false),
        ] {
            for how in ["truncate", "flip", "rollback"] {
                let options = serde_json::json!({"how": how, "files": files});
                let damage: Damage = serde_json::from_value(options).unwrap();
                let checked = damage.check_confined(&["/srv/db".to_owned()]);
                assert_eq!(checked.is_ok(), is_allowed, "{how} {files}");
            }
        }
    }
}
