//! The values of `after:` and `until:`.

use std::fmt;

use ordeal_injector::{Pattern, Source};
use ordeal_system::injector::Layer;
use ordeal_system::{StatusCondition, System};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A condition to wait for: a state of the cluster, or an event on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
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
    /// A node begins to sync a file that matches this pattern, such as `*.wal`.
    Fsync(String),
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
            Self::Fsync(_) => Some(Layer::Disk),
            Self::Message(_) => Some(Layer::Relay),
            _ => None,
        }
    }

    /// The event as the injector knows it. None if the harness observes it.
    pub(crate) fn on_node(&self, system: &System) -> Result<Option<(Source, Pattern)>, String> {
        Ok(Some(match self {
            Self::Log(line) => (Source::Log, line.clone()),
            Self::Fsync(files) => (Source::Fsync, Pattern::of_files(files)?),
            Self::Message(kind) => (Source::Message, system.message_kind(kind)?.clone()),
            _ => return Ok(None),
        }))
    }

    /// Checks that the condition can be observed on a system whose clients use these operations.
    pub(super) fn check(&self, system: &System, operations: &[&str]) -> Result<(), String> {
        let name = &system.definition.name;
        match self {
            Self::Leader | Self::NewLeader if system.definition.leader.is_none() => Err(format!(
                "the system `{name}` does not define how to find the leader; add `leader:` to its file"
            )),
            Self::Fsync(_) if system.definition.data.is_empty() => Err(format!(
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
            Self::Fsync(files) => write!(f, "an fsync of `{files}`"),
            Self::Message(kind) => write!(f, "the message `{kind}`"),
            Self::Status(expression) => write!(f, "the status `{expression}`"),
            Self::Ok(name) => write!(f, "a successful {name}"),
            Self::Fail(name) => write!(f, "a failed {name}"),
            Self::Info(name) => write!(f, "an indefinite {name}"),
        }
    }
}
