//! The hunt, the sweep and the run on Compose of an earlier version.

use std::process::Command;

use serde_json::Value;

use super::fixtures::{self, FIFTH, FOURTH, SIXTH, THIRD};
use crate::support::{Lab, Run, assert_contains, read_json};
use crate::ways::Site;

/// A lab with the searches in its store, and the summary that one of them gave.
fn lab(commit: &str, summary: &str) -> Option<(Lab, Value)> {
    let lab = Lab::up("search-old", 1)?;
    let fixtures = fixtures::folder(commit);
    let mut tar = Command::new("tar");
    tar.arg("-xzf")
        .arg(fixtures.join("searches.tar.gz"))
        .current_dir(lab.folder.path())
        .exits(0);
    let summary = read_json(&lab.folder.join(summary));
    Some((lab, summary))
}

#[test]
fn a_hunt_keeps_its_findings_and_goes_on() {
    for commit in [THIRD, FOURTH, FIFTH, SIXTH] {
        resume_hunt(commit);
    }
}

fn without_added_fields(now: Value, stored: &Value) -> Value {
    match now {
        Value::Object(fields) => fields
            .into_iter()
            .filter_map(|(name, it)| {
                Some((name.clone(), without_added_fields(it, stored.get(name)?)))
            })
            .collect(),
        Value::Array(all) => all
            .into_iter()
            .enumerate()
            .map(|(at, it)| without_added_fields(it, &stored[at]))
            .collect(),
        other => other,
    }
}

fn resume_hunt(commit: &str) {
    let Some((lab, stored)) = lab(commit, "hunt.json") else {
        return;
    };
    let hunt = |time| {
        lab.ordeal(&format!(
            "hunt hunted.yaml --labs 1 --confirm 0 --json --for {time}"
        ))
        .exits(1)
        .json()
    };
    assert_eq!(without_added_fields(hunt("0s"), &stored), stored);
    assert!(hunt("1s")["runs"].as_u64() > stored["runs"].as_u64());
}

#[test]
fn a_hunt_keeps_the_strikes_of_its_scenes() {
    for commit in [FOURTH, FIFTH, SIXTH] {
        open_scenes(commit);
    }
}

fn open_scenes(commit: &str) {
    let Some((lab, stored)) = lab(commit, "scenes.json") else {
        return;
    };
    assert!(stored["stages"][0]["made"].as_u64() > Some(0));
    let line = "hunt --system /proc/self/cwd/staged.yaml --scenario scene:start-after-crash --for 0s --labs 1";
    let opened = lab.json(line);
    for field in ["runs", "stages"] {
        assert_eq!(opened[field], stored[field], "{field}");
    }
}

#[test]
fn a_hunt_is_as_far_in_its_first_pass_as_it_was() {
    let Some((lab, stored)) = lab(FIFTH, "pass.json") else {
        return;
    };
    assert!(stored["pass"]["percent"].as_u64() > Some(0));
    let line =
        "hunt --system /proc/self/cwd/staged.yaml --passes 1 --for 0s --labs 1 --store pass --json";
    let opened = lab.ordeal(line).exits(2).json();
    for pointer in ["/runs", "/behaviours", "/pass/name", "/pass/percent"] {
        assert_eq!(
            opened.pointer(pointer),
            stored.pointer(pointer),
            "{pointer}"
        );
    }
}

#[test]
fn a_sweep_keeps_its_findings_and_goes_on() {
    for commit in [THIRD, FOURTH, FIFTH, SIXTH] {
        resume_sweep(commit);
    }
}

fn resume_sweep(commit: &str) {
    let Some((lab, stored)) = lab(commit, "sweep.json") else {
        return;
    };
    let sweep = |more| {
        lab.ordeal(&format!(
            "sweep hunted.yaml --models kill,ext4 --labs 1 --json {more}"
        ))
        .exits(1)
        .json()
    };
    let opened = sweep("--for 0s");
    for pointer in [
        "/total",
        "/page",
        "/findings/0/fault",
        "/findings/0/reason",
        "/findings/0/states",
    ] {
        assert_eq!(
            opened.pointer(pointer),
            Some(stored.pointer(pointer).unwrap()),
            "{pointer}"
        );
    }
    let tried = |summary: &Value| summary["total"]["states_tried"].as_u64();
    assert!(tried(&sweep("--for 1s")) > tried(&stored));
}

#[test]
fn a_run_on_compose_is_reported_and_replayed() {
    let Some(site) = Site::compose() else { return };
    fixtures::copy(&format!("{THIRD}/services"), site.folder());
    for (verb, code) in [
        ("report", 0),
        ("report --upstream", 0),
        ("recheck", 1),
        ("replay", 1),
    ] {
        let output = site.ordeal(&format!("{verb} services")).exits(code);
        assert_contains(&output.stdout, &["given out twice"]);
    }
}
