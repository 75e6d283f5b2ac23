//! A cluster that could take writes, and takes none, is never green.

use serde_json::json;

use crate::support::{Lab, Run, assert_contains};

/// Only n1 may lead, so it never fails over.
const ONE_LEADER: &str = "\
extends: raft-node
daemon: {argv: [..., {when: node.id != 1, args: [--priority, never]}]}
promises: {available_within: 2s}
";

fn playbook(fault: &str, expect: &str) -> String {
    format!(
        "name: stalls
system: {{use: ./system.yaml}}
nodes: 3
time: {{before: 1s, during: 9s, after: 2s}}
workloads: [{{kind: register, clients: 6, rate: 50/s}}]
faults: [{{{fault}, at: 0s, for: 9s}}]
expect: {{{expect}}}
"
    )
}

#[test]
fn a_stall_is_only_found_while_a_majority_is_connected() {
    let Some(lab) = Lab::up("stalls", 3) else {
        return;
    };
    lab.folder.write("system.yaml", ONE_LEADER);
    let promise = "available: {within: 2s, while: majority}";

    let broken = lab.run(&playbook("partition: leader", promise)).attempt();
    let results = lab.results();
    let stall = &results["figures"]["stalls"][0];
    assert_eq!(stall["nodes"], json!(["n2", "n3"]));
    // Time in which the test's machine was overloaded proves nothing.
    let is_overloaded = stall["starved_ns"].as_u64() > Some(0);
    assert!(results["exit_code"] == 1 || (is_overloaded && results["exit_code"] == 2));
    assert_contains(
        &broken.stdout,
        &["n2, n3 were running and reached each other"],
    );

    lab.run(&playbook("kill: majority", promise)).exits(0);
    assert_eq!(lab.results()["figures"]["stalls"], json!(null));
}
