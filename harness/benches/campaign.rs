//! Times the commands for a campaign of 10,000 runs, each against a baseline. Needs no lab.
//!
//! The runs are synthetic, and have only `run.json` and `results.json`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Result, ensure};
use ordeal_control::cluster::Kind;
use ordeal_playbook::matrix;
use ordeal_runner::Plan;
use ordeal_store::record::Mark;
use serde_json::{Value, json};

const COMBINATIONS: usize = 100;
const RUNS: usize = 10_000;
const ROUNDS: usize = 9;

const READ: &str = "cat shard/*/*.json";
const MERGE: &str = "ordeal runs merge shard --store merged";
const SERVE: &str = "mkfifo address; ordeal serve --listen 127.0.0.1:0 2>address &
    read -r url _ <address; rm address; curl -fsS $url >page; kill $!; grep 'of 10000 runs' page";

/// Each step, its command, and its baseline command.
const STEPS: [[&str; 3]; 7] = [
    ["plan", "ordeal playbook lint big.yaml", "ordeal --version"],
    [
        "resume",
        "ordeal run --matrix big.yaml --seed 1 --resume",
        READ,
    ],
    ["list", "ordeal runs", READ],
    ["summarize", "ordeal runs --campaign big", READ],
    ["start `serve` and load its first page", SERVE, READ],
    ["merge", MERGE, "cp -r shard copied"],
    [
        "merge again",
        MERGE,
        "cat shard/*/run.json merged/*/run.json",
    ],
];

fn main() -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = temporary.path();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_ordeal"), folder.join("ordeal"))?;
    write_campaign(folder)?;
    let mut times = STEPS.map(|_| [Vec::<f64>::new(), Vec::new()]);
    for round in 1..=ROUNDS {
        eprintln!("round {round} of {ROUNDS}");
        for ([_, command, limit], [measured, least]) in STEPS.into_iter().zip(&mut times) {
            measured.push(seconds(folder, command)?);
            least.push(seconds(folder, limit)?);
        }
        let merged = fs::read_dir(folder.join("merged"))?.count();
        ensure!(merged == RUNS, "merged {merged} runs, expected {RUNS}");
        seconds(folder, "rm -r merged copied")?;
    }
    println!("| step | median | baseline | baseline command |");
    println!("| --- | ---: | ---: | --- |");
    for ([step, _, limit], both) in STEPS.into_iter().zip(times) {
        let [measured, least] = both.map(|mut rounds| {
            rounds.sort_by(f64::total_cmp);
            rounds[ROUNDS / 2]
        });
        println!("| {step} | {measured:.3} s | {least:.3} s | `{limit}` |");
    }
    Ok(())
}

/// Runs a shell command, and returns its duration.
fn seconds(folder: &Path, command: &str) -> Result<f64> {
    let start = Instant::now();
    let output = Command::new("sh")
        .arg("-c")
        .arg(format!("PATH=$PWD:$PATH; {command} > /dev/null"))
        .env("ORDEAL_STORE", "shard")
        // If a run is not skipped, the command fails instead of starting a lab.
        .env("ORDEAL_ON", "missing.yaml")
        .current_dir(folder)
        .output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{command}` failed: {errors}");
    Ok(start.elapsed().as_secs_f64())
}

/// Writes the matrix `big.yaml`, and the store `shard` with all its runs.
fn write_campaign(folder: &Path) -> Result<()> {
    let file = folder.join("big.yaml");
    let rates: Vec<usize> = (1..=COMBINATIONS).collect();
    // Any large program can stand in for the system under test.
    let set = json!({"rate": rates, "system.binary": [folder.join("ordeal")]});
    let campaign = json!({
        "name": "big", "playbooks": ["workloads/register"], "seeds": RUNS / COMBINATIONS,
        "set": set,
    });
    fs::write(&file, ordeal_yaml::source::write(&campaign))?;
    let cells = matrix::read(&file)?.cells(&BTreeMap::new(), 1)?;
    let results = format!("{:#}", results());
    let mut cache = BTreeMap::new();
    for first in &cells[..COMBINATIONS] {
        let plan = Plan::of_cell(first, "big", RUNS)?;
        let digests = plan.upload_digests(Kind::Lab, &mut cache)?;
        for cell in cells.iter().filter(|cell| cell.labels == first.labels) {
            let number = cell.number;
            let mark = plan.mark.clone().map(|mark| Mark { number, ..mark });
            let record = json!({
                "name": "register", "playbook": "register.yaml", "parameters": cell.labels,
                "seed": cell.seed, "started": "2026-01-01T00:00:00Z", "cluster": {}, "versions": {},
                "system": {"parameters": plan.system.parameters}, "workload": ["register"],
                "parts": [], "phases": [], "digests": digests, "mark": mark,
            });
            let run = folder.join(format!("shard/{number:05}"));
            fs::create_dir_all(&run)?;
            fs::write(run.join("run.json"), format!("{record:#}"))?;
            fs::write(run.join("results.json"), &results)?;
        }
    }
    Ok(())
}

/// The results of a valid run, padded with coverage goals to the usual 5 kB.
fn results() -> Value {
    let goal = json!({"name": "operations that succeeded", "wanted": 1, "got": 40, "met": true});
    let coverage = vec![goal; 48];
    let headline = json!({"throughput": 4.0, "p99_ms": 1.0, "outage_ms": 0.0});
    json!({
        "verdict": "valid", "exit_code": 0, "properties": [], "coverage": coverage, "faults": [],
        "harness": {"ok": true, "errors": []}, "figures": {"ops": 40, "headline": headline},
    })
}
