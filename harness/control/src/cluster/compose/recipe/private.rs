//! Finds the secrets among the variables of Compose files, which do not declare them.
//!
//! Not every value can be masked: `postgres` and `serializable` are also words of a run's results.

use std::cmp::Reverse;

use serde_json::Value;

use crate::cluster::compose::options::{change_texts, entries, text};
use crate::secrets::{self, MASK, looks_random};

/// The keys of a service that name things. A password that equals such a name must not hide it.
const NAMING_KEYS: [&str; 7] = [
    "container_name",
    "depends_on",
    "hostname",
    "image",
    "networks",
    "user",
    "volumes",
];

/// The secret values, the longest first.
#[derive(Clone, Debug)]
pub(super) struct Private(Vec<String>);

impl Private {
    /// Also masks them in all output, as far as they can be recognised there. `assigned` has the variables from
    /// outside the Compose files.
    pub(super) fn find(document: &Value, assigned: &[(String, String)]) -> Self {
        let (mut all, mut names) = (assigned.to_vec(), String::new());
        for (name, mut service) in entries(document["services"].clone()) {
            for map in [&service["environment"], &service["build"]["args"]] {
                all.extend(
                    entries(map.clone())
                        .into_iter()
                        .map(|(name, it)| (name, text(&it))),
                );
            }
            names.extend(
                [name]
                    .into_iter()
                    .chain(NAMING_KEYS.map(|key| service[key].to_string())),
            );
            let mut words = Vec::new();
            change_texts(&mut service, &mut |it| words.push(it.clone()));
            all.push((String::new(), words.join(" ")));
        }
        let is_random = |it: &&String| {
            looks_random(it) && !names.contains(*it) && !std::path::Path::new(it).exists()
        };
        let mut values: Vec<String> = assigned
            .iter()
            .map(|it| &it.1)
            .filter(is_random)
            .cloned()
            .collect();
        for (name, value) in all {
            values.extend(secrets::find(&name, &value));
        }
        for value in &values {
            if value.len() > 2 && names.contains(value) {
                secrets::add_where_named(value);
            } else {
                secrets::add(value);
            }
        }
        values.sort_by_key(|it| Reverse(it.len()));
        Self(values)
    }

    pub(super) fn mask(&self, text: &str) -> String {
        // One or two characters are part of many a word.
        let longer = self.0.iter().filter(|value| value.len() > 2);
        longer.fold(secrets::mask_foreign(text).into_owned(), |text, value| {
            text.replace(value, MASK)
        })
    }

    pub(super) fn mask_document(&self, document: &Value) -> Value {
        let mut document = document.clone();
        change_texts(&mut document, &mut |it| {
            *it = secrets::mask(it).into_owned();
        });
        let services = document["services"].as_object_mut().into_iter().flatten();
        for (key, value) in services.filter_map(|it| it.1.as_object_mut()).flatten() {
            if !NAMING_KEYS.contains(&key.as_str()) {
                change_texts(value, &mut |it| *it = self.mask(it));
            }
        }
        document
    }
}
