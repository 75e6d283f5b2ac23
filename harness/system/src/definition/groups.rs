//! The keys of `groups`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::argument::Argument;
use super::{Condition, Request};

/// Asks a node for the groups of a sharded system. It takes the place of `leader`. In the expressions after `list`,
/// `item` is one group.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GroupsDefinition {
    /// An expression over the parameters. The section is ignored if it is false.
    pub when: Option<Condition>,
    pub http: Option<Request>,
    /// A command on the node, instead of `http`.
    pub command: Option<Vec<Argument>>,
    /// A list with an item for each group.
    pub list: String,
    /// A name that is the same on every node. The default is the position in the list, from 0.
    pub name: Option<String>,
    /// The group's leader: a node's name, id or address.
    pub leader: String,
    /// The leader and the followers, as a list. The default is all voters of the cluster.
    pub nodes: Option<String>,
    /// How many of its nodes the group needs for a write. The default is a majority.
    pub quorum: Option<String>,
    /// Further nodes of which the group needs a majority, as a list. `leaders` has those of all groups.
    pub electors: Option<String>,
    /// The slot of a `key`: a number or a text.
    pub slot: Option<String>,
    /// The group's slots, as a list of slots and of ranges `[first, last]`. A range of texts excludes its end, and an
    /// empty text leaves it open.
    pub slots: Option<String>,
}
