//! `cargo demo`: from a fresh machine to a verdict on a correct cluster, then on a broken one.

use std::process::Command;

use crate::machine::obstacle_to_labs;
use crate::step::{binaries, cargo, run};

/// Builds the programs, installs missing packages and runs the demo. Stops at the first failure.
pub(crate) fn demo() -> bool {
    if let Some(why) = obstacle_to_labs() {
        eprintln!("error: {why}");
        return false;
    }
    let ordeal = || Command::new(binaries("demo").join("ordeal"));
    let sound = "build --profile demo --package ordeal";
    // Built on its own, so that its features never reach the correct node, and after the first
    // verdict, so that nobody waits for it.
    let broken = "build --profile demo --bin ordeal-node-bugs --features ordeal-node/bugs";
    run("build", &mut cargo(sound)).ok
        && run("doctor", ordeal().args(["doctor", "--fix"])).ok
        && run("a sound cluster", ordeal().args(["demo", "sound"])).ok
        && run("build the broken node", &mut cargo(broken)).ok
        && run("a broken cluster", ordeal().args(["demo", "broken"])).ok
}
