//! Clients on other hosts: one history, the same verdicts, and no blame for a host that is lost.

use serde_json::Value;

use super::{is_cut, wait_until_cut};
use crate::support::{Lab, Run, finish};

const PLAYBOOK: &str = "\
name: remote
parameters: {reads: index, during: 2s}
system: {use: raft-node, with: {reads: '${reads}'}}
nodes: 3
client_hosts: [c1, c2]
time: {before: 1s, during: '${during}', after: 2s}
workloads: [{kind: register, clients: 12, readers: 6, keys: 3, rate: 600/s}]
faults: [{partition: one, at: 0s, for: '${during}'}]
expect: {clock_uncertainty: 1s}
";

#[test]
fn clients_on_several_hosts_pass_a_sound_cluster_and_catch_a_broken_one() {
    let Some(lab) = Lab::up("client-hosts", 5) else {
        return;
    };
    lab.run(PLAYBOOK).exits(0);
    let history = lab.latest("history.jsonl");
    let ops = history
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let ops: Vec<Value> = ops.filter(|op| op["process"].is_u64()).collect();
    assert!(ops.is_sorted_by_key(|op| op["time"].as_u64().expect("a time")));
    assert_eq!(lab.results()["figures"]["ops"], ops.len() / 2);
    assert!((0..12).all(|client| ops.iter().any(|op| op["process"] == client)));

    let stale = [
        "--set=reads=stale",
        "--set=during=60s",
        "--stop-on-violation",
    ];
    lab.run(PLAYBOOK).args(stale).exits(1);
}

#[test]
fn without_a_tolerance_only_several_hosts_can_leave_the_verdict_open() {
    let Some(lab) = Lab::up("narrowed", 5) else {
        return;
    };
    let text = PLAYBOOK.replace("expect: {clock_uncertainty: 1s}\n", "");
    let code = lab.run(&text).attempt().code;
    let reason = lab.results()["properties"][0]["reason"].to_string();
    let is_open = reason.contains("expect.clock_uncertainty");
    assert_eq!(code, Some(if is_open { 2 } else { 0 }), "{reason}");
    assert!(
        reason.contains("narrowed") || reason.contains("shorter") || !is_open,
        "{reason}"
    );
    for verb in ["check", "recheck"] {
        lab.ordeal(verb)
            .arg("latest")
            .exits(code.expect("an exit code"));
    }

    lab.run(&text.replace("[c1, c2]", "[c1]")).exits(0);
}

#[test]
fn a_lost_client_host_leaves_a_consistent_history() {
    let Some(lab) = Lab::up("lost-client-host", 5) else {
        return;
    };
    let mut run = lab.run(PLAYBOOK).arg("--set=during=10m").start();
    wait_until_cut(&lab, &mut run);
    lab.exec("n5", &["pkill", "-KILL", "-f", "^/opt/ordeal-worker"]);
    finish(run).exits(3);
    let results = lab.results();
    let error = results["harness"]["errors"][0].as_str().expect("an error");
    assert!(error.contains("lost the clients on n5"), "{error}");
    assert!(!is_cut(&lab));
}
