//! The value of `nemesis:`: a program that decides when faults begin and end.
//!
//! ```yaml
//! nemesis: {use: ./shrink-and-grow.py, options: {smallest: 1}}
//! faults:
//!   - kill: one
//!   - membership: remove
//! ```
//!
//! The entries without a schedule name the kinds of faults that it may ask for. So the hosts can be prepared, and the playbook
//! be checked, before the program runs.

use std::path::{Path, PathBuf};

use ordeal_nemesis::Fault;
use ordeal_system::program::{Options, file_name};
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::YamlError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::entry::FaultEntry;

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {use: ./my-nemesis.py}"
)]
pub struct NemesisProgram {
    /// The path of the program, relative to the playbook.
    #[serde(rename = "use")]
    pub file: String,
    /// Settings for the program.
    #[serde(default, skip_serializing_if = "Options::is_empty")]
    pub options: Options,
}

impl NemesisProgram {
    pub(super) fn path_in_copy(&self) -> PathBuf {
        Path::new("nemesis").join(file_name(Path::new(&self.file)))
    }
}

/// Checks an entry without `from` in a playbook that has such a program.
pub(super) fn check_entry(entry: &FaultEntry, at: &Cursor) -> Result<(), YamlError> {
    if serde_json::json!(entry.when) != serde_json::json!({}) {
        return Err(at.error(
            "the program of `nemesis` decides when a fault strikes; remove the schedule, or give the entry `from`",
        ));
    }
    if entry.is_of_group || matches!(entry.fault, Fault::Manual(_)) {
        return Err(at.error("a program cannot ask for a group of faults, or for a manual step"));
    }
    Ok(())
}
