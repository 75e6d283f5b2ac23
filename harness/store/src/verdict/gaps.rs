//! Gaps: what Ordeal could not read, do or undo in a run or a search.
//!
//! The notes on an incomplete check, `not_checked`, a hunt's `dropped` and a sweep's `notes` are derived from these.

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
    /// Empty if nothing needs to be done.
    pub next_step: String,
    /// The fault, property or stage that has depended on it. With one, the result is not valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_by: Option<String>,
    /// The property that was not checked, or only in part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub property: Option<String>,
    /// The kind of the fault, if a search has left only that out of its subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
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
    /// A property was not checked, or only in part.
    Check,
    /// A fault's nodes were chosen without knowing their roles.
    Target,
    /// Something may be left on the hosts.
    Cleanup,
    /// A file of a run could not be written or read.
    File,
    /// A part of a search does not apply to the system.
    LeftOut,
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
            property: None,
            fault: None,
        }
    }

    pub fn of_check(property: &str, cause: String, next_step: &str) -> Gap {
        Gap {
            property: Some(property.into()),
            ..Gap::new(GapKind::Check, format!("`{property}`"), cause, next_step)
        }
    }

    /// A part of a search, or only one kind of its faults, that is left out.
    pub fn left_out(part: &str, fault: Option<&str>, cause: String) -> Gap {
        Gap {
            fault: fault.map(str::to_owned),
            ..Gap::new(GapKind::LeftOut, part.into(), cause, "")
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
        let what = match self.kind {
            GapKind::Check => "could not check all of",
            GapKind::Target => "had to guess",
            GapKind::Cleanup => "could not verify the end of",
            GapKind::LeftOut => "left out",
            _ => "could not use",
        };
        write!(f, "{what} {}", self.subject)?;
        if self.file.is_some() {
            write!(f, " ({})", self.place())?;
        }
        if let Some(needed_by) = &self.needed_by {
            write!(f, ", which {needed_by} needs")?;
        }
        write!(f, ": {}", self.cause)?;
        if !self.next_step.is_empty() {
            write!(f, "; {}", self.next_step)?;
        }
        Ok(())
    }
}
