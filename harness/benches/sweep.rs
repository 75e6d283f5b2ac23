//! Measures how many states a sweep tries in a minute, and what the harness adds to the system's own time.
//!
//! Needs a lab and an idle machine. Arguments are systems, each with an optional version: `redis=8.8.0`.

mod systems;

use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

const SYSTEMS: [&str; 2] = ["redis=8.8.0", "etcd=3.7.5"];
const SECONDS: f64 = 30.0;

fn main() -> Result<()> {
    println!("| system | states a minute | the harness adds to the system's time |");
    println!("| --- | ---: | ---: |");
    for system in systems::chosen(&SYSTEMS) {
        let summary = sweep(&system)?;
        let number = |path| summary.pointer(path).and_then(Value::as_f64).context(path);
        let rate = number("/total/states_tried")? * 60.0 / SECONDS;
        let added = 100.0 * number("/timing/harness_seconds")? / number("/timing/system_seconds")?;
        println!("| {} | {rate:.0} | {added:.0}% |", system.replace('=', " "));
    }
    Ok(())
}

fn sweep(system: &str) -> Result<Value> {
    let (store, mut command) = (
        tempfile::tempdir()?,
        Command::new(env!("CARGO_BIN_EXE_ordeal")),
    );
    command.args(["sweep", "--json", "--on=lab:bench", "--models=kill,ext4"]);
    command
        .arg(format!("--for={SECONDS}s"))
        .arg("--store")
        .arg(store.path());
    command.args(systems::flags(system));
    let output = command.output()?;
    let failed = || {
        format!(
            "cannot sweep {system}: {}",
            String::from_utf8_lossy(&output.stderr)
        )
    };
    serde_json::from_slice(&output.stdout).with_context(failed)
}
