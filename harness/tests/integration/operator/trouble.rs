//! The operator's commands when nodes are down, wiped, removed or broken.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::process::Child;

use crate::support::load::{Load, contents, state_hash};
use crate::support::{Lab, Run, assert_contains, finish, kill, ordeal, signal, wait_until};
use nix::sys::signal::Signal::SIGINT;
use ordeal_control::digest::sha256;
use serde_json::Value;

fn leader(lab: &Lab) -> String {
    format!("n{}", lab.json("members list")["leader"])
}

/// Runs the commands that a message recommends.
fn follow(lab: &Lab, message: &str) {
    let steps = message
        .lines()
        .filter_map(|line| line.strip_prefix("  ordeal "));
    let steps: Vec<&str> = steps.collect();
    assert!(!steps.is_empty(), "{message}");
    for step in steps {
        lab.ordeal(step).exits(0);
    }
}

/// Reads a pipe up to a text, and no further.
fn read_until(pipe: Option<&mut impl Read>, wanted: &str) {
    let (pipe, mut read) = (pipe.expect("piped"), Vec::new());
    while !read.ends_with(wanted.as_bytes()) {
        let mut byte = [0];
        let ended = pipe.read_exact(&mut byte).is_err();
        assert!(
            !ended,
            "no {wanted:?} in {}",
            String::from_utf8_lossy(&read)
        );
        read.extend(byte);
    }
}

/// The commands in the error at the end of a message, without `ordeal`.
fn commands(message: &str) -> Vec<&str> {
    let error = message.rsplit("error:").next().unwrap_or(message);
    let quoted = error.split('`').skip(1).step_by(2);
    quoted.filter_map(|it| it.strip_prefix("ordeal ")).collect()
}

/// Starts an upgrade of n1, n2 and n3. Returns while the new program on n1 waits for [`release`].
fn held_upgrade(lab: &Lab) -> Child {
    let wrapper = "#!/bin/sh\ntouch /run/held\nuntil [ -e /run/go ]; do sleep 0.05; done\n\
                   exec /var/lib/ordeal/bin/real \"$@\"\n";
    lab.folder.write_executable("next", wrapper);
    let keep =
        "cd /var/lib/ordeal/bin && ln ordeal-node real && [ $(hostname) = n1 ] || touch /run/go";
    for node in ["n1", "n2", "n3"] {
        lab.exec(node, &["sh", "-c", keep]).exits(0);
    }
    // The leader is upgraded last.
    lab.ordeal("members transfer n3").exits(0);
    let upgrade = lab.ordeal("cluster upgrade --binary next").start();
    wait_until("n1 has the new program", || {
        lab.exec_ok("n1", &["test", "-e", "/run/held"])
    });
    upgrade
}

fn release(lab: &Lab) {
    lab.exec("n1", &["touch", "/run/go"]).exits(0);
}

/// Waits until the cluster has no other problem than an unfinished upgrade, and those with a text of `also`.
fn wait_until_only_the_programs_differ(lab: &Lab, also: &[&str]) {
    let expected = [&["different programs", "unchecked:"], also].concat();
    wait_until("the cluster is healthy but for its programs", || {
        let health = lab.ordeal("cluster health").attempt();
        let mut problems = health.stdout.lines().skip(1);
        matches!(health.code, Some(0 | 1))
            && problems.all(|it| expected.iter().any(|text| it.contains(text)))
    });
}

fn wait_until_healthy(lab: &Lab) {
    wait_until("the cluster is healthy", || {
        lab.ordeal("cluster health").attempt().code == Some(0)
    });
}

fn member(lab: &Lab, node: &str) -> Value {
    let members = lab.json("members list");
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
    let Some(lab) = Lab::deployed_by_root("walk", 6) else {
        return;
    };
    let load = Load::start(&lab);
    load.resume();

    lab.ordeal("cluster deploy --join n4 n5").exits(0);
    lab.ordeal("members add n4").exits(0);
    lab.ordeal("members add n5").exits(0);
    lab.ordeal("cluster deploy --join n6").exits(0);
    lab.ordeal("members replace n2 n6 --retire").exits(0);
    let old_leader = leader(&lab);
    lab.forced(&format!("members remove {old_leader} --retire"))
        .exits(0);

    let wiped = ["n4", "n5"].into_iter().find(|node| **node != old_leader);
    let wiped = wiped.expect("only one was removed");
    lab.forced(&format!("cluster wipe {wiped}")).exits(0);
    lab.ordeal(&format!("cluster start {wiped}")).exits(0);
    wait_until("the wiped node responds", || {
        member(&lab, wiped)["responds"] == true
    });
    assert_eq!(member(&lab, wiped)["votes"], false);
    lab.ordeal(&format!("members readmit {wiped}")).exits(0);
    assert_eq!(member(&lab, wiped)["votes"], true);

    let before_backup = load.acknowledged();
    lab.ordeal("cluster backup b.tgz").exits(0);
    let verified = lab.ordeal("cluster backup b.tgz --verify").exits(0).stdout;
    assert_contains(&verified, &["is complete"]);

    // Writes that only the lost majority has would be lost, as the command says. So the survivor gets
    // them first.
    load.resume();
    load.pause();
    let members = lab.json("members list");
    let members = members["members"].as_array().expect("a list");
    let members: Vec<&str> = members
        .iter()
        .filter_map(|member| member["node"].as_str())
        .collect();
    let (survivor, lost) = members.split_first().expect("members");
    wait_for_equal_states(&lab, &members);
    // A majority that is only paused would wake up beside the recovered node.
    lab.forced("cluster pause").args(lost).exits(0);
    let recovered = lab.forced("cluster recover").arg(survivor).exits(0);
    follow(&lab, &recovered.stdout);
    load.resume();
    load.pause();
    wait_for_equal_states(&lab, &members);
    let found = contents(&lab, survivor);
    assert!(found.is_superset(&load.acknowledged()));
    load.check(&found);

    lab.forced("cluster wipe").exits(0);
    let restored = lab.ordeal("cluster restore b.tgz").exits(0).stdout;
    let node = restored.split(' ').next().expect("a name");
    let found = contents(&lab, node);
    let missing: BTreeSet<_> = before_backup.difference(&found).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn a_restored_node_never_runs_beside_its_old_cluster() {
    let Some(lab) = Lab::deployed_by_root("split", 3) else {
        return;
    };
    let load = Load::start(&lab);
    load.resume();
    load.pause();
    lab.ordeal("cluster backup b.tgz --node n2").exits(0);

    // n1 and n3 still have a quorum, although nobody names them here.
    lab.forced("cluster wipe n2").exits(0);
    let restore = |options: &[&str], code| {
        let mut command = lab.ordeal("cluster restore b.tgz n2");
        command.input(format!("{}\n", lab.name));
        command.args(options).exits(code)
    };
    for force in [&[][..], &["--force"]] {
        let why = restore(force, 1).stderr;
        assert_contains(&why, &["a daemon is running on n1, n3"]);
    }

    // Stopped, they still have data that could bring the old cluster back.
    lab.forced("cluster stop n1 n3").exits(0);
    let why = restore(&[], 1).stderr;
    assert_contains(&why, &["still data on n1, n3"]);
    let steps = restore(&["--force"], 0).stdout;
    let old = lab.ordeal("cluster start n1 n3").exits(3);
    assert_contains(&old.text(), &["is not deployed on"]);
    follow(&lab, &steps);
    load.resume();
    load.pause();
    let found = contents(&lab, "n2");
    load.check(&found);
    wait_for_equal_states(&lab, &["n1", "n2", "n3"]);
}

#[test]
fn removed_members_are_left_out_by_every_command() {
    let Some(lab) = Lab::deployed("removed", 4) else {
        return;
    };
    lab.ordeal("cluster deploy --join n4").exits(0);
    lab.ordeal("members add n4").exits(0);
    lab.ordeal("kv put a 1").exits(0);
    let removed = lab.ordeal("members remove n1").exits(0).stdout;
    assert_contains(&removed, &["ordeal cluster wipe n1"]);

    assert_eq!(lab.json("kv get a")["value"], 1);
    let outside = lab.ordeal("kv get a --node n1").exits(3).stderr;
    assert_contains(&outside, &["n1 is not a member"]);
    for repeated in ["n2 n3 n3", "n2 n3 3"] {
        let refused = lab.ordeal(&format!("members set {repeated}")).exits(64);
        assert_contains(&refused.stderr, &["n3 is named twice"]);
    }
    let status = lab.json("cluster status");
    assert_eq!(status["nodes"][0]["role"], "no member", "{status:#}");
    lab.ordeal("cluster backup b.tgz").exits(0);
    let backup = lab.folder.join("b.tgz");
    let mode = backup.metadata().expect("a file").permissions().mode();
    assert_eq!(mode & 0o077, 0, "only the owner can read the data");
    let paused = lab
        .forced("fault pause all --for 1ms --json")
        .exits(0)
        .json();
    assert_eq!(paused["nodes"], serde_json::json!(["n2", "n3", "n4"]));
    let restarted = lab.ordeal("cluster restart").exits(0).stdout;
    assert!(
        restarted.contains("n4:") && !restarted.contains("n1:"),
        "{restarted}"
    );

    // Wiping a former member needs no confirmation.
    lab.ordeal("cluster wipe n1").exits(0);
    lab.forced("members remove n2 --retire").exits(0);
    let status = lab.json("cluster status");
    assert_eq!(status["nodes"][1]["daemon"], "stopped", "{status:#}");
}

#[test]
fn a_voter_that_lost_its_data_has_no_vote_until_it_is_readmitted() {
    let Some(lab) = Lab::deployed("novote", 3) else {
        return;
    };
    let health = |code| lab.ordeal("cluster health").exits(code).text();
    assert!(health(0).starts_with("healthy"));
    lab.forced("cluster wipe n3").exits(0);
    wait_until("n1 or n2 leads", || {
        lab.ordeal("cluster health").attempt().code == Some(1)
    });
    assert_contains(&health(1), &["n3 does not respond"]);
    lab.ordeal("cluster start n3").exits(0);
    wait_until("n3 responds", || member(&lab, "n3")["responds"] == true);

    assert_contains(&health(1), &["ordeal members readmit n3"]);
    let status = lab.ordeal("cluster status").exits(0).stdout;
    assert_contains(&status, &["no vote", "survives no failure"]);
    let why = lab.ordeal("cluster pause n2").exits(1).stderr;
    assert_contains(&why, &["1 of 3 voters reachable with a vote"]);

    lab.ordeal("members readmit n3").exits(0);
    assert_contains(&health(0), &["survives 1 failure"]);
    lab.forced("cluster kill n1 n2").exits(0);
    assert_contains(&health(2), &["no quorum: "]);
}

#[test]
fn a_program_that_does_not_work_is_rolled_back() {
    let Some(lab) = Lab::deployed("rollback", 3) else {
        return;
    };
    let script = "#!/bin/sh\necho no such flag; exit 3\n";
    let program = lab.folder.write_executable("ordeal-node", script);
    let mut upgrade = lab.ordeal("cluster upgrade");
    let message = upgrade.arg("--binary").arg(program).exits(3).text();
    let expected = [
        "no such flag",
        "was rolled back to the old program",
        "not upgraded",
    ];
    assert_contains(&message, &expected);
    lab.ordeal("cluster health").exits(0);
}

#[test]
fn an_interrupted_addition_or_replacement_says_how_to_continue() {
    let Some(lab) = Lab::deployed_by_root("interrupted", 4) else {
        return;
    };
    let why = lab.ordeal("members promote n4").exits(1).stderr;
    assert_contains(&why, &["n4 is not a learner"]);
    let why = lab.ordeal("members add n2").exits(1).stderr;
    assert_contains(&why, &["n2 is already a voter"]);
    let planned = lab.ordeal("members add n4 --dry-run").exits(1).stdout;
    assert_contains(&planned, &["n4 does not respond", "nothing was changed"]);

    lab.ordeal("cluster deploy --join n4").exits(0);
    lab.ordeal("members add-learner n4").exits(0);
    // It cannot catch up while it is paused.
    lab.ordeal("kv put a 1").exits(0);
    lab.ordeal("cluster pause n4").exits(0);
    let load = Load::start(&lab);
    load.resume();
    load.pause();
    let interrupted = |line| {
        // A replacement by a node that does not respond must be forced.
        let mut change = lab.forced(line).start();
        read_until(change.stdout.as_mut(), "after");
        signal(&change, SIGINT);
        finish(change).exits(2).stderr
    };
    let message = interrupted("members promote n4");
    assert_eq!(
        commands(&message),
        ["members promote n4", "members remove n4"]
    );
    let message = interrupted("members replace n2 n4 --retire");
    let next = commands(&message)[0];
    assert_eq!(next, "members replace n2 n4 --retire");
    lab.ordeal("cluster resume n4").exits(0);
    lab.ordeal(next).exits(0);
    let voters = &lab.json("members list")["configuration"]["voters"];
    assert_eq!(*voters, serde_json::json!([1, 3, 4]));
}

#[test]
fn of_two_commands_that_together_lose_the_quorum_one_is_refused() {
    let Some(lab) = Lab::deployed("race", 3) else {
        return;
    };
    lab.ordeal("members transfer n1").exits(0);
    for (one, other) in [
        ("cluster stop n2", "cluster stop n3"),
        ("cluster kill n2", "cluster pause n3"),
        ("cluster stop n2", "members demote n3"),
    ] {
        lab.ordeal("cluster start").exits(0);
        lab.ordeal("cluster resume").exits(0);
        wait_until_healthy(&lab);
        let mut both = [one, other]
            .map(|line| lab.ordeal(line).start())
            .map(finish);
        both.sort_by_key(|output| output.code);
        assert_eq!(
            both.each_ref().map(|it| it.code),
            [Some(0), Some(1)],
            "{both:?}"
        );
        assert_contains(&both[1].stderr, &["the quorum would be lost"]);
    }
}

#[test]
fn an_interrupted_upgrade_finishes_its_node_and_names_the_rest() {
    let Some(lab) = Lab::deployed("finish", 3) else {
        return;
    };
    let mut upgrade = held_upgrade(&lab);
    signal(&upgrade, SIGINT);
    read_until(upgrade.stderr.as_mut(), "finishing the upgrade of n1");
    release(&lab);
    let message = finish(upgrade).exits(2).stderr;
    assert_contains(&message, &["complete on n1, and has not begun on n2, n3"]);
    wait_until_only_the_programs_differ(&lab, &[]);
    assert_eq!(commands(&message), ["cluster upgrade --binary next n2 n3"]);
    lab.ordeal(commands(&message)[0]).exits(0);
    wait_until_healthy(&lab);

    // Ctrl-C also ends a question.
    let mut wipe = lab.ordeal("cluster wipe n1 --force");
    let mut wipe = wipe.stdin(std::process::Stdio::piped()).start();
    let _keyboard = wipe.stdin.take();
    read_until(wipe.stderr.as_mut(), "to continue:");
    signal(&wipe, SIGINT);
    assert_contains(&finish(wipe).exits(2).stderr, &["nothing was changed"]);
}

#[test]
fn an_abandoned_upgrade_is_continued_by_the_commands_that_it_names() {
    let Some(lab) = Lab::deployed("abandon", 3) else {
        return;
    };
    let mut upgrade = held_upgrade(&lab);
    wait_until("a second Ctrl-C ends it", || {
        signal(&upgrade, SIGINT);
        upgrade.try_wait().expect("a child").is_some()
    });
    let message = finish(upgrade).exits(2).stderr;
    assert_contains(&message, &["n1 may be stopped"]);
    release(&lab);
    for command in commands(&message) {
        lab.ordeal(command).exits(0);
        wait_until_only_the_programs_differ(&lab, &["n1 differs from the record"]);
    }
    wait_until_healthy(&lab);
    let programs = lab.exec("n1", &["ls", "/var/lib/ordeal/bin"]).stdout;
    assert!(!programs.contains(".old"), "{programs}");
}

#[test]
fn an_upgrade_stops_before_a_node_that_the_quorum_has_come_to_need() {
    let Some(lab) = Lab::deployed("recheck", 3) else {
        return;
    };
    let upgrade = held_upgrade(&lab);
    let crash = "read -r pid _ </run/ordeal/daemons/raft-node.pid; kill -9 $pid";
    lab.exec("n3", &["sh", "-c", crash]).exits(0);
    release(&lab);
    let message = finish(upgrade).exits(2).stderr;
    assert_contains(
        &message,
        &["the quorum would be lost", "has not begun on n2, n3"],
    );
    lab.ordeal("kv put a 1").exits(0);
}

#[test]
fn a_backup_is_one_archive_and_one_of_two_files_still_restores() {
    let Some(lab) = Lab::deployed("one-file", 3) else {
        return;
    };
    lab.ordeal("kv put a 1").exits(0);
    lab.ordeal("cluster backup nowhere/b.tgz").exits(64);
    let mut manifest = lab.json("cluster backup b.tgz");
    let bytes = |name| std::fs::read(lab.folder.join(name)).expect("a file");
    assert!(!lab.folder.join("b.tgz.json").exists());
    assert_eq!(manifest["sha256"], sha256(&bytes("b.tgz")));
    assert_eq!(manifest, lab.json("cluster backup b.tgz --verify"));

    let repack = "mkdir data && tar -C data -xzf b.tgz && tar -C data -czf two.tgz .";
    let mut shell = std::process::Command::new("sh");
    shell
        .args(["-c", repack])
        .current_dir(lab.folder.path())
        .exits(0);
    manifest["sha256"] = sha256(&bytes("two.tgz")).into();
    lab.folder.write("two.tgz.json", manifest.to_string());
    lab.forced("cluster wipe").exits(0);
    lab.ordeal("cluster restore two.tgz").exits(0);
    assert_eq!(lab.json("kv get a")["value"], 1);
}

#[test]
fn a_deployment_over_running_nodes_asks_once() {
    let Some(lab) = Lab::deployed("again", 3) else {
        return;
    };
    let why = lab.ordeal("cluster deploy").exits(1).stderr;
    assert_contains(&why, &["a daemon is running on n1, n2, n3"]);
    // `forced` confirms only once.
    lab.forced("cluster deploy").exits(0);
}

#[test]
fn a_cluster_keeps_its_data_over_a_reboot_of_its_hosts() {
    let Some(lab) = Lab::deployed("reboot", 3) else {
        return;
    };
    lab.ordeal("kv put a 1").exits(0);
    lab.forced("cluster kill").exits(0);
    for node in ["n1", "n2", "n3"] {
        assert!(lab.exec_ok(node, &["rm", "-r", "/run/ordeal"]));
    }
    lab.ordeal("cluster health").exits(2);
    for deploy in ["cluster deploy", "cluster deploy --join n1"] {
        let why = lab.ordeal(deploy).exits(1).stderr;
        assert_contains(&why, &["the data on n1"]);
    }
    lab.ordeal("cluster start").exits(0);
    wait_until("the key is back", || {
        lab.ordeal("kv get a").attempt().code == Some(0)
    });
}

#[test]
fn a_voter_that_is_cut_off_does_not_count() {
    let Some(lab) = Lab::deployed("cut-off", 3) else {
        return;
    };
    let cut = "iptables -A INPUT -s 10.77.0.1,10.77.0.2 -j DROP";
    assert!(lab.exec_ok("n3", &["sh", "-c", cut]));
    wait_until("the cluster is degraded", || {
        let text = lab.ordeal("cluster health").attempt().stdout;
        text.starts_with("degraded") && text.contains("n3 responds but is not ready")
    });
    for harmful in ["cluster stop n2", "members remove n2"] {
        let why = lab.ordeal(harmful).exits(1).stderr;
        assert_contains(&why, &["the quorum would be lost"]);
    }
}

#[test]
fn a_run_protects_its_lab_and_heal_names_what_a_killed_one_leaves() {
    let Some(lab) = Lab::up("killed", 1) else {
        return;
    };
    let playbook = "{name: idle, system: {use: raft-node}, nodes: 1, time: {during: 5m},
                     workloads: [{kind: register, clients: 1, rate: 5/s}]}";
    let mut run = lab.run(playbook).start();
    wait_until("the clients run", || {
        lab.folder.join("store/latest/history.jsonl").exists()
    });
    let why = lab.ordeal("lab down").exits(1).stderr;
    assert_contains(&why, &["in use by `ordeal run"]);

    kill(&mut run);
    let left = lab.folder.ordeal("heal").exits(0).stdout;
    assert_contains(&left, &["raft-node is still running", "ordeal lab down"]);
}

#[test]
fn the_status_leaves_out_a_host_whose_ssh_server_hangs() {
    let Some(lab) = Lab::deployed("silent", 3) else {
        return;
    };
    // The kernel still accepts connections for it.
    lab.exec("n3", &["pkill", "-STOP", "-o", "sshd"]).exits(0);
    let status = lab.ordeal("cluster status").exits(0).stdout;
    assert_contains(&status, &["no SSH", "survives 1 failure"]);
}

#[test]
fn scripts_get_json_and_distinct_exit_codes() {
    let Some(lab) = Lab::deployed("scripts", 3) else {
        return;
    };
    let answer = |line, code| lab.ordeal(line).arg("--json").exits(code).json();
    assert_eq!(answer("kv get missing", 1)["exit_code"], 1);
    lab.ordeal("kv put a 1").exits(0);
    answer("kv cas a 5 6", 1);
    answer("cluster stop n9", 64);
    answer("cluster stop n1 n2", 1);
    answer("cluster halt", 64);
    lab.ordeal("cluster pause n3").exits(0);
    answer("kv put a 2 --node n3", 2);
    lab.ordeal("cluster kill n3").exits(0);
    let refused = answer("kv put a 2 --node n3", 3);
    assert_contains(&refused["error"].to_string(), &["the write did not happen"]);

    let mut exec = ordeal("lab exec n2 -- hostname");
    let node = exec.env("ORDEAL_ON", lab.selector()).exits(0).stdout;
    assert_eq!(node.trim(), "n2");
}

#[test]
fn kv_watch_prints_changes() {
    let Some(lab) = Lab::deployed("changes", 3) else {
        return;
    };
    lab.ordeal("kv put user/a 1").exits(0);
    let mut watch = lab.ordeal("kv watch --prefix user/").start();
    let mut lines = BufReader::new(watch.stdout.take().expect("piped")).lines();
    let mut next = || lines.next().expect("a line").expect("text");
    assert_eq!(next(), "user/a\t1");
    lab.ordeal("kv put user/b 2").exits(0);
    assert_eq!(next(), "user/b\t2");
    // Another node answers when this one is gone.
    lab.ordeal("cluster kill").arg(leader(&lab)).exits(0);
    wait_until("there is a leader again", || {
        lab.ordeal("kv del user/a").attempt().code == Some(0)
    });
    assert_eq!(next(), "user/a\t(deleted)");
    signal(&watch, SIGINT);
    finish(watch).exits(0);
}
