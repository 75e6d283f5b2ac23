//! Complete runs in labs: a correct cluster is valid, a broken one is invalid, and an aborted run
//! leaves nothing behind.

mod catch_up;
mod client_hosts;
mod clients;
mod crashes;
mod gaps;
mod hunt;
mod leader;
mod messages;
mod nemesis;
mod reported;
mod restarts;
mod stalls;
mod sweep;
mod upstream;
mod verdicts;
mod working_tree;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use crate::support::{Lab, Run, assert_contains, finish, kill, ordeal, signal, wait_until};
use nix::sys::signal::Signal;
use serde_json::Value;

/// Starts a long run and waits for its partition.
fn partitioned(lab: &Lab) -> Child {
    let mut run = lab.run(LONG).start();
    wait_until_cut(lab, &mut run);
    run
}

fn wait_until_cut(lab: &Lab, run: &mut Child) {
    wait_until("there is a partition", || {
        assert_eq!(run.try_wait().expect("a child"), None);
        is_cut(lab)
    });
}

/// True if a node drops packets because of a fault.
fn is_cut(lab: &Lab) -> bool {
    ["n1", "n2", "n3"]
        .iter()
        .any(|node| lab.rules(node).contains("DROP"))
}

const LONG: &str = "\
name: long
system: {use: raft-node}
nodes: 3
time: {before: 1s, during: 10m, after: 1s}
workloads: [{kind: register, clients: 1n, rate: 200/s}]
faults:
  - partition: one
    at: 0s
    for: 10m
";

#[test]
fn a_correct_cluster_is_valid() {
    let Some(lab) = Lab::up("sound", 5) else {
        return;
    };
    // A slow test machine needs longer to recover.
    let text = include_str!("../../../../../playbooks/raft-node/quickstart.yaml");
    let text = text.replace("recovery: 5s", "recovery: 30s");
    lab.run(&text)
        .args(["--set", "during=12s", "--set", "after=3s"])
        .exits(0);
    let results = lab.results();
    assert_eq!(results["verdict"], "valid");
    // A pause is not installed if its node was just killed.
    let faults = results["faults"].as_array().expect("faults");
    let mut installed = faults.iter().filter(|it| it["installed"] == true);
    assert!(installed.clone().count() > 0 && installed.all(|it| it["healed"] == true));
    assert!(lab.folder.join("store/latest/report.html").is_file());
}

/// A short version of the playbook `hundred-nodes`.
const HUNDRED: &str = "\
name: hundred
system: {use: example}
nodes: 100
time: {before: 2s, during: 16s, after: 5s}
workloads: [{kind: register, clients: 1n, keys: 3, mix: {read: 1, write: 1}, rate: 30/s}]
faults:
  - {kill: one, at: 0s, for: 1s}
  - {partition: halves, at: 4s, for: 3s}
expect: {faults: {kill: 1, partition: 1}}
";

/// `cargo verify all` sets `ORDEAL_NODES` to 100.
#[test]
fn a_run_with_a_kill_and_a_partition_works_on_many_nodes() {
    let nodes = std::env::var("ORDEAL_NODES").map_or(12, |it| it.parse().unwrap());
    let Some(lab) = Lab::up("hundred", nodes) else {
        return;
    };
    lab.run(&HUNDRED.replace("nodes: 100", &format!("nodes: {nodes}")))
        .exits(0);
}

#[test]
fn nodes_of_an_earlier_cluster_do_not_join_the_one_under_test() {
    let Some(lab) = Lab::up("earlier", 5) else {
        return;
    };
    // The hosts end up as after a run that was killed: its daemons still run.
    lab.ordeal("cluster deploy").exits(0);
    for node in ["n1", "n2", "n3", "n4", "n5"] {
        let as_test =
            "cd /var/lib/ordeal/clusters; rm raft-node.json; echo /var/lib/ordeal/data >tested";
        lab.exec(node, &["sh", "-c", as_test]).exits(0);
    }
    assert!(lab.exec_ok("n5", &["pgrep", "ordeal-node"]));
    let text = "\
name: part
system: {use: raft-node}
nodes: 3
time: {before: 1s, during: 3s, after: 1s}
workloads: [{kind: register, clients: 1n, rate: 200/s}]
faults: [{partition: leader, at: 0s, for: 2s}]
";
    lab.run(text).exits(0);
    assert!(!lab.exec_ok("n5", &["pgrep", "ordeal-node"]));
}

#[test]
fn a_stale_read_ends_the_run_early() {
    let Some(lab) = Lab::up("proof", 5) else {
        return;
    };
    // Would take ten minutes without a violation.
    let text = include_str!("../../../../../playbooks/raft-node/canary/stale-reads.yaml");
    let text = text.replace("during: 20s", "during: 10m");
    assert_contains(&text, &["during: 10m"]);
    lab.run(&text).arg("--stop-on-violation").exits(1);
    let results = lab.results();
    assert_eq!(results["harness"]["ok"], true, "{}", results["harness"]);
    let report = &results["properties"][0]["report"];
    assert!(!report["counterexample"].as_array().expect("ops").is_empty());
    let run: Value = serde_json::from_str(&lab.latest("run.json")).expect("JSON");
    assert!(run["ended_early"].is_string(), "{run}");
    let phases = run["phases"].as_array().expect("phases");
    let faults = phases.iter().find(|phase| phase["name"] == "faults");
    let end_ns = faults.expect("faults")["end_ns"].as_u64();
    assert!(end_ns.expect("a time") < 300_000_000_000, "{run}");
}

#[test]
fn an_interrupted_run_is_healed_and_checked_but_not_valid() {
    let Some(lab) = Lab::up("interrupted", 3) else {
        return;
    };
    for kind in [Signal::SIGHUP, Signal::SIGINT, Signal::SIGTERM] {
        println!("{kind}");
        let run = partitioned(&lab);
        signal(&run, kind);
        finish(run).exits(2);
        assert!(!is_cut(&lab));
        let results = lab.results();
        assert_eq!(results["harness"]["ok"], true, "{}", results["harness"]);
        assert_eq!(results["properties"][0]["verdict"], "valid");
        let interrupted = results["interrupted"].as_str().expect("text");
        assert!(interrupted.starts_with(kind.as_str()), "{interrupted}");
        assert_contains(&lab.latest("report.html"), &["Interrupted"]);
    }
}

#[test]
fn a_run_survives_a_closed_stderr() {
    let Some(lab) = Lab::up("pipe", 3) else {
        return;
    };
    // Closes the pipe after the first line, as `2>&1 | head -1` does.
    let (reader, writer) = std::io::pipe().expect("a pipe");
    let mut line = String::new();
    let reading = std::thread::spawn(move || BufReader::new(reader).read_line(&mut line));
    let run = lab.run(LONG).stdout(Stdio::null()).stderr(writer).spawn();
    let mut run = run.expect("ordeal runs");
    wait_until_cut(&lab, &mut run);
    reading.join().expect("no panic").expect("a line");
    signal(&run, Signal::SIGINT);
    finish(run).exits(2);
    assert!(!is_cut(&lab));
}

#[test]
fn a_full_store_fails_the_run_and_its_faults_are_healed() {
    let Some(lab) = Lab::of_root("full", 3) else {
        return;
    };
    let store = lab.folder.join("store");
    std::fs::create_dir(&store).expect("a folder");
    let mount = |program, more: &[&str]| Command::new(program).args(more).arg(&store).exits(0);
    mount("mount", &["-t", "tmpfs", "-o", "size=512k", "none"]);
    let run = finish(partitioned(&lab));
    let cut = is_cut(&lab);
    let history = std::fs::read_to_string(lab.folder.join("store/latest/history.jsonl"));
    mount("umount", &["-l"]);
    run.exits(3);
    assert!(!cut);
    assert_contains(&history.expect("it was begun"), &["start-partition"]);
}

#[test]
fn only_operators_may_use_the_cluster_of_a_run() {
    let Some(lab) = Lab::up("lock", 3) else {
        return;
    };
    let mut run = partitioned(&lab);
    for refusal in [
        lab.run(LONG).exits(3),
        lab.ordeal("cluster deploy").exits(1),
        lab.ordeal("heal").exits(1),
    ] {
        assert_contains(&refusal.stderr, &["in use by `ordeal run"]);
    }
    assert!(is_cut(&lab));
    // With another node cut off, the pause costs the quorum and must be confirmed.
    lab.forced("cluster pause n1").exits(0);
    lab.ordeal("cluster resume n1").exits(0);
    // The lock of a killed harness is free at once.
    kill(&mut run);
    lab.ordeal("heal").exits(0);
    assert!(!is_cut(&lab));
    assert!(lab.latest("history.jsonl").contains("\"type\":\"invoke\""));
}

#[test]
fn an_invalid_playbook_does_not_start_a_lab() {
    let lab = Lab::new("mistake");
    let playbook = LONG.replace("partition", "partitoin");
    let stderr = lab.run(&playbook).exits(64).stderr;
    assert_contains(&stderr, &["test.yaml:7:5", "did you mean `partition`?"]);
    assert!(!ordeal("lab status").exits(0).stdout.contains(&lab.name));
}
