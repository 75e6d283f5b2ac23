//! Follows the references of Compose files: variables, `extends`, `include`, `env_file` and profiles.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use ordeal_yaml::source::Source;
use serde_json::{Value, json};

use super::env_file::{Assignments, Format};
use super::merge::{Layer, distinct};
use super::spelling::Surroundings;
use super::variables::Variables;
use super::{settings, unquoted};
use crate::cluster::ClusterError;
use crate::cluster::compose::options::{change_texts, entries, items, text};
use crate::secrets::MASK;

/// The longest chain of `include` and `extends`.
const DEPTH_MAX: usize = 16;

const ENV_FILE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Reader {
    /// All files that were read.
    pub(super) files: BTreeSet<PathBuf>,
    /// The assignments in files of variables.
    pub(super) assigned: Vec<(String, String)>,
    /// The names of the services in each file.
    pub(super) order: Vec<String>,
    /// The name of the project.
    pub(super) name: String,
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
    /// Resolves files whose paths are relative to the folder of the first. Also returns their variables.
    pub(super) fn project(
        &mut self,
        files: &[PathBuf],
        given: &Variables,
    ) -> Result<(Value, Variables), ClusterError> {
        let folder = files[0].with_file_name("");
        let env_files =
            settings::env_files(&folder, given).map_err(|why| invalid(&files[0], why))?;
        // Compose reads its own settings first, so the lines before them see them too.
        let settings = self
            .with_defaults(given, &env_files)?
            .with_prefix("COMPOSE_");
        let variables = self.with_defaults(&given.or(settings), &env_files)?;
        if let Some(name) = settings::FILE_SETTINGS
            .iter()
            .find(|it| variables.get(it) != given.get(it))
        {
            let why = format!("{name} is not supported in a file; set it in the environment");
            return Err(invalid(&env_files[0], why));
        }
        let mut stated = None;
        for file in files {
            let document: ordeal_yaml::Mapping = Source::read(file)?.parse()?;
            let name = document.get("name").and_then(ordeal_yaml::Value::as_str);
            stated = name
                .filter(|it| !it.is_empty())
                .map(str::to_owned)
                .or(stated);
        }
        self.name = settings::project_name(stated.as_deref(), &folder, &variables)
            .map_err(|why| invalid(&files[0], why))?;
        let mut outermost = variables.clone();
        outermost.set(settings::PROJECT_NAME, &self.name);
        let around = Surroundings {
            folder,
            variables: outermost.clone(),
            outermost,
        };
        let mut whole = self.merged(files, &around)?;
        settings::apply_profiles(&mut whole, &around.variables);
        for (_, service) in whole["services"].as_object_mut().into_iter().flatten() {
            self.read_env_files(service, &around.variables)?;
        }
        Ok((whole, variables))
    }

    fn merged(&mut self, files: &[PathBuf], around: &Surroundings) -> Result<Value, ClusterError> {
        let mut whole = json!({"services": {}});
        for file in files {
            let mut layer = self.layer(file, around)?;
            for included in items(take(&mut layer.value, "include")) {
                let other = self.nested(file, |it| it.included(file, &included, around))?;
                Layer::of(other).cover(&mut whole);
            }
            for (name, _) in entries(layer.value["services"].clone()) {
                layer.value["services"][&name] = self.extended(file, &layer, &name, around)?;
            }
            layer.cover(&mut whole);
        }
        for (_, service) in whole["services"].as_object_mut().into_iter().flatten() {
            if let Some(Value::Object(build)) = service.get_mut("build") {
                build
                    .entry("context")
                    .or_insert(around.path("").to_string_lossy().into());
            }
        }
        Ok(whole)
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
        let is_stored = file.with_file_name("run.json").exists();
        if is_stored && source.text.contains(MASK) {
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
        if !is_stored {
            unquoted::convert(&mut layer.value, &source)?;
        }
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
        let folder = folder.unwrap_or_else(|| files[0].with_file_name(""));
        let mut env_files = paths(&item["env_file"]);
        if env_files.is_empty() {
            env_files = settings::usual_env_file(&folder);
        }
        let variables = self.with_defaults(&around.variables, &env_files)?;
        let around = Surroundings {
            folder,
            variables,
            outermost: around.outermost.clone(),
        };
        let mut other = self.merged(&files, &around)?;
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
                outermost: around.outermost.clone(),
            };
            let layer = reader.layer(&file, &around)?;
            reader.extended(&file, &layer, &name, &around)
        })?;
        own.cover(&mut whole);
        Ok(whole)
    }

    fn assign(
        &mut self,
        file: &Path,
        format: Format,
        assignments: &mut Assignments<'_>,
    ) -> Result<(), ClusterError> {
        read_text(file)
            .and_then(|text| assignments.read(&text, format))
            .map_err(|why| invalid(file, why))?;
        self.files.insert(file.to_owned());
        self.assigned.extend(assignments.values.clone());
        Ok(())
    }

    /// Adds the variables of some files that are not set yet.
    fn with_defaults(
        &mut self,
        given: &Variables,
        files: &[PathBuf],
    ) -> Result<Variables, ClusterError> {
        let mut defaults = Assignments::new(given);
        for file in files {
            self.assign(file, Format::Dotenv, &mut defaults)?;
        }
        Ok(given.or(defaults.values))
    }

    /// Moves the variables of `env_file` into `environment`, where an entry without a value unsets them.
    fn read_env_files(
        &mut self,
        service: &mut Value,
        variables: &Variables,
    ) -> Result<(), ClusterError> {
        let own = entries(take(service, "environment"));
        let set = own.iter().filter(|it| !it.1.is_null());
        let outer = variables.or(set.map(|(name, value)| (name.clone(), text(value))));
        let mut assignments = Assignments::new(&outer);
        for file in distinct("env_file", items(take(service, "env_file"))) {
            let path = PathBuf::from(text(&file["path"]));
            let format = if file["format"] == "raw" {
                Format::Raw
            } else {
                Format::Dotenv
            };
            if file["required"] != false || path.exists() {
                self.assign(&path, format, &mut assignments)?;
            }
        }
        let mut environment = assignments.values;
        for (name, value) in own {
            match value {
                Value::Null => environment.remove(&name),
                value => environment.insert(name, text(&value)),
            };
        }
        if !environment.is_empty() {
            service["environment"] = json!(environment);
        }
        Ok(())
    }
}

/// A file with at most [`ENV_FILE_BYTES_MAX`] bytes of UTF-8.
fn read_text(file: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    let size = File::open(file)
        .and_then(|it| {
            it.take(ENV_FILE_BYTES_MAX as u64 + 1)
                .read_to_end(&mut bytes)
        })
        .map_err(|error| format!("cannot read this `env_file`: {error}"))?;
    if size > ENV_FILE_BYTES_MAX {
        return Err(format!(
            "file too large: at most {ENV_FILE_BYTES_MAX} bytes are allowed"
        ));
    }
    String::from_utf8(bytes).map_err(|_| {
        "cannot read this `env_file`: it is not UTF-8; save it in that encoding".into()
    })
}
