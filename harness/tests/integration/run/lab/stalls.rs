//! A cluster that could take writes, and takes none, is never green.

use serde_json::json;

use crate::support::{Lab, Run, assert_contains, built, skip};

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
    // In the control, two nodes must start and elect a leader within this time, also on a busy machine.
    lab.folder
        .write("system.yaml", ONE_LEADER.replace("2s", "6s"));
    let promise = "available: {within: 6s, while: majority}";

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

    let control = lab.run(&playbook("kill: majority", promise)).exits(0);
    assert_eq!(lab.results()["figures"]["stalls"], json!(null));
    assert_contains(&control.stdout, &["which the promise does not cover"]);
}

#[test]
fn a_stall_breaks_the_promise_of_the_system_file_and_is_unknown_without_one() {
    let Some(lab) = Lab::up("promised", 3) else {
        return;
    };
    let playbook = playbook("kill: leader", "").replace("9s", "14s");

    for (promises, property, exit_code) in [
        ("available_within: 2s", "availability", 1),
        ("available_within: null", "progress", 2),
        ("fails_over: false", "", 0),
    ] {
        lab.folder.write(
            "system.yaml",
            ONE_LEADER.replace("available_within: 2s", promises),
        );
        let printed = lab.run(&playbook).attempt().stdout;
        let results = lab.results();

        // Time in which the test's machine was overloaded proves nothing.
        if results["figures"]["stalls"][0]["starved_ns"].as_u64() > Some(5_000_000_000) {
            continue;
        }
        let properties = results["properties"].as_array().expect("a list").iter();
        let failed = properties.filter(|it| it["verdict"] != "valid");
        let failed: String = failed.filter_map(|it| it["name"].as_str()).collect();
        assert_eq!(failed, property, "{printed}");
        assert_eq!(results["exit_code"], exit_code, "{printed}");
        assert_eq!(lab.latest("junit.xml").contains("<failure"), exit_code == 1);

        let figures = &results["figures"];
        assert!(
            figures["longest_outage_ms"].as_f64() > Some(10_000.0),
            "{figures}"
        );
        assert_eq!(
            figures["headline"]["outage_ms"],
            figures["longest_outage_ms"]
        );
    }
}

/// Two shards of one node each. A node keeps the keys of its parity, and refers clients to the other one.
const SHARDED: &str = r#"
name: sharded
install: {upload: [{from: ./shard.py, to: /var/lib/sharded/shard.py}]}
daemon: {argv: [/var/lib/sharded/shard.py, "{{ node.address }}", "{{ node.id }}"], log: /var/log/sharded.log}
ready: {http: {path: /ready}, answer: status == 200}
groups:
  command: [echo, "[1, 2]"]
  list: json
  name: item
  leader: item
  nodes: "[item]"
  slot: (key | crc32) % 2 + 1
  slots: "[item]"
gauges: {command: [echo, "7"], answers: {seven: json}}
chores: {refuse: [{path: /refuse}]}
client:
  http: {address: "http://{{ node.address }}:8000"}
  outcome: [{fail: status == 421, leader: json}, {fail: true, error: text}]
operations:
  read: {request: {path: "/{{ key }}"}, harmless: true, outcome: [{ok: status == 200, value: json}]}
  write: {request: {path: "/{{ key }}?{{ value }}"}, outcome: [{ok: status == 200}]}
"#;

#[test]
fn one_dead_shard_is_a_stall_while_the_other_serves() {
    let Some(lab) = Lab::up("shards", 2) else {
        return;
    };
    lab.folder.write("system.yaml", SHARDED);
    lab.folder.write("shard.py", include_str!("shard.py"));
    let run = |fault: &str| {
        let playbook = format!(
            "name: shards
system: {{use: ./system.yaml}}
nodes: 2
time: {{before: 2s, during: 1s, after: 5s}}
workloads: [{{kind: register, clients: 4, keys: 8, rate: 80/s, mix: {{read: 1, write: 2}}}}]
faults: [{{{fault}, group: 2, at: 0s}}]
expect: {{available: {{within: 2s, while: majority}}, unrecovered: allowed}}
"
        );
        let printed = lab.run(&playbook).attempt().stdout;
        (lab.results(), printed)
    };

    let (results, printed) = run("chore: {name: refuse, on: leader}");
    let stall = &results["figures"]["stalls"][0];
    assert_eq!(results["faults"][0]["targets"], json!(["n2"]));
    assert_eq!(
        (&stall["group"], &stall["nodes"]),
        (&json!("2"), &json!(["n2"]))
    );
    let is_overloaded = stall["starved_ns"].as_u64() > Some(0);
    assert!(results["exit_code"] == 1 || (is_overloaded && results["exit_code"] == 2));
    assert_contains(&printed, &["no write of the group 2 succeeded"]);

    let (results, printed) = run("pause: leader, for: 500ms");
    let figures = &results["figures"];
    assert_eq!(results["exit_code"], 0, "{printed}");
    assert_eq!(figures["gauges"]["seven"]["n1"]["last"], 7.0);
    // Each client remembers which node takes a key.
    assert!(
        figures["ok"].as_u64() > figures["fail"].as_u64().map(|it| 3 * it),
        "{figures}"
    );
}

#[test]
fn narrow_links_show_the_setbacks_of_a_broken_node_and_none_of_the_sound_one() {
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let Some(lab) = Lab::up("setbacks", 3) else {
        return;
    };

    let bugs = "bugs=[heartbeats-behind-data,sent-snapshot-deleted]";
    let line = format!("run raft/narrow-links --set binary=ordeal-node-bugs --set {bugs}");
    lab.ordeal(&line).exits(2);
    let setbacks = ["leaves a member behind", "loses its leader at large writes"];
    assert_contains(&lab.results().to_string(), &setbacks);

    lab.ordeal("run raft/narrow-links").exits(0);
}
