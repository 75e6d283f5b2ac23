//! The section `backup` of a system file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Argument;

/// Commands that run on one node. In their templates, `file` is the path of the copy there. What they print is
/// shown to the operator.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupDefinition {
    /// The names of those `install.sources` that only these commands need. A test run does not fetch them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// Runs before a backup and before a restore, and fails if the node's tools cannot handle the data of a server with
    /// the version in `ORDEAL_SERVER_VERSION`. Each line that it prints is a reason why a restore needs `--force`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Vec<Argument>>,
    /// Writes a consistent copy of all data to `file`, as a file or a folder, while the node serves.
    pub save: Vec<Argument>,
    /// Fails unless `file` can be restored. It runs after `save`, and may write beside `file`.
    pub verify: Vec<Argument>,
    /// Fills the empty data folders from `file`, so that the node starts as the only member of a new cluster.
    pub restore: Vec<Argument>,
}
