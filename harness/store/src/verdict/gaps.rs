//! Gaps: what Ordeal could not read, do or undo in a run or a search.

use std::fmt;
use std::path::PathBuf;

use ordeal_yaml::source::YamlError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Gap {
    pub kind: GapKind,
    /// What is missing, such as "the probe `leader`".
    pub subject: String,
    pub cause: String,
    /// The user's file that the cause is in, and its line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    pub next_step: String,
    /// The fault, property or stage that has depended on it. With one, the result is not valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_by: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GapKind {
    /// No node has answered a probe.
    UnansweredProbe,
    /// A template or an expression of a probe does not work.
    WrongProbe,
    /// A log may lack what its daemon has written.
    Log,
    /// Ordeal could not reach the hosts, or did not run.
    Contact,
    /// A stage of a search has failed.
    Stage,
    /// A kind that this release does not know.
    #[serde(other)]
    Other,
}

impl Gap {
    pub fn new(kind: GapKind, subject: String, cause: String, next_step: &str) -> Gap {
        Gap {
            kind,
            subject,
            cause,
            file: None,
            line: None,
            next_step: next_step.to_owned(),
            needed_by: None,
        }
    }

    /// The same gap, with the position of an error.
    #[must_use]
    pub fn at(self, error: &YamlError) -> Gap {
        Gap {
            file: Some(error.file.clone()),
            line: error.place.map(|it| it.line),
            ..self
        }
    }

    #[must_use]
    pub fn needed_by(self, needed_by: Option<String>) -> Gap {
        Gap { needed_by, ..self }
    }

    /// True if it keeps its run or search from being valid.
    pub fn is_decisive(&self) -> bool {
        self.needed_by.is_some()
    }

    /// The file and the line. Reports are sent to others, so this has the file's name and not its path.
    pub fn place(&self) -> String {
        let name = self.file.as_ref().and_then(|it| it.file_name());
        let line = self.line.map(|it| format!(":{it}")).unwrap_or_default();
        format!("{}{line}", name.unwrap_or_default().display())
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.subject)?;
        if self.file.is_some() {
            write!(f, " ({})", self.place())?;
        }
        if let Some(needed_by) = &self.needed_by {
            write!(f, ", which {needed_by} needs")?;
        }
        write!(f, ": {}; {}", self.cause, self.next_step)
    }
}
