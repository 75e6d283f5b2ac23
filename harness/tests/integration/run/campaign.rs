//! Campaigns in a lab: their shards, and several systems in a row.

use std::collections::BTreeSet;

use crate::support::{Lab, Run, repository};
use serde_json::Value;

/// Number, seed, labels and verdict of each run.
fn plan(summary: &Value) -> BTreeSet<String> {
    let runs = summary["runs"].as_array().expect("runs").iter();
    let about = |run: &Value| {
        let of = |key: &str| run.get(key).expect(key).to_string();
        [of("number"), of("seed"), of("labels"), of("verdict")].join(" ")
    };
    runs.map(about).collect()
}

#[test]
fn all_shards_merged_are_the_whole_campaign() {
    let Some(lab) = Lab::up("campaign", 3) else {
        return;
    };
    let matrix = repository("playbooks/campaigns/smoke.yaml");
    let run = |options: &str| {
        let mut command = lab.ordeal(&format!("run --seed 5 --json {options}"));
        command.arg("--matrix").arg(&matrix).exits(0).json()
    };
    let query = |line: &str| lab.folder.ordeal(line).arg("--json").exits(0).json();
    for shard in 1..=3 {
        run(&format!("--shard {shard}/3 --store shard-{shard}"));
        query(&format!("runs merge shard-{shard}"));
    }
    let summary = || query("runs --campaign smoke");
    let merged = summary();
    assert_eq!(plan(&merged).len(), 4, "{merged}");

    // Only the run whose results are lost is repeated.
    let lost = merged["runs"][0]["run"].as_str().expect("a name");
    let results = lab.folder.join("store").join(lost).join("results.json");
    std::fs::rename(&results, lab.folder.join("lost")).expect("renamed");
    let resumed = run("--resume");
    assert_eq!(plan(&resumed), plan(&merged));
    assert_eq!(query("runs").as_array().map(Vec::len), Some(5));

    // If they turn up again, the run counts once.
    std::fs::rename(lab.folder.join("lost"), &results).expect("renamed");
    assert_eq!(summary()["runs"].as_array().map(Vec::len), Some(4));
}

#[test]
fn a_campaign_deletes_the_data_of_the_systems_that_it_has_finished() {
    let Some(lab) = Lab::up("systems", 1) else {
        return;
    };
    for system in ["example", "raft-node"] {
        let playbook = format!(
            "name: {system}\nsystem: {{use: {system}}}\nnodes: 1\n\
             time: {{before: 0s, during: 1s, after: 0s}}\n\
             workloads: [{{kind: register, mix: {{read: 1, write: 1}}}}]\n"
        );
        lab.folder.write(&format!("{system}.yaml"), &playbook);
    }
    lab.ordeal("run example.yaml raft-node.yaml").exits(0);
    assert!(!lab.exec_ok("n1", &["test", "-e", "/var/lib/my-system/data"]));
    assert!(lab.exec_ok("n1", &["test", "-e", "/var/lib/ordeal/data"]));
}
