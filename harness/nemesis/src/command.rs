//! Command: a user-defined fault, made of commands that run on a node.
//!
//! Each node keeps the commands that heal and verify the fault, so that it is healed even if the harness
//! dies.

use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Action, FaultKind, NemesisError, Plan, Target, View};

/// Runs a command as root, and another one to undo it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {name: backup, install: [start-backup], verify: [pgrep, backup], heal: [pkill, backup]}"
)]
pub struct Command {
    /// Name of the fault in the report.
    name: String,
    /// The nodes to run the commands on.
    #[serde(default = "Target::one")]
    on: Target,
    /// Starts the fault, and returns. Each command is a list of arguments, without a shell.
    install: Vec<String>,
    /// Succeeds only while the fault is active.
    verify: Vec<String>,
    /// Ends the fault.
    heal: Vec<String>,
}

impl FaultKind for Command {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn check_options(&self) -> Result<(), String> {
        if self.install.is_empty() || self.verify.is_empty() || self.heal.is_empty() {
            return Err("`install`, `verify` and `heal` must each have a command".into());
        }
        Ok(())
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.settle(view, rng)?;
        let quoted = [&self.install, &self.verify, &self.heal].map(|command| {
            let words = command.iter().map(String::as_str);
            shlex::try_join(words).map_err(|_| NemesisError::BadCommand(command.join(" ")))
        });
        let [install, verify, heal] = quoted;
        let arguments = vec![install?, verify?, heal?];
        Plan::on_each(targets, &self.name, |_| {
            Ok(Action::Agent("command", arguments.clone()))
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
