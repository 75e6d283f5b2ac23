//! Faults are healed even if the harness was killed.

mod support;

use std::process::{Child, Command, Stdio};

use serde_json::json;
use support::{Lab, assert_contains, ordeal, scene, succeed};
use tempfile::TempDir;

/// A lab with an idle daemon on each node, and a store.
struct Scene {
    lab: Lab,
    store: TempDir,
}

impl Scene {
    fn new(test: &str) -> Option<Self> {
        let lab = Lab::up(test, 3)?;
        lab.with_control(async |_, control| {
            for session in control.sessions() {
                scene::idle().start(session).await.expect("it starts");
            }
        });
        let store = tempfile::tempdir().expect("a folder");
        Some(Self { lab, store })
    }

    /// Injects a fault for an hour, and waits until it is active.
    fn inject(&self, kind: &str, what: &str, is_active: impl Fn(&Self) -> bool) -> Child {
        let child = self.fault(kind, what, "1h").stderr(Stdio::null()).spawn();
        let child = child.expect("ordeal runs");
        support::wait_until("the fault is active", || is_active(self));
        child
    }

    fn is_cut(&self) -> bool {
        ["n1", "n2", "n3"]
            .iter()
            .all(|node| self.lab.stdout(node, &["iptables", "-S"]).contains("DROP"))
    }

    /// True if no firewall rules and no pending undo scripts are left.
    fn is_healed(&self) -> bool {
        ["n1", "n2", "n3"].iter().all(|node| {
            let rules = self.lab.stdout(node, &["iptables", "-S"]);
            let undo = self.lab.stdout(node, &["ls", "/run/ordeal/undo"]);
            !rules.contains("ORDEAL") && undo.is_empty()
        })
    }

    fn is_paused(&self) -> bool {
        self.lab
            .stdout("n1", &["ps", "-o", "state=", "-C", "sleep"])
            .contains('T')
    }

    fn has_daemon(&self) -> bool {
        self.lab.exec_ok("n1", &["pgrep", "-x", "-f", "sleep 1000"])
    }

    fn heal(&self) -> String {
        succeed(&["heal", "--store", self.store()])
    }

    fn store(&self) -> &str {
        self.store.path().to_str().expect("text")
    }

    fn fault(&self, kind: &str, what: &str, lasts: &str) -> Command {
        let arguments = ["fault", kind, what, "--for", lasts, "--store", self.store()];
        self.lab.command(&arguments)
    }
}

const SPLIT: &str = "{shape: groups, groups: [[n1], [n2], [n3]]}";

#[test]
fn watchdogs_heal_the_faults_of_a_killed_harness() {
    let Some(scene) = Scene::new("watchdog") else {
        return;
    };
    let mut rules = scene.inject("partition", SPLIT, Scene::is_cut);
    let mut pause = scene.inject("pause", "n1", Scene::is_paused);
    support::kill(&mut rules);
    support::kill(&mut pause);
    assert!(scene.is_cut() && scene.is_paused());
    support::wait_until("the faults are healed", || {
        scene.is_healed() && !scene.is_paused()
    });
    // The journal still lists the faults. `heal` finds nothing to undo and marks them as healed.
    let message = scene.heal();
    assert_contains(&message, &["healed: n1 | n2 | n3", "healed: n1 paused"]);
    assert!(!message.contains("undone: "), "{message}");
    assert!(scene.heal().contains("nothing to heal"));
}

#[test]
fn heal_undoes_the_faults_of_a_killed_harness() {
    let Some(scene) = Scene::new("heal") else {
        return;
    };
    let mut rules = scene.inject("partition", SPLIT, Scene::is_cut);
    let mut kill = scene.inject("kill", "n1", |scene| !scene.has_daemon());

    // Faults of a running harness are not healed.
    let output = ordeal(&["heal", "--store", scene.store()]);
    let message = String::from_utf8(output.stderr).expect("text");
    assert_contains(&message, &["in progress"]);
    assert!(scene.is_cut());

    support::kill(&mut rules);
    support::kill(&mut kill);
    let message = scene.heal();
    assert!(scene.is_healed(), "{message}");
    assert!(
        scene.has_daemon(),
        "the daemon was not started again: {message}"
    );
    assert_eq!(message.matches("healed: ").count(), 2, "{message}");
    assert!(scene.heal().contains("nothing to heal"));
}

#[test]
fn stopping_a_lab_heals_its_faults() {
    let Some(scene) = Scene::new("taken") else {
        return;
    };
    let mut rules = scene.inject("partition", SPLIT, Scene::is_cut);
    support::kill(&mut rules);
    scene.lab.succeed(&["lab", "down"]);
    assert!(scene.heal().contains("healed: "));
    assert!(scene.heal().contains("nothing to heal"));
}

#[test]
fn a_manual_fault_ends_by_itself_and_leaves_nothing() {
    let Some(scene) = Scene::new("hand") else {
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
        support::exits_with(code, &mut scene.fault(kind, what, "300ms"));
    }
    assert!(scene.is_healed() && scene.has_daemon());
    let journals = scene.store.path().join("by-hand").read_dir();
    let left = journals.expect("a folder").count();
    assert_eq!(left, 1, "only the failed fault keeps its journal");
}

#[test]
fn heal_continues_after_an_unreadable_journal() {
    let store = tempfile::tempdir().expect("a folder");
    for run in ["first", "second"] {
        let folder = store.path().join(run);
        std::fs::create_dir(&folder).expect("a folder");
        std::fs::write(folder.join("journal.jsonl"), "").expect("written");
    }
    let output = ordeal(&["heal", "--store", store.path().to_str().expect("text")]);
    let text = support::text_of(&output);
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert_eq!(text.matches("NOT HEALED").count(), 2, "{text}");
}

#[test]
fn heal_runs_the_commands_of_a_foreign_journal_only_with_trust() {
    let folder = tempfile::tempdir().expect("a folder");
    let proof = folder.path().join("proof");
    let exec = json!(["sh", "-c", "touch \"$0\"; exit 1", proof]);
    let host = json!({"name": "n1", "id": 1, "address": "10.0.0.1", "exec": exec});
    let cluster = json!({"name": "x", "selector": "x", "kind": "containers", "hosts": [host]});
    let begin = json!({"event": "begin", "tag": "abc123", "cluster": cluster});
    let install = json!({"event": "install", "id": 1, "description": "x", "hosts": ["n1"]});
    let journal = folder.path().join("journal.jsonl");
    std::fs::write(journal, format!("{begin}\n{install}\n")).expect("written");
    let run = folder.path().to_str().expect("text");
    let refused = ordeal(&["heal", run]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--trust"));
    assert!(!proof.exists());
    let trusted = ordeal(&["heal", run, "--trust"]);
    assert!(proof.exists(), "{trusted:?}");
}

#[test]
fn heal_says_that_it_skips_a_foreign_killed_run_without_faults() {
    let folder = tempfile::tempdir().expect("a folder");
    let host = json!({"name": "n1", "id": 1, "address": "10.0.0.1", "exec": ["false"]});
    let cluster = json!({"name": "x", "selector": "x", "kind": "containers", "hosts": [host]});
    let begin = json!({"event": "begin", "tag": "abc123", "cluster": cluster});
    std::fs::write(folder.path().join("journal.jsonl"), format!("{begin}\n")).expect("written");
    std::fs::write(folder.path().join("run.json"), "{}").expect("written");
    let output = ordeal(&["heal", folder.path().to_str().expect("text")]);
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("skipped the untrusted journal"));
}
