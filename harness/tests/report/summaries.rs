//! A summary names what was tested, and says only what the run's files prove.

use std::path::Path;

use ordeal_store::verdict::{INVARIANTS, Property, Violation};
use serde_json::{Value, json};

use crate::fixture::{Broken, Plan};
use crate::report;
use crate::support::{Lab, Run, assert_contains, read, read_json};

const SECOND: u64 = 1_000_000_000;

fn edit(folder: &Path, name: &str, change: impl FnOnce(&mut Value)) {
    let mut value = read_json(&folder.join(name));
    change(&mut value);
    std::fs::write(folder.join(name), value.to_string()).expect("the folder is ours");
}

/// Asserts that each format has these texts, apart from its escapes.
fn assert_everywhere(folder: &Path, texts: &[&str]) {
    for format in ["text", "markdown", "junit", "html", "json"] {
        let text = report(folder, format).replace("&#x2f;", "/");
        let text = text.replace("&quot;", "\"").replace('\\', "");
        for wanted in texts {
            assert!(text.contains(wanted), "missing in {format}: {wanted}");
        }
    }
}

#[test]
fn every_format_names_what_was_tested() {
    let folder = Plan::broken("tested", Broken::StaleRead).write();
    edit(&folder, "run.json", |run| {
        run["system"]["parameters"] = json!({"reads": "by-lease"});
    });
    let setup = json!({
        "nodes": 5,
        "workloads": [{"kind": "register", "clients": "4n"}],
        "faults": [
            {"power-cut": {"on": "there"}, "after": {"fsync": "*.wal"}, "every": "3s"},
            {"partition": {"shape": "ring"}, "at": ["5s"]},
        ],
        "servers": {"deployed": {"n1": "7.1", "n2": "7.1"}, "at_end": {"n1": "7.1", "n2": "7.2"}},
    });
    std::fs::write(folder.join("setup.json"), setup.to_string()).expect("the folder is ours");
    edit(&folder, "results.json", |it| {
        it["faults"][0]["entry"] = 0.into();
    });
    let command = format!("ordeal run {}/playbook.yaml --seed 42", folder.display());
    assert_everywhere(
        &folder,
        &[
            "7.1, at the end 7.1 (n1), 7.2 (n2)",
            "by-lease",
            "register, clients: 4n",
            "power-cut: {on: there}, after: {fsync: \"*.wal\"}, every: 3s (installed 1 time)",
            "partition: {shape: ring}, at: [5s] (never installed)",
            "tested/playbook.yaml --seed 42",
        ],
    );
    assert_contains(&report(&folder, "text"), &[&command]);
    let markdown = report(&folder, "markdown");
    assert!(!markdown.contains(&*folder.to_string_lossy()), "{markdown}");
}

#[test]
fn a_run_that_did_not_record_its_setup_says_so() {
    let text = report(&Plan::new("no-setup").write(), "text");
    assert_contains(
        &text,
        &[
            "raft-node, version unknown (it was not recorded)",
            "installed: kill (2 times)",
            "replicas: not compared",
        ],
    );
}

#[test]
fn a_violation_is_headed_by_its_name_and_lists_its_operations() {
    let folder = Plan::broken("named", Broken::StaleRead).write();
    assert_contains(&report(&folder, "text"), &["INVALID  stale read\n"]);
    assert_everywhere(&folder, &["stale read", "process 9 on n5: read → 17"]);
    let folder = Plan::broken("named-loss", Broken::LostItem).write();
    assert_everywhere(&folder, &["lost write", "process 1: enqueue 7"]);
}

#[test]
fn every_violated_invariant_is_shown() {
    let folder = Plan::new("invariants").write();
    let violations = [
        ("two-leaders", "term 4 has two"),
        ("vote-lost", "n2 forgot"),
    ];
    let violations = violations.map(|(name, description)| Violation {
        nodes: vec!["n2".into()],
        name,
        description: description.into(),
        time_ns: 6 * SECOND,
    });
    edit(&folder, "results.json", |results| {
        results["properties"][1] = json!(Property::observed(INVARIANTS, &violations));
        // The findings count, not the reason.
        results["properties"][1]["reason"] = "term 4 has two".into();
        results["not_checked"] = json!({"replicas": "n3 lags"});
    });
    assert_everywhere(
        &folder,
        &[
            "two leaders",
            "vote lost",
            "n2 forgot",
            "replicas: not compared: n3 lags",
        ],
    );
}

#[test]
fn a_story_begins_with_the_earliest_anomaly_and_tells_a_worse_one_second() {
    let folder = Plan::broken("earliest", Broken::LostItem).write();
    edit(&folder, "results.json", |results| {
        let anomalies = results["properties"][1]["report"]["anomalies"]
            .as_array_mut()
            .expect("a list");
        let mut earlier = anomalies[0].clone();
        earlier["name"] = "unexpected".into();
        for op in earlier["ops"].as_array_mut().expect("a list") {
            op["time"] = SECOND.into();
        }
        anomalies.push(earlier);
    });
    let json: Value = serde_json::from_str(&report(&folder, "json")).expect("JSON");
    let story = json["story"].as_array().expect("a list");
    let anomalies: Vec<_> = story
        .iter()
        .filter_map(|it| it["anomaly"].as_str())
        .collect();
    assert_eq!(anomalies, ["unexpected", "lost"]);
    assert_contains(&story[0].to_string(), &["No fault came before"]);
}

#[test]
fn a_role_that_changed_around_the_answer_is_uncertain() {
    let folder = Plan::broken("paused", Broken::StaleRead).write();
    edit(&folder, "results.json", |it| it["faults"] = json!([]));
    // n5 answers the read at 18.421 s. The poll that was sent before is answered after it.
    let polls = [(12_000, "n5"), (18_000, "n2"), (18_800, "n2")].map(|(ms, leader)| {
        json!({"time": ms * (SECOND / 1_000), "node": "n5", "leader": leader}).to_string() + "\n"
    });
    std::fs::write(folder.join("gauges.jsonl"), polls.concat()).expect("the folder is ours");
    let text = report(&folder, "text");
    assert_contains(&text, &["n5 (leader, then follower) returned 17"]);
}

#[test]
fn a_real_run_names_the_version_of_its_server_and_can_be_repeated() {
    let Some(lab) = Lab::up("tested", 1) else {
        return;
    };
    lab.folder.write(
        "tested.yaml",
        "name: tested\nsystem: {use: raft-node}\nnodes: 1\n\
         time: {before: 500ms, during: 1s, after: 500ms}\n\
         workloads: [{kind: register, clients: 2, rate: 100/s}]\n",
    );
    let text = lab
        .ordeal("run tested.yaml --set system.reads=lease")
        .exits(0)
        .stdout;
    let system = concat!("raft-node ", env!("CARGO_PKG_VERSION"), " on 1 node");
    let replicas = "replicas: not compared: the cluster has only one member";
    assert_contains(&text, &[system, "reads: lease", replicas]);
    let run = lab.folder.join("store/latest");
    assert_contains(&read(&run.join("summary.md")), &[system, replicas]);
    let stored = &read_json(&run.join("results.json"))["figures"]["response_time"]["read"];
    let json: Value = serde_json::from_str(&report(&run, "json")).expect("JSON");
    let p50_us = json["functions"]["read"]["p50_us"]
        .as_f64()
        .expect("a median");
    assert_eq!(stored["p50_ms"], p50_us / 1e3);

    let command = json["tested"]["command"].as_str().expect("a command");
    let (arguments, _) = command.split_once(" --on ").unwrap_or((command, ""));
    let again = lab.ordeal(arguments.trim_start_matches("ordeal ")).exits(0);
    assert_contains(&again.stdout, &[system, "reads: lease"]);
}
