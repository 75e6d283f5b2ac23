//! Daemons that fail in their second start.

use crate::support::{Lab, Run, assert_contains};

const SYSTEM: &str = r#"
name: restarts
parameters: {failure: ""}
data: [/var/lib/restarts]
daemon:
  argv:
    - sh
    - -c
    - |
      cd /var/lib/restarts
      if ! mkdir first 2>/dev/null && mkdir second 2>/dev/null; then echo "$0"; exit 2; fi
      while sleep 0.1; do echo >>journal || state=failed; echo "the write has $state"; done
    - "{{ failure }}"
  log: /var/log/restarts.log
ready: {command: [echo], answer: status == 0}
client: {exec: {argv: [sh, -c, "while read -r line; do echo '{\"type\":\"ok\",\"value\":1}'; done"]}}
operations: {read: {}}
"#;

/// The disk fault lasts beyond the restart, but fails only one call of the first process.
const PLAYBOOK: &str = "
name: restarts
system: {use: ./system.yaml}
nodes: 1
time: {before: 200ms, during: 3s, after: 200ms}
workloads: [{kind: monotonic, clients: 1, mix: {read: 1}, rate: 10/s}]
faults:
  - {disk: {fail: write, nth: 1, on: n1}, at: 0s, for: 3s}
  - {kill: n1, at: 0s, after: {log: the write has failed}, for: 100ms}
";

#[test]
fn an_exit_at_a_restart_is_a_finding_that_an_earlier_disk_error_does_not_explain() {
    let Some(lab) = Lab::up("restarts", 1) else {
        return;
    };
    lab.folder.write("system.yaml", SYSTEM);
    for (failure, code, title) in [
        ("crc mismatch", 2, "exits: crc mismatch"),
        (
            "Assertion no_gap failed",
            1,
            "crashes: Assertion no_gap failed",
        ),
    ] {
        lab.run(PLAYBOOK)
            .arg(format!("--set=system.failure={failure}"))
            .exits(code);
        assert_contains(&lab.ordeal("findings --check").exits(code).stdout, &[title]);
    }
}

#[test]
fn an_exit_is_a_finding_although_the_harness_fails_later() {
    let Some(lab) = Lab::up("aborted", 1) else {
        return;
    };
    lab.folder.write("system.yaml", SYSTEM);
    let faults = "
  - {kill: n1, at: 0s, for: 100ms}
  - {command: {name: broken, on: n1, install: ['false'], verify: ['true'], heal: ['true']}, at: 0s, after: {log: crc mismatch}, for: 1s}";
    let playbook = PLAYBOOK
        .split_inclusive("faults:")
        .next()
        .unwrap()
        .replace("during: 3s", "during: 20s")
        + faults;
    lab.run(&playbook)
        .arg("--set=system.failure=crc mismatch")
        .exits(3);
    assert_contains(
        &lab.ordeal("findings --check").exits(2).stdout,
        &["exits: crc mismatch"],
    );
}
