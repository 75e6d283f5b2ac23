//! Gives the keys of a Compose file their long form and absolute paths, so that files can be merged.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::variables::Variables;
use crate::cluster::compose::options::{Keys, entries, items, text};

/// What the paths and the variables of a Compose file refer to.
#[derive(Debug)]
pub(super) struct Surroundings {
    pub(super) folder: PathBuf,
    pub(super) variables: Variables,
    /// The same without the variables that only an included project has.
    pub(super) outermost: Variables,
}

impl Surroundings {
    pub(super) fn path(&self, path: &str) -> PathBuf {
        match path
            .strip_prefix('~')
            .and_then(|rest| Some((self.variables.get("HOME")?, rest)))
        {
            Some((home, rest)) => Path::new(home).join(rest.trim_start_matches('/')),
            None => self.folder.join(path).components().collect(),
        }
    }

    /// Makes the path under a key absolute. A bare path is short for a map with that key.
    fn located(&self, mut map: Value, key: &str) -> Value {
        if map.is_string() {
            map = json!({key: map});
        }
        if let Some(path) = map.get_mut(key) {
            *path = self.path(&text(path)).to_string_lossy().into();
        }
        map
    }

    /// An entry without a value has that of the variable.
    fn assignments(variables: &Variables, value: Value) -> Result<Value, String> {
        let is_nested = |it: &Value| it.is_array() || it.is_object();
        let is_understood = match &value {
            Value::Array(items) => items.iter().all(Value::is_string),
            Value::Object(map) => !map.values().any(is_nested),
            _ => true,
        };
        if !is_understood {
            return Err("a variable is not text; write `- NAME=VALUE` or `NAME: \"VALUE\"`".into());
        }
        let assignment = |(name, value): (String, Value)| {
            let value = if value.is_null() {
                json!(variables.get(&name))
            } else {
                text(&value).into()
            };
            (name, value)
        };
        Ok(entries(value).into_iter().map(assignment).collect())
    }

    fn environment(&self, value: Value) -> Result<Value, String> {
        let mut bare = value
            .as_object()
            .into_iter()
            .flatten()
            .filter(|it| it.1.is_null());
        // Whether Compose finds such a variable depends on how it has merged the service.
        if let Some((name, _)) =
            bare.find(|it| self.variables.get(it.0) != self.outermost.get(it.0))
        {
            return Err(format!(
                "{name} has no value, and only the included project sets it; write `{name}: ${{{name}}}`"
            ));
        }
        Self::assignments(&self.variables, value)
    }

    fn env_file(&self, item: Value) -> Result<Value, String> {
        let mut keys = Keys::of(self.located(item, "path"))?;
        let path = keys.text("path").ok_or("expected a `path`")?;
        let required = keys
            .text("required")
            .map_or(Some(true), |it| ordeal_yaml::scalar::boolean(&it));
        let required = required.ok_or("`required` must be true or false")?;
        let format = keys.text("format");
        if let Some(other) = format.as_ref().filter(|it| *it != "raw") {
            return Err(format!(
                "unknown format `{other}`; write `raw`, or leave it out"
            ));
        }
        keys.finish(&[])?;
        Ok(json!({"path": path, "required": required, "format": format}))
    }

    /// Also removes the extensions of others, which only hold anchors.
    pub(super) fn spell_out(&self, document: &mut Value) -> Result<(), String> {
        let mut top = Keys::of(document.take())?;
        top.0
            .retain(|key, _| !key.starts_with("x-") || key == "x-ordeal-nodes");
        for key in ["secrets", "configs"] {
            for (_, item) in top
                .0
                .get_mut(key)
                .and_then(Value::as_object_mut)
                .into_iter()
                .flatten()
            {
                *item = self.located(item.take(), "file");
            }
        }
        let mut services = top.map("services")?.0;
        for (name, service) in &mut services {
            let long = Keys::of(service.take()).and_then(|keys| {
                let keys = keys.0.into_iter();
                keys.map(|(key, value)| self.long_form(&key, value).map(|it| (key, it)))
                    .collect()
            });
            *service = long.map_err(|why| format!("service `{name}`: {why}"))?;
        }
        top.0.insert("services".into(), services.into());
        *document = top.0.into();
        Ok(())
    }

    fn long_form(&self, key: &str, value: Value) -> Result<Value, String> {
        Ok(match key {
            "environment" => self.environment(value)?,
            "env_file" => items(value)
                .into_iter()
                .map(|it| self.env_file(it).map_err(|why| format!("env_file: {why}")))
                .collect::<Result<_, _>>()?,
            "annotations" | "labels" | "networks" | "sysctls" => {
                entries(value).into_iter().collect()
            }
            "dns" | "dns_search" | "tmpfs" => items(value).into(),
            "depends_on" if !value.is_object() => items(value)
                .iter()
                .map(|it| (text(it), json!({"condition": "service_started"})))
                .collect(),
            "extra_hosts" if value.is_object() => entries(value)
                .iter()
                .map(|(name, it)| format!("{name}:{}", text(it)))
                .collect(),
            "build" => {
                let mut build = self.located(value, "context");
                if let Some(arguments) = build.get_mut("args") {
                    *arguments = Self::assignments(&self.outermost, arguments.take())?;
                }
                build
            }
            "volumes" => items(value)
                .into_iter()
                .map(|it| self.volume(it))
                .collect::<Result<_, _>>()?,
            _ => value,
        })
    }

    fn volume(&self, item: Value) -> Result<Value, String> {
        let item = item
            .as_str()
            .map(volume_of_line)
            .transpose()?
            .unwrap_or(item);
        Ok(if item["type"] == "bind" {
            self.located(item, "source")
        } else {
            item
        })
    }
}

/// Reads `[SOURCE:]TARGET[:FLAGS]`.
fn volume_of_line(line: &str) -> Result<Value, String> {
    let parts: Vec<&str> = line.split(':').collect();
    let (source, target, flags) = match parts[..] {
        [target] => ("", target, ""),
        [source, target] if target.starts_with('/') => (source, target, ""),
        [target, flags] => ("", target, flags),
        [source, target, flags] => (source, target, flags),
        _ => return Err(format!("invalid volume `{line}`")),
    };
    let mut volume = match source {
        "" => json!({"type": "volume"}),
        path if path.starts_with(['.', '/', '~']) => {
            json!({"type": "bind", "source": path, "bind": {"create_host_path": true}})
        }
        name => json!({"type": "volume", "source": name}),
    };
    volume["target"] = target.into();
    for flag in flags.split(',') {
        match flag {
            "ro" => volume["read_only"] = true.into(),
            "nocopy" => volume["volume"]["nocopy"] = true.into(),
            "z" | "Z" => volume["bind"]["selinux"] = flag.into(),
            _ => {}
        }
    }
    Ok(volume)
}
