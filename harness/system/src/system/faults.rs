//! Faults that a system file defines by their commands.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::argument::{Argument, render};
use super::{Node, System};

/// A fault made of commands that run as root on a node.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultDefinition {
    /// The target, such as `leader`, unless the playbook names one. Defaults to `one`.
    #[serde(default)]
    pub on: Option<String>,
    /// Starts the fault, and returns.
    install: Vec<Argument>,
    /// Succeeds only while the fault is active.
    verify: Vec<Argument>,
    /// Ends the fault.
    heal: Vec<Argument>,
}

impl FaultDefinition {
    pub(super) fn templates(&self) -> [(&'static str, &[Argument]); 3] {
        [
            ("install", self.install.as_slice()),
            ("verify", self.verify.as_slice()),
            ("heal", self.heal.as_slice()),
        ]
    }
}

impl System {
    /// The commands that install, verify and heal a fault of the system file on a node.
    pub fn fault_commands(&self, name: &str, node: &Node) -> Result<Vec<Vec<String>>, String> {
        let faults = &self.definition.faults;
        let Some(fault) = faults.get(name) else {
            let known: Vec<&str> = faults.keys().map(String::as_str).collect();
            let hint = if known.is_empty() {
                "add `faults:` to its file".to_owned()
            } else {
                format!("expected one of {}", known.join(", "))
            };
            let system = &self.definition.name;
            return Err(format!(
                "unknown fault `{name}` for the system `{system}`; {hint}"
            ));
        };
        let context = self.node_context(node);
        let mut commands = Vec::new();
        for (key, template) in fault.templates() {
            let command = render(&self.engine, template, &context)?;
            if command.is_empty() {
                return Err(format!(
                    "`{key}` of the fault `{name}` is empty on {}",
                    node.name
                ));
            }
            commands.push(command);
        }
        Ok(commands)
    }
}
