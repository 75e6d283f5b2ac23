//! Runs `ordeal playbook` as a user would, in a folder without the repository.

use std::process::Command;

use crate::support::{Folder, Run, assert_contains};

/// A command of a user who has installed the Raft node, and whose cache is in the folder.
fn as_user(folder: &Folder, line: &str) -> Command {
    folder.write("bin/ordeal-node", "");
    let path = std::env::var("PATH").unwrap();
    let mut command = folder.ordeal(line);
    command
        .env("XDG_CACHE_HOME", folder.join("cache"))
        .env("PATH", format!("{}:{path}", folder.join("bin").display()));
    command
}

#[test]
fn shipped_playbooks_are_found_by_name() {
    let folder = Folder::new();
    let text = as_user(&folder, "playbook list").exits(0).text();
    let line = text.lines().find(|line| line.contains("raft/leader-crash"));
    assert!(line.unwrap().contains("raft-node"), "{text}");
    for name in [
        "quickstart",
        "raft/leader-crash",
        "leader-crash",
        "campaigns/smoke",
    ] {
        as_user(&folder, &format!("playbook lint {name}")).exits(0);
    }
}

#[test]
fn a_file_wins_over_a_name_and_an_ambiguous_name_is_explained() {
    let folder = Folder::new();
    let text = as_user(&folder, "playbook explain append").exits(64).text();
    assert_contains(
        &text,
        &["use one of etcd/append, raft-node/workloads/append"],
    );
    folder.write(
        "append",
        "name: mine\nsystem: {use: raft-node}\nworkloads: [{kind: append}]\n",
    );
    let text = as_user(&folder, "playbook explain append").exits(0).text();
    assert!(text.starts_with("mine:"), "{text}");
    let line = "playbook explain playbooks/quickstart.yaml";
    let text = as_user(&folder, line).exits(64).text();
    assert_contains(
        &text,
        &["the playbook `raft-node/quickstart` comes with ordeal"],
    );
}

#[test]
fn a_copied_playbook_brings_its_system_and_client() {
    let folder = Folder::new();
    let line = "playbook copy canary/redis-lost-writes mine";
    let text = as_user(&folder, line).exits(0).text();
    for file in [
        "canary/redis-lost-writes.yaml",
        "systems/redis-sentinel.yaml",
        "systems/redis-client.py",
    ] {
        assert!(folder.join("mine").join(file).is_file(), "{file}: {text}");
    }
    std::fs::remove_dir_all(folder.join("cache")).unwrap();
    as_user(&folder, "playbook lint mine/canary/redis-lost-writes.yaml").exits(0);
    folder.write("mine/systems/redis-sentinel.yaml", "changed");
    let line = "playbook copy canary/redis-lost-writes mine";
    let text = as_user(&folder, line).exits(3).text();
    assert_contains(&text, &["exists and differs"]);
}

const SYSTEM: &str = r#"
name: mine
install: {upload: [{from: ./server, to: /var/lib/mine/server}]}
daemon: {argv: [/var/lib/mine/server, "{{ node.address }}"], log: /var/log/mine.log}
ready: {command: ["true"], answer: status == 0}
client: {exec: {argv: [python3, ./client.py, "{{ node.address }}"]}}
operations: {read: {}, write: {}, cas: {}}
"#;

const PLAYBOOK: &str = "\
name: p
system: {use: ./system.yaml}
nodes: 3
workloads: [{kind: register}]
faults: [{kill: one, every: 5s}]
";

#[test]
fn a_fault_after_the_fault_phase_gets_a_warning() {
    let folder = Folder::new();
    let playbook = "
name: late
parameters: {at: 1s}
system: {use: raft-node}
time: {during: 15s}
workloads: [{kind: register}]
faults: [{kill: leader, at: ['${at}']}]
";
    folder.write("p.yaml", playbook);
    for verb in ["lint", "explain"] {
        let warns = |at: &str| {
            let mut output = folder.ordeal(&format!("playbook {verb} p.yaml --set at={at}"));
            output.exits(0).stderr.contains("`kill` is never injected")
        };
        assert!(warns("40s") && !warns("14s"), "{verb}");
    }
}

#[test]
fn lint_finds_what_run_refuses() {
    let lint = |change: (&str, &str), missing: &str| {
        let folder = Folder::new();
        let change = |text: &str| text.replace(change.0, change.1);
        folder.write("system.yaml", change(SYSTEM));
        folder.write("p.yaml", change(PLAYBOOK));
        for file in ["server", "client.py"]
            .iter()
            .filter(|file| **file != missing)
        {
            folder.write(file, "");
        }
        let output = as_user(&folder, "playbook lint p.yaml").attempt();
        // `run` refuses the playbook before it starts a lab.
        if output.code != Some(0) {
            as_user(&folder, "run p.yaml --on lab:never").exits(64);
        }
        (output.code.unwrap(), output.text())
    };
    assert_eq!(lint(("", ""), ""), (0, "p.yaml: ok\n".to_owned()));
    for (change, missing, expected) in [
        (("", ""), "server", "server"),
        (("", ""), "client.py", "client.py"),
        (("[python3", "[pyhton3"), "", "pyhton3 not found"),
        (("node.address", "node.adress"), "", "node.adress"),
        (("node.address", "port"), "", "unknown variable `port`"),
        (("kill: one", "kill: n4"), "", "unknown node `n4`"),
        (("kill: one", "kill: db1"), "", "unknown node `db1`"),
        (("kill: one", "kill: leader"), "", "how to find the leader"),
        (("kill: one", "partition: ring"), "", "at least 4 nodes"),
        (
            ("kill: one", "kill: learners"),
            "",
            "does not define its members",
        ),
    ] {
        let (code, text) = lint(change, missing);
        assert!(text.contains(expected), "{change:?} {missing}: {text}");
        // A name may be that of another host.
        assert!(code == 64 || change.1.contains("db1"), "{text}");
    }
}

#[test]
fn the_parameters_of_an_included_playbook_and_of_the_system_can_be_set() {
    let folder = Folder::new();
    let base = PLAYBOOK.replace("nodes: 3", "parameters: {nodes: 3}\nnodes: ${nodes}");
    folder.write("base.yaml", base.replace("./system.yaml", "raft-node"));
    folder.write("p.yaml", "name: q\ninclude: [base.yaml]\n");
    for (set, code, expected) in [
        ("", 0, "on 3 nodes"),
        (" --set nodes=7 --set system.reads=lease", 0, "on 7 nodes"),
        (" --set system.read=lease", 64, "did you mean `reads`?"),
    ] {
        let line = format!("playbook explain p.yaml{set}");
        let text = as_user(&folder, &line).exits(code).text();
        assert_contains(&text, &[expected]);
    }
}

#[test]
fn the_standard_faults_fit_any_number_of_nodes() {
    let folder = Folder::new();
    for nodes in 1..=7 {
        let line = format!("playbook explain standard --set nodes={nodes}");
        let text = as_user(&folder, &line).exits(0).text();
        assert!(text.contains("kill"), "{nodes} nodes: {text}");
        assert_eq!(text.contains("ring"), nodes >= 4, "{nodes} nodes: {text}");
    }
    assert!(!folder.join("standard").is_file());
}
