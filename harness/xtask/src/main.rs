//! The project's own two commands: `cargo demo` shows what Ordeal does, `cargo verify` runs every
//! check. No dependencies, so that the first build of either starts at once.

mod demo;
mod machine;
mod step;
mod totals;
mod verify;

use std::process::ExitCode;

use verify::Depth;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let succeeded = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["demo"] => demo::demo(),
        ["verify"] => verify::verify(Depth::Usual),
        ["verify", "all"] => verify::verify(Depth::All),
        ["verify", "quick"] => verify::quick(),
        ["verify", "manual"] => verify::manual(),
        ["verify", "upgrade"] => verify::upgrade(),
        ["verify", "containers"] => verify::containers(),
        _ => {
            eprintln!(
                "usage: cargo demo | cargo verify [quick | all | manual | upgrade | containers]"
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
