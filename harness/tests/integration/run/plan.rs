//! The playbooks, campaigns and system files of this repository are valid, and errors in a playbook
//! show the line.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ordeal_playbook::{matrix, named};
use ordeal_runner::Plan;

use crate::support::{Folder, Run, assert_contains, read, repository};

/// The files of all campaigns, and those of all playbooks.
fn shipped() -> (Vec<PathBuf>, Vec<PathBuf>) {
    let files = named::all().into_iter();
    let files = files.map(|it| repository("playbooks").join(it.path));
    files.partition(|file| file.starts_with(repository("playbooks/campaigns")))
}

#[test]
fn every_playbook_is_valid_and_makes_the_same_plan_when_written_back() {
    let (_, found) = shipped();
    assert!(found.len() > 1);
    for file in found {
        let plan = Plan::read(&file, &BTreeMap::new(), Some(7));
        let plan = plan.unwrap_or_else(|mistake| panic!("{mistake}"));
        for (at, entry) in plan.loaded.playbook.faults.iter().enumerate() {
            let has_turn = plan.faults.iter().any(|it| it.entry == at);
            let name = file.display();
            // With `from`, `at` is a delay.
            let is_timed = !entry.when.at.is_empty() && entry.when.from.is_none();
            assert!(has_turn || !is_timed, "{name}: fault {at}");
        }
        let again = plan.loaded.written_again();
        let again = again.unwrap_or_else(|mistake| panic!("{}\n{mistake}", file.display()));
        let again = Plan::of(again, 7).unwrap();
        assert_eq!(again.faults, plan.faults, "{}", file.display());
        let load = |plan: &Plan| serde_json::to_value(&plan.loaded.playbook.workloads).unwrap();
        assert_eq!(load(&again), load(&plan), "{}", file.display());
    }
}

#[test]
fn every_campaign_of_this_repository_is_valid() {
    let (campaigns, _) = shipped();
    assert!(campaigns.len() > 1);
    for file in campaigns {
        let campaign = matrix::read(&file).unwrap_or_else(|mistake| panic!("{mistake}"));
        let cells = campaign.cells(&BTreeMap::new(), 1);
        let cells = cells.unwrap_or_else(|mistake| panic!("{mistake}"));
        assert!(cells.len() > 1);
        let mut seen = std::collections::BTreeSet::new();
        for cell in &cells {
            if seen.insert(&cell.labels) {
                Plan::of_cell(cell, "all", cells.len()).unwrap_or_else(|it| panic!("{it}"));
            }
        }
    }
}

#[test]
fn the_campaigns_run_every_playbook_that_can_run_unattended() {
    let mut left = named::all();
    left.retain(|it| !it.name.starts_with("campaigns/"));
    for campaign in ["examples", "gallery", "record", "own-builds"] {
        let matrix = matrix::read(&repository(&format!("playbooks/campaigns/{campaign}.yaml")));
        for cell in matrix.unwrap().cells(&BTreeMap::new(), 1).unwrap() {
            let file = cell.loaded.source.file.canonicalize().unwrap();
            left.retain(|it| !file.ends_with(&it.path));
        }
    }
    let left: Vec<&str> = left.iter().map(|it| it.name.as_str()).collect();
    // These have no fixed verdict, or need an operator, an hour or virtual machines.
    let exempt = ["canary/hunt", "membership/by-hand", "one-hour", "vagrant"];
    let exempt = exempt.map(|name| format!("raft-node/{name}"));
    assert_eq!(left, exempt, "add new playbooks to their system's rows/");
}

#[test]
fn a_group_of_faults_still_fits_a_small_cluster_when_written_back() {
    let folder = Folder::new();
    let text = "name: p\nsystem: {use: etcd}\nnodes: 3\nworkloads: [{kind: register}]\n";
    let file = folder.write("p.yaml", format!("{text}faults: standard\n"));
    let loaded = ordeal_playbook::load(&file, &BTreeMap::new()).unwrap();
    let again = Plan::of(loaded.written_again().unwrap(), 7).unwrap();
    assert_eq!(again.faults, Plan::of(loaded, 7).unwrap().faults);
}

/// The error for a playbook.
fn mistake(text: &str) -> String {
    let folder = Folder::new();
    let file = folder.write("p.yaml", text);
    let error = Plan::read(&file, &BTreeMap::new(), Some(1))
        .unwrap_err()
        .to_string();
    error.replace(&folder.path().display().to_string(), ".")
}

const HEAD: &str = "name: x\nsystem: {use: raft-node}\nworkloads: [{kind: register}]\n";

#[test]
fn an_unknown_key_is_an_error() {
    insta::assert_snapshot!(mistake(&format!("{HEAD}fautls: []\n")), @r"
    ./p.yaml:4:1: unknown field `fautls`, expected one of `name`, `about`, `include`, `parameters`, `secrets`, `system`, `nodes`, `founders`, `seed`, `time`, `workloads`, `commands`, `assertions`, `client_hosts`, `faults`, `nemesis`, `scenes`, `faults_at_once`, `flight_recorder`, `expect`
      |
    4 | fautls: []
      | ^
      = did you mean `faults`?
    ");
}

#[test]
fn a_misspelt_fault_is_an_error() {
    let error = mistake(&format!(
        "{HEAD}faults:\n  - partitoin: one\n    every: 5s\n"
    ));
    // Without the list of all faults, which grows.
    let (what, rest) = error.split_once(", expected one of `kill`").unwrap();
    let (_, shown) = rest.split_once('\n').unwrap();
    insta::assert_snapshot!(format!("{what}\n{shown}"), @r"
    ./p.yaml:5:5: faults[0]: unknown fault `partitoin`
      |
    5 |   - partitoin: one
      |     ^
      = did you mean `partition`?
    ");
}

#[test]
fn a_misspelt_partition_is_an_error() {
    insta::assert_snapshot!(mistake(&format!("{HEAD}faults:\n  - partition: majorty\n    every: 5s\n")), @r"
    ./p.yaml:5:16: faults[0].partition: unknown word `majorty`, expected one of `one`, `minority`, `majority`, `halves`, `ring`, `bridge`, `leader`, `there`, `random`, `one-way`, `link`, `groups`
      |
    5 |   - partition: majorty
      |                ^
      = did you mean `majority`?
    ");
}

#[test]
fn an_unknown_target_is_an_error() {
    insta::assert_snapshot!(mistake(&format!("{HEAD}faults:\n  - kill: minorty\n    every: 5s\n")), @r"
    ./p.yaml:5:5: unknown node `minorty`, expected one of n1, n2, n3, n4, n5
      |
    5 |   - kill: minorty
      |     ^
      = did you mean `minority`?
    ");
    for wrong in [
        "kill: n9, every: 5s",
        "kill: one, at: 1s, after: {caught-up: n9}",
    ] {
        let error = mistake(&format!("{HEAD}faults: [{{{wrong}}}]\n"));
        assert_contains(&error, &["unknown node `n9`"]);
    }
}

#[test]
fn a_duplicate_key_is_an_error() {
    insta::assert_snapshot!(mistake(&format!("{HEAD}nodes: 3\nseed: 1\nnodes: 5\n")), @r"
    ./p.yaml:6:1: duplicate field `nodes`
      |
    6 | nodes: 5
      | ^
    ");
}

#[test]
fn an_unknown_model_is_an_error() {
    let text = HEAD.replace("kind: register", "kind: register, check: linearisable");
    assert!(mistake(&text).starts_with("./p.yaml:3:30: unknown model \"linearisable\""));
}

#[test]
fn a_very_long_line_is_cut_in_the_error() {
    let text = HEAD.replace("name: x", &format!("name: {{{}: 1}}", "x".repeat(5_000)));
    assert!(mistake(&text).len() < 1_000);
}

#[test]
fn a_duration_without_a_unit_is_an_error() {
    insta::assert_snapshot!(mistake(&format!("{HEAD}time: {{before: 3}}\n")), @r"
    ./p.yaml:4:16: time.before: `3` has no unit; expected a duration with its unit, such as `500ms`, `10s` or `2m`
      |
    4 | time: {before: 3}
      |                ^
    ");
}

#[test]
fn an_unknown_system_is_an_error() {
    insta::assert_snapshot!(mistake(&HEAD.replace("raft-node", "raft-nod")), @r"
    ./p.yaml:2:10: unknown system `raft-nod`: no `systems` folder here or above has raft-nod.yaml; did you mean `raft-node`?
      |
    2 | system: {use: raft-nod}
      |          ^
    ");
}

#[test]
fn an_unknown_parameter_is_an_error() {
    insta::assert_snapshot!(mistake(&HEAD.replace("raft-node", "raft-node, with: {read: stale}")), @r"
    ./p.yaml:2:33: unknown parameter `read` for the system `raft-node`; did you mean `reads`?
      |
    2 | system: {use: raft-node, with: {read: stale}}
      |                                 ^
    ");
}

#[test]
fn more_readers_than_clients_are_an_error() {
    let text = HEAD.replace("kind: register", "kind: register, clients: 6, readers: 9");
    assert!(mistake(&text).contains("9 readers, but only 6 clients"));
}

#[test]
fn a_coverage_goal_without_its_fault_is_an_error() {
    insta::assert_snapshot!(mistake(&format!("{HEAD}expect:\n  faults: {{kill: 1}}\n")), @r"
    ./p.yaml:5:12: this playbook has no fault `kill`; its faults: none
      |
    5 |   faults: {kill: 1}
      |            ^
    ");
}

#[test]
fn mistakes_in_commands_are_errors() {
    let command = |keys: &str| format!("commands: [{{name: a, {keys}}}]");
    for (text, expected) in [
        (String::new(), "expected `workloads` with an entry"),
        (command("run: []"), "expected a program"),
        (command("run: [x, '{{ node.adress }}']"), "node.adress"),
        (command("run: [x], env: {A: '{{ prot }}'}"), "prot"),
        (command("run: [x], tolerate: [0]"), "codes from 1 to 255"),
        (command("run: [x]}, {name: a, run: [y]"), "has this name"),
        (
            command("run: [x]") + "\nexpect: {outage: 1s}",
            "about clients",
        ),
    ] {
        let error = mistake(&format!("name: x\nsystem: {{use: raft-node}}\n{text}\n"));
        assert_contains(&error, &[expected]);
    }
}

#[test]
fn a_missing_file_is_an_error() {
    let error = Plan::read(Path::new("nowhere.yaml"), &BTreeMap::new(), None).unwrap_err();
    assert_eq!(
        error.to_string(),
        "nowhere.yaml: no such file\n  = `ordeal playbook list` shows the playbooks that come with ordeal"
    );
}

#[test]
fn a_template_that_grows_without_bound_is_stopped() {
    let doubled = format!(
        "{{% set a = 'xxxxxxxx' %}}{}",
        "{% set a = a ~ a %}".repeat(40)
    );
    let folder = Folder::new();
    let etcd = read(&repository("playbooks/etcd/etcd.yaml"));
    for hostile in [&doubled, "{{ '%99999999999d' | format(1) }}"] {
        let text = etcd.replace("--logger=zap", &format!("\"{hostile}\""));
        assert_ne!(text, etcd);
        folder.write("hostile.yaml", text);
        let error = folder.ordeal("playbook lint hostile.yaml").exits(64).text();
        assert_contains(&error, &["more than 1024 MiB of memory"]);
    }
}
