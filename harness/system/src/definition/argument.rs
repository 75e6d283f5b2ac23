//! Command arguments: templates, loops over a list, and conditional arguments.

use std::fmt;

use schemars::JsonSchema;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

/// An element of a command line. A template always becomes exactly one argument.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Argument {
    One(String),
    /// Repeated or conditional arguments.
    Group(Group),
}

/// Arguments that are repeated for each element of a list, or included under a condition.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// An expression for a list. Its elements are available as `item`.
    #[serde(rename = "for")]
    pub each: Option<String>,
    /// The arguments are omitted if this expression is false.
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

            fn visit_newtype_struct<D: Deserializer<'de>>(
                self,
                it: D,
            ) -> Result<Argument, D::Error> {
                it.deserialize_any(self)
            }

            fn visit_bool<E: de::Error>(self, word: bool) -> Result<Argument, E> {
                Ok(Argument::One(word.to_string()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Argument, A::Error> {
                Group::deserialize(de::value::MapAccessDeserializer::new(map)).map(Argument::Group)
            }
        }
        deserializer.deserialize_newtype_struct(ordeal_yaml::WORD, ArgumentVisitor)
    }
}
