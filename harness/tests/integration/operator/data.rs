//! The operator's commands lose no data, and their advice works when it is followed.

use crate::support::load::{Load, contents};
use crate::support::{
    Folder, Lab, Output, Run, assert_contains, built, install, kill, repository, wait_until,
};

const DATA: &str = "/var/lib/ordeal/data";
const ETCD_DATA: &str = "/var/lib/ordeal/etcd";

/// The commands in a message, without `ordeal`: those in backticks, and those on lines of their own.
fn advised(message: &str) -> Vec<String> {
    let quoted = message.split('`').skip(1).step_by(2);
    let all = quoted.chain(message.lines().map(str::trim));
    let commands = all.filter_map(|it| it.strip_prefix("ordeal "));
    commands.map(str::to_owned).collect()
}

/// Runs an advised command, and confirms it if it asks. It must succeed.
#[track_caller]
fn follow(lab: &Lab, command: &str) -> Output {
    lab.ordeal(command)
        .input(format!("{}\n", lab.name))
        .exits(0)
}

fn status_advice(lab: &Lab) -> Vec<String> {
    advised(&lab.ordeal("cluster status").exits(0).stdout)
}

fn wait_for_health(lab: &Lab, code: i32) {
    wait_until("the cluster has the expected health", || {
        lab.ordeal("cluster health").attempt().code == Some(code)
    });
}

/// The names of the files in a folder on a node, with their inodes.
fn files(lab: &Lab, node: &str, folder: &str) -> String {
    let find = ["find", folder, "-type", "f", "-printf", "%P %i\n"];
    lab.exec(node, &find).stdout
}

fn daemons(lab: &Lab) -> Vec<serde_json::Value> {
    let status = lab.json("cluster status");
    let nodes = status["nodes"].as_array().expect("nodes").iter();
    nodes.map(|node| node["daemon"].clone()).collect()
}

/// A cluster in which only n1 runs. It lacks writes that the stopped n2 has, and n3 has lost its data.
fn stale_survivor(test: &str) -> Option<(Lab, Load)> {
    let lab = Lab::deployed_by_root(test, 3)?;
    lab.ordeal("members transfer n2").exits(0);
    lab.ordeal("cluster backup b.tgz --node n1").exits(0);
    lab.ordeal("cluster stop n1").exits(0);
    let load = Load::start(&lab);
    load.resume();
    load.pause();
    lab.forced("cluster kill n2 n3").exits(0);
    lab.forced("cluster wipe n3").exits(0);
    lab.ordeal("cluster start n1").exits(0);
    Some((lab, load))
}

#[test]
fn recover_names_a_better_survivor_that_is_stopped() {
    let Some((lab, load)) = stale_survivor("better") else {
        return;
    };
    let empty = lab.forced("cluster recover n3").exits(1).stderr;
    assert_eq!(advised(&empty), ["cluster recover n2 --force"]);
    let stale = lab.ordeal("cluster recover n1").exits(1).stderr;
    assert_contains(&stale, &["n2 has a more recent log than n1"]);
    let recovered = follow(&lab, &advised(&stale)[0]);
    assert!(!recovered.stderr.contains("more recent"), "{recovered:?}");
    for step in advised(&recovered.stdout) {
        follow(&lab, &step);
    }
    wait_for_health(&lab, 0);
    assert!(contents(&lab, "n2").is_superset(&load.acknowledged()));
}

#[test]
fn recovering_the_stale_survivor_keeps_the_better_copy() {
    let Some((lab, _load)) = stale_survivor("stale") else {
        return;
    };
    let better = files(&lab, "n2", DATA);
    let damage = format!("mkdir {DATA}/log; echo '{{' >{DATA}/identity.json");
    lab.exec("n3", &["sh", "-c", &damage]).exits(0);
    let running = daemons(&lab);
    let damaged = lab.forced("cluster recover n3").exits(1).stderr;
    assert_contains(&damaged, &["its data cannot be read"]);
    assert_eq!(daemons(&lab), running);

    let recovered = lab.forced("cluster recover n1").exits(0);
    let kept = format!("{DATA}.set-aside.1");
    assert_contains(
        &recovered.stderr,
        &["n3 could not be compared", &format!("n2 is in {kept}")],
    );
    for step in advised(&recovered.stdout) {
        follow(&lab, &step);
    }
    assert_eq!(files(&lab, "n2", &kept), better);
}

#[test]
fn the_advice_of_recover_leaves_out_a_host_that_is_gone() {
    let Some(lab) = Lab::deployed("gone", 3) else {
        return;
    };
    lab.forced("cluster kill n2 n3").exits(0);
    let close = "iptables -A INPUT -p tcp --dport 22 -j REJECT --reject-with tcp-reset";
    lab.exec("n3", &["sh", "-c", close]).exits(0);
    let recovered = lab.forced("cluster recover n1").exits(0);
    assert_contains(
        &recovered.text(),
        &["n3 could not be compared", "n3 cannot be reached, and"],
    );
    let steps = advised(&recovered.stdout);
    assert_eq!(steps, ["cluster deploy --join n2", "members add n2"]);
    for step in steps {
        follow(&lab, &step);
    }
}

#[test]
fn the_advice_of_restore_keeps_data_that_is_newer_than_the_backup() {
    let Some((lab, _load)) = stale_survivor("newer") else {
        return;
    };
    let newer = files(&lab, "n2", DATA);
    let running = advised(&lab.forced("cluster restore b.tgz").exits(1).stderr);
    assert_eq!(running, ["cluster start n2", "cluster stop n1 --force"]);
    follow(&lab, &running[1]);
    let own = files(&lab, "n1", DATA);
    let restored = lab.forced("cluster restore b.tgz").exits(0);
    for step in advised(&restored.stdout) {
        follow(&lab, &step);
    }
    wait_for_health(&lab, 0);
    let kept = ["n1", "n2"].map(|node| files(&lab, node, &format!("{DATA}.set-aside.1")));
    assert_eq!(kept, [own, newer]);
}

#[test]
fn the_advice_of_status_brings_a_lost_majority_back() {
    let Some(lab) = Lab::deployed("advice", 3) else {
        return;
    };
    lab.ordeal("members transfer n1").exits(0);
    lab.ordeal("kv put a 1").exits(0);
    lab.forced("cluster kill n2").exits(0);
    lab.forced("cluster pause n3").exits(0);
    let advice = status_advice(&lab);
    assert_eq!(advice, ["cluster start n2", "cluster resume n3"]);
    for step in advice {
        follow(&lab, &step);
    }
    wait_for_health(&lab, 0);

    lab.forced("cluster wipe n2 n3").exits(0);
    let started = lab.ordeal("cluster start n2 n3").exits(0).stderr;
    assert_contains(&started, &["warning: there is no data on n2, n3"]);
    wait_until("n2 and n3 have no vote", || {
        let status = lab.ordeal("cluster status").exits(0).stdout;
        status.matches("lost its data").count() == 2
    });
    let advice = status_advice(&lab);
    assert_eq!(advice, ["cluster recover n1 --force"]);
    for step in advised(&follow(&lab, &advice[0]).stdout) {
        follow(&lab, &step);
    }
    wait_for_health(&lab, 0);
    assert_eq!(lab.json("kv get a --node n3")["value"], 1);
}

#[test]
fn retiring_is_checked_before_the_members_change() {
    let Some(lab) = Lab::deployed("retire", 3) else {
        return;
    };
    let mount = format!("mkdir {DATA}/bound; mount --bind /mnt {DATA}/bound");
    lab.exec("n3", &["sh", "-c", &mount]).exits(0);
    let why = lab.forced("members remove n3 --retire").exits(3).stderr;
    assert_contains(&why, &["nothing was changed", "mounted below it"]);
    assert_eq!(lab.json("members list")["configuration"]["voters"][2], 3);
}

#[test]
fn no_command_loses_the_data_of_etcd() {
    let Some(lab) = Lab::deployed_by_root("etcd-data", 4) else {
        return;
    };
    install("etcd-server", "etcd");
    lab.ordeal("cluster backup b.tgz --node n1").exits(0);
    lab.forced("cluster wipe").exits(0);
    lab.ordeal("cluster deploy --system etcd").exits(0);

    let retired = lab.forced("members remove n4 --retire").exits(0).stdout;
    assert_contains(&retired, &["its data deleted"]);
    assert_eq!(files(&lab, "n4", ETCD_DATA), "");
    lab.ordeal("members add n4").exits(0);
    let removed = lab.ordeal("members remove n4").exits(0).stdout;
    assert_eq!(advised(&removed), ["cluster wipe n4"]);
    let old = files(&lab, "n4", ETCD_DATA);
    lab.ordeal("members add n4").exits(0);
    assert_eq!(files(&lab, "n4", &format!("{ETCD_DATA}.set-aside.1")), old);
    follow(
        &lab,
        &advised(&lab.ordeal("members remove n4").exits(0).stdout)[0],
    );

    lab.forced("cluster wipe n2 n3").exits(0);
    let running = daemons(&lab);
    lab.forced("cluster recover n1").exits(64);
    assert_eq!(daemons(&lab), running);
    assert_eq!(status_advice(&lab), [""; 0]);
    lab.ordeal("cluster start n2 n3").exits(1);
    lab.forced("cluster stop n1").exits(0);
    let last_copy = files(&lab, "n1", ETCD_DATA);
    lab.forced("cluster restore b.tgz --system etcd").exits(64);
    for verb in ["start", "restart"] {
        let why = lab.ordeal(&format!("cluster {verb} n2 n3")).exits(1).stderr;
        assert_contains(
            &why,
            &["empty cluster may form there, without the data on n1"],
        );
    }
    assert_eq!(files(&lab, "n1", ETCD_DATA), last_copy);
    assert_eq!(files(&lab, "n2", ETCD_DATA), "");
    assert_eq!(status_advice(&lab), ["cluster start n1"]);
}

#[test]
fn the_advice_of_heal_stops_a_system_of_the_user() {
    let Some(lab) = Lab::up("heal-own", 1) else {
        return;
    };
    let system = r#"
name: idle
daemon: {argv: [sleep, "1000"], log: /var/log/idle.log}
ready: {command: ["true"], answer: status == 0}
client: {exec: {argv: [sh, -c, "while read -r _; do echo '{\"type\": \"ok\", \"value\": null}'; done"]}}
operations: {read: {}}
"#;
    lab.folder.write("own.yaml", system);
    let playbook = "{name: idle, system: {use: ./own.yaml}, nodes: 1, time: {during: 5m},
                     workloads: [{kind: register, clients: 1, rate: 5/s, mix: {read: 1}}]}";
    let mut run = lab.run(playbook).start();
    wait_until("the clients run", || {
        lab.folder.join("store/latest/history.jsonl").exists()
    });
    kill(&mut run);
    let advice = advised(&lab.folder.ordeal("heal").exits(0).stdout);
    let mut stop = lab.folder.ordeal(&advice[0]);
    let stopped = stop.input(format!("{}\n", lab.name)).exits(0).stdout;
    assert_contains(&stopped, &["n1: idle stopped"]);
}

#[test]
fn rebuilding_leaves_a_folder_alone_that_is_not_a_nodes() {
    let folder = Folder::new();
    let log = folder.write("log", "theirs");
    let mut rebuild = std::process::Command::new(built("ordeal-node"));
    rebuild.args(["rebuild", "--yes"]).arg(folder.path());
    assert_contains(&rebuild.exits(1).stderr, &["not the data directory"]);
    assert!(log.exists());
    folder.write("identity.json", "damaged");
    rebuild.exits(0);
    assert!(folder.join("old-1/log").exists());
}

#[test]
fn a_node_keeps_its_data_until_its_removal_is_committed() {
    if let Some(lab) = Lab::deployed("uncommitted", 3) {
        retire_without_a_quorum(&lab);
    }
}

#[test]
fn a_removal_must_be_committed_also_with_the_system_file_of_an_earlier_release() {
    let Some(lab) = Lab::up("unaware", 3) else {
        return;
    };
    let present = repository("playbooks/raft-node/raft-node.yaml");
    let present = std::fs::read_to_string(present).unwrap();
    let (field, earlier): (Vec<_>, Vec<_>) = present
        .lines()
        .partition(|line| line.trim_start().starts_with("committed:"));
    assert_eq!(field.len(), 1);
    lab.folder.write("earlier.yaml", earlier.join("\n"));
    lab.ordeal("cluster deploy --system earlier.yaml").exits(0);
    retire_without_a_quorum(&lab);
}

fn retire_without_a_quorum(lab: &Lab) {
    let (first, stopped, leaving) = match lab.json("members list")["leader"].as_u64() {
        Some(2) => ("n2", "n3", "n1"),
        Some(3) => ("n3", "n1", "n2"),
        _ => ("n1", "n2", "n3"),
    };
    lab.ordeal(&format!("cluster kill {stopped}")).exits(0);
    // The leader reports the new members at once, but needs the stopped node to commit them.
    let retire = format!("members set {first} {stopped} --retire");
    let removal = lab.forced(&retire).attempt();
    assert_ne!(removal.code, Some(0), "{}", removal.text());
    assert_contains(&removal.stderr, &[&format!("remove {leaving}: timed out")]);
    assert_contains(&files(lab, leaving, DATA), &[".wal"]);

    lab.ordeal(&format!("cluster start {stopped}")).exits(0);
    wait_until("the removal can be finished", || {
        lab.forced(&retire).attempt().code == Some(0)
    });
    assert_eq!(files(lab, leaving, DATA), "");
}
