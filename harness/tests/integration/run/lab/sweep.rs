//! Sweeps of a small server: each flaw is found under the weakest model that shows it, and the sound one passes.

use std::process::Command;

use serde_json::Value;

use crate::support::{Lab, Run, assert_contains};

const SYSTEM: &str = r#"
name: files
parameters: {flaw: none}
install: {upload: [{from: ./files.py, to: /var/lib/files-server/files.py}]}
data: [/var/lib/files]
daemon:
  argv: [python3, -IS, /var/lib/files-server/files.py, "{{ node.address }}", "{{ flaw }}"]
  log: /var/log/files.log
ready: {http: {path: /ready}, answer: status == 200, within: 30s}
chores:
  look: [{path: /format}, {path: "/k{{ json }}"}]
client:
  http: {address: "http://{{ node.address }}:8000"}
  timeout: 5s
  outcome: [{info: true, error: status}]
operations:
  read: {request: {path: "/{{ key }}"}, harmless: true, outcome: [{ok: status == 200, value: json}]}
  write: {request: {method: PUT, path: "/{{ key }}={{ value }}"}, outcome: [{ok: status == 200}]}
  register.delete: {request: {method: DELETE, path: "/{{ key }}"}, outcome: [{ok: status == 200}]}
"#;

fn lab(test: &str) -> Option<Lab> {
    let lab = Lab::up(test, 1)?;
    lab.folder.write("files.py", include_str!("files.py"));
    lab.folder.write("system.yaml", SYSTEM);
    Some(lab)
}

fn sweep(lab: &Lab, flaw: &str, more: &str, code: i32) -> Value {
    let line =
        format!("sweep --system ./system.yaml --set flaw={flaw} --quick --labs 1 --json {more}");
    serde_json::from_str(&lab.ordeal(&line).exits(code).stdout).expect("a summary")
}

/// A sweep that finds a flaw, and has tried states for that. The kill of the recorded run can hit the flaw by
/// chance, which rightly ends a sweep before its first state.
fn sweep_of_states(lab: &Lab, flaw: &str) -> Value {
    for _ in 0..8 {
        let summary = sweep(lab, flaw, "--models kill,ext4 --fail-fast --for 1h", 1);
        if summary["findings"][0]["run"] != summary["recorded_run"] {
            return summary;
        }
        assert_eq!(flaw, "in-place", "a kill cannot show it: {summary:#}");
        assert_contains(&summary["notes"].to_string(), &["another --seed"]);
        std::fs::remove_dir_all(lab.folder.join("store")).expect("the store can be removed");
    }
    panic!("every recorded run was invalid");
}

/// The first finding of a flaw.
fn finding(lab: &Lab, flaw: &str, model: &str, call: &str) -> Value {
    let summary = sweep_of_states(lab, flaw);
    let finding = summary["findings"][0].clone();
    assert_eq!(finding["model"], model, "{summary:#}");
    assert_contains(finding["fault"].as_str().expect("a text"), &[call]);
    finding
}

#[test]
fn a_write_in_place_is_found_by_a_kill_and_comes_with_a_playbook() {
    let Some(lab) = lab("in-place") else { return };
    let finding = finding(&lab, "in-place", "kill", "before `write files/*`");
    let run = finding["run"].as_str().expect("a run");
    let playbook =
        std::fs::read_to_string(lab.folder.join(run).join("playbook.yaml")).expect("a playbook");
    assert_contains(&playbook, &["from: start", "nth:"]);
    // The sweep is continued, and has kept its finding.
    let again = sweep(&lab, "in-place", "--models kill,ext4 --for 0s", 1);
    assert_eq!(again["findings"][0], finding);
    let page = std::fs::read_to_string(lab.folder.join(again["page"].as_str().expect("a page")));
    let page = page.expect("the page");
    let parts = [
        "Sweep of files",
        "truncate files",
        "acknowledged",
        "data at the fault",
    ];
    assert_contains(&page, &parts);
    let folder = lab.folder.join(again["page"].as_str().expect("a page"));
    let links = page.split("<a href=\"").skip(1);
    let links: Vec<String> = links
        .map(|it| it[..it.find('"').expect("its end")].replace("&#x2f;", "/"))
        .collect();
    assert_eq!(links.len(), 4);
    for link in links {
        assert!(folder.with_file_name(&link).is_file(), "{link}");
    }
}

#[test]
fn an_invalid_recording_ends_a_sweep_with_advice() {
    let Some(lab) = lab("garbage") else { return };
    lab.folder.write(
        "system.yaml",
        SYSTEM.replace("value: json", "value: '987654321'"),
    );
    let summary = sweep(&lab, "no-sync", "--models kill", 1);
    assert_eq!(summary["findings"][0]["run"], summary["recorded_run"]);
    assert_contains(&summary["notes"].to_string(), &["another --seed"]);
}

#[test]
fn missing_syncs_are_found_by_a_power_cut() {
    let Some(lab) = lab("no-sync") else { return };
    for flaw in ["no-sync", "no-folder-sync"] {
        let run = finding(&lab, flaw, "ext4", "a power cut")["run"].clone();
        let issue = lab
            .ordeal(&format!(
                "report {} --upstream",
                run.as_str().expect("a run")
            ))
            .exits(0);
        assert_contains(
            &issue.stdout,
            &["curl -X GET http://127.0.0.1:8000/k", "*Without power*"],
        );
    }
}

#[test]
fn a_server_that_never_starts_after_a_kill_in_its_first_start_fails_on_the_archive_too() {
    let Some(lab) = lab("half-made") else { return };
    let finding = finding(
        &lab,
        "half-made",
        "kill",
        "`write files/format`, in the first start",
    );
    assert_contains(
        &finding["explanation"].to_string(),
        &["keeps exiting", "unknown format"],
    );
    let [archive, command] = [0, 1].map(|at| finding["archives"][0][at].as_str().expect("a text"));
    assert_contains(
        command,
        &["python3 -IS ./programs/files.py 127.0.0.1 half-made"],
    );
    let mut tar = Command::new("tar");
    let listing = tar
        .arg("-tvf")
        .arg(lab.folder.join(archive))
        .exits(0)
        .stdout;
    assert_contains(&listing, &[" programs/files.py"]);
    let format = listing
        .lines()
        .find(|it| it.ends_with(" var/lib/files/format"));
    assert_eq!(
        format.and_then(|it| it.split_whitespace().nth(2)),
        Some("0"),
        "{listing}"
    );
    let run = finding["run"].as_str().expect("a run");
    lab.ordeal(&format!("run {run}/playbook.yaml")).exits(1);

    let issue = lab
        .ordeal(&format!("report {run} --upstream"))
        .exits(0)
        .stdout;
    let parts = [
        "mkdir -p ./var/lib/files",
        "It has `./programs`",
        command,
        " after a kill\n",
        "curl -X GET http://127.0.0.1:8000/ready",
        "During the very first start",
        "   - Arm this before the first start",
        "write: write,writev",
        "`kill -9`",
        "unknown format",
        "`n1.tar.gz`",
    ];
    assert_contains(&issue, &parts);
    assert!(issue.find("Unpack the attachment") < issue.find(command));
    assert!(
        !issue.contains(&*lab.folder.path().to_string_lossy()) && !issue.contains("10.77."),
        "{issue}"
    );
}

#[test]
fn a_sound_server_passes_under_every_model_of_crashes_and_errors() {
    let Some(lab) = lab("sound-files") else {
        return;
    };
    let summary = sweep(&lab, "none", "--models kill,ext4,posix,error --for 1h", 0);
    for list in ["findings", "unconfirmed", "not_reached"] {
        assert_eq!(summary[list], serde_json::json!([]), "{summary:#}");
    }
    assert_eq!(summary["is_complete"], false);
    assert!(
        summary["models"]["error"]["classes"].as_u64() > Some(5),
        "{summary:#}"
    );
}

#[test]
fn a_sweep_that_is_cut_short_is_unknown_and_says_why_it_cannot_rebuild() {
    let Some(lab) = lab("mapped") else { return };
    let summary = sweep(&lab, "mapped", "--for 1ms", 2);
    assert_contains(&summary["notes"].to_string(), &["through a memory map"]);
}

#[test]
fn a_flipped_bit_is_found_unless_the_server_refuses_to_start() {
    let Some(lab) = lab("flipped") else { return };
    // A register that has been deleted has no file.
    lab.folder.write(
        "system.yaml",
        SYSTEM
            .replace("register.delete", "kv.delete")
            .replace("30s", "10s"),
    );
    sweep(&lab, "none", "--models damage --for 1h", 0);
    let summary = sweep(&lab, "no-checksum", "--models damage --for 1h", 1);
    assert_eq!(summary["findings"][0]["model"], "damage", "{summary:#}");
}

#[test]
fn a_daemon_that_expects_a_supervisor_gets_one_on_rebuilt_states() {
    let Some(lab) = lab("supervised") else { return };
    // Every second start ends with a plain exit.
    let start = r#"argv: [sh, -c, 'rmdir /run/files-tried 2>/dev/null && exec "$@"; mkdir /run/files-tried; exit 3', sh, python3,"#;
    let system = SYSTEM
        .replace("argv: [python3,", start)
        .replace("files.log\n", "files.log\n  supervised: true\n");
    lab.folder.write("system.yaml", system);

    // The states before the flaw pass, so the cause is still the flaw.
    finding(&lab, "in-place", "kill", "before `write files/*`");
    let sweeps = std::fs::read_dir(lab.folder.join("store")).expect("a store");
    let files = sweeps.flatten().map(|it| it.path().join("states.jsonl"));
    let states: String = files.flat_map(std::fs::read_to_string).collect();
    assert!(
        !states.is_empty() && !states.contains("exit code 3"),
        "{states}"
    );
}
