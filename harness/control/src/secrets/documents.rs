//! Masks the secrets in YAML and JSON, value by value.

use ordeal_yaml::{Value, source};

use super::MASK;
use super::known::{Known, Words};

/// The text of a value under a key, if it has a secret.
fn masked_scalar(known: &Known, key: &str, text: &str, is_number: bool) -> Option<String> {
    if known.has(key, text) {
        return Some(MASK.to_owned());
    }
    let masked = known.mask(text, Words::Substituted);
    (!is_number && masked != text).then(|| masked.into_owned())
}

/// Masks the secrets in parameters, or in a part of a playbook. A number that is a secret becomes a text.
pub fn mask_json(mut value: serde_json::Value) -> serde_json::Value {
    mask_json_under(&Known::read(), "", &mut value);
    value
}

pub(super) fn mask_json_under(known: &Known, key: &str, value: &mut serde_json::Value) {
    use serde_json::Value::{Array, Bool, Null, Number, Object, String};

    let masked = match value {
        Null | Bool(_) => None,
        Number(number) => masked_scalar(known, key, &number.to_string(), true),
        String(text) => masked_scalar(known, key, text, false),
        Array(items) => {
            for item in items {
                mask_json_under(known, key, item);
            }
            None
        }
        Object(map) => {
            for (key, item) in map {
                mask_json_under(known, key, item);
            }
            None
        }
    };
    if let Some(masked) = masked {
        *value = masked.into();
    }
}

fn mask_yaml_under(known: &Known, key: &str, value: Value) -> Value {
    let masked = match value {
        Value::Number(ref number) => masked_scalar(known, key, &number.to_string(), true),
        Value::String(ref text) => masked_scalar(known, key, text, false),
        Value::Sequence(items) => {
            let items = items.into_iter();
            return items
                .map(|item| mask_yaml_under(known, key, item))
                .collect();
        }
        Value::Mapping(map) => {
            let entries = map.into_iter().map(|(key, item)| {
                let item = mask_yaml_under(known, key.as_str().unwrap_or_default(), item);
                (key, item)
            });
            return Value::Mapping(entries.collect());
        }
        _ => None,
    };
    masked.map_or(value, Value::from)
}

/// Masks the secrets in YAML. The result is still YAML, in which a bare [`MASK`] is an alias. Keeps comments if possible.
pub fn mask_yaml(text: &str) -> String {
    let known = Known::read();
    if known.is_empty() {
        return text.to_owned();
    }
    let parse = |text: &str| ordeal_yaml::parse::<Value>(text).ok();
    let bare = known.mask(text, Words::Substituted).into_owned();
    let Some(wanted) = parse(text).map(|value| mask_yaml_under(&known, "", value)) else {
        return bare;
    };

    let quoted = bare.replace(MASK, &format!("'{MASK}'"));
    let fitting = [bare, quoted]
        .into_iter()
        .find(|candidate| parse(candidate).as_ref() == Some(&wanted));
    // A key can have a secret, too.
    fitting.unwrap_or_else(|| {
        known
            .mask(&source::write(&wanted), Words::Long)
            .into_owned()
    })
}
