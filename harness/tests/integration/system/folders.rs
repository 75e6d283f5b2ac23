//! A system is a folder: campaigns collect its rows, and its playbooks find its system file.

use std::collections::BTreeMap;
use std::fs;

use ordeal_playbook::{matrix, named};
use ordeal_runner::Plan;
use ordeal_system::shipped;

use crate::support::{Folder, Run, assert_contains};

/// The value of a label in each run of a campaign.
fn labels(folder: &Folder, campaign: &str, label: &str) -> Vec<String> {
    let campaign = matrix::read(&folder.join(campaign)).unwrap();
    let cells = campaign.cells(&BTreeMap::new(), 1).unwrap();
    cells.iter().map(|it| it.labels[label].clone()).collect()
}

#[test]
fn a_campaign_collects_the_rows_of_new_folders() {
    let folder = Folder::new();
    folder.write("all.yaml", "name: all\nrows: ['*/rows/gallery.yaml']");
    for name in ["b-db", "a-db"] {
        let line = format!("new system {name} --folder {name}");
        folder.ordeal(&line).exits(0);
    }
    assert_eq!(labels(&folder, "all.yaml", "system"), ["a-db", "b-db"]);
    let lint = "playbook lint all.yaml a-db/rows/gallery.yaml";
    folder.ordeal(lint).exits(0);

    // A second system in a folder leaves its rows alone.
    folder.ordeal("new system c-db --folder a-db").exits(0);
    assert_eq!(labels(&folder, "all.yaml", "system"), ["a-db", "b-db"]);

    let axes =
        "name: all\nrows: ['*/rows/more.yaml']\naxes: {n: {one: {nodes: 1}, two: {nodes: 2}}}";
    folder.write("all.yaml", axes);
    folder.write(
        "b-db/rows/more.yaml",
        "name: b\nplaybooks: [../b-db-test.yaml]",
    );
    assert_eq!(labels(&folder, "all.yaml", "n"), ["one", "two"]);
}

#[test]
fn a_mistake_in_rows_is_shown_in_its_file() {
    let folder = Folder::new();
    folder.write("all.yaml", "name: all\nrows: ['*/rows/a.yaml']");
    let error = || folder.ordeal("playbook lint all.yaml").exits(64).text();
    assert_contains(&error(), &["all.yaml:2:", "no file matches"]);
    for (rows, line, expected) in [
        ("playbooks: [absent.yaml]", 2, "no such file"),
        (
            "playbooks: [quickstart]\nverdict: invalid",
            3,
            "cannot collect `verdict`",
        ),
        ("rows: [a.yaml]", 2, "cannot collect `rows`"),
        (
            "runs: [{playbook: quickstart, labels: {}, symptom: x}]",
            2,
            "a symptom needs",
        ),
    ] {
        folder.write("db/rows/a.yaml", format!("name: a\n{rows}"));
        assert_contains(&error(), &[&format!("db/rows/a.yaml:{line}:"), expected]);
    }
}

#[test]
fn a_name_means_the_file_in_a_systems_folder_and_no_other() {
    let folder = Folder::new();
    let playbook = "name: p\nsystem: etcd\nworkloads: [{kind: register}]";
    folder.write("db/etcd.yaml", "extends: etcd\nabout: mine");
    let files = ["db/canary/p.yaml", "other/p.yaml"].map(|it| folder.write(it, playbook));
    let are_mine = || {
        files.each_ref().map(|file| {
            let plan = Plan::read(file, &BTreeMap::new(), Some(1)).unwrap();
            plan.system.definition.about == "mine"
        })
    };
    assert_eq!(are_mine(), [false, false]);
    fs::create_dir(folder.join("db/rows")).unwrap();
    assert_eq!(are_mine(), [true, false]);
    fs::create_dir(folder.join("campaigns")).unwrap();
    folder.write("campaigns/gallery.yaml", "");
    assert_eq!(are_mine(), [true, true]);
}

#[test]
fn the_program_has_every_playbook_of_the_repository() {
    let listed = Folder::new().ordeal("playbook list --json").exits(0).json();
    let listed = listed.as_array().unwrap().iter();
    let listed: Vec<&str> = listed.map(|it| it["path"].as_str().unwrap()).collect();
    let paths: Vec<String> = named::all().into_iter().map(|it| it.path).collect();
    assert_eq!(listed, paths);
}

#[test]
fn every_file_of_rows_has_a_campaign_and_every_system_its_own_name() {
    for path in shipped::documents() {
        if let Some((_, file)) = path.split_once("/rows/") {
            let campaign = shipped::text(&format!("campaigns/{file}")).unwrap_or_default();
            let pattern = format!("../*/rows/{file}");
            assert!(campaign.contains(&pattern), "no campaign collects {path}");
        }
    }
    let mut systems = BTreeMap::new();
    for (name, path) in shipped::systems(|_| true) {
        assert_eq!(systems.insert(name, path.clone()), None, "{path}");
    }
}
