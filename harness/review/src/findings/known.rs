//! The list of known findings, which a team keeps in its repository.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, Result};
use ordeal_yaml::source::{self, Source, YamlError};
use serde::{Deserialize, Serialize};

use super::parameters::Parameters;

const FORMAT: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Known {
    format: u32,
    pub(super) findings: Vec<Entry>,
    #[serde(skip)]
    comments: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub(super) id: String,
    /// Only for people.
    #[serde(default)]
    pub(super) title: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Link>,
    /// It only covers runs in which all these kinds of faults came before the violation. They are part of the ID.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) faults: BTreeSet<String>,
    /// Until it is fixed, it only covers runs whose system has these parameters.
    #[serde(default, skip_serializing_if = "Parameters::is_empty")]
    pub(super) with: Parameters,
    /// The parameters that tell it from an earlier entry with the same anomaly and faults. They are part of the ID.
    #[serde(default, skip_serializing_if = "Parameters::is_empty")]
    pub(super) differs: Parameters,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<Fix>,
}

/// The build that has passed, and when.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fix {
    pub build: String,
    pub at: Timestamp,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Timestamp(pub SystemTime);

impl TryFrom<String> for Timestamp {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let time = humantime::parse_rfc3339_weak(&text).map(Timestamp);
        time.map_err(|_| "expected a time in UTC, such as 2026-03-01T10:00:00Z")
    }
}

impl From<Timestamp> for String {
    fn from(time: Timestamp) -> String {
        humantime::format_rfc3339_seconds(time.0).to_string()
    }
}

/// An address that is safe in a page.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Link(String);

impl TryFrom<String> for Link {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_web = text.starts_with("https://") || text.starts_with("http://");
        is_web
            .then_some(Link(text))
            .ok_or("expected an address that begins with https:// or http://")
    }
}

impl From<Link> for String {
    fn from(link: Link) -> String {
        link.0
    }
}

impl Default for Known {
    fn default() -> Known {
        Known {
            format: FORMAT,
            findings: Vec::new(),
            comments: String::new(),
        }
    }
}

impl Known {
    /// The list in the current folder, or else the nearest one above a store. A new one goes into the current folder.
    pub fn file(stored: &Path) -> PathBuf {
        const NAME: &str = "ordeal-findings.yaml";
        if let Some(named) = std::env::var_os("ORDEAL_FINDINGS").filter(|it| !it.is_empty()) {
            return named.into();
        }
        let stored = std::path::absolute(stored).unwrap_or_default();
        // A store can come from elsewhere, and has no say in what is known.
        let folders = [Path::new("")]
            .into_iter()
            .chain(stored.ancestors().skip(1));
        let existing = folders.map(|it| it.join(NAME)).find(|it| it.exists());
        existing.unwrap_or_else(|| NAME.into())
    }

    /// Empty if there is no such file.
    pub fn read(file: &Path) -> Result<Known, YamlError> {
        if !file.exists() {
            return Ok(Known::default());
        }
        let source = Source::read(file)?;
        if source.text.trim().is_empty() {
            return Ok(Known::default());
        }
        if source.parse::<serde_json::Value>()?["format"].as_u64() > Some(FORMAT.into()) {
            let why = "a newer version of Ordeal has written this list; upgrade Ordeal";
            return Err(source.error(&["format".into()], why));
        }
        let mut known: Known = source.parse()?;
        for (at, Entry { id, .. }) in known.findings.iter().enumerate() {
            let why = if !super::is_id(id) {
                "expected an ID from `ordeal findings`, such as F0123abcd"
            } else if known.findings[..at].iter().any(|it| it.id == *id) {
                "this finding is listed twice; keep one entry"
            } else {
                continue;
            };
            return Err(source.error(&["findings".into(), at.into(), "id".into()], why));
        }
        let comments = source.text.lines().filter_map(comment);
        known.comments = comments.flat_map(|it| [it, "\n"]).collect();
        Ok(known)
    }

    /// Comments move to the top.
    pub fn write(&self, file: &Path) -> Result<()> {
        let file = &file.canonicalize().unwrap_or_else(|_| file.to_owned());
        let temporary = file.with_extension(format!("{}.new", std::process::id()));
        fs::write(&temporary, self.comments.clone() + &source::write(self))
            .and_then(|()| match file.metadata() {
                Ok(old) => fs::set_permissions(&temporary, old.permissions()),
                Err(_) => Ok(()),
            })
            .and_then(|()| fs::rename(&temporary, file))
            .with_context(|| format!("cannot write {}", file.display()))?;
        ordeal_store::hand_over(file);
        Ok(())
    }

    pub(super) fn entry(&self, id: &str) -> Option<&Entry> {
        self.findings.iter().find(|it| it.id == id)
    }

    pub(super) fn entry_or_new(&mut self, id: &str) -> &mut Entry {
        let at = self
            .findings
            .iter()
            .position(|it| it.id == id)
            .unwrap_or_else(|| {
                self.findings.push(Entry {
                    id: id.to_owned(),
                    ..Entry::default()
                });
                self.findings.len() - 1
            });
        &mut self.findings[at]
    }
}

/// The comment on a line of YAML.
fn comment(line: &str) -> Option<&str> {
    let mut signs = line.match_indices('#').map(|(at, _)| line.split_at(at));
    let is_outside_text = |before: &str| {
        before.trim().is_empty()
            || (before.ends_with([' ', '\t'])
                && ordeal_yaml::parse::<serde_json::Value>(before).is_ok())
    };
    signs
        .find(|(before, _)| is_outside_text(before))
        .map(|it| it.1)
}
