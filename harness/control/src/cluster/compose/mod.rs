//! Compose files, in two ways.
//!
//! [`running`] takes the user's idle containers as hosts, and a system is deployed into them.
//!
//! A [`Project`] tests the services as they are. It is a copy of the user's stack with fresh volumes, and is
//! controlled from outside, so its images need no shell and no root user. Each of its containers gets a
//! stand-in for a host: this machine's files and tools, in the container's network, with folders of its own
//! for Ordeal's state and for the container's volumes. The agent, the injector and the script for daemons
//! work there as on any host.
//!
//! The containers are created with the engine's own command line, which Docker and Podman share. The
//! Compose programs cannot be told to leave the user's volumes, ports and folders alone, and some of them
//! ignore keys in silence. [`mod@file`] refuses every key that it does not carry over.

mod engine;
mod file;
mod layout;
mod mounts;
mod options;
mod project;
pub(super) mod running;
#[cfg(test)]
mod tests;
mod variables;

use std::fs;
use std::path::Path;

pub use file::{Part, Service, Stack};
pub use project::Project;

/// The beginning of the selector of a [`Project`]. The path of its Compose file follows.
pub const PREFIX: &str = "compose:";

/// The folder with the files and the mounts of all projects.
pub(super) const FOLDER: &str = "/var/lib/ordeal/compose";

/// On the host of a service: the program that controls its container. See `container.sh`.
pub const CONTAINER: &str = "/var/lib/ordeal/container";

/// On the host of a service: the folder with the volumes that only its container uses.
pub const VOLUMES: &str = "/var/lib/ordeal/volumes";

pub(super) fn is_compose_file(path: &Path) -> bool {
    let has_services = |text: String| text.lines().any(|line| line.starts_with("services:"));
    path.is_file() && fs::read_to_string(path).is_ok_and(has_services)
}

/// The Compose file that a selector names.
pub fn file_of(selector: &str) -> Option<&Path> {
    let path = Path::new(selector.strip_prefix(PREFIX).unwrap_or(selector));
    is_compose_file(path).then_some(path)
}
