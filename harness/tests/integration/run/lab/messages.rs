//! Messages between the nodes that arrive late.

use serde_json::Value;

use crate::support::{Folder, Lab, Run, assert_contains, read};

const PLAYBOOK: &str = "\
name: late-messages
system: {use: raft-node, with: {flags: [--election-ticks, 300]}}
nodes: 2
time: {before: 1s, during: 6s, after: 3s}
workloads: [{kind: register, clients: 2, rate: 20/s, mix: {write: 1}}]
faults:
  - {message: {do: delay, by: 300ms, from: all}, at: 0s, for: 4s}
  - {message: {do: delay, by: 1h, from: all}, at: 5s, for: 300ms}
expect:
  ok: {after: {write: 1}}
";

const ROUND_TRIP_NS: u64 = 600_000_000;

#[test]
fn delayed_messages_arrive_late_and_no_later_than_the_end_of_their_fault() {
    let Some(lab) = Lab::up("late-messages", 2) else {
        return;
    };
    let store = Folder::new();
    lab.run(PLAYBOOK).arg("--store").arg(store.path()).exits(0);

    let run = store.path().join("latest");
    let results: Value = serde_json::from_str(&read(&run.join("results.json"))).unwrap();
    let fault = &results["faults"][0];
    // The fault is certainly in force by then, and lasts for more than a round trip.
    let from_ns = fault["start_ns"].as_u64().unwrap() + 1_000_000_000;
    let within = from_ns..fault["end_ns"].as_u64().unwrap() - 2 * ROUND_TRIP_NS;

    let mut invoked = std::collections::BTreeMap::new();
    let mut latencies = Vec::new();
    for line in read(&run.join("history.jsonl")).lines() {
        let op: Value = serde_json::from_str(line).unwrap();
        let (Some(process), Some(time)) = (op["process"].as_u64(), op["time"].as_u64()) else {
            continue;
        };
        if op["type"] == "invoke" {
            invoked.insert(process, time);
        } else if op["type"] == "ok" && within.contains(&invoked[&process]) {
            latencies.push(time - invoked[&process]);
        }
    }
    assert!(
        latencies.iter().min() >= Some(&ROUND_TRIP_NS),
        "{latencies:?}"
    );
}

#[test]
fn only_a_delay_has_a_time() {
    let Some(lab) = Lab::up("message-options", 2) else {
        return;
    };
    for (mistake, message) in [
        ("do: delay", "`delay` needs a time above 0"),
        ("do: delay, by: 0s", "`delay` needs a time above 0"),
        ("do: hold, by: 1s", "`by` is an option of `do: delay`"),
    ] {
        let playbook = PLAYBOOK.replace("do: delay, by: 300ms", mistake);
        assert_contains(&lab.run(&playbook).exits(64).stderr, &[message]);
    }
}
