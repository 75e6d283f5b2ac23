//! Checks this machine for a copy of the services of a Compose file. No container is touched.

use ordeal_control::cluster::ClusterError;
use ordeal_control::cluster::compose::{Project, Stack};

use super::Finding;

pub fn examine_services(stack: &Stack) -> Finding {
    let (place, subject) = ("this machine", "a copy of the services");
    let Err(error) = Project::check(stack) else {
        return Finding::good(
            place,
            subject,
            "the files, the engine and the tools meet the requirements",
        );
    };
    let (found, fix) = match error {
        ClusterError::MissingTool(tool) => (
            format!("{tool} is not installed"),
            "run `ordeal doctor --fix`",
        ),
        ClusterError::NoEngine(_) => (error.to_string(), "install and start Docker or Podman"),
        _ => (
            error.to_string(),
            "correct that, and run this command again",
        ),
    };
    Finding::bad(place, subject, found, fix)
}
