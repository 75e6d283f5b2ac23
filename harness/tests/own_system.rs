//! `ordeal new` writes files that work at once, and `ordeal try` shows whether they do.

mod support;

use std::fs;
use std::process::Command;

use serde_json::Value;
use support::{Lab, assert_contains, text_of};
use tempfile::TempDir;

/// Runs `ordeal new system` in a new folder. Returns the folder and the text of the system file.
fn new_system(name: &str, options: &[&str]) -> (TempDir, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let mut new = support::command(&["new", "system", name]);
    support::exits_with(0, new.args(options).current_dir(&folder));
    let text = fs::read_to_string(folder.path().join(format!("{name}.yaml")));
    (folder, text.expect("it was written"))
}

#[test]
fn a_new_system_works_at_once_in_every_language() {
    let Some(lab) = Lab::up("new", 1) else {
        return;
    };
    // The tools that each client needs.
    let languages = [
        (None, "python3"),
        (Some("python"), "python3"),
        (Some("node"), "node"),
        (Some("go"), "go"),
        (Some("rust"), "cargo"),
    ];
    for (language, tool) in languages {
        let name = language.unwrap_or("http");
        if Command::new(tool).arg("--help").output().is_err() {
            support::skip(
                &format!("client in {name}"),
                &format!("{tool} is not installed"),
            );
            continue;
        }
        let exec = language.map_or(vec![], |language| vec!["--exec", language]);
        let (folder, _) = new_system("my-db", &exec);
        let lint = ["playbook", "lint", "my-db-test.yaml", "my-db.yaml"];
        support::exits_with(0, support::command(&lint).current_dir(&folder));
        let mut trial = lab.command(&["try", "my-db.yaml", "--json"]);
        let tried = trial.current_dir(&folder).output().expect("ordeal runs");
        assert_eq!(tried.status.code(), Some(0), "{name}: {}", text_of(&tried));
        let tried: Vec<Value> = serde_json::from_slice(&tried.stdout).expect("JSON");
        let read = tried
            .iter()
            .find(|one| one["operation"].as_str().expect("text").starts_with("read"));
        let read = read.unwrap_or_else(|| panic!("{name}: no read in {tried:?}"));
        let received = read["exchange"]["received"].as_str().expect("text");
        assert_contains(received, &["value"]);
    }
}

#[test]
fn an_answer_in_the_wrong_format_is_named_before_any_run() {
    let Some(lab) = Lab::up("wrong", 1) else {
        return;
    };
    let (folder, text) = new_system("my-db", &[]);
    let file = folder.path().join("my-db.yaml");
    let as_string = text.replace("value: json.value", "value: json.value | string");
    fs::write(&file, as_string).expect("written");
    let output = lab.run(folder.path(), "try my-db.yaml", 3);
    assert_contains(&output, &["expected a number or null"]);

    fs::write(&file, text.replace("json.value", "json.renamed")).expect("written");
    lab.run(folder.path(), "try my-db.yaml", 3);
}

#[test]
fn a_name_may_contain_a_placeholder_of_the_templates() {
    for name in ["my-server", "minerva"] {
        let (_, text) = new_system(name, &["--http"]);
        assert!(text.starts_with(&format!("name: {name}\n")), "{text}");
    }
}

#[test]
fn a_cluster_that_does_not_settle_is_redeployed_as_often_as_its_file_allows() {
    let Some(lab) = Lab::up("redeploy", 1) else {
        return;
    };
    let (folder, text) = new_system("my-db", &[]);
    let fails_three_times = "echo >>/tmp/tries; test $(wc -l </tmp/tries) = 4";
    let once = format!("once: {{redeploy: 1, settle: [[sh, -c, '{fails_three_times}']]}}");
    fs::write(folder.path().join("my-db.yaml"), text + &once).expect("written");
    for code in [3, 0] {
        lab.run(folder.path(), "try my-db.yaml", code);
    }
}
