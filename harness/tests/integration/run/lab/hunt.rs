//! A hunt finds a bug that no client can see, and remembers it. A sound system passes.

use ordeal_runner::Plan;
use ordeal_store::RunFolder;
use serde_json::Value;

use crate::support::{Lab, Run, assert_contains, built, skip};

const FORGETFUL: &str = "\
name: forgetful
system: {use: raft-node, with: {binary: ordeal-node-bugs, bugs: [vote-not-persisted], flags: [--election-ticks, 300]}}
nodes: 2
time: {before: 0s, during: 2s, after: 4s}
workloads: [{kind: register, clients: 1, rate: 10/s}]
faults: [{kill: all, at: 0s, for: 100ms}]
";

#[test]
fn a_hunt_finds_a_broken_invariant_and_resumes() {
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let Some(lab) = Lab::up("hunt", 2) else {
        return;
    };
    let playbook = lab.folder.write("forgetful.yaml", FORGETFUL);
    let hunt = |time: &str| -> Value {
        let line = format!("hunt --json --confirm 1 --overtime 1h --for {time}");
        lab.ordeal(&line).arg(&playbook).exits(1).json()
    };
    let summary = hunt("1s");
    let finding = &summary["findings"][0];
    assert_eq!(finding["failure"]["anomaly"], "vote-lost", "{summary}");
    assert_eq!(finding["smallest"]["failed"], 1, "{summary}");
    assert_eq!(hunt("0s"), summary);
    let known = lab
        .ordeal("hunt --for 0s --known vote-lost")
        .arg(&playbook)
        .exits(0);
    assert_contains(&known.stdout, &["Vote lost after a kill (known)"]);
    let retest = lab
        .ordeal("findings retest --json")
        .arg(finding["id"].as_str().unwrap())
        .exits(1)
        .json();
    assert_eq!(retest["before"]["failed"], 1, "{retest}");
    let store = lab.folder.join("store");
    let faults = |run: &Value, file| {
        let file = store.join(run.as_str().unwrap()).join(file);
        let plan = Plan::read(&file, &[].into(), Some(1)).unwrap();
        serde_json::json!(plan.loaded.playbook.faults)
    };
    assert_eq!(
        faults(&retest["failed_in"], "playbook.yaml"),
        faults(&finding["smallest"]["run"], "recipe.yaml")
    );
    for line in ["report", "report ./store"] {
        let no_run = lab.ordeal(line).exits(64).stderr;
        assert_contains(&no_run, &["run `ordeal runs` for a list"]);
    }
    let run = finding["smallest"]["run"].as_str().expect("a name");
    let issue = lab.ordeal("report --upstream").arg(run).exits(0).stdout;
    assert_contains(
        &issue,
        &[
            "curl -X GET http://127.0.0.1:7000/status",
            "never forgets a vote",
            "synced-vote = item",
        ],
    );
}

#[test]
fn a_generated_episode_passes_on_a_sound_node_and_says_what_it_has_reached() {
    let Some(lab) = Lab::up("episode", 3) else {
        return;
    };
    let system = "extends: raft-node\npromises: {nodes: [3], workloads: [register], situations: {comet: a comet has struck}}";
    lab.folder.write("node.yaml", system);
    // The first episode of this seed has faults that overlap, so one strikes in a situation whatever the timing.
    let summary = lab
        .ordeal("hunt --system ./node.yaml --for 2s --episodes 3 --labs 1 --seed 1 --json")
        .exits(0)
        .json();
    assert_eq!(summary["episodes"], 1, "the time was over: {summary:#}");
    let run = RunFolder::open(&lab.folder.join("store"), "hunt").expect("one run");
    let results: Value = run.read_json("results.json").expect("results");
    let turns = results["faults"].as_array().expect("faults").iter();
    let restart = turns.max_by_key(|it| it["entry"].as_u64()).expect("a turn");
    assert_eq!(restart["outcome"], "effective", "{restart:#}");
    let replayed = Plan::replay(&run).expect("a plan").loaded.playbook.faults;
    let left_out = results["faults"]
        .to_string()
        .matches("the time of the search was over")
        .count();
    assert!(left_out > 0);
    let turns = results["faults"].as_array().expect("faults").iter();
    let struck = turns.filter(|it| it["outcome"] != "skipped");
    assert_eq!(replayed.len(), struck.count());
    let situations = summary["situations"].as_object().expect("a table");
    assert_eq!(situations["comet"]["runs"], 0, "{summary:#}");
    assert_eq!(situations["election"]["runs"], 1, "{summary:#}");
    let struck = situations
        .values()
        .filter_map(|it| it["struck"].as_object());
    assert!(struck.flatten().count() > 0, "{summary:#}");
    let page = std::fs::read_to_string(lab.folder.join(summary["page"].as_str().expect("a page")));
    assert_contains(
        &page.expect("the page"),
        &[
            "0 findings in 1 run",
            "<th>election</th>",
            "Not recognised in the logs: comet",
        ],
    );
}

const SMALL_LOG: &str = "
extends: raft-node
promises:
  nodes: [3]
  workloads: [register]
  settings:
    reads: [index]
    sessions, retries: [[false, 0]]
    flags: [&flags [--snapshot-entries, 100, --keep-entries, 10]]
  sweep: {with: {flags: *flags}}
";

#[test]
fn a_scene_finds_a_planted_bug_and_passes_the_sound_node() {
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let Some(lab) = Lab::up("scene", 3) else {
        return;
    };
    lab.folder.write("node.yaml", SMALL_LOG);
    let line =
        "hunt --system ./node.yaml --scenario scene:snapshot --for 1h --fail-fast --labs 1 --json";
    let planted = "--set binary=ordeal-node-bugs --set bugs=[partial-snapshot-fatal]";
    let summary = lab.ordeal(&format!("{line} {planted}")).exits(1).json();
    assert_contains(&summary["findings"].to_string(), &["snapshot"]);
    assert!(
        summary["stages"][0]["made"].as_u64() > Some(0),
        "{summary:#}"
    );

    let summary = lab.ordeal(&format!("{line} --passes 1")).exits(0).json();
    assert!(
        summary["stages"][0]["made"].as_u64() > Some(1),
        "{summary:#}"
    );
    assert_eq!(summary["pass"]["percent"], 100);
}

#[test]
fn a_playbook_is_only_valid_if_its_scene_occurs() {
    let Some(lab) = Lab::up("staged", 3) else {
        return;
    };
    let system = "
extends: raft-node
promises:
  scenes:
    lag:
      parts: [the-follower]
      shows: snapshot-installed
      ways: [[{kill: the-follower, until: {writes: 150}, for: 10m, steps: heal}]]
";
    lab.folder.write("node.yaml", system);
    let playbook = "
name: staged
parameters: {entries: 30}
system: {use: ./node.yaml, with: {flags: [--snapshot-entries, '${entries}', --keep-entries, 10]}}
nodes: 3
time: {before: 0s, during: 0s, after: 1s}
workloads: [{kind: set, clients: 6, rate: 300/s}]
scenes: [lag]
";
    lab.folder.write("test.yaml", playbook);
    lab.ordeal("run test.yaml").exits(0);
    let without_snapshot = lab.ordeal("run test.yaml --set entries=1000000").exits(2);
    assert_contains(
        &without_snapshot.stdout,
        &["the scene lag", "did not log `snapshot-installed`"],
    );
}

/// A scene finds a bug that needs its cluster or its promise, and the sound node survives its whole first pass.
fn find_with_scene(scene: &str, bug: &str) {
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let Some(lab) = Lab::up("promised", 5) else {
        return;
    };
    let line =
        format!("hunt --system raft-node --scenario scene:{scene} --for 1h --fail-fast --labs 1");
    lab.ordeal(&format!(
        "{line} --set binary=ordeal-node-bugs --set bugs=[{bug}]"
    ))
    .exits(1);
    lab.ordeal(&format!("{line} --passes 1")).exits(0);
}

#[test]
fn a_scene_finds_the_bug_that_needs_a_spare_node() {
    find_with_scene("spare", "joint-skipped");
}

#[test]
fn a_scene_finds_the_bug_that_needs_a_partial_partition() {
    find_with_scene("partial-partition", "no-check-quorum");
}

#[test]
fn a_scene_finds_the_bug_that_needs_an_emptied_disk() {
    find_with_scene("emptied-disk", "wiped-votes");
}

#[test]
fn a_scene_finds_the_bug_that_needs_another_setting() {
    find_with_scene("deposed-unaware", "lease-forever");
}

#[test]
fn a_scene_finds_the_bug_that_needs_a_change_after_an_election() {
    find_with_scene("change-after-election", "change-before-commit");
}

#[test]
fn no_scene_follows_one_whose_removed_voter_did_not_return() {
    let Some(lab) = Lab::up("no-return", 3) else {
        return;
    };
    let system = "extends: raft-node\nmembers: {add: [\"false\"], add-learner: [\"false\"], within: 2s}\n\
                  promises: {nodes: [3], workloads: [register]}";
    lab.folder.write("node.yaml", system);
    let line =
        "hunt --system ./node.yaml --scenario scene:leave --passes 1 --for 10m --labs 1 --seed 1";
    let hunt = lab.ordeal(line).attempt();
    // A strike on one of the two remaining voters can leave a run undecided.
    assert!(matches!(hunt.code, Some(0 | 2)), "{}", hunt.text());
    let mut left_out = 0;
    for run in ordeal_store::list(&lab.folder.join("store")).expect("runs") {
        let results: Value = run.read_json("results.json").expect("results");
        let turns = results["faults"].to_string();
        // A removal with an unknown outcome may have left all voters in place.
        let is_removal = |turn: &&Value| {
            turn["outcome"] == "effective" && turn.to_string().contains(" removed; before: ")
        };
        let removals = results["faults"].as_array().into_iter().flatten();
        assert!(removals.filter(is_removal).count() <= 1, "{turns}");
        left_out += turns.matches("left the cluster with fewer voters").count();
    }
    assert!(left_out > 0);
}
