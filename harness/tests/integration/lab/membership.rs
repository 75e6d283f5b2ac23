//! Membership changes during a run: by a playbook, and by an operator.

use crate::support::{Folder, Lab, Run, assert_contains, finish, wait_until};
use serde_json::Value;

const GROWS: &str = "\
name: grows
system: {use: raft-node}
nodes: 3
founders: 1
seed: 4
time: {before: 1s, during: 18s, after: 2s}
workloads: [{kind: register, clients: 1n, keys: 5, rate: 200/s}]
faults:
  - membership: add
    at: 0s
  - membership: add
    at: 3s
    after: {voters: 2}
  - membership: {do: remove, on: leader}
    at: 6s
    after: {voters: 3}
  - membership: add-learner
    at: 10s
    after: {voters: 2}
  - kill: learners
    at: 14s
    for: 500ms
faults_at_once: 2
expect: {ok: {after: {read: 1}}, faults: {membership: 4, kill: 1}, recovery: 20s}
";

const BY_HAND: &str = "\
name: by-hand
system: {use: raft-node}
nodes: 3
founders: 2
time: {before: 1s, during: 1s, after: 2s}
workloads: [{kind: register, clients: 1n, keys: 5, rate: 200/s}]
faults:
  - manual: add n3
    at: 0s
    for: 60s
    until: {voters: 3}
expect: {faults: {manual: 1}}
";

const WAITS: &str = "\
name: waits
system: {use: raft-node}
nodes: 3
founders: 2
time: {before: 1s, during: 6s, after: 1s}
workloads: [{kind: register, clients: 1n, keys: 5, rate: 200/s}]
faults:
  - kill: leader
    at: 0s
    for: 500ms
    after: {caught-up: n3}
  - pause: leader
    at: 0s
    after: {voters: 9}
  - membership: {do: add-learner, on: n3}
    at: 1s
faults_at_once: 3
expect: {faults: {kill: 1, membership: 1}}
";

/// Installing the first fault takes all the time, and as long as the overtime too.
const SLOW: &str = "\
name: slow
system: {use: raft-node}
nodes: 1
time: {before: 1s, during: 6s, after: 1s}
workloads: [{kind: register, clients: 1, keys: 5, rate: 50/s}]
faults:
  - command:
      name: slow
      on: n1
      install: [sh, -c, 'sleep 17; touch /tmp/slow']
      verify: [test, -e, /tmp/slow]
      heal: [rm, /tmp/slow]
    at: 0s
    for: 100ms
  - {pause: n1, at: [2s, 4s], for: 100ms}
";

fn wait_for_manual_step(lab: &Lab) {
    let history = lab.folder.join("store/latest/history.jsonl");
    wait_until("the step begins", || {
        std::fs::read_to_string(&history).is_ok_and(|text| text.contains("start-manual"))
    });
}

fn descriptions(results: &Value, kind: &str) -> Vec<String> {
    let faults = results["faults"].as_array().expect("faults");
    let of_kind = faults.iter().filter(|fault| fault["kind"] == kind);
    of_kind
        .map(|fault| fault["description"].as_str().unwrap_or_default().to_owned())
        .collect()
}

#[test]
fn a_register_stays_linearizable_while_members_change() {
    let Some(lab) = Lab::up("grows", 3) else {
        return;
    };
    lab.run(GROWS).exits(0);
    let results = lab.results();
    let changes = descriptions(&results, "membership");
    assert!(changes[1].contains("after: voters n1 n2 n3"), "{changes:?}");
    assert!(changes[2].contains("removed"), "{changes:?}");
    let learner = changes[3].split(' ').next().expect("a name");
    assert!(
        descriptions(&results, "kill")[0].starts_with(&format!("{learner} killed")),
        "{results:#}"
    );
}

#[test]
fn a_fault_waits_for_its_condition_or_is_skipped() {
    let Some(lab) = Lab::up("waits", 3) else {
        return;
    };
    // A planned fault that is never installed is a missed coverage goal.
    lab.run(WAITS).exits(2);
    let results = lab.results();
    let start = |kind: &str| {
        let faults = results["faults"].as_array().expect("faults");
        let fault = faults.iter().find(|fault| fault["kind"] == kind);
        fault.expect(kind)["start_ns"].as_u64().expect("a time")
    };
    assert!(start("kill") > start("membership"), "{results:#}");
    let skipped = "skipped: condition never met: 9 voters";
    assert_eq!(descriptions(&results, "pause"), [skipped]);
}

#[test]
fn an_entry_that_has_had_no_turn_gets_one_in_overtime() {
    let Some(lab) = Lab::up("overtime", 1) else {
        return;
    };
    lab.run(SLOW).exits(0);
    let results = lab.results();
    let pauses = descriptions(&results, "pause");
    assert_eq!(pauses[1..], ["skipped: earlier faults took too long"]);

    lab.ordeal("replay latest").exits(0);
    let replayed = descriptions(&lab.results(), "pause");
    assert_eq!(replayed, pauses[..1]);
}

#[test]
fn a_spare_turn_that_is_not_needed_is_not_reported_as_skipped() {
    let Some(lab) = Lab::up("spare", 1) else {
        return;
    };
    // With any seed, the first pause is due after 1 to 5 s, and the second after the planned 6 s.
    let playbook = SLOW.replace("at: [2s, 4s]", "every: 5s");
    lab.run(&playbook.replace("sleep 17", "sleep 10")).exits(0);
    assert_eq!(descriptions(&lab.results(), "pause"), ["n1 paused"]);
}

#[test]
fn the_replicas_are_compared_without_a_node_that_an_operator_removed() {
    let Some(lab) = Lab::up("removed", 3) else {
        return;
    };
    let playbook = BY_HAND
        .replace("founders: 2\n", "")
        .replace("add n3", "remove n3");
    let home = [("XDG_STATE_HOME", lab.folder.path())];
    let run = lab
        .run(&playbook.replace("voters: 3", "voters: 2"))
        .envs(home)
        .start();
    wait_for_manual_step(&lab);
    lab.ordeal("members remove n3").envs(home).exits(0);
    finish(run).exits(0);
    let results = lab.results();
    let mut properties = results["properties"].as_array().expect("a list").iter();
    assert!(properties.any(|it| it["name"] == "replicas"), "{results}");
}

#[test]
fn manual_changes_are_recorded_in_the_history_and_the_report() {
    let Some(lab) = Lab::up("hands", 3) else {
        return;
    };
    let home = [("XDG_STATE_HOME", lab.folder.path())];
    let run = lab.run(BY_HAND).envs(home).start();
    wait_for_manual_step(&lab);
    let write = lab.ordeal("kv put k0 999999").envs(home).exits(1).stderr;
    assert_contains(&write, &["a run is in progress"]);
    let mut unconfirmed = lab.ordeal("cluster kill n1 --force");
    unconfirmed.envs(home).input("no\n").exits(1);
    lab.ordeal("members add n3").envs(home).exits(0);
    let message = finish(run).exits(0).stderr;
    assert_contains(
        &message,
        &["ACTION REQUIRED: add n3", "n3: not a member yet"],
    );

    let results = lab.results();
    assert!(descriptions(&results, "manual")[0].contains("(3 voters)"));
    let by_hand = descriptions(&results, "by hand");
    assert!(by_hand[1].starts_with("members add n3"), "{by_hand:?}");
    // A refused command must not excuse a crash or an outage.
    let faults = results["faults"].as_array().expect("a list").iter();
    let commands = faults.filter(|it| it["kind"] == "by hand");
    let installed: Vec<_> = commands.map(|it| &it["installed"]).collect();
    assert_eq!(installed, [false, true]);
    let history = lab.latest("history.jsonl");
    assert!(history.contains("start-by-hand") && history.contains("stop-by-hand"));
    assert_contains(&lab.latest("report.html"), &["members add n3"]);
}

#[test]
fn a_manual_step_without_a_condition_needs_a_terminal() {
    let folder = Folder::new();
    folder.write("p.yaml", BY_HAND.replace("    until: {voters: 3}\n", ""));
    let message = folder.ordeal("run p.yaml --on lab:never").exits(64).stderr;
    assert_contains(&message, &["p.yaml:8:", "until: {voters: 4}"]);
}

#[test]
fn changes_that_the_system_does_not_support_are_refused() {
    let folder = Folder::new();
    let system = "name: s\ndaemon: {argv: [/bin/x], log: /l}\nready: {http: {path: /}, answer: 'true'}\n\
                  client: {http: {address: 'http://x'}, outcome: [{info: true}]}\n\
                  operations: {read: {request: {path: /}}, write: {request: {path: /}}, cas: {request: {path: /}}}\n";
    folder.write("s.yaml", system);
    folder.write("p.yaml", GROWS.replace("raft-node", "s.yaml"));
    let message = folder.ordeal("playbook lint p.yaml").exits(64).text();
    assert_contains(&message, &["does not define how a node joins"]);
}

#[test]
fn a_wiped_voter_is_readmitted_and_hurried_writes_ignore_their_rate() {
    let Some(lab) = Lab::up("wiped", 3) else {
        return;
    };
    let playbook = "
name: wiped
system: raft-node
nodes: 3
time: {before: 3s, during: 0s, after: 1s}
workloads: [{kind: register, clients: 3, keys: 1, rate: 5/s, mix: {write: 1}}]
faults:
  - {damage: {on: n2, how: wipe}, from: recovery, until: {writes: 300}, hurry: true, for: 40s}
  - {membership: readmit, from: recovery}
";
    lab.run(playbook).exits(0);
    let results = lab.results();
    assert_contains(&descriptions(&results, "membership")[0], &["n2 readmitted"]);
    assert!(results["figures"]["ok"].as_u64() > Some(300), "{results}");
}
