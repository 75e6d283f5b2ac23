//! The shards of a campaign together are the whole campaign.

mod support;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use support::Lab;

fn matrix() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../playbooks/campaigns/smoke.yaml")
}

fn ordeal(arguments: &[&str], store: &Path) -> Value {
    let output = support::command(arguments)
        .arg("--json")
        .arg("--store")
        .arg(store)
        .output()
        .expect("ordeal runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {stderr}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Number, seed, labels and verdict of each run.
fn plan(summary: &Value) -> BTreeSet<String> {
    let runs = summary["runs"].as_array().expect("runs").iter();
    let about = |run: &Value| {
        let of = |key: &str| run[key].to_string();
        [of("number"), of("seed"), of("labels"), of("verdict")].join(" ")
    };
    runs.map(about).collect()
}

#[test]
fn all_shards_merged_are_the_whole_campaign() {
    let Some(lab) = Lab::up("campaign", 3) else {
        return;
    };
    let stores = tempfile::tempdir().expect("a folder");
    let store = |name: &str| stores.path().join(name);
    let (matrix, on) = (matrix(), lab.selector());
    let run = ["run", "--seed", "5", "--on", &on, "--matrix"];
    let run = [&run[..], &[matrix.to_str().expect("text")]].concat();
    for shard in ["1/3", "2/3", "3/3"] {
        let of_shard = store(shard.trim_end_matches("/3"));
        ordeal(&[&run[..], &["--shard", shard]].concat(), &of_shard);
        let path = of_shard.to_str().expect("text").to_owned();
        ordeal(&["runs", "merge", &path], &store("all"));
    }
    let summary = || ordeal(&["runs", "--campaign", "smoke"], &store("all"));
    let merged = summary();
    assert_eq!(plan(&merged).len(), 4, "{merged}");

    // Only the run whose results are lost is repeated.
    let lost = merged["runs"][0]["run"].as_str().expect("a name");
    let results = store("all").join(lost).join("results.json");
    std::fs::rename(&results, store("lost")).expect("renamed");
    let resumed = ordeal(&[&run[..], &["--resume"]].concat(), &store("all"));
    assert_eq!(plan(&resumed), plan(&merged));
    assert_eq!(
        ordeal(&["runs"], &store("all")).as_array().map(Vec::len),
        Some(5)
    );

    // If they turn up again, the run counts once.
    std::fs::rename(store("lost"), &results).expect("renamed");
    assert_eq!(summary()["runs"].as_array().map(Vec::len), Some(4));
}
