//! Secrets: their values are masked in everything that Ordeal prints or stores.
//!
//! Values are recognised by their text, wherever it comes from: an error message may quote a
//! request, and a playbook contains its parameters. So the list of values is global to the process.
//!
//! A weak secret, such as `test` or `1234`, also occurs by chance, and a mask in its place would damage a path, a
//! number or a key. So [`mask`] replaces it only after its name, and [`mask_foreign`] also where it is a whole word.

pub mod command_line;
mod documents;
mod forms;
pub mod given;
mod known;
pub mod originals;
mod rule;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

pub use command_line::typed_arguments;
pub use documents::{mask_json, mask_yaml};
pub use known::is_weak;
use known::{Known, Words};
pub(crate) use rule::looks_random;

/// Replaces a secret value.
pub const MASK: &str = "********";

/// Masks a value from now on.
pub fn add(value: &str) {
    Known::change().add(value);
}

/// Masks a value only after the name of a secret. That is for a password that is also the name of a system or an image.
pub fn add_where_named(value: &str) {
    Known::change().add_where_named(value);
}

/// Like [`add`], for a value that can be anywhere in the text of a playbook.
pub fn add_substituted(value: &str) {
    Known::change().add_substituted(value);
}

/// Makes a name that of a secret, whatever the rule says.
pub fn declare(name: &str) {
    Known::change().declare(name);
}

/// The secrets in a value with a name: all of it, or the passwords in its URLs and options.
pub fn find(name: &str, value: &str) -> Vec<String> {
    let mut found = rule::passwords_in(value);
    if Known::read().is_secret(name, value) {
        found.push(value.to_owned());
    }
    found
}

/// Like [`find`], for a parameter of any type. The items of a list have its name.
pub fn find_in(name: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Null | Value::Bool(_) => Vec::new(),
        Value::Number(number) => find(name, &number.to_string()),
        Value::String(text) => find(name, text),
        Value::Array(items) => items.iter().flat_map(|item| find_in(name, item)).collect(),
        Value::Object(map) => {
            let inner = map.iter().flat_map(|(key, item)| find_in(key, item));
            inner.collect()
        }
    }
}

/// Masks the secrets among parameters, here and from now on.
pub fn mask_parameters(parameters: &mut BTreeMap<String, Value>) {
    for (name, value) in parameters {
        for secret in find_in(name, value) {
            add(&secret);
        }
        documents::mask_json_under(&Known::read(), name, value);
    }
}

/// True if a value of `--set` is a secret that must not be read as a number, a list or a quoted text.
pub fn is_literal(name: &str, value: &str) -> bool {
    let is_spelt_out = value.starts_with(['[', '{', '"', '\'']) && !given::is_given(value);
    !is_spelt_out && Known::read().is_secret(name, value)
}

/// Fails if one of these secrets comes from a copy that was masked.
pub fn require_unmasked(secrets: &[String]) -> Result<(), &'static str> {
    if secrets.iter().any(|secret| secret == MASK) {
        return Err(
            "the value was masked when it was stored; pass it again, such as with --set NAME:env=VARIABLE",
        );
    }
    Ok(())
}

/// True if this process knows a secret.
pub fn exist() -> bool {
    !Known::read().is_empty()
}

/// Replaces the secrets in a text of Ordeal's. JSON stays valid, and keeps its keys and its numbers.
pub fn mask(text: &str) -> Cow<'_, str> {
    Known::read().mask(text, Words::Long)
}

/// Replaces the secrets in a user's command, or in what another program has written.
pub fn mask_foreign(text: &str) -> Cow<'_, str> {
    Known::read().mask(text, Words::All)
}

/// Joins the words of a command line, without the secrets in those of the form `NAME=VALUE`.
pub fn mask_arguments(words: impl Iterator<Item = impl AsRef<str>>) -> String {
    let words: Vec<String> = words.map(|word| mask_argument(word.as_ref())).collect();
    mask(&words.join(" ")).into_owned()
}

fn mask_argument(word: &str) -> String {
    let Some((_, value)) = setting_in(word) else {
        return word.to_owned();
    };
    let masked = secrets_in_argument(word)
        .iter()
        .rfold(value.to_owned(), |rest, secret| rest.replace(secret, MASK));
    format!("{}{masked}", &word[..word.len() - value.len()])
}

/// The name and the value in an argument of the form `NAME=VALUE`.
fn setting_in(word: &str) -> Option<(&str, &str)> {
    word.strip_prefix("--set=").unwrap_or(word).split_once('=')
}

/// The secrets in an argument. One that names a file or a variable has none.
fn secrets_in_argument(word: &str) -> Vec<String> {
    match setting_in(word) {
        Some((name, value)) if given::Origin::of_setting(name, value).is_none() => {
            find(name, value)
        }
        _ => Vec::new(),
    }
}

/// Masks the private keys in a text, which nobody needs to have declared.
pub fn mask_keys(mut text: &str) -> String {
    let mut masked = String::new();
    while let Some(start) = text.find("-----BEGIN ") {
        let (before, rest) = text.split_at(start + "-----".len());
        let (label, body) = rest.split_at(rest.find("-----").map_or(0, |at| at + "-----".len()));
        masked.extend([before, label]);
        text = body;
        if label.contains("PRIVATE KEY") {
            masked += MASK;
            let is_of_key = |it: char| it.is_ascii_alphanumeric() || "+/=\\\r\n".contains(it);
            text = body
                .find("-----END ")
                .map_or(body.trim_start_matches(is_of_key), |end| &body[end..]);
        }
    }
    masked + text
}
