//! From a hunt to a fixed bug.

use serde_json::Value;

use super::site::Site;
use super::table::advice;
use crate::support::{Run, assert_contains};

const PLAYBOOK: &str = "
name: panics
system: {use: ./ids.yaml, with: {flaw: two-panics}}
nodes: 2
time: {before: 1s, during: 0s, after: 300ms}
workloads: [{kind: unique-ids, clients: 2, rate: 40/s}]
faults: [{kill: all, from: recovery, for: 100ms}]
";

#[test]
fn two_panics_are_two_findings_that_become_known_fixed_and_back() {
    let Some(site) = Site::lab_of(2) else { return };
    site.folder().write("test.yaml", PLAYBOOK);
    let hunt = site
        .ordeal("hunt test.yaml --for 1s --labs 1 --fail-fast --known torn")
        .exits(1);
    assert_contains(
        &hunt.stdout,
        &["Node crashes: page ", " is torn (known)", " is missing\n"],
    );
    let field = |name: &str, code| {
        let all = site.ordeal("findings --check --json").exits(code).json();
        let mut all: Vec<Value> = serde_json::from_value(all).unwrap();
        all.sort_by_key(|it| it["title"].to_string());
        all.iter()
            .map(|it| it[name].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let ids = field("id", 1);
    site.ordeal(&format!(
        "findings known {} --link https://example.org/7",
        ids[0]
    ))
    .exits(0);
    assert_eq!(field("state", 1), ["known", "new"]);

    let retest = |more: &str| site.ordeal(&format!("findings retest {} {more}", ids[1]));
    assert_contains(&hunt.stdout, &[&ids[0], &ids[1]]);
    retest("--set flaw=none --runs 1").exits(2);
    assert_contains(
        &retest("--set flaw=none").exits(0).stdout,
        &["is fixed", "3 runs passed", "97%"],
    );
    assert_eq!(field("state", 0), ["known", "fixed"]);
    let listed = site.ordeal("findings").exits(0).stdout;
    assert_contains(&listed, &["a retest has passed", "with `flaw` changed"]);
    assert_contains(&retest("").exits(1).stdout, &["is not fixed"]);
    assert_eq!(field("state", 1), ["known", "back"]);
    let moved = retest("--set flaw=another-panic --runs 1").exits(1);
    assert_contains(
        &moved.stdout,
        &["still fails", "now as `crashes: the index is empty`"],
    );
}

#[test]
fn a_retest_measures_the_old_build_from_the_program_that_the_run_has_kept() {
    let Some(site) = Site::lab() else { return };
    site.folder()
        .write("test.yaml", PLAYBOOK.replace("nodes: 2", "nodes: 1"));
    site.ordeal("run test.yaml").exits(1);
    let all = site.ordeal("findings --json").exits(0).json();
    let id = all[0]["id"].as_str().unwrap();
    let retest = |more: &str| site.ordeal(&format!("findings retest {id} --labs 1 {more}"));
    let fix =
        "sed -i s/two-panics/fixed/ server.go && CGO_ENABLED=0 go build -o image/server server.go";
    site.shell(fix).exits(0);

    let kept = site.folder().join("store/latest/systems/image/server");
    std::fs::rename(&kept, site.folder().join("aside")).unwrap();
    let log = retest("--runs 1").exits(2).stderr;
    let (before_any_run, _) = log.split_once("with seed").unwrap();
    assert_contains(before_any_run, &["cannot measure how often"]);
    assert_contains(&log, &["1 of 1 runs have passed"]);

    std::fs::rename(site.folder().join("aside"), &kept).unwrap();
    assert_contains(
        &retest("").exits(0).stdout,
        &["is fixed", "3 of 3 repetitions"],
    );
    // A replay of a run on the kept program tests the user's files again.
    let all = site.ordeal("findings --check --json").exits(0).json();
    let last = all[0]["last"]["run"].as_str().unwrap();
    site.ordeal(&format!("replay {last}")).exits(0);
}

#[test]
fn a_panic_in_a_container_is_a_finding_with_its_title() {
    let Some(site) = Site::compose() else { return };
    site.shell("sed -i s/no-sync/two-panics/ compose.yaml")
        .exits(0);
    site.folder().write(
        "test.yaml",
        PLAYBOOK.replace(", with: {flaw: two-panics}", ""),
    );
    site.ordeal("run test.yaml").exits(1);
    assert_contains(
        &site.ordeal("findings").exits(0).stdout,
        &["Node crashes: segment ", " is missing"],
    );
}

/// One write fails, for which the first process exits. The flaw only shows in the next one.
const AFTER_A_DISK_ERROR: &str = "
name: restarts
system: {use: ./ids.yaml}
nodes: 1
time: {before: 1s, during: 3s, after: 1s}
workloads: [{kind: unique-ids, clients: 2, rate: 40/s}]
faults: [{disk: {fail: write, nth: 1, on: n1}, at: 0s, for: 2s}]
";

/// `file` has the server's flaw.
fn only_the_process_that_met_a_disk_error_is_excused(site: &Site, file: &str) {
    site.folder().write("test.yaml", AFTER_A_DISK_ERROR);
    let mut former = "no-sync";
    for (flaw, code, title) in [
        ("none", 0, ""),
        ("exits-at-a-restart", 2, "the counter is corrupt"),
        ("another-panic", 1, "crashes: the index is empty"),
    ] {
        site.shell(&format!("sed -i s/{former}/{flaw}/ {file}"))
            .exits(0);
        site.ordeal("run test.yaml").exits(code);
        assert_contains(
            &site.ordeal("findings --check").exits(code).stdout,
            &[title],
        );
        former = flaw;
    }
}

#[test]
fn a_disk_error_excuses_one_process_over_ssh() {
    let Some(site) = Site::ssh() else { return };
    only_the_process_that_met_a_disk_error_is_excused(&site, "ids.yaml");
}

#[test]
fn a_disk_error_excuses_one_process_on_compose() {
    let Some(site) = Site::compose() else { return };
    only_the_process_that_met_a_disk_error_is_excused(&site, "compose.yaml");
}

#[test]
fn a_playbook_names_a_scene_and_its_failure_gets_data_a_story_and_a_recipe() {
    let Some(site) = Site::lab_of(2) else { return };
    let (head, _) = PLAYBOOK.split_once("faults:").unwrap();
    site.folder()
        .write("test.yaml", format!("{head}scenes: [sunrise]"));
    assert_contains(
        &site.ordeal("run test.yaml").exits(64).stderr,
        &["unknown scene", "start-after-crash"],
    );
    let faults = "faults: [{pause: one, from: recovery, for: 100ms}]\nscenes: [start-after-crash]";
    site.folder().write("test.yaml", [head, faults].concat());
    assert_contains(
        &site.ordeal("run test.yaml").exits(1).stdout,
        &["Ordeal killed n1, n2", " is torn"],
    );
    assert_contains(
        &site
            .shell("tar tf store/latest/data/n2.tar.gz")
            .exits(0)
            .stdout,
        &["ids/"],
    );

    let shrunk = site
        .ordeal("shrink latest --tries 1 --confirm 1")
        .exits(0)
        .stdout;
    let recipe = site.shell("cat store/2*/recipe.yaml").exits(0).stdout;
    assert!(
        recipe.lines().count() <= 12 && recipe.contains("kill") && !recipe.contains("pause"),
        "{recipe}"
    );
    site.shell(&format!("{} --set system.flaw=none", advice(&shrunk)[0]))
        .exits(0);
}
