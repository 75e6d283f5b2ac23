//! Faults are healed even if the harness was killed.

use std::process::Child;

use crate::support::{Folder, Lab, Run, assert_contains, kill, ordeal, scene, wait_until};
use serde_json::json;

/// A lab with an idle daemon on each node.
fn idle_lab(test: &str) -> Option<Lab> {
    let lab = Lab::of_root(test, 3)?;
    lab.with_control(async |_, control| {
        for session in control.sessions() {
            scene::idle().start(session).await.expect("it starts");
        }
    });
    Some(lab)
}

/// Injects a fault for an hour, and waits until it is active.
fn inject(lab: &Lab, kind: &str, what: &str, is_active: impl Fn(&Lab) -> bool) -> Child {
    let child = lab.ordeal("fault --for 1h").args([kind, what]).start();
    wait_until("the fault is active", || is_active(lab));
    child
}

fn is_cut(lab: &Lab) -> bool {
    ["n1", "n2", "n3"]
        .iter()
        .all(|node| lab.rules(node).contains("DROP"))
}

/// True if no firewall rules and no pending undo scripts are left.
fn is_healed(lab: &Lab) -> bool {
    ["n1", "n2", "n3"].iter().all(|node| {
        let undo = lab.exec(node, &["ls", "/run/ordeal/undo"]).stdout;
        !lab.rules(node).contains("ORDEAL") && undo.is_empty()
    })
}

fn is_paused(lab: &Lab) -> bool {
    let states = lab
        .exec("n1", &["ps", "-o", "state=", "-C", "sleep"])
        .stdout;
    states.contains('T')
}

fn has_daemon(lab: &Lab) -> bool {
    lab.exec_ok("n1", &["pgrep", "-x", "-f", "sleep infinity"])
}

/// Heals from the journals alone. With `--on`, it would also heal faults that they do not list.
fn heal(lab: &Lab) -> String {
    lab.folder.ordeal("heal").exits(0).stdout
}

const SPLIT: &str = "{shape: groups, groups: [[n1], [n2], [n3]]}";

#[test]
fn watchdogs_heal_the_faults_of_a_killed_harness() {
    let Some(lab) = idle_lab("watchdog") else {
        return;
    };
    let mut rules = inject(&lab, "partition", SPLIT, is_cut);
    let mut pause = inject(&lab, "pause", "n1", is_paused);
    kill(&mut rules);
    kill(&mut pause);
    assert!(is_cut(&lab) && is_paused(&lab));
    wait_until("the faults are healed", || {
        is_healed(&lab) && !is_paused(&lab)
    });
    // The journal still lists the faults. `heal` finds nothing to undo and marks them as healed.
    let message = heal(&lab);
    assert_contains(&message, &["healed: n1 | n2 | n3", "healed: n1 paused"]);
    assert!(!message.contains("undone: "), "{message}");
    assert_contains(&heal(&lab), &["nothing to heal"]);
}

#[test]
fn heal_undoes_the_faults_of_a_killed_harness() {
    let Some(lab) = idle_lab("heal") else {
        return;
    };
    let mut rules = inject(&lab, "partition", SPLIT, is_cut);
    let mut crash = inject(&lab, "kill", "n1", |lab| !has_daemon(lab));

    // Faults of a running harness are not healed.
    let message = lab.folder.ordeal("heal").exits(0).stderr;
    assert_contains(&message, &["in progress"]);
    assert!(is_cut(&lab));

    kill(&mut rules);
    kill(&mut crash);
    let message = heal(&lab);
    assert!(is_healed(&lab), "{message}");
    assert!(
        has_daemon(&lab),
        "the daemon was not started again: {message}"
    );
    assert_eq!(message.matches("healed: ").count(), 2, "{message}");
    assert_contains(&heal(&lab), &["nothing to heal"]);
}

#[test]
fn stopping_a_lab_heals_its_faults() {
    let Some(lab) = idle_lab("taken") else {
        return;
    };
    let mut rules = inject(&lab, "partition", SPLIT, is_cut);
    kill(&mut rules);
    lab.manage("down").exits(0);
    assert_contains(&heal(&lab), &["healed: "]);
    assert_contains(&heal(&lab), &["nothing to heal"]);
}

#[test]
fn a_manual_fault_ends_by_itself_and_leaves_nothing() {
    let Some(lab) = idle_lab("hand") else {
        return;
    };
    for (kind, what, code) in [
        // Three nodes are too few for a ring.
        ("partition", "ring", 3),
        ("partition", "minority", 0),
        ("pause", "[n1, n2]", 0),
        ("kill", "one", 0),
        ("partition", "circle", 64),
        ("kill", "n9", 64),
        ("partition", "groups", 64),
        ("partition", "{shape: one, twice: 1}", 64),
    ] {
        lab.ordeal("fault --for 300ms")
            .args([kind, what])
            .exits(code);
    }
    assert!(is_healed(&lab) && has_daemon(&lab));
    let journals = lab.folder.join("store/by-hand").read_dir();
    let left = journals.expect("a folder").count();
    assert_eq!(left, 0, "a fault that has touched no node keeps no journal");
}

#[test]
fn heal_continues_after_an_unreadable_journal() {
    let folder = Folder::new();
    folder.write("store/first/journal.jsonl", "damaged\nlines\n");
    folder.write("store/second/journal.jsonl", "damaged\nlines\n");
    let text = folder.ordeal("heal").exits(3).text();
    assert_eq!(text.matches("NOT HEALED").count(), 2, "{text}");
}

#[test]
fn heal_runs_the_commands_of_a_foreign_journal_only_with_trust() {
    let folder = Folder::new();
    let proof = folder.join("proof");
    let exec = json!(["sh", "-c", "touch \"$0\"; exit 1", proof]);
    let host = json!({"name": "n1", "id": 1, "address": "10.0.0.1", "exec": exec});
    let cluster = json!({"name": "x", "selector": "x", "kind": "containers", "hosts": [host]});
    let begin = json!({"event": "begin", "tag": "abc123", "cluster": cluster});
    let install = json!({"event": "install", "id": 1, "description": "x", "hosts": ["n1"]});
    folder.write("foreign/journal.jsonl", format!("{begin}\n{install}\n"));
    assert_contains(&folder.ordeal("heal foreign").exits(3).stderr, &["--trust"]);
    assert!(!proof.exists());
    let trusted = folder.ordeal("heal foreign --trust").attempt();
    assert!(proof.exists(), "{trusted:?}");
}

#[test]
fn heal_says_that_it_skips_a_foreign_killed_run_without_faults() {
    let folder = Folder::new();
    let host = json!({"name": "n1", "id": 1, "address": "10.0.0.1", "exec": ["false"]});
    let cluster = json!({"name": "x", "selector": "x", "kind": "containers", "hosts": [host]});
    let begin = json!({"event": "begin", "tag": "abc123", "cluster": cluster});
    folder.write("journal.jsonl", format!("{begin}\n"));
    folder.write("run.json", "{}");
    let output = ordeal("heal").arg(folder.path()).exits(0);
    assert_contains(&output.stderr, &["skipped the untrusted journal"]);
}
