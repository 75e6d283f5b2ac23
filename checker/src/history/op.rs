//! One line of a history: an invocation or a completion.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

/// Other names for the field `node`. They are also kept as they are, for copies and custom models.
pub(crate) const NODE_FIELDS: [&str; 2] = ["replica", "server"];

/// The process that performed an op: a client with one operation at a time, or the nemesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Process {
    /// A client, by its number. After an [`Type::Info`] the number is not used again.
    Client(u32),
    /// The fault injector. Its ops are kept apart and never checked.
    Nemesis,
}

impl Process {
    /// The number of the nemesis in columns. No client has it.
    pub(crate) const NEMESIS: u32 = u32::MAX;

    pub(crate) fn raw(self) -> u32 {
        match self {
            Process::Client(number) => number,
            Process::Nemesis => Self::NEMESIS,
        }
    }

    pub(crate) fn from_raw(raw: u32) -> Self {
        if raw == Self::NEMESIS {
            Process::Nemesis
        } else {
            Process::Client(raw)
        }
    }
}

impl std::fmt::Display for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Process::Client(number) => write!(f, "{number}"),
            Process::Nemesis => f.write_str("nemesis"),
        }
    }
}

impl Serialize for Process {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Process::Client(number) => serializer.serialize_u32(*number),
            Process::Nemesis => serializer.serialize_str("nemesis"),
        }
    }
}

impl<'de> Deserialize<'de> for Process {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Process;
            fn expecting(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
                f.write_str("a process number below 4294967295, or \"nemesis\"")
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Process, E> {
                match u32::try_from(number) {
                    Ok(number) if number != Process::NEMESIS => Ok(Process::Client(number)),
                    _ => Err(E::invalid_value(de::Unexpected::Unsigned(number), &self)),
                }
            }
            fn visit_str<E: de::Error>(self, name: &str) -> Result<Process, E> {
                if name == "nemesis" {
                    Ok(Process::Nemesis)
                } else {
                    Err(E::invalid_value(de::Unexpected::Str(name), &self))
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// The kind of an op: an invocation, or a completion with its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Type {
    /// The operation begins.
    Invoke,
    /// The operation happened, with this answer.
    Ok,
    /// The operation certainly did not happen.
    Fail,
    /// The operation may have happened, or may still happen.
    Info,
}

impl Type {
    pub(crate) const ALL: [Type; 4] = [Type::Invoke, Type::Ok, Type::Fail, Type::Info];

    /// The name used in all formats.
    pub fn name(self) -> &'static str {
        match self {
            Type::Invoke => "invoke",
            Type::Ok => "ok",
            Type::Fail => "fail",
            Type::Info => "info",
        }
    }

    pub(crate) fn from_name(name: &[u8]) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|type_| type_.name().as_bytes() == name)
    }
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Op {
    /// The position in the recording.
    #[serde(default)]
    pub index: u64,
    /// Nanoseconds since the run began.
    #[serde(default)]
    pub time: u64,
    /// The process.
    pub process: Process,
    /// Invocation or completion.
    #[serde(rename = "type")]
    pub type_: Type,
    /// The name of the operation, such as `read`, `write` or `start-partition`.
    pub f: String,
    /// The object that the operation is about. Null if there is only one.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub key: Value,
    /// The argument of an invocation, or the answer of a completion.
    #[serde(default)]
    pub value: Value,
    /// The error of an operation that failed or has an unknown outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The node that the request was sent to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The position that the system gave the operation in its own order. A hint, never trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
}

impl Op {
    /// An op of a client with index 0, time 0 and no key.
    pub fn new(process: u32, type_: Type, f: &str, value: impl Into<Value>) -> Self {
        Op {
            index: 0,
            time: 0,
            process: Process::Client(process),
            type_,
            f: f.to_owned(),
            key: Value::Null,
            value: value.into(),
            error: None,
            node: None,
            revision: None,
        }
    }
}
