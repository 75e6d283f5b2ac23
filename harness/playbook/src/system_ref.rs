//! The value of `system:`: a name, or a name with values for the system's parameters.

use std::collections::BTreeMap;

use ordeal_control::secrets;
use ordeal_yaml::source::{Source, Step};
use ordeal_yaml::{scalar, shorthand};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

/// The prefix of a system's parameters on the command line.
pub(super) const OF_SYSTEM: &str = "system.";

/// A system under test, with values for its parameters. `raft-node` is short for `{use: raft-node}`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("type" = json!(["object", "string"])))]
pub struct SystemRef {
    /// The name of a system, or a path that ends in `.yaml`.
    #[serde(rename = "use")]
    pub name: String,
    /// Values for the system's parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub with: BTreeMap<String, Value>,
}

impl<'de> Deserialize<'de> for SystemRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(
            deny_unknown_fields,
            expecting = "a system's name, or `{use: NAME, with: {…}}`"
        )]
        struct Keys {
            #[serde(rename = "use")]
            name: String,
            #[serde(default)]
            with: BTreeMap<String, Value>,
        }
        let Keys { name, with } = shorthand::deserialize("use", deserializer)?;
        Ok(SystemRef { name, with })
    }
}

impl SystemRef {
    /// Turns numbers such as the version `1.10` back into text, which a parameter for a number accepts,
    /// too.
    pub(super) fn keep_spellings(&mut self, source: &Source) {
        for (name, value) in self.with.iter_mut().filter(|(_, value)| value.is_f64()) {
            let path = ["system", "with", name].map(Step::from);
            if let Some(spelling) = source.spelling(&path) {
                *value = setting(&spelling);
            }
        }
    }
}

/// The values of `--set` as parameters of a system, with or without the prefix `system.`.
pub fn system_parameters(set: &BTreeMap<String, String>) -> BTreeMap<String, Value> {
    let named = set.iter().map(|(name, value)| {
        let name = name.strip_prefix(OF_SYSTEM).unwrap_or(name);
        // As YAML, a password such as `007` would become another one.
        let is_literal = secrets::is_literal(name, value);
        let value = if is_literal {
            value.as_str().into()
        } else {
            setting(value)
        };
        (name.to_owned(), value)
    });
    named.collect()
}

/// Reads a value as YAML does, except that nothing of it is lost: `1.10` and `a #b` stay text.
fn setting(text: &str) -> Value {
    let source = Source {
        file: "--set".into(),
        text: text.to_owned(),
    };
    match source.parse::<Value>() {
        Ok(value) if text.trim_start().starts_with(['[', '{', '"', '\'']) => value,
        Ok(Value::Number(_)) if has_idle_zero(text) => text.into(),
        Ok(value @ Value::Number(_)) if scalar::number(text).is_some() => value,
        Ok(value @ (Value::Bool(_) | Value::Null)) if !text.contains(['#', '-', '.', '&']) => value,
        _ => text.into(),
    }
}

/// True if a number has a last decimal that its value does not show.
fn has_idle_zero(number: &str) -> bool {
    let (_, decimals) = number.split_once('.').unwrap_or_default();
    decimals.len() > 1 && decimals.ends_with('0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_loses_nothing() {
        for (text, value) in [
            ("9000", json!(9000)),
            ("3.5", json!(3.5)),
            ("false", json!(false)),
            ("null", json!(null)),
            ("[a, 2]", json!(["a", 2])),
            ("'5'", json!("5")),
        ] {
            assert_eq!(setting(text), value);
        }
        for text in ["1.10", "007", "#1", "5 #1", "a: b", "---", "*", "[a"] {
            assert_eq!(setting(text), text);
        }
    }
}
