//! Finds the secrets among the variables of Compose files, which do not declare them.
//!
//! Not every value can be masked: `postgres` and `serializable` are also words of a run's results.

use std::cmp::Reverse;

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::cluster::compose::options::{change_texts, entries, text};
use crate::secrets::{self, MASK};

/// Parts of the names of variables that hold secrets.
const NAME_PARTS: [&str; 7] = [
    "pass",
    "secret",
    "token",
    "credential",
    "cookie",
    "salt",
    "_pw",
];
const NAME_ENDS: [&str; 3] = ["key", "keys", "auth"];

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

fn is_named_secret(name: &str, value: &str) -> bool {
    let name = name.to_lowercase();
    let is_switch = ordeal_yaml::scalar::boolean(value).is_some() || value.len() < 3;
    let is_path = ["_file", "_path", "_dir"]
        .iter()
        .any(|it| name.ends_with(it));
    !is_switch
        && !is_path
        && (NAME_PARTS.iter().any(|it| name.contains(it))
            || NAME_ENDS.iter().any(|it| name.ends_with(it)))
}

/// False for words and numbers, and for the addresses, paths and options that consist of them.
fn looks_random(value: &str) -> bool {
    let is_word = |part: &str| {
        let letters = part.trim_end_matches(|it: char| it.is_ascii_digit());
        let is_plain = letters.bytes().skip(1).all(|it| it.is_ascii_lowercase())
            || letters.bytes().all(|it| it.is_ascii_uppercase());
        letters.is_empty()
            || part.len() < 5
            || is_plain && part.len() <= 16 && part.len() - letters.len() <= 2
    };
    value.len() >= 8 && !value.split(|it| " -_.,:/=@?&[]".contains(it)).all(is_word)
}

/// The passwords in `scheme://user:password@host`, in `password=…` and in `--password …`.
fn passwords_in(value: &str) -> Vec<String> {
    let urls = value.split("://").skip(1);
    let of_urls = urls.filter_map(|it| {
        Some(
            it.split(['/', ' '])
                .next()?
                .rsplit_once('@')?
                .0
                .split_once(':')?
                .1,
        )
    });
    let words: Vec<&str> = value.split([' ', ';', '&', '?']).collect();
    let options = words
        .windows(2)
        .filter(|it| it[0].starts_with("--") && !it[0].contains('='));
    let pairs = options
        .map(|it| (it[0], it[1]))
        .chain(words.iter().filter_map(|it| it.split_once('=')));
    let named = pairs.map(|(name, it)| (name, it.trim_matches(['"', '\''])));
    let named =
        named.filter(|(name, it)| is_named_secret(name, it) && !it.starts_with(['-', '/', '$']));
    let all = of_urls
        .chain(named.map(|it| it.1))
        .filter(|it| !it.is_empty());
    all.flat_map(|it| {
        [
            it.to_owned(),
            percent_decode_str(it).decode_utf8_lossy().into_owned(),
        ]
    })
    .collect()
}

impl Private {
    /// Also masks them in all output, as far as they can be recognised there. `assigned` has the variables from
    /// outside the Compose files.
    pub(super) fn find(document: &Value, assigned: &[(String, String)]) -> Self {
        let (mut all, mut names) = (assigned.to_vec(), "password".to_owned());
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
            values.extend(passwords_in(&value));
            values.extend(is_named_secret(&name, &value).then_some(value));
        }
        for value in values.iter().filter(|it| !names.contains(*it)) {
            // A short one is masked only in the document and in its variables.
            let _ = secrets::add(value);
        }
        values.sort_by_key(|it| Reverse(it.len()));
        Self(values)
    }

    pub(super) fn mask(&self, text: &str) -> String {
        self.0
            .iter()
            .fold(secrets::mask(text).into_owned(), |text, it| {
                text.replace(it, MASK)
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
