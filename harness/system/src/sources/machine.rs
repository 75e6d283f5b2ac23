//! What this machine can provide, for system files that choose an origin by it.

use std::fs;
use std::sync::LazyLock;

use ordeal_control::programs;
use serde::Serialize;

/// The fields of the variable `machine`.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Machine {
    /// True if it has apt, like Debian and Ubuntu.
    pub(super) apt: bool,
    /// True for Debian itself with apt, whose mirror has the packages of all releases.
    pub(super) debian: bool,
    /// The major version of the `java` that the nodes of a lab see, or 0.
    pub(super) java: u32,
}

impl Machine {
    pub(super) fn this() -> Machine {
        static THIS: LazyLock<Machine> = LazyLock::new(|| {
            let apt = programs::find("apt-get").is_some();
            let system = fs::read_to_string("/etc/os-release").unwrap_or_default();
            // Starting Java would take too long.
            let java = programs::find("java").and_then(|java| {
                let java = java.canonicalize().ok()?;
                let mut homes = java.ancestors().skip(2).take(2);
                homes.find_map(|home| fs::read_to_string(home.join("release")).ok())
            });
            Machine::new(apt, &system, &java.unwrap_or_default())
        });
        *THIS
    }

    /// Takes the contents of `/etc/os-release`, and of Java's file `release`.
    pub(super) fn new(apt: bool, system: &str, java: &str) -> Machine {
        let java = field(java, "JAVA_VERSION");
        // Java 8 is 1.8.
        let mut numbers = java.strip_prefix("1.").unwrap_or(java).split(['.', '-']);
        Machine {
            apt,
            debian: apt && field(system, "ID") == "debian",
            java: numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0),
        }
    }
}

fn field<'a>(text: &'a str, name: &str) -> &'a str {
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    value.unwrap_or_default().trim_matches(['"', '\''])
}
