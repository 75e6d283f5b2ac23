//! Checks this machine for a copy of the services of a Compose file. No container is touched.

use ordeal_control::cluster::compose::{Project, Stack};

use super::Finding;

pub fn examine_services(stack: &Stack) -> Finding {
    let (place, subject) = ("this machine", "a copy of the services");
    let Err(error) = Project::check(stack).map_err(|it| it.to_string()) else {
        return Finding::good(
            place,
            subject,
            "the files, the engine and the tools meet the requirements",
        );
    };
    let (found, fix) = error
        .rsplit_once("; ")
        .unwrap_or((&error, "install and start Docker or Podman"));
    Finding::bad(place, subject, found, fix)
}
