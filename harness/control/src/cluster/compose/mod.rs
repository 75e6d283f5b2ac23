//! Compose files, in two ways.
//!
//! [`running`] takes the user's idle containers as hosts, and a system is deployed into them.
//!
//! A [`Project`] tests the services as they are. It is a copy of the user's stack with fresh volumes, and is
//! controlled from outside, so its images need no shell and no root user. Each of its containers gets a
//! stand-in for a host: this machine's files and tools, in the container's network, with folders of its own
//! for Ordeal's state and for the container's volumes. The agent and the injector
//! work there as on any host.
//!
//! The containers are created with the engine's own command line, which Docker and Podman share. The
//! Compose programs cannot be told to leave the user's volumes, ports and folders alone, and some of them
//! ignore keys in silence. [`mod@file`] refuses every key that it does not carry over.

mod engine;
mod fence;
mod file;
mod images;
mod layout;
mod mounts;
mod options;
mod project;
mod recipe;
pub(super) mod running;
mod subnets;
#[cfg(test)]
mod tests;
mod volumes;

use std::fs;
use std::path::Path;

pub use fence::Destination;
pub use file::{Part, Service, Stack};
pub use project::Project;
pub use recipe::{Inputs, Recipe};

/// The beginning of the selector of a [`Project`]. The paths of its Compose files follow.
pub const PREFIX: &str = "compose:";

/// The folder with the files and the mounts of all projects.
pub(super) const FOLDER: &str = "/var/lib/ordeal/compose";

/// On the host of a service: the program that controls its container. See `container.sh`.
pub const CONTAINER: &str = "/var/lib/ordeal/container";

/// On the host of a service: the folder with the volumes that only its container uses.
pub const VOLUMES: &str = "/var/lib/ordeal/volumes";

fn is_compose_file(path: &Path) -> bool {
    let is_key = |line: &str| {
        ["services:", "include:"]
            .iter()
            .any(|it| line.trim_start_matches('\u{feff}').starts_with(it))
    };
    path.is_file() && fs::read_to_string(path).is_ok_and(|text| text.lines().any(is_key))
}

/// The Compose files that a selector names, with commas between them.
pub fn files_of(selector: &str) -> Option<Vec<&Path>> {
    let list = selector.strip_prefix(PREFIX).unwrap_or(selector);
    let readings = [
        vec![Path::new(list)],
        list.split(',').map(Path::new).collect(),
    ];
    readings.into_iter().find(|files| is_compose_file(files[0]))
}
