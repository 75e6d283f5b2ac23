//! Two rows of the gallery, upgrades under load, and systems that cannot be deployed.

use crate::support::{Lab, Run, assert_contains, ordeal, read};

#[test]
fn the_gallery_shows_that_redis_loses_writes_unless_it_syncs_them() {
    let Some(lab) = Lab::up_with("gallery", 1, &["--disk", "512"]) else {
        return;
    };
    lab.ordeal("gallery appendfsync --seed 1 --output table.md")
        .exits(0);
    let table = read(&lab.folder.join("table.md"));
    let row = |setting| {
        table
            .lines()
            .find(|row| row.contains(setting))
            .expect("a row")
    };
    assert!(row("always").contains("| valid"), "{table}");
    // ext4 may keep the new size of the log without its data. Redis then refuses to start, and nobody can see the loss.
    let is_refused = || {
        row("everysec").contains("not recovered")
            && (lab.ordeal("findings").attempt().stdout).contains("Bad file format")
    };
    assert!(
        row("everysec").contains("acknowledged writes lost") || is_refused(),
        "{table}"
    );
}

#[test]
fn a_changed_replica_is_found_although_no_client_reads_it() {
    let Some(lab) = Lab::of_root("replica", 3) else {
        return;
    };
    for (command, verdict, code) in [("SISMEMBER", "valid", 0), ("SADD", "invalid", 1)] {
        let line = format!("run canary/redis-changed-replica --json --set command={command}");
        let results = lab.ordeal(&line).exits(code).json();
        let properties = results["properties"].as_array().expect("a list");
        let named = |name| properties.iter().find(|it| it["name"] == name).expect(name);
        assert_eq!(named("set")["verdict"], "valid", "{results}");
        assert_eq!(named("replicas")["verdict"], verdict, "{results}");
    }
    let issue = lab.ordeal("report --upstream").exits(0).stdout;
    assert_contains(
        &issue,
        &[
            "replicas have different data",
            "in the folder of n3",
            "replica-read-only no",
        ],
    );
}

#[test]
fn an_upgrade_that_ends_a_node_is_not_valid_and_spares_the_others() {
    let Some(lab) = Lab::up("upgrade", 3) else {
        return;
    };
    let playbook = "
        name: upgrade
        system: {use: raft-node}
        nodes: 3
        time: {before: 1s, during: 6s, after: 1s}
        workloads: [{kind: register, clients: 3, rate: 50/s}]
        faults:
          - {upgrade: {on: n3, with: {flags: [--timeouts, auto]}}, at: 0s}
          - {upgrade: {with: {flags: [--no-such-flag]}}, at: 3s}";
    lab.folder.write("upgrade.yaml", playbook);
    lab.ordeal("run upgrade.yaml --flight-recorder").exits(1);
    let results = lab.latest("results.json");
    assert_contains(
        &results,
        &[
            "n1 exited before it was ready; n2 was left out",
            "n1 keeps exiting",
        ],
    );
    let command = lab.exec("n3", &["cat", "/run/ordeal/daemons/raft-node.pid.start"]);
    assert!(
        command.stdout.ends_with("--timeouts\0auto\0"),
        "{command:?}"
    );
    assert_contains(&command.stdout, &["ORDEAL_NODE_TRACE="]);

    let error = lab.run(&playbook.replace("flags", "flag")).exits(64).text();
    assert_contains(&error, &["did you mean `flags`?"]);
}

#[test]
fn a_port_in_use_is_a_failure_of_the_harness_and_leaves_no_daemon() {
    let Some(lab) = Lab::up("port", 5) else {
        return;
    };
    let error = lab
        .ordeal("run quickstart --set system.peer_port=22")
        .exits(3)
        .text();
    assert_contains(&error, &["in use"]);
    assert!(!lab.exec_ok("n1", &["pgrep", "ordeal-node"]));
}

#[test]
fn a_system_that_understands_no_request_is_a_failure_of_the_harness() {
    let Some(lab) = Lab::up("version", 1) else {
        return;
    };
    let playbook = "{name: old, system: {use: raft-node, with: {reads: unheard-of}}, nodes: 1,
                     time: {before: 1s, during: 1s, after: 1s},
                     workloads: [{kind: register, rate: 20/s, mix: {read: 1}}]}";
    let error = lab.run(playbook).exits(3).text();
    assert_contains(&error, &["no operation succeeded"]);
}

#[test]
fn the_safe_rows_of_the_gallery_are_those_that_must_be_valid() {
    let text = ordeal("gallery --safe --list").exits(0).stdout;
    assert!(text.contains("etcd") && !text.contains("invalid"), "{text}");
}

#[test]
fn a_user_defined_fault_may_run_in_the_background_and_is_healed_if_it_never_began() {
    let Some(lab) = Lab::up("command", 1) else {
        return;
    };
    let playbook = "
        name: own
        system: {use: raft-node}
        nodes: 1
        time: {before: 1s, during: 3s, after: 1s}
        workloads: [{kind: register, rate: 50/s, mix: {read: 1, write: 1}}]
        faults:
          - command:
              name: backup
              install: [sh, -c, 'INSTALL']
              verify: [test, -e, /run/backup]
              heal: [rm, /run/backup]
            at: 0s
            for: 1s";
    for (install, code) in [("sleep 600 & touch /run/backup", 0), ("false", 3)] {
        let text = playbook.replace("INSTALL", install);
        lab.run(&text).exits(code);
        let left = lab.exec("n1", &["ls", "/run/ordeal/commands"]);
        assert!(left.stdout.is_empty(), "{left:?}");
    }
}
