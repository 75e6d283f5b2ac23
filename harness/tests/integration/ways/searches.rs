//! Sweeps of three nodes and in several labs, a bisection, and the hunts of the gallery.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use nix::sys::signal::Signal;
use ordeal_store::RunFolder;
use serde_json::Value;

use super::site::Site;
use crate::support::{
    Lab, Run, assert_contains, built, finish, has_root, install, read, signal, skip,
};

const CLUSTER: &str = r#"
state: {http: {path: /status}, answer: "[1, json.hash | string]"}
raft: {http: {path: /status}, groups: "[json]", answers: {term: "1", leader: item.leader}}
promises: {nodes: [3], except: [disk, stop]}
"#;

const SWEEP: &str = "sweep --system ./own.yaml --models kill --quick --for 1h --json";

fn cluster() -> Option<Site> {
    let site = Site::lab_of(3)?;
    site.extend(CLUSTER);
    Some(site)
}

/// The lines of the sweeps' files about rebuilt states.
fn rebuilt(site: &Site) -> String {
    site.shell("grep -hs '\"run\":null' store/sweep-*/states.jsonl")
        .attempt()
        .stdout
}

#[test]
fn three_sound_nodes_pass_a_sweep_in_two_labs() {
    let Some(site) = cluster() else { return };
    site.ordeal(&format!("{SWEEP} --set flaw=none --labs 2"))
        .exits(0);
    let of_second_lab = site
        .shell("grep -l '\"lab:trial-' store/sweep-*/runs/*/run.json")
        .exits(0)
        .stdout;
    let run = of_second_lab
        .lines()
        .next()
        .unwrap()
        .trim_end_matches("run.json");
    let report = site
        .ordeal(&format!("report {run} --format markdown"))
        .exits(0)
        .stdout;
    assert!(
        report.contains("ordeal run") && !report.contains("--on lab:trial-"),
        "{report}"
    );
}

#[test]
fn a_replica_that_differs_after_a_crash_is_a_finding() {
    let Some(site) = cluster() else { return };
    let summary = site
        .ordeal(&format!("{SWEEP} --set flaw=diverges --labs 1 --fail-fast"))
        .exits(1)
        .json();
    let finding = summary["findings"][0].to_string();
    assert_contains(&finding, &["write ids/checkpoint", "different data"]);
    assert_contains(&rebuilt(&site), &["different data"]);
}

#[test]
fn a_rebuilt_state_fails_if_one_node_does_not_serve_or_breaks_an_invariant() {
    let Some(site) = cluster() else { return };
    for (flaw, reason) in [("mute", "n2 takes no writes"), ("usurps", "two-leaders")] {
        let mut sweep = site
            .ordeal(&format!("{SWEEP} --set flaw={flaw} --labs 1"))
            .start();
        while !rebuilt(&site).contains(reason) {
            assert_eq!(sweep.try_wait().unwrap(), None, "{}", rebuilt(&site));
            std::thread::sleep(std::time::Duration::from_millis(500));
        }
        signal(&sweep, Signal::SIGINT);
        assert!(matches!(finish(sweep).code, Some(1 | 2)));
    }
}

#[test]
fn a_sweep_uses_no_fault_that_the_system_need_not_survive() {
    let Some(site) = Site::lab() else { return };
    site.extend("promises: {except: [power-cut]}");
    let line = "sweep --system ./own.yaml --quick --for 1h --labs 1";
    assert_contains(&site.ordeal(line).exits(0).stdout, &["ext4 is left out"]);
    site.shell("grep -q 'fail: fsync' store/sweep-*/runs/*/playbook.yaml")
        .exits(0);
    site.shell("grep power-cut store/sweep-*/runs/*/playbook.yaml")
        .exits(1);
    site.extend("promises: {except: [kill]}");
    assert_contains(&site.ordeal(line).exits(64).stderr, &["--models kill"]);
}

#[test]
fn a_node_without_a_leader_after_its_first_start_is_blamed_even_if_init_notices_it() {
    let Some(site) = Site::lab() else { return };
    install("curl", "curl");
    site.extend(
        "leader: {http: {path: /status}, answer: json.leader}\nready: {within: 12s}\n\
         once: {init: [[curl, -sf, --noproxy, '*', 'http://{{ node.address }}:8000/next']]}",
    );
    for (call, code) in [("write", 1), ("create", 0)] {
        let playbook = format!(
            "{{name: first, system: own.yaml, nodes: 1, time: {{before: 300ms, during: 0s, after: 300ms}},
              workloads: [{{kind: unique-ids, clients: 1, rate: 40/s}}],
              faults: [{{kill: all, from: start, after: {{{call}: '*founded'}}, for: 100ms}},
                       {{pause: all, from: recovery, for: 100ms}}]}}"
        );
        site.folder().write("test.yaml", playbook);
        let output = site
            .ordeal("run test.yaml --set system.flaw=leaderless")
            .exits(code);
        assert_eq!(output.stdout.contains("no leader is elected"), code == 1);
    }
}

#[test]
fn a_bisection_names_the_commit_that_left_out_a_sync() {
    let Some(site) = Site::lab() else { return };
    install("git", "git");
    let playbook = "{name: ids, system: ids.yaml, nodes: 1, time: {before: 300ms, during: 0s, after: 300ms},
        workloads: [{kind: unique-ids, clients: 1, rate: 40/s}], faults: [{power-cut: {}, from: recovery, for: 100ms}]}";
    site.folder().write("test.yaml", playbook);
    let history = r#"set -e
        commit() { git add server.go; git -c user.name=test -c user.email=test@localhost commit -q --allow-empty -m "$1"; }
        git init -q -b main
        sed -i 's/"no-sync"/"unused"/' server.go; commit first; commit second
        sed -i 's/"unused"/"no-sync"/' server.go; commit "skip the sync"; commit last"#;
    site.shell(history).exits(0);
    let line = format!(
        "CGO_ENABLED=0 ordeal bisect test.yaml --good HEAD~3 --runs 2 --on {} -- go build -o image/server server.go",
        site.selector()
    );
    let output = site.shell(&line).exits(0).stdout;
    assert_contains(
        &output,
        &["This commit introduced duplicate", "skip the sync"],
    );
    assert_eq!(
        site.shell("git branch --show-current").exits(0).stdout,
        "main\n"
    );
}

#[test]
fn a_hunt_of_the_gallery_has_an_episode() {
    if !has_root() {
        return;
    }
    let lab = Lab::new("gallery-hunt");
    let output = lab
        .ordeal("gallery 14370 --hunt 1s --scenario episodes --seed 1 --json")
        .attempt();
    let is_found = output.json()[0]["found_in"].is_string();
    output.exits(if is_found { 0 } else { 2 });
    let run: RunFolder = ordeal_store::list(&lab.folder.join("store"))
        .unwrap()
        .remove(0);
    let (hunt, results): (Value, Value) = (
        run.read_json("hunt.json").unwrap(),
        run.read_json("results.json").unwrap(),
    );
    assert_eq!(hunt["reached"]["has_no_episode"], false, "{hunt}");
    assert!(results["faults"].as_array().unwrap().len() > 1, "{results}");
}

#[test]
fn a_series_of_hunts_finds_a_planted_bug_and_is_resumed() {
    if !has_root() {
        return;
    }
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let lab = Lab::new("gallery-planted");
    let line = "gallery --planted local-clock --hunt 3m --scenario basics --seed 1 --resume --output table.md --json";
    let first = lab.ordeal(line).exits(0).json();
    let run = first[0]["found_in"].as_str().unwrap();
    assert_contains(
        &read(&lab.folder.join("table.md")),
        &["| local-clock |", run],
    );
    assert_eq!(lab.ordeal(line).exits(0).json(), first);
}

#[test]
fn a_signal_between_two_hunts_ends_their_series() {
    if !has_root() {
        return;
    }
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let lab = Lab::new("gallery-signal");
    let mut command = lab.ordeal("gallery --planted local-clock lease-forever joint-skipped --hunt 1s --scenario basics --seed 1");
    let mut series = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(series.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap);
    assert!(lines.any(|it| it.contains("hunt 2 of 3")));
    signal(&series, Signal::SIGINT);
    let rest: String = lines.collect();
    series.wait().unwrap();
    assert!(
        rest.contains("interrupted") && !rest.contains("hunt 3 of 3"),
        "{rest}"
    );
}
