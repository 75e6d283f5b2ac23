//! Command: a user-defined fault, made of commands that run on a node.
//!
//! Each node keeps the commands that heal and verify the fault, so that it is healed even if the harness
//! dies.

use ordeal_agent::requests::faults::HostFault;
use ordeal_system::System;
use ordeal_yaml::shorthand;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties::new(Strain::Undeclared);

/// Runs a command as root, and another one to undo it. Either the name of a fault of the system
/// file, or a map. If the map has no commands, they come from the system file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "the name of a fault of the system file, or a map such as {name: backup, \
                 install: [start-backup], verify: [pgrep, backup], heal: [pkill, backup]}"
)]
#[schemars(transform = shorthand::schema("name"))]
pub struct Command {
    /// Name of the fault in the report, and in the system file.
    name: String,
    /// The nodes to run the commands on. Defaults to the system file's target, or else to `one`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on: Option<Target>,
    /// Starts the fault, and returns. Each command is a list of arguments, without a shell.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    install: Vec<String>,
    /// Succeeds only while the fault is active.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    verify: Vec<String>,
    /// Ends the fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    heal: Vec<String>,
    /// True if the fault destroys data, so that the node may refuse to start. If this is not stated,
    /// a node that does not recover leaves the verdict unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    destroys_data: Option<bool>,
}

impl Command {
    fn own_commands(&self) -> [&Vec<String>; 3] {
        [&self.install, &self.verify, &self.heal]
    }

    fn is_from_system_file(&self) -> bool {
        self.own_commands().into_iter().all(Vec::is_empty)
    }

    /// The commands `install`, `verify` and `heal` for a host.
    /// Templates are rendered only here, so a stored fault has no addresses and no secrets.
    pub fn commands(
        &self,
        system: Option<&System>,
        host: &str,
    ) -> Result<Vec<Vec<String>>, String> {
        if !self.is_from_system_file() {
            return Ok(self.own_commands().into_iter().cloned().collect());
        }
        let system = system.ok_or("it has no commands")?;
        let node = system.node(host);
        let node = node.ok_or_else(|| format!("{host} is not a node of the system"))?;
        system.fault_commands(&self.name, node)
    }
}

fn quote(command: &[String]) -> Result<String, String> {
    shlex::try_join(command.iter().map(String::as_str))
        .map_err(|_| format!("the command `{}` has a null character", command.join(" ")))
}

impl FaultKind for Command {
    fn shorthand() -> Option<&'static str> {
        Some("name")
    }

    fn strain(&self) -> Option<Strain> {
        Some(if self.destroys_data? {
            Strain::Damage
        } else {
            Strain::Shortage
        })
    }

    fn target(&self) -> Option<&Target> {
        self.on.as_ref()
    }

    fn fill_defaults(&mut self, system: &System) {
        let defined = system.definition.faults.get(&self.name);
        let defined = defined.filter(|_| self.is_from_system_file());
        let stated = defined.and_then(|fault| fault.destroys_data);
        self.destroys_data = self.destroys_data.or(stated);
        if self.on.is_none() {
            let word = defined.and_then(|fault| fault.on.as_deref());
            self.on = Some(word.map_or(Target::One, Target::of_word));
        }
    }

    fn check_options(&self) -> Result<(), String> {
        if !self.is_from_system_file() && self.own_commands().into_iter().any(Vec::is_empty) {
            return Err("`install`, `verify` and `heal` must each have a command".into());
        }
        Ok(())
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        let mut nodes = system.nodes.iter();
        nodes.try_for_each(|node| self.commands(Some(system), &node.name).map(drop))
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.get_or_insert(Target::One).resolve(view, rng)?;
        Plan::on_each(targets, &self.name, |host| {
            let commands = self.commands(view.system.as_deref(), host);
            let quoted =
                commands.and_then(|all| Ok([quote(&all[0])?, quote(&all[1])?, quote(&all[2])?]));
            Ok(Action::Agent(HostFault::UserDefined(
                quoted.map_err(NemesisError::BadOptions)?,
            )))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_command_is_refused() {
        let text = r#"{"name":"x","install":["a"],"verify":[],"heal":["c"]}"#;
        let command: Command = serde_json::from_str(text).unwrap();
        assert!(command.check_options().is_err());
    }
}
