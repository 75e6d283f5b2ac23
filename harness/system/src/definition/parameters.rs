//! The values of a system's parameters. A parameter has the type of its default.
//!
//! Templates know no types: for them, the text `no` is true, and the text `ab` is a list of two
//! letters. So a value is converted if its meaning is clear, and refused otherwise.

use std::collections::BTreeMap;

use ordeal_yaml::scalar::{self, BOOLEANS};
use ordeal_yaml::source::{Source, nearest};
use serde_json::Value;

use super::Definition;

type Parameters = BTreeMap<String, Value>;

/// Checks that the system has these parameters, and that the values fit them. Returns the name of the
/// first wrong one and an error message.
pub fn check_parameters(
    definition: &Definition,
    with: &Parameters,
) -> Result<(), (String, String)> {
    let system = &definition.name;
    for (name, value) in with {
        let why = if let Some(default) = definition.parameters.get(name) {
            let Err(expected) = convert(value, default) else {
                continue;
            };
            format!(
                "invalid value {value} for the parameter `{name}` of the system `{system}`; expected \
                 {expected}, like its default {default}"
            )
        } else {
            let known = || definition.parameters.keys().map(String::as_str);
            let hint = nearest(name, known()).map_or_else(
                || match known().collect::<Vec<_>>().join(", ") {
                    none if none.is_empty() => "it has no `parameters`".into(),
                    all => format!("expected one of {all}"),
                },
                |near| format!("did you mean `{near}`?"),
            );
            format!("unknown parameter `{name}` for the system `{system}`; {hint}")
        };
        return Err((name.clone(), why));
    }
    Ok(())
}

impl Definition {
    /// Converts values to the types of their defaults. Leaves out those that [`check_parameters`]
    /// refuses.
    pub(crate) fn typed(&self, with: &Parameters) -> Parameters {
        let typed = with.iter().filter_map(|(name, value)| {
            let value = convert(value, self.parameters.get(name)?).ok()?;
            Some((name.clone(), value))
        });
        typed.collect()
    }

    /// Turns defaults such as `no` into booleans, if the file `text` only uses them as conditions. They
    /// stay words otherwise, because many servers want `yes` or `off` in their configuration.
    pub(crate) fn type_defaults(&mut self, text: &str) {
        for (name, default) in &mut self.parameters {
            if let Some(word) = default.as_str().filter(|word| word_pair(word).is_some())
                && is_only_tested(name, text)
            {
                *default = scalar::boolean(word).into();
            }
        }
    }
}

/// Converts a value to the type of a default, or describes that type. Null fits every type, and a
/// default of null has none.
fn convert(value: &Value, default: &Value) -> Result<Value, &'static str> {
    let text = match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    };
    let text = text.as_deref();
    match (default, value) {
        (Value::Array(_), Value::Null) => Ok(Value::Array(Vec::new())),
        (Value::Null, _)
        | (_, Value::Null)
        | (Value::Number(_), Value::Number(_))
        | (Value::Array(_), Value::Array(_))
        | (Value::Object(_), Value::Object(_)) => Ok(value.clone()),
        (Value::Bool(_), _) => {
            let boolean = text.and_then(scalar::boolean);
            boolean.map(Value::from).ok_or("`true` or `false`")
        }
        (Value::Number(_), _) => text
            .and_then(scalar::number)
            .map(Value::from)
            .ok_or("a number"),
        (Value::String(default), _) => text.map(|it| spelt_like(it, default).into()).ok_or("text"),
        (Value::Array(defaults), _) => list(value, text, defaults.first()).ok_or("a list"),
        (Value::Object(_), _) => text.and_then(parse).filter(Value::is_object).ok_or("a map"),
    }
}

/// A list from a single item, from `a, b`, or from the text `[a, b]`. The items of `a, b` get the type
/// of `example`.
fn list(value: &Value, text: Option<&str>, example: Option<&Value>) -> Option<Value> {
    let typed = |item: Value| convert(&item, example.unwrap_or(&Value::Null)).ok();
    match text {
        Some(text) if text.trim_start().starts_with('[') => parse(text).filter(Value::is_array),
        Some(text) if value.is_string() => scalar::items(text).map(|it| typed(it.into())).collect(),
        None if !example.is_some_and(Value::is_object) => None,
        _ => Some(vec![typed(value.clone())?].into()),
    }
}

fn parse(text: &str) -> Option<Value> {
    let (file, text) = ("(parameter)".into(), text.to_owned());
    Source { file, text }.parse().ok()
}

/// The words for true and false that include this one. `y` and `1` are too likely to mean something else.
fn word_pair(word: &str) -> Option<(&'static str, &'static str)> {
    let is = |other: &str| other.len() > 1 && word.eq_ignore_ascii_case(other);
    BOOLEANS.into_iter().find(|(yes, no)| is(yes) || is(no))
}

/// Spells a boolean in the words of the default: `true` becomes `yes` if the default is `no`.
fn spelt_like(text: &str, default: &str) -> String {
    let word = match (word_pair(default), word_pair(text)) {
        (Some((yes, no)), Some(given)) if given != (yes, no) => {
            if scalar::boolean(text) == Some(true) {
                yes
            } else {
                no
            }
        }
        _ => return text.to_owned(),
    };
    if default.contains(char::is_lowercase) {
        word.to_owned()
    } else {
        word.to_uppercase()
    }
}

/// True if a system file tests a parameter, and never prints, filters or compares it.
fn is_only_tested(name: &str, text: &str) -> bool {
    let is_of_name = |it: char| it.is_alphanumeric() || it == '_';
    let mut is_tested = false;
    for line in text.lines() {
        for (at, _) in line.match_indices(name) {
            let (before, after) = (&line[..at], &line[at + name.len()..]);
            if before.ends_with(is_of_name) || after.starts_with(is_of_name) {
                continue;
            }
            let (before, after) = (
                before.trim_end_matches([' ', '"', '\'']),
                after.trim_start(),
            );
            let precedes = |sign: &&str| before.ends_with(*sign);
            let follows = |sign: &&str| after.starts_with(*sign);
            if ["{{", "{{-", "=", "~", " else"].iter().any(precedes)
                || ["==", "!=", "|", "~", "in ", "not in "].iter().any(follows)
            {
                return false;
            }
            let last_word = before.rsplit([' ', '{', '(', '"', '\'']).next();
            is_tested |= matches!(
                last_word,
                Some("when:" | "if" | "elif" | "not" | "and" | "or")
            );
        }
    }
    is_tested
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_gets_the_type_of_its_default_or_is_refused() {
        let table = "
            - [false, no, false]
            - [false, 'OFF', false]
            - [true, 'false', false]
            - [false, 1, true]
            - [false, maybe]
            - [false, 2]
            - [false, [true]]
            - [7, '9', 9]
            - [7, 2.5, 2.5]
            - [7, 9s]
            - [7, true]
            - [7, null, null]
            - [index, 15, '15']
            - [index, no, no]
            - [index, [a]]
            - ['no', true, 'yes']
            - ['OFF', 'yes', 'ON']
            - ['on', remote_write, remote_write]
            - [[], stale-reads, [stale-reads]]
            - [[], 'a, b', [a, b]]
            - [[], '[a, 2]', [a, 2]]
            - [[], '[a']
            - [[], '', []]
            - [[], 5, [5]]
            - [[], {a: 1}]
            - [[1], '2,3', [2, 3]]
            - [[1], '2,x']
            - [{}, '{a: 1}', {a: 1}]
            - [{}, a]
            - [null, no, no]";
        for row in parse(table).unwrap().as_array().unwrap() {
            assert_eq!(convert(&row[1], &row[0]).ok().as_ref(), row.get(2), "{row}");
        }
    }

    #[test]
    fn a_word_is_a_boolean_only_if_it_is_tested_and_never_printed() {
        for (text, expected) in [
            ("- {when: sync, args: [--sync]}", true),
            ("when: \"not sync\"", true),
            ("{{ 'a' if sync else 'b' }}", true),
            ("when: sync\nfile: sync {{ sync }}", false),
            ("when: sync == 'no'", false),
            ("when: syncs # sync", false),
        ] {
            assert_eq!(is_only_tested("sync", text), expected, "{text}");
        }
    }
}
