//! Errors of opening, starting and stopping clusters.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Output;

use ordeal_yaml::source::YamlError;

/// Returned when a cluster cannot be started, opened or stopped.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error(
        "unknown cluster {0:?}: expected lab, lab:NAME, vagrant, ssh:NAME,NAME, podman:NAME,NAME, \
         docker:NAME,NAME, kubernetes:NAMESPACE/LABEL=VALUE, or the path of an inventory or of a \
         Compose file"
    )]
    UnknownSelector(String),
    #[error("{}: {what}", path.display())]
    Inventory { path: PathBuf, what: String },
    #[error(transparent)]
    Yaml(#[from] YamlError),
    #[error("cannot use a lab without root: {why}; use sudo, or {fix}")]
    Unprivileged { why: String, fix: String },
    #[error("cannot create separate disks for the nodes: mounting them requires root; use sudo")]
    DiskNeedsRoot,
    #[error("{0} is not installed; run `ordeal doctor --fix`")]
    MissingTool(&'static str),
    /// Has a line for each engine that was tried.
    #[error("cannot run the services: no container engine works here{0}")]
    NoEngine(String),
    #[error("invalid lab name {0:?}: expected 1 to 24 characters from a-z, 0-9 and '-'")]
    BadName(String),
    #[error("invalid number of nodes {nodes}: expected 1 to {max}")]
    BadSize { nodes: u16, max: u16 },
    #[error("invalid disk size: expected 16 to 65536 megabytes")]
    BadDisk,
    /// The lab is running with another number of nodes.
    #[error(
        "lab {name} is already running with {nodes} nodes; to change that, run \
         `ordeal lab down --name {name}` first"
    )]
    OtherSize { name: String, nodes: u16 },
    #[error("lab {0} is not running; run `ordeal lab up --name {0}`")]
    NotUp(String),
    #[error("lab {lab} has no running node {node}; run `ordeal lab status` to list its nodes")]
    NoNode { lab: String, node: String },
    #[error(
        "the container {container} runs an application of its own (`{program}`), so it is left alone; to test a copy \
         of a Compose file, run a playbook whose system has no `daemon`; to let Ordeal change and disturb the \
         running containers, set ORDEAL_YES=1"
    )]
    Occupied { container: String, program: String },
    #[error("{what}: {detail}")]
    Failed { what: String, detail: String },
    #[error("{what}")]
    Io { what: String, source: io::Error },
}

impl ClusterError {
    /// True if the user's input is wrong, not the environment.
    pub fn is_usage_error(&self) -> bool {
        matches!(
            self,
            Self::UnknownSelector(_)
                | Self::Inventory { .. }
                | Self::Yaml(_)
                | Self::BadName(_)
                | Self::BadSize { .. }
                | Self::BadDisk
                | Self::Occupied { .. }
        )
    }

    pub(crate) fn io<E: Into<io::Error>>(what: impl Into<String>) -> impl FnOnce(E) -> Self {
        move |source| Self::Io {
            what: what.into(),
            source: source.into(),
        }
    }

    pub(crate) fn path<E: Into<io::Error>>(verb: &str, path: &Path) -> impl FnOnce(E) -> Self {
        Self::io(format!("cannot {verb} {}", path.display()))
    }

    /// Fails unless a program has run and succeeded.
    pub(crate) fn check(program: &str, output: io::Result<Output>) -> Result<(), Self> {
        let output = output.map_err(Self::io(format!("cannot run {program}")))?;
        if output.status.success() {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        Err(Self::failed(format!("{program} failed"), stderr.trim()))
    }

    pub(crate) fn failed(what: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::Failed {
            what: what.into(),
            detail: detail.into(),
        }
    }
}
