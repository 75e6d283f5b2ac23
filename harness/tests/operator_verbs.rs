//! The operator's commands on a live cluster: our own node, and etcd.

mod support;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use support::verbs::{done, exits, forced, json, refused, three, typed};
use support::{Lab, assert_contains};

fn value_on(lab: &Lab, node: &str, key: &str) -> Value {
    json(lab, &["kv", "get", key, "--node", node])["value"].take()
}

#[test]
fn data_survives_membership_changes() {
    let Some(lab) = three("members", 4) else {
        return;
    };
    done(&lab, &["kv", "put", "greeting", "\"hello\""]);

    let silent = refused(&lab, &["members", "add", "n4"], "");
    assert_contains(&silent, &["deploy --join n4"]);
    done(&lab, &["cluster", "deploy", "n4", "--join"]);
    let secret = |node| {
        let print = "cd /var/lib/ordeal; stat -c %a secret; cat secret";
        lab.exec(node, &["sh", "-c", print]).stdout
    };
    assert!(secret("n1").starts_with(b"600\n"));
    assert_eq!(secret("n1"), secret("n4"));
    let added = done(&lab, &["members", "add", "n4"]);
    assert_contains(
        &added,
        &["after   voters n1 n2 n3 n4; 4 of 4 voters reachable, 3 required"],
    );
    let steps = [
        "add n4 as a learner",
        "wait for n4 to catch up",
        "promote n4",
    ];
    assert_contains(&added, &steps);

    done(&lab, &["members", "transfer", "n1"]);
    let leaves = done(&lab, &["members", "remove", "n1"]);
    assert!(
        leaves.contains("transfer leadership to"),
        "a leader transfers leadership first: {leaves}"
    );
    assert_contains(
        &leaves,
        &["after   voters n2 n3 n4; 3 of 3 voters reachable, 2 required"],
    );

    done(&lab, &["members", "demote", "n2"]);
    done(&lab, &["members", "promote", "n2"]);
    let members = json(&lab, &["members", "list"]);
    assert_eq!(members["configuration"]["voters"], json!([2, 3, 4]));
    assert_eq!(members["failures_survived"], 1);
    assert_eq!(members["quorum_reachable"], true);
    assert_eq!(value_on(&lab, "n4", "greeting"), "hello");
}

#[test]
fn commands_that_would_lose_the_quorum_are_refused() {
    let Some(lab) = three("refusals", 3) else {
        return;
    };
    let majority = refused(&lab, &["cluster", "kill", "n1", "n2"], "");
    assert_contains(
        &majority,
        &["1 of 3 voters reachable, 2 required; use --force to override"],
    );

    done(&lab, &["cluster", "kill", "n1"]);
    let second = refused(&lab, &["cluster", "stop", "n2"], "");
    assert!(
        second.contains("1 of 3 voters reachable"),
        "one is down already: {second}"
    );
    let removal = refused(&lab, &["members", "remove", "n3"], "");
    assert_contains(&removal, &["1 of 2 voters reachable"]);
    let unconfirmed = refused(&lab, &["members", "remove", "n3", "--force"], "yes");
    assert!(unconfirmed.contains("warning:") && unconfirmed.contains("nothing was changed"));

    // The one that is down is the one to remove.
    done(&lab, &["members", "remove", "n1"]);
    let gone = refused(&lab, &["members", "remove", "n1"], "");
    assert_contains(&gone, &["n1 is not a member"]);
}

#[test]
fn data_survives_a_rolling_restart() {
    let Some(lab) = three("restart", 3) else {
        return;
    };
    done(&lab, &["kv", "put", "a/1", "1"]);
    done(&lab, &["kv", "put", "a/2", "2"]);
    done(&lab, &["cluster", "restart"]);
    done(&lab, &["cluster", "pause", "n2"]);
    done(&lab, &["cluster", "resume", "n2"]);
    assert_eq!(
        done(&lab, &["kv", "range", "--prefix", "a/"]),
        "a/1\t1\na/2\t2\n"
    );
    done(&lab, &["kv", "cas", "a/1", "1", "10"]);
    let stale = refused(&lab, &["kv", "cas", "a/1", "1", "11"], "");
    assert_contains(&stale, &["it did not happen"]);

    let status = done(&lab, &["cluster", "status"]);
    assert_contains(&status, &["leader", "survives 1 failure"]);
    assert!(done(&lab, &["cluster", "logs", "n1", "--lines", "3"]).contains("==> n1"));

    let wipe = refused(&lab, &["cluster", "wipe", "n1"], "");
    assert_contains(&wipe, &["all data on n1 will be deleted"]);
    forced(&lab, &["cluster", "wipe", "n1"]);
}

#[test]
fn a_running_cluster_is_upgraded_and_manual_faults_find_its_leader() {
    let Some(lab) = three("upgrade", 3) else {
        return;
    };
    done(&lab, &["kv", "put", "a", "1"]);
    let folder = tempfile::tempdir().expect("a folder");
    let program = folder.path().join("ordeal-node");
    let node = support::built("ordeal-node");
    std::fs::copy(node, &program).expect("copied");
    let program = program.to_str().expect("text");
    let upgraded = done(&lab, &["cluster", "upgrade", "--binary", program]);
    assert_eq!(upgraded.matches("running").count(), 3, "{upgraded}");
    assert_eq!(json(&lab, &["kv", "get", "a"])["value"], 1);
    exits(&lab, &["cluster", "upgrade", "--binary", "no/such"], 64);

    let leader = json(&lab, &["members", "list"])["leader"].to_string();
    let store = folder.path().to_str().expect("text");
    let fault = [
        "fault", "kill", "leader", "--for", "500ms", "--store", store,
    ];
    let output = typed(&lab, &fault, "");
    let output = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.contains(&format!("n{leader} killed")), "{output}");
}

#[test]
fn watch_updates_until_it_is_interrupted() {
    let Some(lab) = three("watch", 3) else {
        return;
    };
    let mut watch = lab
        .command(&["cluster", "watch", "--every", "100ms"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("ordeal runs");
    let mut lines = BufReader::new(watch.stdout.take().expect("piped")).lines();
    let heads = lines
        .by_ref()
        .map_while(Result::ok)
        .filter(|line| line.trim_start().starts_with("node "));
    assert_eq!(heads.take(2).count(), 2, "the table is repeated");
    support::signal(&watch, nix::sys::signal::Signal::SIGINT);
    lines.for_each(drop);
    assert!(watch.wait().expect("it ends").success());
}

#[test]
fn rebalance_spreads_leadership_over_the_voters() {
    let Some(lab) = Lab::up("rebalance", 3) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    let system = Path::new(env!("CARGO_MANIFEST_DIR")).join("../playbooks/systems/raft-node.yaml");
    let system = std::fs::read_to_string(system).expect("it is there");
    let four = folder.path().join("four.yaml");
    // Without the flag, the nodes rebalance by themselves.
    let four_groups = system
        .replace("groups: 1\n", "groups: 4\n")
        .replace("flags: []", "flags: [--no-rebalance]");
    std::fs::write(&four, four_groups).expect("written");
    let four = four.to_str().expect("text");
    done(&lab, &["cluster", "deploy", "--system", four]);
    for group in ["0", "1", "2", "3"] {
        done(&lab, &["members", "transfer", "n1", "--group", group]);
    }
    let spread = json(&lab, &["members", "rebalance"]);
    assert_eq!(
        spread["moves"].as_array().map(Vec::len),
        Some(2),
        "{spread}"
    );
}

#[test]
fn a_lost_majority_is_recovered_from_one_survivor() {
    let Some(lab) = three("recover", 3) else {
        return;
    };
    done(&lab, &["kv", "put", "kept", "\"yes\""]);
    let healthy = refused(&lab, &["cluster", "recover", "n1", "--force"], &lab.name);
    assert_contains(&healthy, &["the cluster has a quorum"]);

    forced(&lab, &["cluster", "kill", "n2", "n3"]);
    let warned = refused(&lab, &["cluster", "recover", "n1"], "");
    assert_contains(&warned, &["may bring back a majority"]);
    let alone = forced(&lab, &["cluster", "recover", "n1"]);
    assert_contains(&alone, &["n1 is the only voter"]);
    assert_eq!(json(&lab, &["kv", "get", "kept"])["value"], "yes");

    // The others come back as new nodes only.
    for node in ["n2", "n3"] {
        let old = typed(&lab, &["cluster", "start", node], "");
        assert_ne!(old.status.code(), Some(0), "it has its old data");
        done(&lab, &["cluster", "deploy", "--join", node]);
        done(&lab, &["members", "add", node]);
    }
    let members = json(&lab, &["members", "list"]);
    assert_eq!(members["failures_survived"], 1, "{members}");
    done(&lab, &["cluster", "stop", "n1"]);
    assert_eq!(value_on(&lab, "n3", "kept"), "yes");
}

#[test]
fn a_backup_has_all_committed_data_and_founds_a_new_cluster() {
    let Some(lab) = three("backup", 3) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("b.tgz");
    let file = file.to_str().expect("text");
    done(&lab, &["kv", "put", "before", "1"]);
    done(&lab, &["cluster", "backup", file, "--node", "n2"]);
    // A backup is not overwritten.
    exits(&lab, &["cluster", "backup", file], 64);
    done(&lab, &["kv", "put", "after", "2"]);

    let living = refused(&lab, &["cluster", "restore", file, "n2", "n3"], "");
    assert_contains(&living, &["a daemon is running"]);
    // The backup is another node's.
    exits(&lab, &["cluster", "restore", file, "n1"], 64);
    forced(&lab, &["cluster", "wipe"]);
    let next = done(&lab, &["cluster", "restore", file, "n2", "n3"]);
    assert_contains(&next, &["ordeal members add n3"]);
    assert_eq!(json(&lab, &["kv", "get", "before"])["value"], 1);
    let absent = refused(&lab, &["kv", "get", "after"], "");
    assert_contains(&absent, &["not_found"]);
    done(&lab, &["cluster", "deploy", "--join", "n3"]);
    done(&lab, &["members", "add", "n3"]);
    assert_eq!(value_on(&lab, "n3", "before"), 1);
}

#[test]
fn commands_work_on_the_cluster_chosen_with_use() {
    let Some(lab) = Lab::up("use", 1) else {
        return;
    };
    let home = tempfile::tempdir().expect("a folder");
    let ordeal = |arguments: &[&str]| {
        let output = support::command(arguments)
            .env("XDG_STATE_HOME", home.path())
            .env_remove("ORDEAL_ON")
            .output()
            .expect("ordeal runs");
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    };
    assert_eq!(ordeal(&["use", "lab:there-is-no-such-lab"]).0, Some(64));
    assert_eq!(ordeal(&["use", &lab.selector()]).0, Some(0));
    assert_eq!(ordeal(&["use"]).1.trim(), lab.selector());
    let (code, status) = ordeal(&["cluster", "status", "--json"]);
    assert_eq!(code, Some(0));
    assert!(status.contains(&lab.name), "{status}");
    let with_system = |system| ordeal(&["use", &lab.selector(), "--system", system]).0;
    assert_eq!(with_system("no-such-system"), Some(64));
    assert_eq!(with_system("etcd"), Some(0));
    let (_, status) = ordeal(&["cluster", "status", "--json"]);
    assert_contains(&status, &["\"system\": \"etcd\""]);
    assert_eq!(ordeal(&["use", "--forget"]).0, Some(0));
    assert!(ordeal(&["use"]).1.contains("no cluster selected"));
}

#[test]
fn status_and_members_work_on_etcd() {
    if !["/usr/bin/etcd", "/usr/local/bin/etcd"]
        .iter()
        .any(|file| Path::new(file).is_file())
    {
        support::skip("etcd", "install the package etcd-server");
        return;
    }
    let Some(lab) = Lab::up("etcd", 4) else {
        return;
    };
    let founded = ["cluster", "deploy", "n1", "n2", "n3", "--system", "etcd"];
    assert!(done(&lab, &founded).contains("etcd is deployed on n1, n2, n3"));

    // From now on the cluster's system is known.
    let status = json(&lab, &["cluster", "status"]);
    assert_eq!(status["system"], "etcd");
    let nodes = status["nodes"].as_array().expect("nodes");
    let with_role = |role: &str| nodes.iter().filter(|node| node["role"] == role).count();
    assert_eq!(
        (with_role("leader"), with_role("follower")),
        (1, 2),
        "{status:#}"
    );
    assert!(
        nodes[0]["gauges"]["commit"].as_f64() > Some(0.0),
        "{status:#}"
    );

    done(&lab, &["members", "add", "n4"]);
    let members = json(&lab, &["members", "list"]);
    assert_eq!(members["configuration"]["voters"], json!([1, 2, 3, 4]));
    assert_eq!(members["failures_survived"], 1);

    done(&lab, &["cluster", "kill", "n1"]);
    let second = refused(&lab, &["cluster", "kill", "n2"], "");
    assert_contains(&second, &["2 of 4 voters reachable, 3 required"]);
    done(&lab, &["members", "remove", "n1"]);
    let members = json(&lab, &["members", "list"]);
    assert_eq!(members["configuration"]["voters"], json!([2, 3, 4]));

    let demote = exits(&lab, &["members", "demote", "n2"], 64);
    assert_contains(&demote, &["`etcd` does not support `demote`"]);
    let kv = exits(&lab, &["kv", "get", "a"], 64);
    assert_contains(&kv, &["only works with `raft-node`"]);
}

#[test]
fn a_node_that_leaves_only_one_group_is_not_wiped() {
    let line = "members remove n1 --retire --group 1 --on lab:never";
    let output = support::ordeal(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(64));
    assert!(support::text_of(&output).contains("the data of all groups"));
}
