//! Runs `ordeal playbook` as a user would, in a folder without the repository.

mod support;

use support::assert_contains;
use tempfile::TempDir;

/// A folder of a user who has installed the Raft node.
struct User(TempDir);

impl User {
    fn new() -> User {
        let user = User(TempDir::new().unwrap());
        user.write("bin/ordeal-node", "");
        user
    }

    fn write(&self, name: &str, text: &str) {
        let file = self.0.path().join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }

    fn command(&self, line: &str) -> std::process::Command {
        let path = std::env::var("PATH").unwrap();
        let mut command = support::command(&[]);
        command
            .args(line.split(' '))
            .current_dir(self.0.path())
            .env("XDG_CACHE_HOME", self.0.path().join("cache"))
            .env("PATH", format!("{}/bin:{path}", self.0.path().display()));
        command
    }

    /// Runs `ordeal`, asserts its exit code, and returns its output.
    #[track_caller]
    fn ordeal(&self, line: &str, code: i32) -> String {
        support::exits_with(code, &mut self.command(line))
    }

    fn has(&self, name: &str) -> bool {
        self.0.path().join(name).is_file()
    }
}

#[test]
fn shipped_playbooks_are_found_by_name() {
    let user = User::new();
    let text = user.ordeal("playbook list", 0);
    let line = text.lines().find(|line| line.contains("raft/leader-crash"));
    assert!(line.unwrap().contains("raft-node"), "{text}");
    for name in [
        "quickstart",
        "raft/leader-crash",
        "leader-crash",
        "campaigns/smoke",
    ] {
        user.ordeal(&format!("playbook lint {name}"), 0);
    }
}

#[test]
fn a_file_wins_over_a_name_and_an_ambiguous_name_is_explained() {
    let user = User::new();
    let text = user.ordeal("playbook explain append", 64);
    assert_contains(&text, &["use one of etcd/append, workloads/append"]);
    user.write(
        "append",
        "name: mine\nsystem: {use: raft-node}\nworkloads: [{kind: append}]\n",
    );
    let text = user.ordeal("playbook explain append", 0);
    assert!(text.starts_with("mine:"), "{text}");
    let text = user.ordeal("playbook explain playbooks/quickstart.yaml", 64);
    assert_contains(&text, &["the playbook `quickstart` comes with ordeal"]);
}

#[test]
fn a_copied_playbook_brings_its_system_and_client() {
    let user = User::new();
    let text = user.ordeal("playbook copy canary/redis-lost-writes mine", 0);
    for file in [
        "canary/redis-lost-writes.yaml",
        "systems/redis-sentinel.yaml",
        "systems/redis-client.py",
    ] {
        assert!(user.has(&format!("mine/{file}")), "{file}: {text}");
    }
    std::fs::remove_dir_all(user.0.path().join("cache")).unwrap();
    user.ordeal("playbook lint mine/canary/redis-lost-writes.yaml", 0);
    user.write("mine/systems/redis-sentinel.yaml", "changed");
    let mut copy = user.command("playbook copy canary/redis-lost-writes mine");
    let output = copy.output().unwrap();
    assert!(!output.status.success());
    assert_contains(&support::text_of(&output), &["exists and differs"]);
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
fn lint_finds_what_run_refuses() {
    let lint = |change: (&str, &str), missing: &str| {
        let user = User::new();
        let change = |text: &str| text.replace(change.0, change.1);
        user.write("system.yaml", &change(SYSTEM));
        user.write("p.yaml", &change(PLAYBOOK));
        for file in ["server", "client.py"]
            .iter()
            .filter(|file| **file != missing)
        {
            user.write(file, "");
        }
        let output = user.command("playbook lint p.yaml").output().unwrap();
        // `run` refuses the playbook before it starts a lab.
        if !output.status.success() {
            user.ordeal("run p.yaml --on lab:never", 64);
        }
        (output.status.code().unwrap(), support::text_of(&output))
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
    let user = User::new();
    let base = PLAYBOOK.replace("nodes: 3", "parameters: {nodes: 3}\nnodes: ${nodes}");
    user.write("base.yaml", &base.replace("./system.yaml", "raft-node"));
    user.write("p.yaml", "name: q\ninclude: [base.yaml]\n");
    for (set, code, expected) in [
        ("", 0, "on 3 nodes"),
        (" --set nodes=7 --set system.reads=lease", 0, "on 7 nodes"),
        (" --set system.read=lease", 64, "did you mean `reads`?"),
    ] {
        let text = user.ordeal(&format!("playbook explain p.yaml{set}"), code);
        assert_contains(&text, &[expected]);
    }
}

#[test]
fn the_standard_faults_fit_any_number_of_nodes() {
    let user = User::new();
    for nodes in 1..=7 {
        let text = user.ordeal(&format!("playbook explain standard --set nodes={nodes}"), 0);
        assert!(text.contains("kill"), "{nodes} nodes: {text}");
        assert_eq!(text.contains("ring"), nodes >= 4, "{nodes} nodes: {text}");
    }
    assert!(!user.has("standard"));
}
