//! Nodes that crash.

use crate::support::{Lab, Run};

const SYSTEM: &str = "\
name: crashing
daemon: {argv: [sh, -c, \"SCRIPT\"], log: /var/log/crashing.log}
ready: {command: [echo], answer: status == 0}
client: {exec: {argv: [sh, -c, \"while read -r line; do echo '{\\\"type\\\":\\\"ok\\\",\\\"value\\\":1}'; done\"]}}
operations: {read: {}}
";

const PLAYBOOK: &str = "\
name: crashing
system: {use: ./system.yaml}
nodes: 1
time: {before: 3s, during: 0s, after: 0s}
workloads: [{kind: monotonic, clients: 1, mix: {read: 1}, rate: 10/s}]
expect: {crashes: CRASHES}
";

#[test]
fn a_node_that_crashes_makes_the_run_invalid_unless_that_is_allowed() {
    let Some(lab) = Lab::up("crashes", 1) else {
        return;
    };
    let panic = "echo thread \\'main\\' panicked at src/main.rs:1:2: oh no; exec sleep 1000";
    let table = [
        ("sleep 2; kill -ABRT $$", "none", 1),
        ("sleep 2; kill -ABRT $$", "allowed", 0),
        (panic, "none", 1),
        // A deliberate exit does not prove a bug.
        ("sleep 2; echo giving up; exit 1", "none", 2),
        ("exec sleep 1000", "none", 0),
    ];
    for (script, crashes, expected) in table {
        // The next start succeeds.
        let once = format!("mkdir /run/started || exec sleep 1000; {script}");
        lab.exec("n1", &["rm", "-rf", "/run/started"]).exits(0);
        let system = SYSTEM.replace("SCRIPT", &once.replace('\\', "\\\\"));
        lab.folder.write("system.yaml", &system);
        println!("{script}, crashes: {crashes}");
        lab.run(&PLAYBOOK.replace("CRASHES", crashes))
            .exits(expected);
        let is_recorded = lab.latest("history.jsonl").contains("daemon-ended");
        assert_eq!(is_recorded, script.starts_with("sleep 2"), "{script}");
    }
}
