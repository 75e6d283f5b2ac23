//! The operator's commands when nodes are down, wiped, removed or broken.

mod support;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;
use support::load::{Load, contents, state_hash};
use support::verbs::{done, exits, forced, json, refused, three, typed};
use support::{Lab, assert_contains, wait_until};

fn leader(lab: &Lab) -> String {
    format!("n{}", json(lab, &["members", "list"])["leader"])
}

/// Runs the commands that a message recommends.
fn follow(lab: &Lab, message: &str) {
    let steps = message
        .lines()
        .filter_map(|line| line.strip_prefix("  ordeal "));
    let steps: Vec<Vec<&str>> = steps.map(|step| step.split(' ').collect()).collect();
    assert!(!steps.is_empty(), "{message}");
    for step in steps {
        done(lab, &step);
    }
}

fn member(lab: &Lab, node: &str) -> Value {
    let members = json(lab, &["members", "list"]);
    let mut members = members["members"].as_array().expect("a list").iter();
    members
        .find(|member| member["node"] == node)
        .cloned()
        .unwrap_or_default()
}

fn wait_for_equal_states(lab: &Lab, nodes: &[&str]) {
    wait_until("all nodes have the same state", || {
        let states: BTreeSet<_> = nodes.iter().map(|node| state_hash(lab, node)).collect();
        states.len() == 1 && !states.contains(&None)
    });
}

#[test]
fn nothing_acknowledged_is_lost_while_an_operator_changes_every_node() {
    let Some(lab) = three("walk", 6) else {
        return;
    };
    let load = Load::start(&lab);
    load.resume();

    done(&lab, &["cluster", "deploy", "--join", "n4", "n5"]);
    done(&lab, &["members", "add", "n4"]);
    done(&lab, &["members", "add", "n5"]);
    done(&lab, &["cluster", "deploy", "--join", "n6"]);
    done(&lab, &["members", "replace", "n2", "n6", "--retire"]);
    let old_leader = leader(&lab);
    done(&lab, &["members", "remove", &old_leader, "--retire"]);

    let wiped = ["n4", "n5"].into_iter().find(|node| **node != old_leader);
    let wiped = wiped.expect("only one was removed");
    forced(&lab, &["cluster", "wipe", wiped]);
    done(&lab, &["cluster", "start", wiped]);
    wait_until("the wiped node responds", || {
        member(&lab, wiped)["responds"] == true
    });
    assert_eq!(member(&lab, wiped)["votes"], false);
    done(&lab, &["members", "readmit", wiped]);
    assert_eq!(member(&lab, wiped)["votes"], true);

    let folder = tempfile::tempdir().expect("a folder");
    let backup = folder.path().join("b.tgz");
    let backup = backup.to_str().expect("text");
    let before_backup = load.acknowledged();
    done(&lab, &["cluster", "backup", backup]);
    let verified = done(&lab, &["cluster", "backup", backup, "--verify"]);
    assert_contains(&verified, &["is complete"]);

    // Writes that only the lost majority has would be lost, as the command says. So the survivor gets
    // them first.
    load.resume();
    load.pause();
    let members = json(&lab, &["members", "list"]);
    let members = members["members"].as_array().expect("a list");
    let members: Vec<&str> = members
        .iter()
        .filter_map(|member| member["node"].as_str())
        .collect();
    let (survivor, lost) = members.split_first().expect("members");
    wait_for_equal_states(&lab, &members);
    // A majority that is only paused would wake up beside the recovered node.
    forced(&lab, &[&["cluster", "pause"], lost].concat());
    follow(&lab, &forced(&lab, &["cluster", "recover", survivor]));
    load.resume();
    load.pause();
    wait_for_equal_states(&lab, &members);
    let found = contents(&lab, survivor);
    assert!(found.is_superset(&load.acknowledged()));
    load.check(&found);

    forced(&lab, &["cluster", "wipe"]);
    let restored = done(&lab, &["cluster", "restore", backup]);
    let node = restored.split(' ').next().expect("a name");
    let found = contents(&lab, node);
    let missing: BTreeSet<_> = before_backup.difference(&found).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn a_restored_node_never_runs_beside_its_old_cluster() {
    let Some(lab) = three("split", 3) else {
        return;
    };
    let load = Load::start(&lab);
    load.resume();
    load.pause();
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("b.tgz");
    let file = file.to_str().expect("text");
    done(&lab, &["cluster", "backup", file, "--node", "n2"]);

    // n1 and n3 still have a quorum, although nobody names them here.
    forced(&lab, &["cluster", "wipe", "n2"]);
    for force in [&[][..], &["--force"]] {
        let arguments = [&["cluster", "restore", file, "n2"], force].concat();
        let why = refused(&lab, &arguments, &lab.name);
        assert_contains(&why, &["a daemon is running on n1, n3"]);
    }

    // Stopped, they still have data that could bring the old cluster back.
    forced(&lab, &["cluster", "stop", "n1", "n3"]);
    let why = refused(&lab, &["cluster", "restore", file, "n2"], &lab.name);
    assert_contains(&why, &["still data on n1, n3"]);
    let steps = forced(&lab, &["cluster", "restore", file, "n2"]);
    let old = typed(&lab, &["cluster", "start", "n1", "n3"], "");
    assert_ne!(old.status.code(), Some(0), "they have their old data");
    follow(&lab, &steps);
    load.resume();
    load.pause();
    let found = contents(&lab, "n2");
    load.check(&found);
    wait_for_equal_states(&lab, &["n1", "n2", "n3"]);
}

#[test]
fn removed_members_are_left_out_by_every_command() {
    let Some(lab) = three("removed", 4) else {
        return;
    };
    done(&lab, &["cluster", "deploy", "--join", "n4"]);
    done(&lab, &["members", "add", "n4"]);
    done(&lab, &["kv", "put", "a", "1"]);
    let removed = done(&lab, &["members", "remove", "n1"]);
    assert_contains(&removed, &["ordeal cluster wipe n1"]);

    assert_eq!(json(&lab, &["kv", "get", "a"])["value"], 1);
    let status = json(&lab, &["cluster", "status"]);
    assert_eq!(status["nodes"][0]["role"], "no member", "{status:#}");
    let folder = tempfile::tempdir().expect("a folder");
    let backup = folder.path().join("b.tgz");
    done(&lab, &["cluster", "backup", backup.to_str().expect("text")]);
    let mode = backup.metadata().expect("a file").permissions().mode();
    assert_eq!(mode & 0o077, 0, "only the owner can read the data");
    let store = folder.path().to_str().expect("text");
    let paused = json(
        &lab,
        &["fault", "pause", "all", "--for", "1ms", "--store", store],
    );
    assert_eq!(paused["nodes"], serde_json::json!(["n2", "n3", "n4"]));
    let restarted = done(&lab, &["cluster", "restart"]);
    assert!(
        restarted.contains("n4:") && !restarted.contains("n1:"),
        "{restarted}"
    );

    // Wiping a former member needs no confirmation.
    done(&lab, &["cluster", "wipe", "n1"]);
    done(&lab, &["members", "remove", "n2", "--retire"]);
    let status = json(&lab, &["cluster", "status"]);
    assert_eq!(status["nodes"][1]["daemon"], "stopped", "{status:#}");
}

#[test]
fn a_voter_that_lost_its_data_has_no_vote_until_it_is_readmitted() {
    let Some(lab) = three("novote", 3) else {
        return;
    };
    let health = |code| exits(&lab, &["cluster", "health"], code);
    assert!(health(0).starts_with("healthy"));
    forced(&lab, &["cluster", "wipe", "n3"]);
    wait_until("n1 or n2 leads", || {
        typed(&lab, &["cluster", "health"], "").status.code() == Some(1)
    });
    assert!(health(1).contains("n3 does not respond"));
    done(&lab, &["cluster", "start", "n3"]);
    wait_until("n3 responds", || member(&lab, "n3")["responds"] == true);

    assert!(health(1).contains("ordeal members readmit n3"));
    let status = done(&lab, &["cluster", "status"]);
    assert_contains(&status, &["no vote", "survives no failure"]);
    let why = refused(&lab, &["cluster", "pause", "n2"], "");
    assert_contains(&why, &["1 of 3 voters reachable with a vote"]);

    done(&lab, &["members", "readmit", "n3"]);
    assert!(health(0).contains("survives 1 failure"));
    forced(&lab, &["cluster", "kill", "n1", "n2"]);
    assert!(health(2).contains("no quorum"));
}

#[test]
fn a_program_that_does_not_work_is_rolled_back() {
    let Some(lab) = three("rollback", 3) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    let program = folder.path().join("ordeal-node");
    std::fs::write(&program, "#!/bin/sh\necho no such flag; exit 3\n").expect("written");
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).expect("executable");
    let program = program.to_str().expect("text");
    let message = exits(&lab, &["cluster", "upgrade", "--binary", program], 3);
    let expected = ["no such flag", "runs the old program again", "not upgraded"];
    assert_contains(&message, &expected);
    exits(&lab, &["cluster", "health"], 0);
}

#[test]
fn an_interrupted_addition_says_how_to_continue() {
    let Some(lab) = three("interrupted", 4) else {
        return;
    };
    let why = refused(&lab, &["members", "promote", "n4"], "");
    assert_contains(&why, &["n4 is not a learner"]);
    let planned = done(&lab, &["members", "add", "n4", "--dry-run"]);
    assert_contains(&planned, &["nothing was changed"]);

    done(&lab, &["cluster", "deploy", "--join", "n4"]);
    done(&lab, &["members", "add-learner", "n4"]);
    // It cannot catch up while it is paused.
    done(&lab, &["kv", "put", "a", "1"]);
    done(&lab, &["cluster", "pause", "n4"]);
    let load = Load::start(&lab);
    load.resume();
    load.pause();
    let mut adding = lab
        .command(&["members", "promote", "n4"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("ordeal runs");
    let mut lines = BufReader::new(adding.stdout.take().expect("piped")).lines();
    let begun = lines
        .by_ref()
        .map_while(Result::ok)
        .any(|line| line.starts_with("after"));
    assert!(begun, "it shows the change before it makes it");
    // Bit 1 of the signals that it handles is SIGINT.
    wait_until("Ctrl-C is handled", || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", adding.id()));
        let status = status.expect("it runs");
        let mut handled = status
            .lines()
            .filter_map(|line| line.strip_prefix("SigCgt:"));
        let handled = handled.next().expect("a line").trim();
        u64::from_str_radix(handled, 16).expect("a mask") & 2 != 0
    });
    support::signal(&adding, nix::sys::signal::Signal::SIGINT);
    lines.for_each(drop);
    let output = adding.wait_with_output().expect("it ends");
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{message}");
    assert_contains(&message, &["ordeal members promote n4", "remove n4"]);
}

#[test]
fn a_deployment_over_running_nodes_asks_once() {
    let Some(lab) = three("again", 3) else {
        return;
    };
    let why = refused(&lab, &["cluster", "deploy"], "");
    assert_contains(&why, &["a daemon is running on n1, n2, n3"]);
    // `forced` confirms only once.
    forced(&lab, &["cluster", "deploy"]);
}

#[test]
fn a_cluster_keeps_its_data_over_a_reboot_of_its_hosts() {
    let Some(lab) = three("reboot", 3) else {
        return;
    };
    done(&lab, &["kv", "put", "a", "1"]);
    forced(&lab, &["cluster", "kill"]);
    for node in ["n1", "n2", "n3"] {
        assert!(lab.exec_ok(node, &["rm", "-r", "/run/ordeal"]));
    }
    exits(&lab, &["cluster", "health"], 2);
    for deploy in [
        &["cluster", "deploy"][..],
        &["cluster", "deploy", "--join", "n1"],
    ] {
        let why = refused(&lab, deploy, "");
        assert_contains(&why, &["the data on n1"]);
    }
    done(&lab, &["cluster", "start"]);
    wait_until("the key is back", || {
        typed(&lab, &["kv", "get", "a"], "").status.success()
    });
}

#[test]
fn a_voter_that_is_cut_off_does_not_count() {
    let Some(lab) = three("cut-off", 3) else {
        return;
    };
    let cut = "iptables -A INPUT -s 10.77.0.1,10.77.0.2 -j DROP";
    assert!(lab.exec_ok("n3", &["sh", "-c", cut]));
    wait_until("the cluster is degraded", || {
        let health = typed(&lab, &["cluster", "health"], "");
        let text = String::from_utf8_lossy(&health.stdout);
        text.starts_with("degraded") && text.contains("n3 responds but is not ready")
    });
    for harmful in [["cluster", "stop", "n2"], ["members", "remove", "n2"]] {
        let why = refused(&lab, &harmful, "");
        assert_contains(&why, &["the quorum would be lost"]);
    }
}

#[test]
fn a_run_protects_its_lab_and_heal_names_what_a_killed_one_leaves() {
    let Some(lab) = Lab::up("killed", 1) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    let playbook = "{name: idle, system: {use: raft-node}, nodes: 1, time: {during: 5m},
                     workloads: [{kind: register, clients: 1, rate: 5/s}]}";
    std::fs::write(folder.path().join("idle.yaml"), playbook).expect("written");
    let mut run = lab
        .command(&["run", "idle.yaml"])
        .current_dir(&folder)
        .spawn()
        .expect("ordeal runs");
    let store = folder.path().join("store");
    wait_until("the clients run", || {
        store.join("latest/history.jsonl").exists()
    });
    let why = refused(&lab, &["lab", "down"], "");
    assert_contains(&why, &["in use by `ordeal run"]);

    support::kill(&mut run);
    let left = support::succeed(&["heal", "--store", store.to_str().expect("text")]);
    assert_contains(&left, &["raft-node is still running", "ordeal lab down"]);
}

#[test]
fn a_hanging_ssh_server_delays_the_status_only_by_seconds() {
    let Some(lab) = three("silent", 3) else {
        return;
    };
    // The kernel still accepts connections for it.
    let stopped = lab.exec("n3", &["pkill", "-STOP", "-o", "sshd"]);
    assert!(stopped.status.success(), "{stopped:?}");
    let start = Instant::now();
    let status = done(&lab, &["cluster", "status"]);
    assert!(start.elapsed() < Duration::from_secs(10), "{status}");
    assert_contains(&status, &["no SSH", "survives 1 failure"]);
}

#[test]
fn scripts_get_json_and_distinct_exit_codes() {
    let Some(lab) = three("scripts", 3) else {
        return;
    };
    let answer = |arguments: &[&str]| {
        let output = typed(&lab, &[arguments, &["--json"]].concat(), "");
        let value: Value = serde_json::from_slice(&output.stdout).expect("JSON on stdout");
        (output.status.code(), value)
    };
    let (code, error) = answer(&["kv", "get", "missing"]);
    assert_eq!((code, &error["exit_code"]), (Some(1), &1.into()), "{error}");
    done(&lab, &["kv", "put", "a", "1"]);
    assert_eq!(answer(&["kv", "cas", "a", "5", "6"]).0, Some(1));
    assert_eq!(answer(&["cluster", "stop", "n9"]).0, Some(64));
    assert_eq!(answer(&["cluster", "stop", "n1", "n2"]).0, Some(1));
    assert_eq!(answer(&["cluster", "halt"]).0, Some(64));
    done(&lab, &["cluster", "pause", "n3"]);
    assert_eq!(answer(&["kv", "put", "a", "2", "--node", "n3"]).0, Some(2));

    let node = support::command(&["lab", "exec", "n2", "--", "hostname"])
        .env("ORDEAL_ON", lab.selector())
        .output()
        .expect("ordeal runs");
    assert_eq!(String::from_utf8_lossy(&node.stdout).trim(), "n2");
}

#[test]
fn kv_watch_prints_changes() {
    let Some(lab) = three("changes", 3) else {
        return;
    };
    done(&lab, &["kv", "put", "user/a", "1"]);
    let mut watch = lab
        .command(&["kv", "watch", "--prefix", "user/"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("ordeal runs");
    let mut lines = BufReader::new(watch.stdout.take().expect("piped")).lines();
    let mut next = || lines.next().expect("a line").expect("text");
    assert_eq!(next(), "user/a\t1");
    done(&lab, &["kv", "put", "user/b", "2"]);
    assert_eq!(next(), "user/b\t2");
    // Another node answers when this one is gone.
    done(&lab, &["cluster", "kill", &leader(&lab)]);
    wait_until("there is a leader again", || {
        typed(&lab, &["kv", "del", "user/a"], "").status.success()
    });
    assert_eq!(next(), "user/a\t(deleted)");
    support::signal(&watch, nix::sys::signal::Signal::SIGINT);
    assert!(watch.wait().expect("it ends").success());
}
