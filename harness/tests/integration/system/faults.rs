//! Faults that a system file defines.

use std::collections::BTreeMap;

use ordeal_runner::Plan;
use serde_json::json;

use crate::support::{Folder, Lab, Run, assert_contains};

const NODE: &str = include_str!("../../../../playbooks/raft-node/raft-node.yaml");

const FAULTS: &str = "
faults:
  slow-backup:
    on: all
    install: [sh, -c, 'echo {{ node.name }}:{{ peer_port }} | tee -a /run/backups >/run/backup']
    verify: [test, -e, /run/backup]
    heal: [rm, /run/backup]
";

const PLAYBOOK: &str = "
name: own
system: {use: ./system.yaml, with: {peer_port: 7555}}
nodes: 2
time: {before: 1s, during: 3s, after: 1s}
workloads: [{kind: register, rate: 50/s, mix: {read: 1, write: 1}}]
faults: [{command: COMMAND, at: 0s, for: 1s}]
";

fn write_files(folder: &Folder, faults: &str, command: &str) {
    folder.write("system.yaml", [NODE, faults].concat());
    let playbook = PLAYBOOK.replace("COMMAND", command);
    folder.write("own.yaml", playbook);
}

/// The options of the planned fault, or the mistake.
fn planned(faults: &str, command: &str) -> Result<serde_json::Value, String> {
    let folder = Folder::new();
    write_files(&folder, faults, command);
    let plan = Plan::read(&folder.join("own.yaml"), &BTreeMap::new(), Some(1));
    let plan = plan.map_err(|mistake| mistake.to_string())?;
    let fault = json!(plan.loaded.playbook.faults[0].fault);
    Ok(fault["command"].clone())
}

#[test]
fn the_playbook_overrides_the_system_file() {
    for (command, on) in [
        ("slow-backup", "all"),
        ("{name: slow-backup, on: leader}", "leader"),
        (
            "{name: slow-backup, install: [a], verify: [b], heal: [c]}",
            "one",
        ),
    ] {
        assert_eq!(planned(FAULTS, command).expect(command)["on"], on);
    }
}

#[test]
fn an_unknown_name_is_refused_with_the_known_ones() {
    let mistake = planned(FAULTS, "restore").expect_err("a mistake");
    assert_contains(&mistake, &["expected one of slow-backup"]);
}

#[test]
fn a_wrong_template_is_a_mistake_in_the_system_file() {
    let faults = FAULTS.replace("node.name", "node.nmae");
    let mistake = planned(&faults, "slow-backup").expect_err("a mistake");
    assert_contains(&mistake, &["system.yaml", "nmae"]);
}

#[test]
fn the_fault_works_in_a_run_in_its_replay_and_by_hand() {
    let Some(lab) = Lab::up("sysfault", 2) else {
        return;
    };
    write_files(&lab.folder, FAULTS, "slow-backup");
    lab.ordeal("run own.yaml").exits(0);
    let results = lab.ordeal("replay --times 2 --json").exits(0).json();
    assert_eq!(results.as_array().map(Vec::len), Some(2));
    for (line, code) in [
        (
            "fault command slow-backup --for 1s --system ./system.yaml",
            0,
        ),
        ("fault command restore --system ./system.yaml", 64),
    ] {
        lab.ordeal(line).exits(code);
    }
    for node in ["n1", "n2"] {
        let log = lab.exec(node, &["cat", "/run/backups"]);
        let expected = format!("{node}:7555\n").repeat(4);
        assert_eq!(log.stdout, expected);
        assert!(!lab.exec_ok(node, &["ls", "/run/backup"]));
    }
}
