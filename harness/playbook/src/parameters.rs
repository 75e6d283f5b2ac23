//! Parameters: `${name}` in the text of a playbook is replaced by a default or by `--set
//! name=value`.
//!
//! The text is replaced before it is parsed as YAML, and keeps its lines, so that errors still show
//! the right position.

use std::collections::BTreeMap;
use std::fmt;

use ordeal_yaml::scalar;
use ordeal_yaml::source::{Place, Source, YamlError, nearest};
use ordeal_yaml::units::{Count, JitteredSpan, Rate, Share};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const VALUE_BYTES_MAX: usize = 1024;

/// A boolean, number or string.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a boolean, a number or text; write a list in quotes"
)]
pub enum Scalar {
    Bool(bool),
    Integer(i64),
    Number(f64),
    Text(String),
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scalar::Bool(value) => value.fmt(f),
            Scalar::Integer(value) => value.fmt(f),
            Scalar::Number(value) => value.fmt(f),
            Scalar::Text(value) => value.fmt(f),
        }
    }
}

/// A parameter of a playbook. It has the type of its default.
#[derive(Debug)]
pub(super) struct Parameter {
    default: Scalar,
    /// The default as it is written: `1.10` keeps its zero.
    pub(super) text: String,
}

impl Parameter {
    pub(super) fn new(source: &Source, name: &str, default: Scalar) -> Self {
        let spelling = match default {
            Scalar::Number(number) if number.fract() != 0.0 => {
                source.spelling(&["parameters".into(), name.into()])
            }
            _ => None,
        };
        let text = spelling.unwrap_or_else(|| default.to_string());
        Self { default, text }
    }

    /// The text that stands for a value of `--set`, or else the type that is expected.
    fn convert(&self, value: &str) -> Result<String, &'static str> {
        // Many keys take a number with or without a unit, such as `20` and `2n`, or `0` and `5s`.
        let is_quantity = value.parse::<Count>().is_ok()
            || value.parse::<Rate>().is_ok()
            || value.parse::<Share>().is_ok()
            || (self.text == "0" && value.parse::<JitteredSpan>().is_ok());
        match self.default {
            _ if matches!(value, "null" | "~") => Ok(value.to_owned()),
            Scalar::Bool(_) => {
                let boolean = scalar::boolean(value).map(|it| it.to_string());
                boolean.ok_or("`true` or `false`")
            }
            Scalar::Integer(_) | Scalar::Number(_)
                if !is_quantity && scalar::number(value).is_none() =>
            {
                Err("a number")
            }
            _ => Ok(value.to_owned()),
        }
    }
}

/// The error for a name in `--set`.
pub(super) fn unknown(
    source: &Source,
    parameters: &BTreeMap<String, Parameter>,
    name: &str,
) -> YamlError {
    source.at(
        source.place(&["parameters".into()]),
        format!("--set {name}: the playbook has no such parameter"),
        Some(match nearest(name, parameters.keys().map(String::as_str)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => "nor has its system; declare the name under `parameters`".into(),
        }),
    )
}

/// The values of all parameters: their defaults, overridden by `set`.
pub(super) fn values(
    source: &Source,
    parameters: &BTreeMap<String, Parameter>,
    set: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, YamlError> {
    let defaults = parameters
        .iter()
        .map(|(name, it)| (name.clone(), it.text.clone()));
    let mut values: BTreeMap<String, String> = defaults.collect();
    for (name, value) in set {
        let Some(parameter) = parameters.get(name) else {
            return Err(unknown(source, parameters, name));
        };
        let value = parameter.convert(value).map_err(|expected| {
            let why = format!(
                "invalid value `{value}` for the parameter `{name}`; expected {expected}, like its \
                 default {}",
                parameter.text
            );
            source.error(&["parameters".into(), name.as_str().into()], why)
        })?;
        values.insert(name.clone(), value);
    }
    if let Some((name, _)) = values
        .iter()
        .find(|(_, value)| value.len() > VALUE_BYTES_MAX || value.contains(['\n', '\r']))
    {
        return Err(source.error(
            &["parameters".into(), name.as_str().into()],
            format!("the value of `{name}` must be one line of at most {VALUE_BYTES_MAX} bytes"),
        ));
    }
    Ok(values)
}

/// Replaces every `${name}` by its value.
pub(super) fn substitute(
    source: &Source,
    values: &BTreeMap<String, String>,
) -> Result<Source, YamlError> {
    let mut text = String::with_capacity(source.text.len());
    for (number, line) in source.text.split_inclusive('\n').enumerate() {
        let mut rest = line;
        // Comments are left alone.
        while let Some(start) = rest
            .find("${")
            .filter(|_| !line.trim_start().starts_with('#'))
        {
            let column = line.len() - rest.len() + start;
            let place = Some(Place {
                line: number + 1,
                column: line[..column].chars().count() + 1,
            });
            let Some(end) = rest[start..].find('}') else {
                return Err(source.at(place, "`${` without its `}`".into(), None));
            };
            let name = &rest[start + 2..start + end];
            let Some(value) = values.get(name) else {
                let hint = nearest(name, values.keys().map(String::as_str))
                    .map(|near| format!("did you mean `{near}`?"))
                    .or_else(|| Some("declare it, with a default, under `parameters:`".into()));
                return Err(source.at(place, format!("unknown parameter `{name}`"), hint));
            };
            text.push_str(&rest[..start]);
            text.push_str(value);
            rest = &rest[start + end + 1..];
        }
        text.push_str(rest);
    }
    let file = source.file.clone();
    Ok(Source { file, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source {
            file: "p.yaml".into(),
            text: text.to_owned(),
        }
    }

    fn values(name: &str, value: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(name.to_owned(), value.to_owned())])
    }

    #[test]
    fn set_overrides_the_default_of_a_parameter() {
        // Only comments on a line of their own are left alone.
        assert!(substitute(&source("x: ${rate}/s # ${no}\n"), &values("rate", "9")).is_err());
        let source = source("x: ${rate}/s\n# ${no}\n");
        let rate = Parameter::new(&source, "rate", Scalar::Integer(5));
        let values = super::values(
            &source,
            &[("rate".into(), rate)].into(),
            &values("rate", "9"),
        )
        .unwrap();
        let text = substitute(&source, &values).unwrap().text;
        assert_eq!(text, "x: 9/s\n# ${no}\n");
    }

    #[test]
    fn an_unknown_parameter_is_reported_with_its_position() {
        let source = source("parameters: {rate: 5}\nx: ${rat}\n");
        let error = substitute(&source, &values("rate", "5"));
        insta::assert_snapshot!(error.unwrap_err(), @r"
        p.yaml:2:4: unknown parameter `rat`
          |
        2 | x: ${rat}
          |    ^
          = did you mean `rate`?
        ");
    }
}
