//! Measures the shipped semaphore, a workload in Python: the rate of its generator, and the time and
//! memory of its model. Needs no lab.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use ordeal_checker::history::generate::{Scheduler, Turn};
use ordeal_runner::Plan;
use ordeal_system::generator::{Completion, Slot, random};
use ordeal_system::workload::{GeneratorContext, Load, Shared};
use rand::RngExt;
use serde_json::{Value, json};

const OPERATIONS: usize = 100_000;
const CLIENTS: usize = 10;
const PERMITS: usize = 2;

/// The history of one semaphore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Valid,
    /// Near its end, it gives out one permit too many.
    Invalid,
    /// Each `acquire` has a new name, so that no step repeats.
    UniqueNames,
}

fn main() -> Result<()> {
    let rounds = std::env::var("ORDEAL_ROUNDS").map_or(Ok(5), |it| it.parse())?;
    let folder = tempfile::tempdir()?;
    let plan = Plan::read("workloads/semaphore".as_ref(), &BTreeMap::new(), Some(1))?;
    let load = &plan.loaded.playbook.workloads[0];
    println!("{OPERATIONS} operations of {CLIENTS} clients; medians of {rounds} rounds\n");
    println!("| what | time | per second | processor time | peak memory |");
    println!("| --- | ---: | ---: | ---: | ---: |");
    let runtime = tokio::runtime::Runtime::new()?;
    measure("generate", rounds, || {
        runtime.block_on(generate(load, folder.path()))
    })?;
    for (name, case) in [
        ("check a valid history", Case::Valid),
        ("check an invalid one, with its proof", Case::Invalid),
        (
            "check a valid one whose holders never repeat",
            Case::UniqueNames,
        ),
    ] {
        let file = folder.path().join("history.jsonl");
        fs::write(&file, history(case))?;
        let code = i32::from(case == Case::Invalid);
        measure(name, rounds, || check(&file, &load.scripts[0].file, code))?;
    }
    Ok(())
}

/// Prints a row of the table. `work` returns its peak memory in bytes.
fn measure(name: &str, rounds: usize, work: impl Fn() -> Result<u64>) -> Result<()> {
    let mut figures = [Vec::new(), Vec::new(), Vec::new()];
    for round in 1..=rounds {
        eprintln!("{name}: round {round} of {rounds}");
        let (start, used) = (Instant::now(), processor_seconds()?);
        let bytes = work()?;
        figures[0].push(start.elapsed().as_secs_f64());
        // A program is stopped by another thread, and only counts after that.
        while !children(std::process::id()).is_empty() {
            std::thread::sleep(Duration::from_millis(1));
        }
        figures[1].push(processor_seconds()? - used);
        figures[2].push(bytes as f64 / 1e6);
    }
    let [time, processor, megabytes] = figures.map(|mut all| {
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    });
    let rate = OPERATIONS as f64 / time;
    println!("| {name} | {time:.1} s | {rate:.0} | {processor:.1} s | {megabytes:.0} MB |");
    Ok(())
}

/// Takes operations from all clients at once, and answers each at once.
async fn generate(load: &Load, logs: &Path) -> Result<u64> {
    let shared = &Shared::default();
    let context = |number| GeneratorContext {
        load,
        number: 0,
        slot: Slot {
            number,
            of: CLIENTS,
        },
        seed: 1,
        read_only: false,
        shared,
    };
    let started = load.kind.start(context(0), logs).await;
    started.map_err(anyhow::Error::msg)?;
    let clients = (0..CLIENTS).map(|number| async move {
        let mut generator = load.kind.generator(context(number));
        for _ in 0..OPERATIONS / CLIENTS {
            let preparing = generator.prepare().context("it is not a program")?;
            preparing.await.map_err(anyhow::Error::msg)?;
            let invocation = generator.next().context("it has ended")?;
            generator.completed(&invocation, Completion::Ok(&json!([])));
        }
        anyhow::Ok(())
    });
    try_join_all(clients).await?;
    Ok(peak_bytes(std::process::id()))
}

fn check(history: &Path, model: &Path, code: i32) -> Result<u64> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
    command
        .args(["check", "--budget=10m", "--model"])
        .args([model, history]);
    let mut child = command.stdout(Stdio::null()).spawn()?;
    let mut peak = 0;
    while child.try_wait()?.is_none() {
        peak = peak.max(peak_bytes(child.id()));
        std::thread::sleep(Duration::from_millis(20));
    }
    ensure!(
        child.wait()?.code() == Some(code),
        "{command:?} gave a wrong verdict"
    );
    Ok(peak)
}

/// All clients are always busy with the same semaphore.
fn history(case: Case) -> String {
    let (mut random, mut lines) = (random(1, "history", 0), Vec::new());
    let mut scheduler: Scheduler<Value> = Scheduler::new(CLIENTS, OPERATIONS);
    let mut holders = BTreeSet::new();
    let mut held = vec![Value::Null; CLIENTS];
    while let Some(turn) = scheduler.turn(&mut random) {
        let process = scheduler.process() as usize;
        match turn {
            Turn::Invoke => {
                let number = if case == Case::UniqueNames {
                    lines.len()
                } else {
                    process
                };
                let (f, value) = match held[process].take() {
                    Value::Null if random.random_bool(0.1) => ("holders", Value::Null),
                    Value::Null => ("acquire", format!("c{number}").into()),
                    name => ("release", name),
                };
                let op = json!({"process": process, "type": "invoke", "f": f, "value": value});
                lines.push(op.to_string());
                scheduler.invoke(op);
            }
            Turn::TakeEffect(mut op) => {
                let is_broken = case == Case::Invalid && lines.len() > 2 * OPERATIONS - 2_000;
                let name = op["value"].as_str().unwrap_or_default().to_owned();
                op["type"] = "ok".into();
                if op["f"] == "holders" {
                    op["value"] = json!(holders);
                } else if op["f"] == "release" {
                    holders.remove(&name);
                } else if holders.len() < PERMITS + usize::from(is_broken) {
                    held[process] = op["value"].clone();
                    holders.insert(name);
                } else {
                    (op["type"], op["error"]) = ("fail".into(), "full".into());
                }
                scheduler.respond(op);
            }
            Turn::Complete(op) => lines.push(op.to_string()),
            Turn::Wait => {}
        }
    }
    lines.join("\n") + "\n"
}

/// The processor time of this process and of its children that have ended.
fn processor_seconds() -> Result<f64> {
    let text = fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = text.rsplit_once(") ").context("no name")?;
    let ticks = fields.split(' ').skip(11).take(4).map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / 100.0)
}

fn children(pid: u32) -> Vec<u32> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let lists = tasks.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
    let lists: String = lists.collect();
    lists.split_whitespace().flat_map(str::parse).collect()
}

/// The sum of the peaks of a process and its descendants.
fn peak_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|it| it.strip_prefix("VmHWM:"));
    let kibibytes = line.and_then(|it| it.split_whitespace().next()?.parse::<u64>().ok());
    kibibytes.unwrap_or(0) * 1024 + children(pid).into_iter().map(peak_bytes).sum::<u64>()
}
