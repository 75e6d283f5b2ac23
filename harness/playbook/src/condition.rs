//! The values of `after:` and `until:`.

use std::fmt;

use ordeal_agent::{Event, Pattern, Source};
use ordeal_system::injector::Layer;
use ordeal_system::{StatusCondition, System};
use schemars::{JsonSchema, Schema};
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{self, DeserializeSeed, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::json;

use super::call_event::CallEvent;

/// A condition to wait for: a state of the cluster, or an event on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self", rename_all = "kebab-case")]
#[schemars(rename = "Until", transform = with_calls)]
pub enum Until {
    /// Any node reports a leader.
    Leader,
    /// The leader has changed since the wait began.
    NewLeader,
    /// Every node reports that it is ready.
    Ready,
    /// The cluster has this many voters, and no membership change is in progress.
    Voters(usize),
    /// This node has received the log, except for entries in flight.
    CaughtUp(String),
    /// A node logs a line that matches this regular expression.
    Log(Pattern),
    /// It has several keys, so it is read and written by hand.
    #[serde(skip)]
    Call(Box<CallEvent>),
    /// A message of this kind is in transit on a connection that a node has opened.
    Message(String),
    /// This expression is true for a node's status, such as `gauges.term > before.term`.
    Status(String),
    /// A client's operation with this name succeeds.
    Ok(String),
    /// A client's operation with this name fails.
    Fail(String),
    /// A client's operation with this name ends with an unknown outcome.
    Info(String),
    /// This many writes have been acknowledged since the wait began, by any nodes.
    Writes(u64),
}

fn with_calls(schema: &mut Schema) {
    let mut call = schemars::schema_for!(CallEvent).to_value();
    if let Some(keys) = call.as_object_mut() {
        keys.retain(|key, _| key != "$schema" && key != "title");
        keys.insert("minProperties".into(), json!(1));
        keys.insert(
            "not".into(),
            json!({"required": ["log"], "maxProperties": 1}),
        );
    }
    let choices = schema.get_mut("oneOf").and_then(|it| it.as_array_mut());
    choices.expect("an enum has choices").push(call);
}

impl From<CallEvent> for Until {
    fn from(call: CallEvent) -> Until {
        let line = call.only_log().cloned();
        line.map_or_else(|| Until::Call(Box::new(call)), Until::Log)
    }
}

impl Serialize for Until {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Until::Call(call) => call.serialize(serializer),
            other => Until::serialize(other, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Until {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Until, D::Error> {
        deserializer.deserialize_any(WordOrMap)
    }
}

struct WordOrMap;

impl<'de> Visitor<'de> for WordOrMap {
    type Value = Until;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a condition such as `leader`, `{log: elected}` or `{rename: \"*.tmp\"}`")
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<Until, E> {
        Until::deserialize(StrDeserializer::new(word))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Until, A::Error> {
        let key: String = map
            .next_key()?
            .ok_or_else(|| de::Error::invalid_length(0, &self))?;
        let is_call = CallEvent::KEYS.contains(&key.as_str());
        let whole = MapAccessDeserializer::new(Resumed(Some(key), &mut map));
        if is_call {
            return CallEvent::deserialize(whole).map(Until::from);
        }
        let until = Until::deserialize(whole)?;
        match map.next_key::<String>()? {
            Some(key) => Err(de::Error::custom(format!(
                "unexpected key `{key}` beside {until}"
            ))),
            None => Ok(until),
        }
    }
}

/// A map whose first key has already been read.
struct Resumed<'a, A>(Option<String>, &'a mut A);

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Resumed<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        match self.0.take() {
            Some(key) => seed.deserialize(StrDeserializer::new(&key)).map(Some),
            None => self.1.next_key_seed(seed),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.1.next_value_seed(seed)
    }
}

impl Until {
    /// True if the condition is an event on one node.
    pub fn is_event(&self) -> bool {
        !matches!(
            self,
            Self::Leader | Self::NewLeader | Self::Ready | Self::Voters(_) | Self::CaughtUp(_)
        )
    }

    /// The part of the injector that observes the event.
    pub fn layer(&self) -> Option<Layer> {
        match self {
            Self::Log(_) => Some(Layer::Log),
            Self::Call(_) => Some(Layer::Disk),
            Self::Message(_) => Some(Layer::Relay),
            _ => None,
        }
    }

    /// The events that the injector waits for, in order. Empty if the harness observes the condition.
    pub fn on_node(&self, system: &System) -> Result<Vec<Event>, String> {
        let (source, pattern) = match self {
            Self::Log(line) => (Source::Log, line.clone()),
            Self::Message(kind) => (Source::Message, system.message_kind(kind)?.clone()),
            Self::Call(call) => return call.events(),
            _ => return Ok(Vec::new()),
        };
        Ok(vec![Event {
            source,
            pattern,
            skip: 0,
        }])
    }

    /// Checks that the condition can be observed on a system whose clients use these operations.
    pub(super) fn check(&self, system: &System, operations: &[&str]) -> Result<(), String> {
        let name = &system.definition.name;
        match self {
            Self::Leader | Self::NewLeader if !system.definition.has_leader() => Err(format!(
                "the system `{name}` does not define how to find the leader; add `leader:` to its file"
            )),
            Self::Call(_) if system.definition.data.is_empty() => Err(format!(
                "the system `{name}` has no data folder; add `data:` to its file"
            )),
            Self::Ok(f) | Self::Fail(f) | Self::Info(f) if !operations.contains(&f.as_str()) => {
                Err(format!(
                    "unknown operation `{f}`, expected one of {}",
                    operations.join(", ")
                ))
            }
            Self::Status(expression) => StatusCondition::new(system, expression).map(drop),
            _ => self.on_node(system).map(drop),
        }
    }
}

impl fmt::Display for Until {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("a leader"),
            Self::NewLeader => f.write_str("a new leader"),
            Self::Ready => f.write_str("all nodes ready"),
            Self::Voters(count) => write!(f, "{count} voters"),
            Self::CaughtUp(node) => write!(f, "{node} caught up"),
            Self::Log(line) => write!(f, "the log line `{}`", line.as_str()),
            Self::Call(call) => call.fmt(f),
            Self::Message(kind) => write!(f, "the message `{kind}`"),
            Self::Status(expression) => write!(f, "the status `{expression}`"),
            Self::Writes(count) => write!(f, "{count} more writes"),
            Self::Ok(name) => write!(f, "a successful {name}"),
            Self::Fail(name) => write!(f, "a failed {name}"),
            Self::Info(name) => write!(f, "an indefinite {name}"),
        }
    }
}
