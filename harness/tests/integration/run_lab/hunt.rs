//! A hunt finds a bug that no client can see, and remembers it.

use serde_json::Value;

use crate::support::{Lab, Run, built, skip};

const FORGETFUL: &str = "\
name: forgetful
system: {use: raft-node, with: {binary: ordeal-node-bugs, bugs: [vote-not-persisted], flags: [--election-ticks, 300]}}
nodes: 2
time: {before: 0s, during: 2s, after: 4s}
workloads: [{kind: register, clients: 1, rate: 10/s}]
faults: [{kill: all, at: 0s, for: 100ms}]
";

#[test]
fn a_hunt_finds_a_broken_invariant_and_resumes() {
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let Some(lab) = Lab::up("hunt", 2) else {
        return;
    };
    let playbook = lab.folder.write("forgetful.yaml", FORGETFUL);
    let hunt = |time: &str| -> Value {
        let line = format!("hunt --json --confirm 1 --for {time}");
        lab.ordeal(&line).arg(&playbook).exits(1).json()
    };
    let summary = hunt("1s");
    let finding = &summary["findings"][0];
    assert_eq!(finding["failure"]["anomaly"], "vote-lost", "{summary}");
    assert_eq!(finding["smallest"]["failed"], 1, "{summary}");
    assert_eq!(hunt("0s"), summary);
}
