//! Runs that use all parts of the injector. If a part or the harness is killed, the system is not blamed
//! and nothing is left behind. `ORDEAL_KILLS=50` tries more moments.

#![cfg(target_arch = "x86_64")]

use std::path::Path;
use std::process::Child;

use crate::support::{Folder, Lab, Run, assert_contains, finish, wait_until};

const PLAYBOOK: &str = "
name: injector
system: {use: raft-node}
nodes: 2
time: {before: 0s, during: 4s, after: 1s}
workloads: [{kind: register, clients: 2, rate: 30/s}]
faults_at_once: 9
faults:
  - {delay: {on: n1, by: 2ms}, at: 0s, for: 4s}
  - {power-cut: {on: there, unsynced: torn}, after: {fsync: '*'}, watch: n1, at: 1s, for: 100ms}
  - {clock: {on: n1, by: 1h}, at: 100ms, for: 2s}
  - {disk: {on: n1, stall-fsync: 200ms}, at: 200ms, for: 2s}
  - {message: {do: hold, from: n1}, at: 2s, for: 1s}
";

const LEFTOVERS: &str =
    "grep ordeal-disk /proc/mounts; iptables-save | grep ORDEAL; ls /run/ordeal/undo
    ls -d /run/ordeal/injector /run/ordeal/daemons/*.launcher
    ps -eo state=,comm= | grep -E '^[Tt] |^[^Z] ordeal-injector'";

/// Waits until a run has recorded this many lines after its first fault, or has ended.
fn wait_for_history(run: &mut Child, store: &Path, lines: usize) {
    let recorded = || {
        let mut runs = std::fs::read_dir(store).ok()?.flatten();
        let history =
            runs.find_map(|run| std::fs::read_to_string(run.path().join("history.jsonl")).ok())?;
        Some(history.split_once("start-delay")?.1.lines().count())
    };
    wait_until("the history is long enough", || {
        recorded().unwrap_or(0) >= lines || run.try_wait().unwrap().is_some()
    });
}

#[test]
fn nothing_is_left_after_a_kill_at_a_random_moment() {
    let Some(lab) = Lab::up("injector", 2) else {
        return;
    };
    let kills = std::env::var("ORDEAL_KILLS").map_or(3, |kills| kills.parse().expect("a number"));
    for victim in ["serve", "packets", "harness"]
        .into_iter()
        .cycle()
        .take(kills)
    {
        let store = Folder::new();
        let mut run = lab.run(PLAYBOOK).arg("--store").arg(store.path()).start();
        let line = rand::random_range(2..60);
        wait_for_history(&mut run, store.path(), line);
        let was_killed = if victim == "harness" {
            run.kill().is_ok()
        } else {
            // Only while the packet fault is active: afterwards, a kill may go unnoticed.
            let script =
                "read -r pid _ <$(echo $0) && kill -9 $pid && iptables -t mangle -S | grep ORDEAL";
            let pidfile = match victim {
                "serve" => "/run/ordeal/injector/pid",
                _ => "/run/ordeal/helpers/*-1",
            };
            lab.exec_ok("n1", &["sh", "-c", script, pidfile])
        };
        let output = finish(run);
        println!(
            "{victim} at line {line}: hit: {was_killed}, {:?}",
            output.code
        );
        assert!(matches!(output.code, None | Some(0 | 2 | 3)), "{output:?}");
        if was_killed && victim != "harness" {
            output.exits(3);
        }
        lab.ordeal("heal --force")
            .arg("--store")
            .arg(store.path())
            .exits(0);
        for node in ["n1", "n2"] {
            let left = lab.exec(node, &["sh", "-c", LEFTOVERS]).stdout;
            assert_eq!(left, "", "on {node}");
        }
    }
}

#[test]
fn events_trigger_their_faults() {
    let Some(lab) = Lab::up("events", 1) else {
        return;
    };
    // The overlapping times also check that the planner lets all of them wait at once.
    let playbook = "
name: events
system: {use: raft-node}
nodes: 1
time: {before: 0s, during: 12s, after: 1s}
workloads: [{kind: register, clients: 2, rate: 30/s}]
faults:
  - {kill: there, after: {log: never logged}, at: 0s}
  - {memory: {on: there, size_mb: 1}, after: {ok: write}, at: 0s, until: {log: role}}
  - {clock: {on: there, by: 1h}, after: {status: gauges.commit > before.commit}, at: 0s}
  - {kill: there, after: {fsync: '*.wal'}, at: 0s, for: 100ms}
";
    lab.run(playbook).exits(2);
    let results = lab.latest("results.json");
    let expected = [
        "condition never met: the log line",
        "after n1 had a successful write",
        "after n1 had the status",
        "killed; after n1 began to sync",
    ];
    assert_contains(&results, &expected);
}

#[test]
fn a_fault_after_a_log_line_and_a_call_quotes_the_line() {
    let Some(lab) = Lab::up("quoted", 1) else {
        return;
    };
    let playbook = "
name: quoted
system: {use: raft-node}
nodes: 1
time: {before: 1s, during: 1s, after: 1s}
workloads: [{kind: register, clients: 2, rate: 30/s}]
faults:
  - {kill: n1, from: recovery, for: 5s}
  - {pause: there, from: previous, after: {log: 'r[o]le', then: {fsync: '*.wal', nth: 9}}, for: 100ms}
";
    lab.run(playbook).exits(0);
    let description = lab.results()["faults"][1]["description"].to_string();
    let expected = [
        "after n1 logged",
        "role",
        "and then began to sync",
        "(fsync number 9 of `*.wal`)",
    ];
    assert_contains(&description, &expected);
}

#[test]
fn a_second_fault_of_one_clock_is_skipped() {
    let Some(lab) = Lab::up("two-clocks", 1) else {
        return;
    };
    let playbook = "
name: two-clocks
system: {use: raft-node}
nodes: 1
time: {before: 1s, during: 8s, after: 1s}
workloads: [{kind: register, clients: 2, rate: 30/s}]
faults:
  - {clock: {on: n1, by: 1h}, at: 0s, for: 7s}
  - {clock: {on: n1, by: 2h}, at: 1s, for: 6s}
faults_at_once: 2
";
    lab.run(playbook).exits(2);
    let results = lab.latest("results.json");
    assert_contains(&results, &["another clock fault is active"]);
}
