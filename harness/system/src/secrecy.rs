//! The secrets among a system's parameters, and the files that have them.

use std::collections::BTreeMap;

use ordeal_control::secrets;
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::{Source, YamlError};
use serde_json::Value;

use crate::System;
use crate::definition::Definition;

/// Masks the secret parameters from now on, and the defaults that they replace.
pub(crate) fn register(
    definition: &Definition,
    parameters: &BTreeMap<String, Value>,
    source: &Source,
) -> Result<(), YamlError> {
    let root = Cursor::root(source);
    for (index, name) in definition.secrets.iter().enumerate() {
        if !parameters.contains_key(name) {
            let at = root.join("secrets").join(index);
            return Err(at.error(format!("secret `{name}`: no parameter has this name")));
        }
        secrets::declare(name);
        secrets::command_line::hide().map_err(|why| root.join("secrets").error(why))?;
    }
    for (name, value) in parameters {
        secrets::require_unmasked(&secrets::find_in(name, value)).map_err(|why| {
            let at = root.join("parameters").join(name.as_str());
            at.error(format!("secret `{name}`: {why}"))
        })?;
    }

    // A run must find its system again, so no mask may get into its name or its path.
    let file = source.file.to_string_lossy();
    let names_system = |secret: &str| {
        !secrets::is_weak(secret) && (file.contains(secret) || definition.name.contains(secret))
    };
    for (name, value) in parameters.iter().chain(&definition.parameters) {
        for secret in secrets::find_in(name, value) {
            if names_system(&secret) {
                secrets::add_where_named(&secret);
            } else {
                secrets::add(&secret);
            }
        }
    }
    Ok(())
}

impl System {
    /// True if a file of `files` has a secret parameter. `text` is the file as a node gets it.
    pub(crate) fn is_private(&self, file: &str, text: &str) -> bool {
        let template = self.definition.files.get(file).map_or("", String::as_str);
        let is_of_name = |letter: char| letter.is_alphanumeric() || letter == '_';
        // A filter can change a value beyond recognition, so its name in the template is enough.
        let names = |name: &str| {
            let mut tags = template.split('{').skip(1);
            tags.any(|tag| {
                let expression = tag.split('}').next().unwrap_or_default();
                expression
                    .split(|it| !is_of_name(it))
                    .any(|word| word == name)
            })
        };
        let uses_secret = |(name, value): (&String, &Value)| {
            names(name) && !secrets::find_in(name, value).is_empty()
        };
        self.parameters.iter().any(uses_secret) || secrets::mask(text) != text
    }
}
