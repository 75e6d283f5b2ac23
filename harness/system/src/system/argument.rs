//! Command arguments: templates, loops over a list, and conditional arguments.

use std::fmt;

use minijinja::value::Value;
use schemars::JsonSchema;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::template::Engine;

/// An element of a command line. A template always becomes exactly one argument.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Argument {
    One(String),
    /// Repeated or conditional arguments.
    Some(Group),
}

/// Arguments that are repeated for each element of a list, or included under a condition.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// An expression for a list. Its elements are available as `item`.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub each: Option<String>,
    /// The arguments are omitted if this expression is false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<String>,
    pub args: Vec<String>,
}

impl<'de> Deserialize<'de> for Argument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ArgumentVisitor;
        impl<'de> Visitor<'de> for ArgumentVisitor {
            type Value = Argument;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "an argument, or `{for: LIST, args: […]}`, or `{when: EXPRESSION, args: […]}`",
                )
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Argument, E> {
                Ok(Argument::One(text.to_owned()))
            }

            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Argument, E> {
                Ok(Argument::One(number.to_string()))
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Argument, E> {
                Ok(Argument::One(number.to_string()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Argument, A::Error> {
                Group::deserialize(de::value::MapAccessDeserializer::new(map)).map(Argument::Some)
            }
        }
        deserializer.deserialize_any(ArgumentVisitor)
    }
}

/// Renders a command. It is empty if the conditions omit all of its arguments.
pub(super) fn render(
    engine: &Engine,
    arguments: &[Argument],
    context: &Value,
) -> Result<Vec<String>, String> {
    let mut argv = Vec::new();
    for argument in arguments {
        match argument {
            Argument::One(text) => argv.push(engine.render(text, context)?),
            Argument::Some(group) => render_group(engine, group, context, &mut argv)?,
        }
    }
    Ok(argv)
}

fn render_group(
    engine: &Engine,
    group: &Group,
    context: &Value,
    argv: &mut Vec<String>,
) -> Result<(), String> {
    if !engine.holds(group.when.as_deref(), context)? {
        return Ok(());
    }
    let items: Vec<Value> = match &group.each {
        None => vec![Value::UNDEFINED],
        Some(each) => {
            let list = engine.evaluate(each, context)?;
            list.try_iter()
                .map_err(|error| format!("`{each}` is not a list: {error}"))?
                .collect()
        }
    };
    for item in items {
        let context = minijinja::context! { item, ..context.clone() };
        for text in &group.args {
            argv.push(engine.render(text, &context)?);
        }
    }
    Ok(())
}
