//! The operator's commands on a live cluster: our own node, and etcd.

use std::io::{BufRead, BufReader};

use crate::support::{
    Lab, Run, assert_contains, built, finish, install, ordeal, read, repository, signal,
};
use serde_json::{Value, json};

fn value_on(lab: &Lab, node: &str, key: &str) -> Value {
    lab.json(&format!("kv get {key} --node {node}"))["value"].take()
}

#[test]
fn data_survives_membership_changes() {
    let Some(lab) = Lab::deployed("members", 4) else {
        return;
    };
    lab.ordeal("kv put greeting \"hello\"").exits(0);

    let silent = lab.ordeal("members add n4").exits(1).stderr;
    assert_contains(&silent, &["deploy --join n4"]);
    lab.ordeal("cluster deploy n4 --join").exits(0);
    let secret = |node| {
        let print = "cd /var/lib/ordeal; stat -c %a secret; cat secret";
        lab.exec(node, &["sh", "-c", print]).stdout
    };
    assert!(secret("n1").starts_with("600\n"));
    assert_eq!(secret("n1"), secret("n4"));
    let added = lab.ordeal("members add n4").exits(0).stdout;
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

    lab.ordeal("members transfer n1").exits(0);
    let leaves = lab.ordeal("members remove n1").exits(0).stdout;
    assert!(
        leaves.contains("transfer leadership to"),
        "a leader transfers leadership first: {leaves}"
    );
    assert_contains(
        &leaves,
        &["after   voters n2 n3 n4; 3 of 3 voters reachable, 2 required"],
    );

    lab.ordeal("members demote n2").exits(0);
    lab.ordeal("members promote n2").exits(0);
    let members = lab.json("members list");
    assert_eq!(members["configuration"]["voters"], json!([2, 3, 4]));
    assert_eq!(members["failures_survived"], 1);
    assert_eq!(members["quorum_reachable"], true);
    assert_eq!(value_on(&lab, "n4", "greeting"), "hello");
}

#[test]
fn commands_that_would_lose_the_quorum_are_refused() {
    let Some(lab) = Lab::deployed("refusals", 3) else {
        return;
    };
    let majority = lab.ordeal("cluster kill n1 n2").exits(1).stderr;
    assert_contains(
        &majority,
        &["1 of 3 voters reachable, 2 required; use --force to override"],
    );

    let twice = lab.ordeal("members set n2 n3 n3").exits(64).stderr;
    assert_contains(&twice, &["n3 is named twice"]);

    lab.ordeal("cluster kill n1").exits(0);
    let second = lab.ordeal("cluster stop n2").exits(1).stderr;
    assert!(
        second.contains("1 of 3 voters reachable"),
        "one is down already: {second}"
    );
    let removal = lab.ordeal("members remove n3").exits(1).stderr;
    assert_contains(&removal, &["1 of 2 voters reachable"]);
    let unconfirmed = lab
        .ordeal("members remove n3 --force")
        .input("yes\n")
        .exits(1)
        .stderr;
    assert!(unconfirmed.contains("warning:") && unconfirmed.contains("nothing was changed"));

    // Removing the node that is down is safe.
    lab.ordeal("members remove n1").exits(0);
    let gone = lab.ordeal("members remove n1").exits(1).stderr;
    assert_contains(&gone, &["n1 is not a member"]);
}

#[test]
fn data_survives_a_rolling_restart() {
    let Some(lab) = Lab::deployed("restart", 3) else {
        return;
    };
    lab.ordeal("kv put a/1 1").exits(0);
    lab.ordeal("kv put a/2 2").exits(0);
    lab.ordeal("cluster restart").exits(0);
    lab.ordeal("cluster pause n2").exits(0);
    lab.ordeal("cluster resume n2").exits(0);
    assert_eq!(
        lab.ordeal("kv range --prefix a/").exits(0).stdout,
        "a/1\t1\na/2\t2\n"
    );
    lab.ordeal("kv cas a/1 1 10").exits(0);
    let stale = lab.ordeal("kv cas a/1 1 11").exits(1).stderr;
    assert_contains(&stale, &["it did not happen"]);

    let status = lab.ordeal("cluster status").exits(0).stdout;
    assert_contains(&status, &["leader", "survives 1 failure"]);
    assert_contains(
        &lab.ordeal("cluster logs n1 --lines 3").exits(0).stdout,
        &["==> n1"],
    );

    let wipe = lab.ordeal("cluster wipe n1").exits(1).stderr;
    assert_contains(&wipe, &["all data on n1 will be deleted"]);
    lab.forced("cluster wipe n1").exits(0);
}

#[test]
fn a_running_cluster_is_upgraded_and_manual_faults_find_its_leader() {
    let Some(lab) = Lab::deployed("upgrade", 3) else {
        return;
    };
    lab.ordeal("kv put a 1").exits(0);
    let program = lab.folder.join("ordeal-node");
    let node = built("ordeal-node");
    std::fs::copy(node, &program).expect("copied");
    let mut upgrade = lab.ordeal("cluster upgrade");
    let upgraded = upgrade.arg("--binary").arg(program).exits(0).stdout;
    assert_eq!(upgraded.matches("running").count(), 3, "{upgraded}");
    assert_eq!(lab.json("kv get a")["value"], 1);
    lab.ordeal("cluster upgrade --binary no/such").exits(64);

    let leader = lab.json("members list")["leader"].to_string();
    let output = lab.ordeal("fault kill leader --for 500ms").exits(0).stderr;
    assert!(output.contains(&format!("n{leader} killed")), "{output}");
}

#[test]
fn watch_updates_until_it_is_interrupted() {
    let Some(lab) = Lab::deployed("watch", 3) else {
        return;
    };
    let mut watch = lab.ordeal("cluster watch --every 100ms").start();
    let mut lines = BufReader::new(watch.stdout.take().expect("piped")).lines();
    let heads = lines
        .by_ref()
        .map_while(Result::ok)
        .filter(|line| line.trim_start().starts_with("node "));
    assert_eq!(heads.take(2).count(), 2, "the table is repeated");
    signal(&watch, nix::sys::signal::Signal::SIGINT);
    lines.for_each(drop);
    finish(watch).exits(0);
}

#[test]
fn rebalance_spreads_leadership_over_the_voters() {
    let Some(lab) = Lab::up("rebalance", 3) else {
        return;
    };
    let system = read(&repository("playbooks/raft-node/raft-node.yaml"));
    // Without the flag, the nodes rebalance by themselves.
    let four_groups = system
        .replace("groups: 1\n", "groups: 4\n")
        .replace("flags: []", "flags: [--no-rebalance]");
    let four = lab.folder.write("four.yaml", four_groups);
    lab.ordeal("cluster deploy")
        .arg("--system")
        .arg(four)
        .exits(0);
    for group in ["0", "1", "2", "3"] {
        lab.ordeal(&format!("members transfer n1 --group {group}"))
            .exits(0);
    }
    let spread = lab.json("members rebalance");
    assert_eq!(
        spread["moves"].as_array().map(Vec::len),
        Some(2),
        "{spread}"
    );
}

#[test]
fn a_lost_majority_is_recovered_from_one_survivor() {
    let Some(lab) = Lab::deployed("recover", 3) else {
        return;
    };
    lab.ordeal("kv put kept \"yes\"").exits(0);
    let healthy = lab.forced("cluster recover n1").exits(1).stderr;
    assert_contains(&healthy, &["the cluster has a quorum"]);

    lab.forced("cluster kill n2 n3").exits(0);
    let warned = lab.ordeal("cluster recover n1").exits(1).stderr;
    assert_contains(
        &warned,
        &["`ordeal cluster start n2 n3` may bring back a majority"],
    );
    let alone = lab.forced("cluster recover n1").exits(0).stdout;
    assert_contains(&alone, &["n1 is the only voter"]);
    assert_eq!(lab.json("kv get kept")["value"], "yes");

    // The others come back as new nodes only.
    for node in ["n2", "n3"] {
        let old = lab.ordeal(&format!("cluster start {node}")).exits(3);
        assert_contains(&old.text(), &["is not deployed on"]);
        lab.ordeal(&format!("cluster deploy --join {node}"))
            .exits(0);
        lab.ordeal(&format!("members add {node}")).exits(0);
    }
    let members = lab.json("members list");
    assert_eq!(members["failures_survived"], 1, "{members}");
    lab.ordeal("cluster stop n1").exits(0);
    assert_eq!(value_on(&lab, "n3", "kept"), "yes");
}

#[test]
fn a_backup_has_all_committed_data_and_founds_a_new_cluster() {
    let Some(lab) = Lab::deployed("backup", 3) else {
        return;
    };
    lab.ordeal("kv put before 1").exits(0);
    // The quorum needs the node that is copied.
    lab.ordeal("cluster stop n3").exits(0);
    lab.ordeal("cluster backup b.tgz --node n2").exits(0);
    lab.ordeal("cluster backup b.tgz --node n2 --force")
        .exits(0);
    // A backup is not overwritten.
    lab.ordeal("cluster backup b.tgz").exits(64);
    lab.ordeal("kv put after 2").exits(0);

    let living = lab.ordeal("cluster restore b.tgz n2 n3").exits(1).stderr;
    assert_contains(&living, &["a daemon is running"]);
    // The backup is another node's.
    lab.ordeal("cluster restore b.tgz n1").exits(64);
    lab.forced("cluster wipe").exits(0);
    let next = lab.ordeal("cluster restore b.tgz n2 n3").exits(0).stdout;
    assert_contains(&next, &["ordeal members add n3"]);
    assert_eq!(lab.json("kv get before")["value"], 1);
    let absent = lab.ordeal("kv get after").exits(1).stderr;
    assert_contains(&absent, &["not_found"]);
    lab.ordeal("cluster deploy --join n3").exits(0);
    lab.ordeal("members add n3").exits(0);
    assert_eq!(value_on(&lab, "n3", "before"), 1);
}

#[test]
fn commands_work_on_the_cluster_chosen_with_use() {
    let Some(lab) = Lab::of_root("use", 1) else {
        return;
    };
    // Without `--on`.
    let run = |line: &str, code| {
        let mut command = lab.folder.ordeal(line);
        command.env("XDG_STATE_HOME", lab.folder.path());
        command.exits(code).stdout
    };
    let on = lab.selector();
    run("use lab:there-is-no-such-lab", 64);
    run(&format!("use {on}"), 0);
    assert_eq!(run("use", 0).trim(), on);
    assert_contains(&run("cluster status --json", 0), &[&lab.name]);
    run(&format!("use {on} --system no-such-system"), 64);
    run(&format!("use {on} --system etcd"), 0);
    assert_contains(&run("cluster status --json", 0), &["\"system\": \"etcd\""]);
    run("use --forget", 0);
    assert_contains(&run("use", 0), &["no cluster selected"]);
}

#[test]
fn status_and_members_work_on_etcd() {
    let Some(lab) = Lab::of_root("etcd", 4) else {
        return;
    };
    install("etcd-server", "etcd");
    let deployed = lab.ordeal("cluster deploy n1 n2 n3 --system etcd").exits(0);
    assert_contains(&deployed.stdout, &["etcd is deployed on n1, n2, n3"]);

    // From now on the cluster's system is known.
    let status = lab.json("cluster status");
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

    lab.ordeal("members add n4").exits(0);
    let members = lab.json("members list");
    assert_eq!(members["configuration"]["voters"], json!([1, 2, 3, 4]));
    assert_eq!(members["failures_survived"], 1);

    lab.ordeal("cluster kill n1").exits(0);
    let second = lab.ordeal("cluster kill n2").exits(1).stderr;
    assert_contains(&second, &["2 of 4 voters reachable, 3 required"]);
    lab.ordeal("members remove n1").exits(0);
    let members = lab.json("members list");
    assert_eq!(members["configuration"]["voters"], json!([2, 3, 4]));

    let demote = lab.ordeal("members demote n2").exits(64).text();
    assert_contains(&demote, &["`etcd` does not support `demote`"]);
    let kv = lab.ordeal("kv get a").exits(64).text();
    assert_contains(&kv, &["only works with `raft-node`"]);
}

#[test]
fn a_node_that_leaves_only_one_group_is_not_wiped() {
    let line = "members remove n1 --retire --group 1 --on lab:never";
    assert_contains(&ordeal(line).exits(64).text(), &["the data of all groups"]);
}
