//! An entry of `commands:`: a program, such as an integration test, that runs against the cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ordeal_system::{Argument, LocalProgram};
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::YamlError;
use ordeal_yaml::units::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A program that runs on this machine and tests the cluster. Its exit code is a property.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TestCommand {
    /// Its name in reports.
    pub name: String,
    /// The program and its arguments, without a shell. They are templates with the variables `node`,
    /// `nodes`, `members`, `turn` and `seed`, and the parameters of the system.
    pub run: Vec<Argument>,
    /// Whether it runs again and again, or once after all faults are healed.
    #[serde(default)]
    pub when: Timing,
    /// Environment variables. Their values are templates.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// The working directory. Defaults to the folder of the playbook, and is relative to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// Packages from the Python Package Index. They are installed for the `python3` in its `PATH`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub python: Vec<String>,
    /// A run is killed after this time, and then proves nothing.
    #[serde(default = "one_minute")]
    pub timeout: Span,
    /// The time between two runs.
    #[serde(default = "short_pause")]
    pub pause: Span,
    /// Exit codes that prove nothing, such as the one for a cluster that is unavailable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tolerate: Vec<u8>,
}

/// When a command runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Timing {
    /// Again and again: before, during and after the faults.
    #[default]
    During,
    /// Once, after all faults are healed.
    After,
}

fn one_minute() -> Span {
    Span::seconds(60)
}

fn short_pause() -> Span {
    Span(Duration::from_millis(100))
}

impl TestCommand {
    pub fn program(&self) -> LocalProgram<'_> {
        LocalProgram {
            argv: &self.run,
            env: &self.env,
            python: &self.python,
        }
    }

    /// The absolute working directory, given the folder of the playbook.
    pub fn folder(&self, playbook: &Path) -> PathBuf {
        let folder = playbook.join(self.folder.as_deref().unwrap_or("."));
        std::path::absolute(&folder).unwrap_or(folder)
    }

    /// The arguments that name a file relative to the working directory.
    pub fn files(&self, playbook: &Path) -> Vec<PathBuf> {
        let folder = self.folder(playbook);
        let files = self.run.iter().filter_map(|argument| match argument {
            Argument::One(word) if Path::new(word).is_relative() => Some(folder.join(word)),
            _ => None,
        });
        files.filter(|file| file.is_file()).collect()
    }

    /// `smoke, repeated` or `audit, once after the faults`.
    pub fn describe(&self) -> String {
        match self.when {
            Timing::During => format!("{}, repeated", self.name),
            Timing::After => format!("{}, once after the faults", self.name),
        }
    }

    /// Checks what does not depend on the system.
    pub(super) fn check(&self, at: &Cursor) -> Result<(), YamlError> {
        if self.run.is_empty() {
            let message = "expected a program and its arguments, such as `[./test.sh, --quick]`";
            return Err(at.join("run").error(message));
        }
        if self.tolerate.contains(&0) {
            let message = "0 means that the command passed; expected codes from 1 to 255";
            return Err(at.join("tolerate").error(message));
        }
        if self.timeout.0.is_zero() || self.timeout.0.as_secs() > 24 * 3600 {
            return Err(at.join("timeout").error("expected a time from 1ms to 24h"));
        }
        let is_wrong = |name: &&String| name.is_empty() || name.contains(['=', '\0']);
        match self.env.keys().find(is_wrong) {
            Some(name) => Err(at.join("env").error(format!("invalid name {name:?}"))),
            None => Ok(()),
        }
    }
}
