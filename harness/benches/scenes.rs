//! Measures how many aimed faults the scenes of a hunt land in a minute, and which share of those that it tries.
//!
//! A first hunt rehearses the scenes. The second continues it and is measured, with the start of its labs and the
//! end of its last runs. Slowness is not aimed at a step, and does not count.
//!
//! Needs a lab and an idle machine. Arguments are systems, each with an optional version: `etcd=3.7.5`.

mod systems;

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result};
use serde_json::Value;

const SYSTEMS: [&str; 3] = ["raft-node", "etcd=3.7.5", "zookeeper=3.10.0"];

/// A node returns with too few entries, and with too many.
const SCENES: &str = "--scenario=scene:snapshot,scene:deposed-by-partition";

fn main() -> Result<()> {
    println!("| system | aimed faults a minute | landed |");
    println!("| --- | ---: | ---: |");
    for system in systems::chosen(&SYSTEMS) {
        let store = tempfile::tempdir()?;
        let before = hunt(&system, store.path(), "1m")?;
        let began = Instant::now();
        let after = hunt(&system, store.path(), "3m")?;
        let [landed, missed] = [0, 1].map(|at| after[at] - before[at]);
        let rate = f64::from(landed) * 60.0 / began.elapsed().as_secs_f64();
        let (name, tried) = (system.replace('=', " "), landed + missed);
        println!("| {name} | {rate:.0} | {landed} of {tried} |");
    }
    Ok(())
}

/// Returns the aimed faults in the store that have landed, and those that have missed.
fn hunt(system: &str, store: &Path, time: &str) -> Result<[u32; 2]> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
    // With `--known`, no finding is shrunk.
    command.args(["hunt", "--json", "--on=lab:bench", "--seed=1", "--known=."]);
    command.args([SCENES, "--for", time, "--store"]).arg(store);
    command.args(systems::flags(system));
    let output = command.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    serde_json::from_slice::<Value>(&output.stdout)
        .with_context(|| format!("cannot hunt on {system}: {errors}"))?;
    let mut counts = [0; 2];
    for run in std::fs::read_dir(store)? {
        let Ok(text) = std::fs::read(run?.path().join("hunt.json")) else {
            continue;
        };
        let record: Value = serde_json::from_slice(&text)?;
        for account in record["scenes"].as_array().into_iter().flatten() {
            let tried = &account["result"]["strike"];
            if let Some(has_landed) = tried["has_landed"].as_bool()
                && tried["strike"]["at"].is_object()
            {
                counts[usize::from(!has_landed)] += 1;
            }
        }
    }
    Ok(counts)
}
