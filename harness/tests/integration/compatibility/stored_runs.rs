//! Runs, campaigns, histories, journals, playbooks and client programs of earlier versions.

use std::fs;
use std::process::Command;

use ordeal_control::journal;
use serde_json::{Value, json};

use super::fixtures::{self, COMMITS, FIFTH, FOURTH, RELEASE, SECOND, SIXTH, THIRD};
use crate::support::{Folder, Lab, Run, assert_contains, install, read, read_json};

/// The ops of a JSONL history.
fn ops(text: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).expect("an op");
    text.lines().map(parse).collect()
}

#[test]
fn runs_are_reported_and_rechecked_with_their_verdicts() {
    for commit in COMMITS {
        let folder = fixtures::folder(commit);
        for (playbook, code) in [("valid", 0), ("invalid", 1), ("campaign", 0)] {
            let run = fixtures::run(&folder, playbook);
            let results = folder.join(&run).join("results.json");
            let stored = read_json(&results);
            for format in ["text", "html", "junit", "markdown", "json", "svg"] {
                folder
                    .ordeal(&format!("report {run} --format {format}"))
                    .exits(0);
            }
            let again = folder
                .ordeal(&format!("recheck {run} --json"))
                .exits(code)
                .json();
            assert_eq!(again["verdict"], stored["verdict"], "{commit} {run}");
            for (pointer, value) in leaves("", &stored) {
                if ["/figures", "/faults", "/coverage"]
                    .iter()
                    .any(|it| pointer.starts_with(it))
                {
                    assert_eq!(
                        again.pointer(&pointer),
                        Some(value),
                        "{commit} {run} {pointer}"
                    );
                }
            }
            assert_eq!(read_json(&results)["format"], 2);
        }
        let invalid = fixtures::run(&folder, "invalid");
        let issue = folder
            .ordeal(&format!("report {invalid} --upstream"))
            .exits(0);
        assert_contains(&issue.stdout, &["3 servers", "history.jsonl"]);
        let killed = fixtures::run(&folder, "killed");
        folder.ordeal(&format!("report {killed}")).exits(0);
    }
}

/// All values that are not null, with their JSON pointers.
fn leaves<'a>(at: &str, value: &'a Value) -> Vec<(String, &'a Value)> {
    let below = |name: &str, value| leaves(&format!("{at}/{}", name.replace('/', "~1")), value);
    match value {
        Value::Object(map) => map.iter().flat_map(|(key, it)| below(key, it)).collect(),
        Value::Array(list) => (0..)
            .zip(list)
            .flat_map(|(n, it)| below(&format!("{n}"), it))
            .collect(),
        Value::Null => Vec::new(),
        _ => vec![(at.to_owned(), value)],
    }
}

#[test]
fn campaigns_are_listed_whole() {
    for commit in COMMITS {
        let folder = fixtures::folder(commit);
        let all = folder.ordeal("runs --json").exits(0).json();
        assert_eq!(all.as_array().map(Vec::len), Some(5), "{commit}");
        let campaign = folder
            .ordeal("runs --campaign campaign --json")
            .exits(0)
            .json();
        let group = &campaign["combinations"][0];
        assert_eq!([&group["runs"], &group["valid"]], [2, 2], "{commit}");
    }
}

#[test]
fn the_findings_point_to_the_unknown_runs_and_their_reasons() {
    let folder = fixtures::folder(FIFTH);
    let text = |line| folder.ordeal(line).exits(0).stdout;
    assert!(!text("findings").contains("unknown"));
    let file = folder
        .join(&fixtures::run(&folder, "valid"))
        .join("results.json");
    let mut results: Value = serde_json::from_str(&read(&file)).expect("JSON");
    (results["verdict"], results["interrupted"]) = ("unknown".into(), "stopped by SIGINT".into());
    std::fs::write(file, results.to_string()).expect("the folder is ours");
    assert_contains(
        &text("findings"),
        &["1 run ended as unknown", "`ordeal runs --verdict=unknown`"],
    );
    assert_contains(&text("runs --verdict=unknown"), &["stopped by SIGINT"]);
}

#[test]
fn a_known_finding_keeps_its_id_and_stays_known() {
    for commit in [FOURTH, FIFTH, SIXTH] {
        let folder = fixtures::folder(commit);
        let stored = read_json(&folder.join("findings.json"));
        let listed = folder.ordeal("findings --check --json").exits(0).json();
        assert_eq!(listed[0]["id"], stored[0]["id"]);
        assert_eq!(listed[0]["state"], "known");
        let elsewhere = Folder::new();
        let mut check = elsewhere.ordeal("findings --check --store");
        check.arg(folder.join("store")).exits(0);
        fs::remove_file(folder.join("ordeal-findings.yaml")).unwrap();
        folder.ordeal("findings --check").exits(1);
    }
}

#[test]
fn triggers_losses_and_excuses_survive_a_recheck() {
    let folder = fixtures::folder(&format!("{FIFTH}/triggered"));
    let run = fixtures::run(&folder, "triggered");
    let stored = read_json(&folder.join(&run).join("results.json"));
    let again = folder.ordeal(&format!("recheck {run} --json")).exits(1);
    let again = again.json();
    for (pointer, value) in leaves("/faults", &stored["faults"]) {
        assert_eq!(again.pointer(&pointer), Some(value), "{pointer}");
    }
    let holds = |results: &Value| -> Vec<Value> {
        let properties = results["properties"].as_array().expect("a list").iter();
        properties
            .map(|it| json!([it["name"], it["verdict"]]))
            .collect()
    };
    assert!(holds(&stored).iter().all(|it| holds(&again).contains(it)));
    let mut report = folder.ordeal(&format!("report {run} --format markdown"));
    assert_contains(&report.exits(0).stdout, &["fsync number 2", "512 bytes"]);
    folder.ordeal(&format!("report {run} --upstream")).exits(0);
}

#[test]
fn runs_with_a_crash_a_stall_a_gap_and_groups_keep_their_facts() {
    let folder = fixtures::folder(&format!("{SIXTH}/eventful"));
    for (playbook, fact) in [
        ("crash", "/figures/daemon_exits"),
        ("stall", "/figures/stalls"),
        ("gap", "/gaps"),
        ("groups", "/faults"),
    ] {
        let run = fixtures::run(&folder, playbook);
        let stored = read_json(&folder.join(&run).join("results.json"));
        for format in ["text", "html", "junit", "markdown", "json", "svg"] {
            let mut report = folder.ordeal(&format!("report {run} --format {format}"));
            report.exits(0);
        }

        let again = folder.ordeal(&format!("recheck {run} --json")).attempt();
        let again = again.json();
        let values = leaves(fact, stored.pointer(fact).expect("the run has it"));
        assert!(!values.is_empty(), "{playbook} has no {fact}");
        for (pointer, value) in values {
            assert_eq!(again.pointer(&pointer), Some(value), "{playbook} {pointer}");
        }
    }
}

#[test]
fn a_recheck_holds_a_stall_that_has_passed_against_the_promise_of_its_system() {
    let folder = fixtures::folder(&format!("{SIXTH}/eventful"));
    let run = fixtures::run(&folder, "stall");
    let stored = folder.ordeal(&format!("report {run}")).exits(0).stdout;
    assert_contains(&stored, &["VALID  But no write succeeded"]);

    let again = folder.ordeal(&format!("recheck {run}")).exits(1).stdout;
    assert_contains(&again, &["the system file promises at most 10s"]);
}

#[test]
fn a_mapping_gives_the_verdict_that_it_gave() {
    let folder = fixtures::folder(&format!("{FIFTH}/mapping"));
    let stored = read_json(&folder.join("report.json"));
    let mut check = folder.ordeal("check carts.csv --mapping carts.yaml --json");
    let report = check.exits(1).json();
    for field in ["verdict", "model", "keys"] {
        assert_eq!(report[field], stored[field], "{field}");
    }
    folder
        .ordeal("check carts.csv --mapping draft.yaml")
        .exits(2);
}

#[test]
fn histories_are_read_whole() {
    for (commit, file) in [
        (COMMITS[0], "history.jsonl"),
        (RELEASE, "history.jsonl"),
        (RELEASE, "history.blocks"),
        (SECOND, "history.jsonl"),
        (SECOND, "history.blocks"),
        (THIRD, "history.jsonl"),
        (THIRD, "history.blocks"),
        (FOURTH, "history.jsonl"),
        (FOURTH, "history.blocks"),
        (FIFTH, "history.jsonl"),
        (FIFTH, "history.blocks"),
        (SIXTH, "history.jsonl"),
        (SIXTH, "history.blocks"),
    ] {
        let folder = fixtures::folder(commit);
        let read_back = folder.ordeal(&format!("history convert {file} -")).exits(0);
        let stored = ops(&read(&folder.join("history.jsonl")));
        assert_eq!(ops(&read_back.stdout), stored, "{commit} {file}");
        folder
            .ordeal(&format!("check {file} --model register"))
            .exits(1);
    }
}

#[test]
fn runs_are_replayed_with_their_faults() {
    let Some(lab) = Lab::up("replay-old", 3) else {
        return;
    };
    for commit in COMMITS {
        let _ = fs::remove_dir_all(lab.folder.join("store"));
        fixtures::copy(commit, &lab.folder);
        let run = fixtures::run(&lab.folder, "valid");
        let stored = read_json(&lab.folder.join(&run).join("results.json"));
        // The first format relies on the `systems` folder of its time, beside the store.
        lab.ordeal(&format!("replay {run}")).exits(0);
        let kinds = |results: &Value| -> Vec<Value> {
            let faults = results["faults"].as_array().expect("a list").iter();
            faults
                .map(|it| json!([it["kind"], it["installed"]]))
                .collect()
        };
        assert_eq!(kinds(&lab.results()), kinds(&stored), "{commit}");
    }
}

#[test]
fn the_journal_of_a_killed_run_is_healed() {
    let Some(lab) = Lab::of_root("heal-old", 3) else {
        return;
    };
    for commit in COMMITS {
        let folder = fixtures::folder(commit);
        let run = fixtures::run(&folder, "killed");
        let file = folder.join(&run).join(journal::FILE);
        fs::write(&file, read(&file).replace("fixtures", &lab.name)).unwrap();
        let open = || journal::read(&file).expect("it is read").faults.len();
        assert_eq!(open(), 1, "{commit}");
        folder.ordeal(&format!("heal {run} --trust")).exits(0);
        assert_eq!(open(), 0, "{commit}");
    }
}

#[test]
fn playbooks_system_files_and_client_programs_work() {
    for commit in COMMITS {
        let lint = "playbook lint valid.yaml invalid.yaml campaign.yaml killed.yaml";
        fixtures::folder(commit).ordeal(lint).exits(0);
    }
    let Some(lab) = Lab::of_root("own-old", 3) else {
        return;
    };
    install("python3", "python3");
    for commit in [RELEASE, SECOND, THIRD, FOURTH, FIFTH] {
        fixtures::copy(commit, &lab.folder);
        lab.ordeal("playbook lint own/own-test.yaml").exits(0);
        lab.ordeal("try own/own.yaml").exits(0);
    }
    let trial = "try permits/permits-system.yaml --workload permits/permits.py";
    lab.ordeal(trial).exits(0);
}

#[test]
fn a_run_of_a_newer_format_is_refused_and_left_untouched() {
    let contents = |folder: &Folder| {
        let mut list = Command::new("find");
        list.args(["store", "-type", "f", "-exec", "sha256sum", "{}", "+"]);
        list.current_dir(folder.path()).exits(0).stdout
    };
    for name in ["run.json", "results.json"] {
        let folder = fixtures::folder(RELEASE);
        let run = fixtures::run(&folder, "invalid");
        let file = folder.join(&run).join(name);
        let mut newer = read_json(&file);
        newer["format"] = json!(3);
        fs::write(file, newer.to_string()).unwrap();
        let before = contents(&folder);
        for verb in ["report", "recheck", "replay", "shrink", "explain", "check"] {
            let refused = folder.ordeal(&format!("{verb} {run}")).exits(64);
            assert_contains(&refused.stderr, &["format 3", "newer version"]);
        }
        assert_contains(&folder.ordeal("runs").exits(0).stdout, &["newer format"]);
        assert_eq!(contents(&folder), before);
    }
}
