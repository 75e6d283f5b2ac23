//! A system that is built from the user's sources before each run.

use crate::support::{Lab, Run, assert_contains};

const SYSTEM: &str = r#"
name: tree
install:
  build: {commands: [[sh, -c, "mkdir -p out && cp source.txt out/answer"]]}
  upload: [{from: ./out, to: /var/lib/tree-server}]
data: [/var/lib/tree]
daemon:
  argv: [sh, -c, "cat /var/lib/tree-server/answer; exec sleep 600"]
  log: /var/log/tree.log
ready: {command: [echo], answer: status == 0}
client: {exec: {argv: [sh, -c, "while read -r line; do echo '{\"type\":\"ok\",\"value\":1}'; done"]}}
operations: {read: {}}
"#;

const PLAYBOOK: &str = "
name: tree
system: {use: ./system.yaml}
nodes: 1
time: {before: 200ms, during: 500ms, after: 200ms}
workloads: [{kind: monotonic, clients: 1, mix: {read: 1}, rate: 20/s}]
";

#[test]
fn the_command_in_a_report_builds_the_sources_as_they_are_now() {
    let Some(lab) = Lab::up("working-tree", 1) else {
        return;
    };
    lab.folder.write("source.txt", "all is well\n");
    lab.folder.write("test.yaml", PLAYBOOK);
    lab.folder
        .write("system.yaml", SYSTEM.replace("./out", "out"));
    assert_contains(
        &lab.ordeal("run test.yaml").exits(3).text(),
        &["write `./out`"],
    );

    lab.folder.write("system.yaml", SYSTEM);
    lab.ordeal("run test.yaml").exits(0);
    let report = lab.ordeal("report latest --full").exits(0).text();
    let (_, rest) = report.split_once("ordeal replay ").expect("a command");
    let run = rest.split_whitespace().next().expect("a folder");

    lab.folder.write("source.txt", "Assertion is_well failed\n");
    let replayed = lab.ordeal(&format!("replay {run}")).exits(1).text();
    assert_contains(&replayed, &["Assertion is_well failed"]);
}
