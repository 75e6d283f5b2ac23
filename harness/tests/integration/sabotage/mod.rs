//! Breaks one thing that Ordeal relies on at a time: a key of the system file, a request to the agent, or a stored file.
//!
//! The result must name that thing, or be what it is without the damage. A broken system is never valid, and a sound one
//! is never invalid. The tests that need a lab draw a few cases by `ORDEAL_SEED`, and take all with `ORDEAL_LONG`.
//! `ORDEAL_CASES` selects those whose names match a regular expression.

mod keys;
mod requests;
mod stored_files;
mod system_file;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use crate::support::{Lab, Output, Run};

const SYSTEM: &str = include_str!("system.yaml");

const PLAYBOOK: &str = "
name: sabotage
system: {use: ./system.yaml, with: {reads: index}}
nodes: 3
time: {before: 500ms, during: 2s, after: 500ms}
workloads: [{kind: register, clients: 12, keys: 1, rate: 200/s, mix: {read: 5, write: 2}}]
faults: [{partition: leader, at: 0s, for: 2s}]
";

/// Runs the playbook on the system file in the lab's folder. A broken system reads from a node that is cut off.
fn run(lab: &Lab, is_sound: bool) -> Output {
    let reads = if is_sound { "index" } else { "stale" };
    lab.run(&PLAYBOOK.replace("index", reads)).attempt()
}

/// The rule for all damage. `names` are the words by which a result may name it.
fn judge(output: &Output, is_sound: bool, names: &[&str]) -> Result<(), String> {
    let (right, wrong) = if is_sound { (0, 1) } else { (1, 0) };
    let why = match output.code {
        Some(code) if code == right => return Ok(()),
        Some(code) if code == wrong => "the verdict is wrong",
        Some(2 | 3 | 64) if names.iter().any(|name| output.text().contains(name)) => return Ok(()),
        _ => "the damage is not named",
    };
    Err(format!(
        "{why} (sound: {is_sound}, exit code {:?})\n{}",
        output.code,
        output.text()
    ))
}

/// Checks some named cases, and fails with all that have broken the rule.
fn check_cases<T>(
    mut cases: Vec<(String, T)>,
    usual_count: usize,
    check: impl Fn(T) -> Result<(), String>,
) {
    if let Ok(pattern) = std::env::var("ORDEAL_CASES") {
        let pattern = regex_lite::Regex::new(&pattern).unwrap();
        cases.retain(|(name, _)| pattern.is_match(name));
    } else if std::env::var_os("ORDEAL_LONG").is_none() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        println!("ORDEAL_SEED={seed}");
        cases.shuffle(&mut StdRng::seed_from_u64(seed));
        cases.truncate(usual_count);
    }
    let count = cases.len();
    let mut failed = Vec::new();
    for (name, case) in cases {
        let checked = check(case);
        println!(
            "== {name}: {}",
            checked.as_ref().err().map_or("holds", |why| why)
        );
        failed.extend(checked.is_err().then_some(name));
    }
    assert!(
        count > 0 && failed.is_empty(),
        "{} of {count} cases fail: {failed:#?}",
        failed.len()
    );
}
