//! Follows the references of Compose files: variables, `extends`, `include`, `env_file` and profiles.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ordeal_yaml::source::Source;
use serde_json::{Map, Value, json};

use super::merge::Layer;
use super::spelling::Surroundings;
use super::variables::Variables;
use crate::cluster::ClusterError;
use crate::cluster::compose::options::{change_texts, entries, items, text};
use crate::secrets::MASK;

/// The longest chain of `include` and `extends`.
const DEPTH_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Reader {
    /// All files that were read.
    pub(super) files: BTreeSet<PathBuf>,
    /// The assignments in files of variables.
    pub(super) assigned: Vec<(String, String)>,
    /// The names of the services in each file.
    pub(super) order: Vec<String>,
    depth: usize,
}

fn invalid(file: &Path, what: impl Into<String>) -> ClusterError {
    ClusterError::Inventory {
        path: file.to_owned(),
        what: what.into(),
    }
}

fn take(map: &mut Value, key: &str) -> Value {
    map.as_object_mut()
        .and_then(|it| it.remove(key))
        .unwrap_or_default()
}

impl Reader {
    /// Merges files whose paths are relative to one folder, by default that of the first. Also returns their variables.
    pub(super) fn project(
        &mut self,
        files: &[PathBuf],
        folder: Option<PathBuf>,
        env_files: &[PathBuf],
        given: &Variables,
    ) -> Result<(Value, Variables), ClusterError> {
        let folder = folder.unwrap_or_else(|| files[0].with_file_name(""));
        let usual = Some(folder.join(".env")).filter(|it| env_files.is_empty() && it.is_file());
        let mut defaults = Vec::new();
        for file in env_files.iter().chain(&usual) {
            defaults.extend(self.assignments(file, given)?);
        }
        let around = Surroundings {
            folder,
            variables: given.or(defaults),
        };
        let mut whole = json!({"services": {}});
        for file in files {
            let mut layer = self.layer(file, &around)?;
            for included in items(take(&mut layer.value, "include")) {
                let other = self.nested(file, |it| it.included(file, &included, &around))?;
                Layer::of(other).cover(&mut whole);
            }
            for (name, _) in entries(layer.value["services"].clone()) {
                layer.value["services"][&name] = self.extended(file, &layer, &name, &around)?;
            }
            layer.cover(&mut whole);
        }
        apply_profiles(&mut whole, &around.variables);
        for (_, service) in whole["services"].as_object_mut().into_iter().flatten() {
            self.complete(service, &around)?;
        }
        Ok((whole, around.variables))
    }

    fn nested(
        &mut self,
        file: &Path,
        read: impl FnOnce(&mut Self) -> Result<Value, ClusterError>,
    ) -> Result<Value, ClusterError> {
        if self.depth == DEPTH_MAX {
            return Err(invalid(
                file,
                format!(
                    "`include` or `extends` forms a cycle, or has more than {DEPTH_MAX} levels"
                ),
            ));
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    fn layer(&mut self, file: &Path, around: &Surroundings) -> Result<Layer, ClusterError> {
        let source = Source::read(file)?;
        if source.text.contains(MASK) && file.with_file_name("run.json").exists() {
            return Err(invalid(
                file,
                "the secrets of this copy are not stored; use the original Compose file",
            ));
        }
        let mut document: ordeal_yaml::Value = source.parse::<ordeal_yaml::Mapping>()?.into();
        document
            .apply_merge()
            .map_err(|error| invalid(file, error.to_string()))?;
        let names = document["services"].as_mapping().into_iter().flatten();
        self.order
            .extend(names.map(|(name, _)| text(&serde_json::to_value(name).unwrap_or_default())));
        self.files.insert(file.to_owned());
        let value =
            serde_json::to_value(&document).map_err(|error| invalid(file, error.to_string()))?;
        let (mut layer, mut outcome) = (Layer::of(value), Ok(()));
        change_texts(
            &mut layer.value,
            &mut |it| match around.variables.substitute(it) {
                Ok(text) => *it = text,
                Err(why) => outcome = Err(why),
            },
        );
        outcome
            .and_then(|()| around.spell_out(&mut layer.value))
            .map_err(|why| invalid(file, why))?;
        Ok(layer)
    }

    fn included(
        &mut self,
        file: &Path,
        item: &Value,
        around: &Surroundings,
    ) -> Result<Value, ClusterError> {
        let paths = |value: &Value| -> Vec<PathBuf> {
            items(value.clone())
                .iter()
                .map(|it| around.path(&text(it)))
                .collect()
        };
        let files = paths(if item.is_object() {
            &item["path"]
        } else {
            item
        });
        if files.is_empty() {
            return Err(invalid(file, "include: expected a path"));
        }
        let folder = paths(&item["project_directory"]).pop();
        let (mut other, _) =
            self.project(&files, folder, &paths(&item["env_file"]), &around.variables)?;
        for key in ["name", "x-ordeal-nodes"] {
            take(&mut other, key);
        }
        Ok(other)
    }

    /// A service of a file, with the keys that it inherits.
    fn extended(
        &mut self,
        file: &Path,
        layer: &Layer,
        name: &str,
        around: &Surroundings,
    ) -> Result<Value, ClusterError> {
        let own = layer.part(&["services", name]);
        let mut own =
            own.ok_or_else(|| invalid(file, format!("extends: there is no service `{name}`")))?;
        let base = take(&mut own.value, "extends");
        if base.is_null() {
            return Ok(own.value);
        }
        let name = text(base.get("service").unwrap_or(&base));
        let mut whole = self.nested(file, |reader| {
            let Some(file) = base.get("file").map(|it| around.path(&text(it))) else {
                return reader.extended(file, layer, &name, around);
            };
            let around = Surroundings {
                folder: file.with_file_name(""),
                variables: around.variables.clone(),
            };
            let layer = reader.layer(&file, &around)?;
            reader.extended(&file, &layer, &name, &around)
        })?;
        own.cover(&mut whole);
        Ok(whole)
    }

    fn assignments(
        &mut self,
        file: &Path,
        known: &Variables,
    ) -> Result<Vec<(String, String)>, ClusterError> {
        let text = std::fs::read_to_string(file)
            .map_err(|error| format!("cannot read this `env_file`: {error}"));
        let assigned = text
            .and_then(|it| known.read(&it))
            .map_err(|why| invalid(file, why))?;
        self.files.insert(file.to_owned());
        self.assigned.extend_from_slice(&assigned);
        Ok(assigned)
    }

    /// Fills in what is only known when all files are merged.
    fn complete(&mut self, service: &mut Value, around: &Surroundings) -> Result<(), ClusterError> {
        let mut environment = Map::new();
        for file in items(take(service, "env_file")) {
            let path = PathBuf::from(text(&file["path"]));
            if file["required"] != false || path.exists() {
                let assigned = self.assignments(&path, &around.variables)?;
                environment.extend(assigned.into_iter().map(|(name, it)| (name, it.into())));
            }
        }
        environment.extend(
            entries(take(service, "environment"))
                .into_iter()
                .filter(|it| !it.1.is_null()),
        );
        if !environment.is_empty() {
            service["environment"] = environment.into();
        }
        if let Some(Value::Object(build)) = service.get_mut("build") {
            build
                .entry("context")
                .or_insert(around.path("").to_string_lossy().into());
        }
        Ok(())
    }
}

/// Removes the services whose profiles are not enabled.
fn apply_profiles(whole: &mut Value, variables: &Variables) {
    let Some(services) = whole["services"].as_object_mut() else {
        return;
    };
    let enabled: Vec<&str> = variables
        .get("COMPOSE_PROFILES")
        .unwrap_or_default()
        .split(',')
        .collect();
    let mut removed = Vec::new();
    services.retain(|name, service| {
        let own = items(take(service, "profiles"));
        let stays = own.is_empty()
            || enabled
                .iter()
                .any(|it| *it == "*" || own.contains(&json!(it)));
        removed.extend((!stays).then(|| name.clone()));
        stays
    });
    for needs in services
        .values_mut()
        .filter_map(|it| it.get_mut("depends_on")?.as_object_mut())
    {
        needs.retain(|name, _| !removed.contains(name));
    }
}
