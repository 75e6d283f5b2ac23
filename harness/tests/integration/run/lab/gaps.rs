//! What Ordeal could not read or do is in the verdict.

use crate::support::{Folder, Lab, Run, assert_contains};

/// Its expression fails on every response, but not without one.
const BROKEN_LEADER: &str = "\
extends: raft-node
name: broken-leader
leader: {http: {path: /status}, answer: \"json.version.split('.')[0]\"}
";

fn playbook(fault: &str) -> String {
    format!(
        "name: gaps
system: {{use: ./system.yaml}}
nodes: 3
time: {{before: 1s, during: 1s, after: 1s}}
workloads: [{{kind: register, clients: 3, rate: 50/s}}]
faults: [{fault}]
"
    )
}

#[test]
fn a_mistake_in_a_probe_is_named_and_decides_only_if_a_fault_needs_it() {
    let Some(lab) = Lab::up("gaps", 3) else {
        return;
    };
    let wrong = BROKEN_LEADER.replace("json.version.split('.')[0]", "json.leader + 'x'");
    lab.folder.write("system.yaml", wrong);
    let tried = lab.ordeal("try system.yaml").exits(3);
    assert_contains(&tried.stdout, &["leader on n3", "system.yaml:3"]);
    assert!(tried.stdout.lines().all(|it| it.chars().count() <= 100));

    let needed = lab
        .run(&playbook("{kill: leader, at: 0s, for: 500ms}"))
        .exits(2);
    assert_contains(&needed.stdout, &["INCOMPLETE", "system.yaml:3"]);
    let results = lab.results();
    assert_eq!(results["gaps"][0]["kind"], "wrong-probe");
    assert_eq!(results["faults"][0]["installed"], false);

    lab.run(&playbook("{kill: n1, at: 0s, for: 500ms}"))
        .exits(0);
    assert_eq!(lab.results()["gaps"][0]["kind"], "wrong-probe");
}

#[test]
fn replicas_are_not_equal_because_they_give_the_same_error() {
    let Some(lab) = Lab::up("same-error", 3) else {
        return;
    };
    let system = "{extends: raft-node, state: {http: {path: /absent}, answer: '[status, text]'}}";
    lab.folder.write("system.yaml", system);
    let output = lab.run(&playbook("")).exits(2);
    assert_contains(
        &output.stdout,
        &["cannot read the state of any node", "404"],
    );
}

#[test]
fn lint_refuses_a_method_and_a_name_that_is_a_path() {
    let folder = Folder::new();
    for (system, why) in [
        (BROKEN_LEADER, "values have no methods"),
        ("{extends: raft-node, name: ../../x}", "has no `/`"),
    ] {
        folder.write("system.yaml", system);
        let refused = folder.ordeal("playbook lint system.yaml").exits(64);
        assert_contains(&refused.stderr, &[why]);
    }
}

#[test]
fn a_daemon_that_forks_is_told_so_and_does_not_outlive_the_run() {
    let Some(lab) = Lab::up("forks", 1) else {
        return;
    };
    let system = "{extends: raft-node, daemon: {argv: [setsid, -f, env, -i, ...]}}";
    lab.folder.write("system.yaml", system);
    let failed = lab.ordeal("try system.yaml").exits(3);
    assert_contains(&failed.text(), &["must stay in the foreground"]);
    let is_left = "grep -qx ordeal-node /proc/[0-9]*/comm";
    assert!(!lab.exec_ok("n1", &["sh", "-c", is_left]));
}
