//! The key `messages:` of a system file: how the nodes talk to each other.

use std::collections::BTreeMap;

use ordeal_agent::{Frame, Pattern};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The TCP connections between the nodes, for faults and conditions on messages.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Messages {
    /// The ports on which a node accepts other nodes, as templates.
    pub ports: Vec<String>,
    /// How to split a connection into messages. Without it, connections can only be held and cut.
    pub frame: Option<Frame>,
    /// Kinds of messages, as name → regular expression over the first 1024 bytes, including the header.
    #[serde(default)]
    pub kinds: BTreeMap<String, Pattern>,
}
