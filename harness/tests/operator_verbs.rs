//! The operator's commands on a live cluster: our own node, and etcd.

mod lab;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use lab::Lab;
use lab::verbs::{done, forced, json, refused, three, typed};

#[test]
fn data_survives_membership_changes() {
    let Some(lab) = three("members", 4) else {
        return;
    };
    done(&lab, &["kv", "put", "greeting", "\"hello\""]);

    let silent = refused(&lab, &["members", "add", "n4"], "");
    assert!(silent.contains("deploy --join n4"), "{silent}");
    done(&lab, &["cluster", "deploy", "n4", "--join"]);
    let secret = |node| {
        let print = "cd /var/lib/ordeal; stat -c %a secret; cat secret";
        lab.exec(node, &["sh", "-c", print]).stdout
    };
    assert!(secret("n1").starts_with(b"600\n"));
    assert_eq!(secret("n1"), secret("n4"));
    let added = done(&lab, &["members", "add", "n4"]);
    assert!(
        added.contains("after   voters n1 n2 n3 n4; 4 of 4 voters reachable, 3 required"),
        "{added}"
    );
    let steps = [
        "add n4 as a learner",
        "wait for n4 to catch up",
        "promote n4",
    ];
    assert!(steps.iter().all(|step| added.contains(step)), "{added}");

    done(&lab, &["members", "transfer", "n1"]);
    let leaves = done(&lab, &["members", "remove", "n1"]);
    assert!(
        leaves.contains("transfer leadership to"),
        "a leader transfers leadership first: {leaves}"
    );
    assert!(
        leaves.contains("after   voters n2 n3 n4; 3 of 3 voters reachable, 2 required"),
        "{leaves}"
    );

    done(&lab, &["members", "demote", "n2"]);
    done(&lab, &["members", "promote", "n2"]);
    let members = json(&lab, &["members", "list"]);
    assert_eq!(
        members["configuration"]["voters"],
        serde_json::json!([2, 3, 4])
    );
    assert_eq!(members["failures_survived"], 1);
    assert_eq!(members["quorum_reachable"], true);
    assert_eq!(
        json(&lab, &["kv", "get", "greeting", "--node", "n4"])["value"],
        "hello"
    );
}

#[test]
fn commands_that_would_lose_the_quorum_are_refused() {
    let Some(lab) = three("refusals", 3) else {
        return;
    };
    let majority = refused(&lab, &["cluster", "kill", "n1", "n2"], "");
    assert!(
        majority.contains("1 of 3 voters reachable, 2 required; use --force to override"),
        "{majority}"
    );

    done(&lab, &["cluster", "kill", "n1"]);
    let second = refused(&lab, &["cluster", "stop", "n2"], "");
    assert!(
        second.contains("1 of 3 voters reachable"),
        "one is down already: {second}"
    );
    let removal = refused(&lab, &["members", "remove", "n3"], "");
    assert!(removal.contains("1 of 2 voters reachable"), "{removal}");
    let unconfirmed = refused(&lab, &["members", "remove", "n3", "--force"], "yes");
    assert!(unconfirmed.contains("warning:") && unconfirmed.contains("nothing was changed"));

    // The one that is down is the one to remove.
    done(&lab, &["members", "remove", "n1"]);
    let gone = refused(&lab, &["members", "remove", "n1"], "");
    assert!(gone.contains("n1 is not a member"), "{gone}");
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
    assert!(stale.contains("it did not happen"), "{stale}");

    let status = done(&lab, &["cluster", "status"]);
    assert!(
        status.contains("leader") && status.contains("survives 1 failure"),
        "{status}"
    );
    assert!(done(&lab, &["cluster", "logs", "n1", "--lines", "3"]).contains("==> n1"));

    let wipe = refused(&lab, &["cluster", "wipe", "n1"], "");
    assert!(wipe.contains("all data on n1 will be deleted"), "{wipe}");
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
    let node = Path::new(env!("CARGO_BIN_EXE_ordeal")).with_file_name("ordeal-node");
    std::fs::copy(node, &program).expect("copied");
    let upgraded = done(
        &lab,
        &[
            "cluster",
            "upgrade",
            "--binary",
            program.to_str().expect("text"),
        ],
    );
    assert_eq!(upgraded.matches("running").count(), 3, "{upgraded}");
    assert_eq!(json(&lab, &["kv", "get", "a"])["value"], 1);
    let nothing = typed(&lab, &["cluster", "upgrade", "--binary", "no/such"], "");
    assert_eq!(nothing.status.code(), Some(64));

    let leader = json(&lab, &["members", "list"])["leader"].to_string();
    let store = folder.path().to_str().expect("text");
    let fault = [
        "fault", "kill", "leader", "--for", "500ms", "--store", store,
    ];
    let said = typed(&lab, &fault, "");
    let said = String::from_utf8_lossy(&said.stderr).into_owned();
    assert!(said.contains(&format!("n{leader} killed")), "{said}");
}

#[test]
fn watch_updates_until_it_is_interrupted() {
    let Some(lab) = three("watch", 3) else {
        return;
    };
    let mut watch = Command::new(env!("CARGO_BIN_EXE_ordeal"))
        .args([
            "cluster",
            "watch",
            "--every",
            "100ms",
            "--on",
            &lab.selector(),
        ])
        .stdout(Stdio::piped())
        .spawn()
        .expect("ordeal runs");
    let mut lines = BufReader::new(watch.stdout.take().expect("piped")).lines();
    let heads = lines
        .by_ref()
        .map_while(Result::ok)
        .filter(|line| line.trim_start().starts_with("node "));
    assert_eq!(heads.take(2).count(), 2, "the table is repeated");
    let pid = nix::unistd::Pid::from_raw(watch.id().cast_signed());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).expect("it runs");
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
    done(
        &lab,
        &[
            "cluster",
            "deploy",
            "--system",
            four.to_str().expect("text"),
        ],
    );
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
    assert!(healthy.contains("the cluster has a quorum"), "{healthy}");

    forced(&lab, &["cluster", "kill", "n2", "n3"]);
    let warned = refused(&lab, &["cluster", "recover", "n1"], "");
    assert!(warned.contains("may bring back a majority"), "{warned}");
    let alone = forced(&lab, &["cluster", "recover", "n1"]);
    assert!(alone.contains("n1 is the only voter"), "{alone}");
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
    assert_eq!(
        json(&lab, &["kv", "get", "kept", "--node", "n3"])["value"],
        "yes"
    );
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
    let there = typed(&lab, &["cluster", "backup", file], "");
    assert_eq!(there.status.code(), Some(64), "a backup is not overwritten");
    done(&lab, &["kv", "put", "after", "2"]);

    let living = refused(&lab, &["cluster", "restore", file, "n2", "n3"], "");
    assert!(living.contains("a daemon is running"), "{living}");
    let other = typed(&lab, &["cluster", "restore", file, "n1"], "");
    assert_eq!(
        other.status.code(),
        Some(64),
        "the backup is another node's"
    );
    forced(&lab, &["cluster", "wipe"]);
    let next = done(&lab, &["cluster", "restore", file, "n2", "n3"]);
    assert!(next.contains("ordeal members add n3"), "{next}");
    assert_eq!(json(&lab, &["kv", "get", "before"])["value"], 1);
    let absent = refused(&lab, &["kv", "get", "after"], "");
    assert!(absent.contains("not_found"), "{absent}");
    done(&lab, &["cluster", "deploy", "--join", "n3"]);
    done(&lab, &["members", "add", "n3"]);
    assert_eq!(
        json(&lab, &["kv", "get", "before", "--node", "n3"])["value"],
        1
    );
}

#[test]
fn commands_work_on_the_cluster_chosen_with_use() {
    let Some(lab) = Lab::up("use", 1) else {
        return;
    };
    let home = tempfile::tempdir().expect("a folder");
    let ordeal = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
        command
            .args(arguments)
            .env("XDG_STATE_HOME", home.path())
            .env_remove("ORDEAL_ON");
        let output = command.output().expect("ordeal runs");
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
    assert!(status.contains("\"system\": \"etcd\""), "{status}");
    assert_eq!(ordeal(&["use", "--forget"]).0, Some(0));
    assert!(ordeal(&["use"]).1.contains("no cluster selected"));
}

#[test]
fn status_and_members_work_on_etcd() {
    if !["/usr/bin/etcd", "/usr/local/bin/etcd"]
        .iter()
        .any(|file| Path::new(file).is_file())
    {
        lab::skip("etcd", "install the package etcd-server");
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
    assert_eq!(
        members["configuration"]["voters"],
        serde_json::json!([1, 2, 3, 4])
    );
    assert_eq!(members["failures_survived"], 1);

    done(&lab, &["cluster", "kill", "n1"]);
    let second = refused(&lab, &["cluster", "kill", "n2"], "");
    assert!(
        second.contains("2 of 4 voters reachable, 3 required"),
        "{second}"
    );
    done(&lab, &["members", "remove", "n1"]);
    let members = json(&lab, &["members", "list"]);
    assert_eq!(
        members["configuration"]["voters"],
        serde_json::json!([2, 3, 4])
    );

    let unsupported = |arguments: &[&str]| {
        let output = typed(&lab, arguments, "");
        assert_eq!(output.status.code(), Some(64));
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let demote = unsupported(&["members", "demote", "n2"]);
    assert!(
        demote.contains("`etcd` does not support `demote`"),
        "{demote}"
    );
    let kv = unsupported(&["kv", "get", "a"]);
    assert!(kv.contains("only works with `raft-node`"), "{kv}");
}

#[test]
fn a_node_that_leaves_only_one_group_is_not_wiped() {
    let line = "members remove n1 --retire --group 1 --on lab:never";
    let output = lab::ordeal(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(64));
    assert!(lab::text_of(&output).contains("the data of all groups"));
}
