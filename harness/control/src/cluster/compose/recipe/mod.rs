//! Resolves Compose files to one document, which depends on no variable, no other Compose file and no folder.
//!
//! The copy of the services is made from that document, and a run stores it.

#[cfg(test)]
mod comparison;
mod env_file;
mod merge;
mod private;
mod reader;
mod settings;
mod spelling;
#[cfg(test)]
mod tests;
mod unquoted;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ordeal_yaml::{Mapping, source};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::options::change_texts;
use crate::cluster::ClusterError;
use crate::secrets::MASK;
use private::Private;
use reader::Reader;
use variables::Variables;

/// What a [`Recipe`] was made from.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Inputs {
    /// The files that were named, as absolute paths. Each one overrides those before it.
    pub files: Vec<PathBuf>,
    /// The files that these include or extend, and those with variables.
    pub also_read: BTreeSet<PathBuf>,
    /// The override files beside them that were not named.
    pub left_out: Vec<PathBuf>,
    /// The variables that the files use, with secrets masked.
    pub variables: BTreeMap<String, String>,
}

/// Compose files, resolved.
#[derive(Clone, Debug)]
pub struct Recipe {
    pub inputs: Inputs,
    pub(super) document: Value,
    /// The name that Compose gives the user's project.
    pub(super) name: String,
    /// The names of the services, in the order of the files.
    pub(super) order: Vec<String>,
    private: Private,
}

impl Inputs {
    /// The variables whose values are not masked.
    pub fn plain_variables(&self) -> BTreeMap<String, String> {
        let mut plain = self.variables.clone();
        plain.retain(|_, value| !value.contains(MASK));
        plain
    }

    /// The files as a value of `--on`.
    pub fn selector(&self) -> String {
        list(&self.files, ",")
    }

    /// The files and the variables, in words.
    pub fn describe(&self) -> Vec<String> {
        let mut lines = vec![format!(
            "used {}",
            list(self.files.iter().chain(&self.also_read), ", ")
        )];
        for file in &self.left_out {
            let all = list(self.files.iter().chain([file]), ",");
            let all = shlex::try_quote(&all).unwrap_or_default();
            lines.push(format!(
                "left out {}; to use it, give `--on {all}`",
                file.display()
            ));
        }
        if !self.variables.is_empty() {
            let all: Vec<_> = self
                .variables
                .iter()
                .map(|(name, it)| format!("{name}={it}"))
                .collect();
            lines.push(format!("with {}", all.join(", ")));
        }
        lines
    }
}

fn list<'p>(files: impl IntoIterator<Item = &'p PathBuf>, separator: &str) -> String {
    let files: Vec<_> = files.into_iter().map(|it| it.to_string_lossy()).collect();
    files.join(separator)
}

/// Does not follow a link to the file itself, because Compose looks for `.env` and other files beside the link.
fn absolute(file: &Path) -> std::io::Result<PathBuf> {
    file.metadata()?;
    let folder = file.with_file_name(".").canonicalize()?;
    Ok(folder.join(file.file_name().unwrap_or_default()))
}

impl Recipe {
    /// Reads at least one file, and masks its secrets from now on. The variables override those of `.env`.
    pub(super) fn read(
        named: &[&Path],
        variables: BTreeMap<String, String>,
    ) -> Result<Self, ClusterError> {
        let real = named
            .iter()
            .map(|it| absolute(it).map_err(ClusterError::path("read", it)));
        let files: Vec<PathBuf> = real.collect::<Result<_, _>>()?;
        let mut reader = Reader::default();
        let (document, variables) = reader.project(&files, &Variables::default().or(variables))?;
        let mut variables = variables.used();
        reader.assigned.extend(variables.clone());
        let private = Private::find(&document, &reader.assigned);
        for value in variables.values_mut() {
            *value = private.mask(value);
        }
        let overrides = ["override.yaml", "override.yml"].map(|it| files[0].with_extension(it));
        let is_left_out = |file: &PathBuf| file.exists() && !reader.files.contains(file);
        let left_out = overrides.into_iter().filter(is_left_out).collect();
        reader.files.retain(|it| !files.contains(it));
        let mut seen = BTreeSet::new();
        reader
            .order
            .retain(|it| document["services"].get(it).is_some() && seen.insert(it.clone()));
        Ok(Self {
            inputs: Inputs {
                files,
                also_read: reader.files,
                left_out,
                variables,
            },
            document,
            name: reader.name,
            order: reader.order,
            private,
        })
    }

    /// The document as a Compose file, with secrets masked.
    pub fn text(&self) -> String {
        let mut document = self.private.mask_document(&self.document);
        change_texts(&mut document, &mut |it| *it = it.replace('$', "$$"));
        let yaml = |value: &Value| ordeal_yaml::Value::deserialize(value).expect("JSON is YAML");
        let services = self
            .order
            .iter()
            .map(|it| (it.as_str().into(), yaml(&document["services"][it])));
        let mut whole = yaml(&document);
        whole["services"] = services.collect::<Mapping>().into();
        source::write(&whole)
    }

    /// The keys in which this differs from an earlier [`text`](Self::text), such as `services.api.image`.
    pub fn differences(&self, earlier: &str) -> Vec<String> {
        fn compare(path: &[&str], old: &Value, new: &Value) -> Vec<String> {
            let Some((before, now)) = old.as_object().zip(new.as_object()) else {
                return Vec::from_iter((old != new).then(|| path.join(".")));
            };
            let keys: BTreeSet<&str> = before
                .keys()
                .chain(now.keys())
                .map(String::as_str)
                .collect();
            keys.into_iter()
                .flat_map(|key| compare(&[path, &[key]].concat(), &old[key], &new[key]))
                .collect()
        }
        let [old, new] =
            [earlier, &self.text()].map(|it| ordeal_yaml::parse::<Value>(it).unwrap_or_default());
        compare(&[], &old, &new)
    }
}
