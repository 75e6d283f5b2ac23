//! `ordeal new` writes files that work at once, and `ordeal try` shows whether they do.

mod lab;

use std::path::Path;
use std::process::{Command, Output};

use lab::{Lab, assert_contains, text_of};
use serde_json::Value;

/// Runs `ordeal` in a folder.
fn ordeal(folder: &Path, arguments: &[&str]) -> Output {
    lab::command(arguments)
        .current_dir(folder)
        .output()
        .expect("ordeal runs")
}

#[test]
fn a_new_system_works_at_once_in_every_language() {
    let Some(lab) = Lab::up("new", 1) else {
        return;
    };
    let top = tempfile::tempdir().expect("a folder");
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
            lab::skip(
                &format!("client in {name}"),
                &format!("{tool} is not installed"),
            );
            continue;
        }
        let folder = top.path().join(name);
        std::fs::create_dir(&folder).expect("the folder is ours");
        let exec = language.map_or(vec![], |language| vec!["--exec", language]);
        let new = ordeal(&folder, &[&["new", "system", "my-db"][..], &exec].concat());
        assert!(new.status.success(), "{name}: {}", text_of(&new));
        let lint = ["playbook", "lint", "my-db-test.yaml", "my-db.yaml"];
        lab::exits_with(0, lab::command(&lint).current_dir(&folder));
        let tried = ordeal(
            &folder,
            &["try", "my-db.yaml", "--json", "--on", &lab.selector()],
        );
        assert_eq!(tried.status.code(), Some(0), "{name}: {}", text_of(&tried));
        let tried: Vec<Value> = serde_json::from_slice(&tried.stdout).expect("JSON");
        let read = tried
            .iter()
            .find(|one| one["operation"].as_str().expect("text").starts_with("read"));
        let read = read.unwrap_or_else(|| panic!("{name}: no read in {tried:?}"));
        assert!(
            read["exchange"]["received"]
                .as_str()
                .expect("text")
                .contains("value"),
            "{read}"
        );
    }
}

#[test]
fn an_answer_in_the_wrong_format_is_named_before_any_run() {
    let Some(lab) = Lab::up("wrong", 1) else {
        return;
    };
    let top = tempfile::tempdir().expect("a folder");
    let new = ordeal(top.path(), &["new", "system", "my-db"]);
    assert!(new.status.success(), "{}", text_of(&new));
    let file = top.path().join("my-db.yaml");
    let text = std::fs::read_to_string(&file).expect("it was written");
    std::fs::write(
        &file,
        text.replace("value: json.value", "value: json.value | string"),
    )
    .expect("ours");
    let said = lab.run(top.path(), "try my-db.yaml", 3);
    assert_contains(&said, &["expected a number or null"]);

    std::fs::write(&file, text.replace("json.value", "json.renamed")).expect("ours");
    lab.run(top.path(), "try my-db.yaml", 3);
}

#[test]
fn a_name_may_contain_a_placeholder_of_the_templates() {
    let top = tempfile::tempdir().expect("a folder");
    for name in ["my-server", "minerva"] {
        let new = ordeal(top.path(), &["new", "system", name, "--http"]);
        assert!(new.status.success(), "{}", text_of(&new));
        let file = top.path().join(format!("{name}.yaml"));
        let text = std::fs::read_to_string(file).expect("it was written");
        assert!(text.starts_with(&format!("name: {name}\n")), "{text}");
    }
}

#[test]
fn a_cluster_that_does_not_settle_is_redeployed_as_often_as_its_file_allows() {
    let Some(lab) = Lab::up("redeploy", 1) else {
        return;
    };
    let top = tempfile::tempdir().expect("a folder");
    ordeal(top.path(), &["new", "system", "my-db"]);
    let file = top.path().join("my-db.yaml");
    let text = std::fs::read_to_string(&file).expect("it was written");
    let fails_three_times = "echo >>/tmp/tries; test $(wc -l </tmp/tries) = 4";
    let once = format!("once: {{redeploy: 1, settle: [[sh, -c, '{fails_three_times}']]}}");
    std::fs::write(&file, text + &once).expect("ours");
    for code in [3, 0] {
        lab.run(top.path(), "try my-db.yaml", code);
    }
}
