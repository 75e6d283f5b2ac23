//! A hunt finds a bug that no client can see, and remembers it.

use serde_json::Value;

use super::Scene;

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
    if !crate::support::built("ordeal-node-bugs").is_file() {
        return crate::support::skip("hunt", "ordeal-node-bugs is not built");
    }
    let Some(scene) = Scene::new("hunt", 2) else {
        return;
    };
    let playbook = scene.write("forgetful.yaml", FORGETFUL);
    let hunt = |time: &str| -> Value {
        let mut command = scene.command(&["hunt", "--json", "--confirm", "1", "--for", time]);
        let output = command.arg(&playbook).output().expect("ordeal runs");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    };
    let summary = hunt("1s");
    let finding = &summary["findings"][0];
    assert_eq!(finding["failure"]["anomaly"], "vote-lost", "{summary}");
    assert_eq!(finding["smallest"]["failed"], 1, "{summary}");
    assert_eq!(hunt("0s"), summary);
}
