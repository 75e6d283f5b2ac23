//! The project's own two commands: `cargo demo` shows what Ordeal does, `cargo verify` runs every
//! check. No dependencies, so that the first build of either starts at once.

mod demo;
mod step;
mod totals;
mod verify;

use std::process::ExitCode;

use verify::Depth;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let succeeded = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["demo"] => demo::demo(),
        ["verify"] => verify::verify(is_root(), Depth::Usual),
        ["verify", "all"] => verify::verify(is_root(), Depth::All),
        ["verify", "quick"] => verify::quick(),
        ["verify", "manual"] => verify::manual(),
        ["verify", "upgrade"] => verify::upgrade(),
        ["verify", "semver"] => verify::semver(),
        ["verify", "containers"] => verify::containers(),
        _ => {
            eprintln!(
                "usage: cargo demo | cargo verify [quick | all | manual | upgrade | semver | containers]"
            );
            return ExitCode::from(64);
        }
    };
    if succeeded {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// True if the effective user is root. Reads `/proc` to avoid a dependency.
fn is_root() -> bool {
    std::fs::read_to_string("/proc/self/status").is_ok_and(|status| {
        let line = status.lines().find_map(|line| line.strip_prefix("Uid:"));
        line.is_some_and(|uids| uids.split_whitespace().nth(1) == Some("0"))
    })
}
