//! The key `run_as` of a system file, for servers whose programs refuse to run as root.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RunAs {
    /// An account that the nodes have, such as one that a package creates. It gets the folders of `data`.
    pub user: String,
    /// Environment variables for the daemons and for all these commands.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
}
