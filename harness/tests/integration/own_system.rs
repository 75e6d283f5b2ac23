//! `ordeal new` writes files that work out of the box, and `ordeal try` shows whether they do.

use std::process::Command;

use crate::support::{Folder, Lab, Run, assert_contains, read, skip};
use serde_json::Value;

/// Runs `ordeal new system`, and returns the text of the system file.
fn new_system(folder: &Folder, name: &str, options: &[&str]) -> String {
    folder.ordeal("new system").arg(name).args(options).exits(0);
    read(&folder.join(&format!("{name}.yaml")))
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
            skip(&format!("client in {name}: {tool} is not installed"));
            continue;
        }
        let exec = language.map_or(vec![], |language| vec!["--exec", language]);
        let folder = Folder::new();
        new_system(&folder, "my-db", &exec);
        folder
            .ordeal("playbook lint my-db-test.yaml my-db.yaml")
            .exits(0);
        let mut trial = lab.ordeal("try my-db.yaml --json");
        let tried = trial.current_dir(folder.path()).exits(0).json();
        let tried: Vec<Value> = serde_json::from_value(tried).expect("JSON");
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
    let text = new_system(&lab.folder, "my-db", &[]);
    let as_string = text.replace("value: json.value", "value: json.value | string");
    lab.folder.write("my-db.yaml", as_string);
    let output = lab.ordeal("try my-db.yaml").exits(3).text();
    assert_contains(&output, &["expected a number or null"]);

    lab.folder
        .write("my-db.yaml", text.replace("json.value", "json.renamed"));
    lab.ordeal("try my-db.yaml").exits(3);
}

#[test]
fn an_error_that_is_only_a_status_of_success_is_doubtful() {
    let Some(lab) = Lab::up("status", 1) else {
        return;
    };
    let text = new_system(&lab.folder, "my-db", &[]);
    let advice = "error: text | trim";
    assert!(
        !lab.ordeal("try my-db.yaml")
            .exits(0)
            .text()
            .contains(advice)
    );
    let text = text.replace("{ok: status == 200}", "{ok: status == 201}");
    lab.folder.write("my-db.yaml", text);
    assert_contains(
        &lab.ordeal("try my-db.yaml --json").exits(2).stdout,
        &[advice],
    );
}

#[test]
fn the_probe_ready_is_suspected_only_while_the_daemon_runs() {
    let Some(lab) = Lab::up("exits", 1) else {
        return;
    };
    let text = new_system(&lab.folder, "my-db", &[]).replace(
        "{http: {path: /ready}, answer: status == 200}",
        "{command: ['false'], answer: status == 0, within: 2s}",
    );
    for (server, is_suspected) in [("exec sleep 60", true), ("exit 1", false)] {
        lab.folder.write("my-db.yaml", &text);
        lab.folder.write(
            "my-db-server",
            format!("#!/bin/sh\necho the cause; seq 50; {server}\n"),
        );
        let output = lab.ordeal("try my-db.yaml").exits(3).text();
        assert_eq!(output.contains("may be wrong"), is_suspected, "{output}");

        let (_, rest) = output.split_once("the logs are in ").unwrap();
        let kept = std::path::Path::new(rest.lines().next().unwrap());
        let log = std::fs::read_to_string(kept.join("n1.log")).unwrap();
        assert_contains(&log, &["the cause"]);
        std::fs::remove_dir_all(kept).unwrap();
    }
}

#[test]
fn nodes_that_join_start_in_turn_and_try_says_what_stays_untested() {
    let Some(lab) = Lab::up("join", 3) else {
        return;
    };
    let text = new_system(&lab.folder, "my-db", &["--form", "join"]);
    // The first node is slow to start, and the others exit unless it answers.
    let joining = "import time\nif ADDRESS == PRIMARY: time.sleep(1)\nelse: http.client.HTTPConnection(PRIMARY, int(PORT)).connect()\nLOG = ";
    let server = read(&lab.folder.join("my-db-server")).replace("LOG = ", joining);
    lab.folder.write("my-db-server", server);
    let text = text
        .replace("[--join,", "[--refuse, --join,")
        .replace("status == 404", "false");
    lab.folder.write("my-db.yaml", text);
    let rows = lab.ordeal("try my-db.yaml --json").exits(2).json();
    let with = |key: &str, value: bool| -> String {
        let rows = rows.as_array().unwrap().iter();
        rows.filter(|row| row[key] == value)
            .map(Value::to_string)
            .collect()
    };
    assert_contains(&with("is_ok", false), &["before any write"]);
    assert_contains(
        &with("is_limited", true),
        &["only the leader serves", "has no `leader`", "\"hunt\""],
    );
}

#[test]
fn nodes_that_form_no_cluster_fail_their_trial() {
    let Some(lab) = Lab::up("apart", 3) else {
        return;
    };
    let text = new_system(&lab.folder, "my-db", &[]);
    lab.ordeal("try my-db.yaml").exits(0);
    lab.folder.write(
        "my-db.yaml",
        text.replace("--peers", "--bootstrap")
            .replace("# leader:", "leader:"),
    );
    let rows = lab.ordeal("try my-db.yaml --json").exits(2).stdout;
    assert_contains(&rows, &["does not reach this node", "name another leader"]);
}

#[test]
fn our_own_node_passes_its_trial_with_the_values_of_set() {
    let Some(lab) = Lab::up("own", 1) else {
        return;
    };
    let text = read(&crate::support::repository(
        "playbooks/raft-node/raft-node.yaml",
    ));
    lab.folder.write(
        "mine.yaml",
        text.replacen("binary: ordeal-node", "binary: absent", 1),
    );
    assert_contains(&lab.ordeal("try mine.yaml").exits(64).stderr, &["absent"]);
    let tried = lab
        .ordeal("try mine.yaml --set binary=ordeal-node --set groups=1")
        .exits(0);
    assert_contains(&tried.stdout, &["lock: renew", "lock: release"]);
}

#[test]
fn a_name_may_contain_a_placeholder_of_the_templates() {
    for name in ["my-server", "minerva"] {
        let text = new_system(&Folder::new(), name, &["--http"]);
        assert!(text.starts_with(&format!("name: {name}\n")), "{text}");
    }
}

#[test]
fn a_cluster_that_does_not_settle_is_redeployed_as_often_as_its_file_allows() {
    let Some(lab) = Lab::up("redeploy", 1) else {
        return;
    };
    let text = new_system(&lab.folder, "my-db", &[]);
    let fails_three_times = "echo >>/tmp/tries; test $(wc -l </tmp/tries) = 4";
    let once = format!("once: {{redeploy: 1, settle: [[sh, -c, '{fails_three_times}']]}}");
    lab.folder.write("my-db.yaml", text + &once);
    for code in [3, 0] {
        lab.ordeal("try my-db.yaml").exits(code);
    }
}

#[test]
fn a_workload_that_lacks_an_operation_is_named() {
    let Some(lab) = Lab::up("lacking", 1) else {
        return;
    };
    let text = new_system(&lab.folder, "my-db", &[]);
    let noted = lab.ordeal("try my-db.yaml").exits(0).stderr;
    assert!(!noted.contains("skipped the workload"), "{noted}");
    let enqueue = "operations:\n  enqueue: {request: {path: /}, outcome: [{ok: status == 200}]}";
    lab.folder
        .write("my-db.yaml", text.replace("operations:", enqueue));
    let warned = lab.ordeal("try my-db.yaml").exits(0).stderr;
    assert_contains(&warned, &["skipped the workload `queue`", "dequeue"]);
}
