//! Complete runs in labs: a correct cluster is valid, a broken one is invalid, and an aborted run
//! leaves nothing behind.

mod client_hosts;
mod clients;
mod crashes;
mod hunt;
mod leader;
#[path = "../support/mod.rs"]
mod support;

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard};

use nix::sys::signal::Signal;
use serde_json::Value;
use support::{Lab, assert_contains};
use tempfile::TempDir;

/// Allows one run at a time, because parallel runs would slow each other down.
static ALONE: Mutex<()> = Mutex::new(());

/// A lab and a store for one test.
struct Scene {
    lab: Lab,
    store: TempDir,
    _alone: MutexGuard<'static, ()>,
}

impl Scene {
    fn new(test: &str, nodes: u16) -> Option<Self> {
        let alone = ALONE
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let lab = Lab::up(test, nodes)?;
        let store = tempfile::tempdir().expect("a folder");
        Some(Self {
            lab,
            store,
            _alone: alone,
        })
    }

    fn command(&self, arguments: &[&str]) -> Command {
        // Tests that run in the background ignore some signals, and so would `ordeal`.
        let mut command = Command::new("env");
        command
            .args(["--default-signal", env!("CARGO_BIN_EXE_ordeal")])
            .args(arguments)
            .args(["--on", &self.lab.selector(), "--store"]);
        command.arg(self.store.path());
        command
    }

    /// Runs a playbook, asserts the exit code, and returns all output.
    #[track_caller]
    fn run(&self, playbook: &str, options: &[&str], code: i32) -> String {
        support::exits_with(code, self.run_command(playbook).args(options))
    }

    fn run_command(&self, playbook: &str) -> Command {
        let mut command = self.command(&["run"]);
        command.arg(self.write("test.yaml", playbook));
        command
    }

    /// Starts a long run and waits for its partition.
    fn partitioned(&self) -> Child {
        self.partitioned_with(Stdio::null())
    }

    fn partitioned_with(&self, stderr: Stdio) -> Child {
        let mut run = self.run_command(LONG);
        let run = run.stdout(Stdio::null()).stderr(stderr);
        let mut run = run.spawn().expect("ordeal runs");
        self.wait_until_cut(&mut run);
        run
    }

    fn wait_until_cut(&self, run: &mut Child) {
        support::wait_until("there is a partition", || {
            assert_eq!(run.try_wait().expect("a child"), None);
            self.is_cut()
        });
    }

    /// True if a node drops packets because of a fault.
    fn is_cut(&self) -> bool {
        ["n1", "n2", "n3"].iter().any(|node| {
            let rules = self.lab.exec(node, &["iptables", "-S"]);
            String::from_utf8_lossy(&rules.stdout).contains("DROP")
        })
    }

    /// Writes a file into the store, and returns its path.
    fn write(&self, name: &str, text: &str) -> PathBuf {
        let file = self.store.path().join(name);
        std::fs::write(&file, text).expect("written");
        file
    }

    /// Reads a file of the latest run.
    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.store.path().join("latest").join(name)).expect(name)
    }

    fn results(&self) -> Value {
        serde_json::from_str(&self.read("results.json")).expect("JSON")
    }
}

const LONG: &str = "\
name: long
system: {use: raft-node}
nodes: 3
time: {before: 1s, during: 10m, after: 1s}
workloads: [{kind: register, clients: 1n}]
faults:
  - partition: one
    at: 0s
    for: 10m
";

#[test]
fn a_correct_cluster_is_valid() {
    let Some(scene) = Scene::new("sound", 5) else {
        return;
    };
    // A slow test machine needs longer to recover.
    let text = include_str!("../../../playbooks/quickstart.yaml");
    let text = text.replace("recovery: 5s", "recovery: 30s");
    scene.run(&text, &["--set", "during=12s", "--set", "after=3s"], 0);
    let results = scene.results();
    assert_eq!(results["verdict"], "valid");
    // A pause is not installed if its node was just killed.
    let faults = results["faults"].as_array().expect("faults");
    let mut installed = faults.iter().filter(|it| it["installed"] == true);
    assert!(installed.clone().count() > 0 && installed.all(|it| it["healed"] == true));
    assert!(scene.store.path().join("latest/report.html").is_file());
}

/// A short version of the playbook `hundred-nodes`.
const HUNDRED: &str = "\
name: hundred
system: {use: example}
nodes: 100
time: {before: 2s, during: 16s, after: 5s}
workloads: [{kind: register, clients: 1n, keys: 3, mix: {read: 1, write: 1}, rate: 30/s}]
faults:
  - {kill: one, at: 0s, for: 1s}
  - {partition: halves, at: 4s, for: 3s}
expect: {faults: {kill: 1, partition: 1}}
";

#[test]
fn a_run_with_a_kill_and_a_partition_works_on_a_hundred_nodes() {
    let Some(scene) = Scene::new("hundred", 100) else {
        return;
    };
    scene.run(HUNDRED, &[], 0);
}

#[test]
fn nodes_of_an_earlier_cluster_do_not_join_the_one_under_test() {
    let Some(scene) = Scene::new("earlier", 5) else {
        return;
    };
    let mut deploy = scene.command(&["cluster", "deploy"]);
    assert!(deploy.status().expect("ordeal runs").success());
    let text = "\
name: part
system: {use: raft-node}
nodes: 3
time: {before: 1s, during: 3s, after: 1s}
workloads: [{kind: register, clients: 1n}]
faults: [{partition: leader, at: 0s, for: 2s}]
";
    scene.run(text, &[], 0);
    let left = scene.lab.exec("n5", &["pgrep", "ordeal-node"]);
    assert!(!left.status.success(), "it was stopped");
}

#[test]
fn a_stale_read_ends_the_run_early() {
    let Some(scene) = Scene::new("proof", 5) else {
        return;
    };
    // Would take ten minutes without a violation.
    let text = include_str!("../../../playbooks/canary/stale-reads.yaml");
    let text = text.replace("during: 20s", "during: 10m");
    scene.run(&text, &["--stop-on-violation"], 1);
    let results = scene.results();
    assert_eq!(results["harness"]["ok"], true, "{}", results["harness"]);
    let report = &results["properties"][0]["report"];
    assert!(!report["counterexample"].as_array().expect("ops").is_empty());
    let run: Value = serde_json::from_str(&scene.read("run.json")).expect("JSON");
    assert!(run["ended_early"].is_string(), "{run}");
    let phases = run["phases"].as_array().expect("phases");
    let faults = phases.iter().find(|phase| phase["name"] == "faults");
    let end_ns = faults.expect("faults")["end_ns"].as_u64();
    assert!(end_ns < Some(300_000_000_000), "{run}");
}

#[test]
fn an_interrupted_run_is_healed_and_checked_but_not_valid() {
    let Some(scene) = Scene::new("interrupted", 3) else {
        return;
    };
    for signal in [Signal::SIGHUP, Signal::SIGINT, Signal::SIGTERM] {
        let mut run = scene.partitioned();
        support::signal(&run, signal);
        assert_eq!(run.wait().expect("it ends").code(), Some(2), "{signal}");
        assert!(!scene.is_cut());
        let results = scene.results();
        assert_eq!(results["harness"]["ok"], true, "{}", results["harness"]);
        assert_eq!(results["properties"][0]["verdict"], "valid");
        let interrupted = results["interrupted"].as_str().expect("text");
        assert!(interrupted.starts_with(signal.as_str()), "{interrupted}");
        assert!(scene.read("report.html").contains("Interrupted"));
    }
}

#[test]
fn a_run_survives_a_closed_stderr() {
    let Some(scene) = Scene::new("pipe", 3) else {
        return;
    };
    // Closes the pipe after the first line, as `2>&1 | head -1` does.
    let (reader, writer) = std::io::pipe().expect("a pipe");
    let mut line = String::new();
    let reading = std::thread::spawn(move || BufReader::new(reader).read_line(&mut line));
    let mut run = scene.partitioned_with(writer.into());
    reading.join().expect("no panic").expect("a line");
    support::signal(&run, Signal::SIGINT);
    assert_eq!(run.wait().expect("it ends").code(), Some(2));
    assert!(!scene.is_cut());
}

#[test]
fn a_full_store_fails_the_run_and_its_faults_are_healed() {
    let Some(scene) = Scene::new("full", 3) else {
        return;
    };
    let mount = |program, more: &[&str]| {
        let mut command = Command::new(program);
        let done = command.args(more).arg(scene.store.path()).status();
        assert!(done.expect("it runs").success());
    };
    mount("mount", &["-t", "tmpfs", "-o", "size=512k", "none"]);
    let run = scene.partitioned().wait_with_output();
    let cut = scene.is_cut();
    let history = std::fs::read_to_string(scene.store.path().join("latest/history.jsonl"));
    mount("umount", &["-l"]);
    let run = run.expect("it ends");
    let stderr = String::from_utf8_lossy(&run.stderr);
    assert_eq!(run.status.code(), Some(3), "{stderr}");
    assert!(!cut);
    assert!(history.expect("it was begun").contains("start-partition"));
}

#[test]
fn only_operators_may_use_the_cluster_of_a_run() {
    let Some(scene) = Scene::new("lock", 3) else {
        return;
    };
    let mut run = scene.partitioned();
    for refusal in [
        scene.run(LONG, &[], 3),
        support::exits_with(1, &mut scene.command(&["cluster", "deploy"])),
        support::exits_with(1, &mut scene.command(&["heal"])),
    ] {
        assert_contains(&refusal, &["in use by `ordeal run"]);
    }
    assert!(scene.is_cut());
    // With another node cut off, the pause costs the quorum and must be confirmed.
    let answer = scene.write("answer", &format!("{}\n", scene.lab.name));
    for verb in [&["pause", "--force"][..], &["resume"]] {
        let mut command = scene.command(&["cluster"]);
        command.stdin(std::fs::File::open(&answer).expect("it exists"));
        support::exits_with(0, command.args(verb).arg("n1"));
    }
    // The lock of a killed harness is free at once.
    support::kill(&mut run);
    support::exits_with(0, &mut scene.command(&["heal"]));
    assert!(!scene.is_cut());
    assert!(scene.read("history.jsonl").contains("\"type\":\"invoke\""));
}

#[test]
fn an_invalid_playbook_does_not_start_a_lab() {
    let store = tempfile::tempdir().expect("a folder");
    let file = store.path().join("p.yaml");
    std::fs::write(&file, LONG.replace("partition", "partitoin")).expect("written");
    let lab = format!("t{}-mistake", std::process::id());
    let on = format!("lab:{lab}");
    let output = support::ordeal(&["run", file.to_str().expect("text"), "--on", &on]);
    assert_eq!(output.status.code(), Some(64));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_contains(&stderr, &["p.yaml:7:5", "did you mean `partition`?"]);
    assert!(!support::succeed(&["lab", "status"]).contains(&lab));
}
