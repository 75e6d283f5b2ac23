//! The result of an operation, for every kind of client.

use minijinja::value::Value;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::System;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The operation took effect.
    Ok,
    /// The operation did not take effect.
    Fail,
    /// Unknown: the operation may have taken effect, or may still do so.
    Info,
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    pub outcome: Outcome,
    /// The returned value. `None` means the value of the invocation.
    pub value: Option<Json>,
    pub error: Option<String>,
    /// The revision reported by the system, as a hint for the checker.
    pub revision: Option<u64>,
    /// The node was unavailable. The client pauses before its next operation.
    pub unavailable: bool,
    /// The node refused the operation, because it is not the leader.
    pub refusal: Option<Refusal>,
    pub answerer: Answerer,
    /// A failure of the client program, for which the system is not to blame.
    pub client_failure: Option<ClientFailure>,
}

/// The node that has answered an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answerer {
    /// The client has only talked to the node that it was given.
    Called,
    /// The index of the node that the client names.
    Named(usize),
    /// The client says that it does not know, or names something that is no node, such as a proxy.
    Unknown,
}

impl Answerer {
    /// What a history has in place of the name of an [unknown](Self::Unknown) node.
    pub const UNKNOWN: &str = "an unknown node";

    /// `node` is the name, id or address in the client's answer, or null.
    pub(super) fn named(system: &System, node: &Value) -> Answerer {
        index_of(system, node).map_or(Answerer::Unknown, Answerer::Named)
    }

    /// The index of the node, if it is known.
    pub fn index(self, called: usize) -> Option<usize> {
        match self {
            Answerer::Called => Some(called),
            Answerer::Named(index) => Some(index),
            Answerer::Unknown => None,
        }
    }
}

/// The error of a refused operation, unless the system file names another.
pub(super) const NOT_LEADER: &str = "not-leader";

/// The start of the error of a response from which the rules cannot extract a value.
pub const UNREADABLE_VALUE: &str = "unreadable value";

/// The answer of a node that is not the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Refusal {
    /// Index of the leader, if the node knows it.
    pub leader: Option<usize>,
}

impl Refusal {
    /// `leader` is the name, id or address in the node's answer.
    pub(super) fn new(system: &System, leader: &Value) -> Refusal {
        let leader = index_of(system, leader);
        Refusal { leader }
    }
}

/// The index of the node with a name, id or address.
fn index_of(system: &System, node: &Value) -> Option<usize> {
    let name = &system.find_node(node)?.name;
    system.nodes.iter().position(|it| it.name == *name)
}

/// A failure of a client, rather than of the system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientFailure {
    /// The program exited or could not be started.
    Ended(String),
    /// The client wrote an invalid answer, or cannot build a request.
    Invalid(String),
}

impl ClientFailure {
    /// The same kind of failure with another description.
    #[must_use]
    pub fn map(mut self, describe: impl FnOnce(&str) -> String) -> ClientFailure {
        let (ClientFailure::Ended(why) | ClientFailure::Invalid(why)) = &mut self;
        *why = describe(why);
        self
    }
}

impl Answer {
    pub(super) fn info(error: impl Into<String>) -> Answer {
        Answer {
            outcome: Outcome::Info,
            ..Answer::fail(error)
        }
    }

    pub(super) fn fail(error: impl Into<String>) -> Answer {
        Answer {
            outcome: Outcome::Fail,
            value: None,
            error: Some(error.into()),
            revision: None,
            unavailable: true,
            refusal: None,
            answerer: Answerer::Called,
            client_failure: None,
        }
    }
}

/// The request and the response of an operation, as text.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Exchange {
    pub sent: String,
    pub received: String,
}
