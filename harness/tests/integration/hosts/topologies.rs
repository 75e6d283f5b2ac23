//! Daemons that have a user or a supervisor, and clients that choose their server.

use crate::support::{Hosts, Run, assert_contains};

/// Its daemon exits once after the first start, with a code or of a signal. Its probes only pass for `nobody`.
const SYSTEM: &str = r#"
name: idle
parameters: {end: exit 3, answer: '"value": null'}
data: [/srv/data]
run_as: {user: nobody, env: {GREETING: "for {{ node.name }}"}}
prepare: [[sh, -c, 'id -un >/srv/prepared']]
daemon:
  argv:
    - sh
    - -c
    - 'echo "$(id -un) $GREETING" >>/srv/data/starts; [ -e /srv/data/ended ] && exec sleep 1000; touch /srv/data/ended; {{ end }}'
  log: /var/log/idle.log
  supervised: true
ready: {command: [sh, -c, '[ "$(id -un)" = nobody ] && [ "$(wc -l </srv/data/starts)" = 2 ]'], answer: status == 0}
client: {exec: {argv: [sh, -c, "while read -r _; do echo '{\"type\": \"ok\", {{ answer }} }'; done"]}}
operations: {read: {}, write: {}, cas: {}}
"#;

const PLAYBOOK: &str = "
name: idle
system: {use: ./idle.yaml}
nodes: 1
time: {before: 0s, during: 2s, after: 0s}
workloads: [{kind: register, clients: 1, keys: 1, rate: 20, mix: {read: 1, write: 1}}]
";

fn host() -> Option<Hosts> {
    let hosts = Hosts::up_with(1, &[])?;
    hosts.folder.write("idle.yaml", SYSTEM);
    hosts.folder.write("test.yaml", PLAYBOOK);
    Some(hosts)
}

#[test]
fn a_supervised_daemon_runs_as_its_user_and_is_started_again_unless_it_has_crashed() {
    let Some(hosts) = host() else { return };
    // The client forgets all writes.
    hosts.run(PLAYBOOK, "hosts.yaml").exits(1);
    assert_eq!(
        hosts.results()["figures"]["daemon_exits"]
            .as_array()
            .map_or(0, Vec::len),
        0
    );
    assert_contains(&hosts.latest("logs/n1.log"), &["exited with code 3"]);
    let seen = hosts.sh("n1", "cat /srv/prepared /srv/data/starts").stdout;
    assert_eq!(seen, "root\nnobody for n1\nnobody for n1\n");

    let mut crashing = hosts.run(PLAYBOOK, "hosts.yaml");
    let output = crashing.args(["--set", "end=kill -SEGV $$"]).attempt();
    assert_contains(&output.text(), &["139"]);
    assert_eq!(hosts.sh("n1", "wc -l </srv/data/starts").stdout, "1\n");
}

#[test]
fn a_report_names_no_node_that_the_client_does_not_know() {
    let Some(hosts) = host() else { return };
    let unknown = SYSTEM.replace(r#""value": null"#, r#""value": null, "node": null"#);
    hosts.folder.write("idle.yaml", unknown);
    hosts.run(PLAYBOOK, "hosts.yaml").exits(1);

    let report = hosts.ordeal("report latest --full").attempt().stdout;
    assert_contains(&report, &["on an unknown node"]);
    assert!(!report.contains(" on n1"), "{report}");
}

#[test]
fn a_known_finding_fails_neither_a_run_nor_a_campaign_until_a_parameter_differs() {
    let Some(hosts) = host() else { return };
    let run = |more: &str| hosts.ordeal(&format!("run test.yaml --on hosts.yaml --seed 1 {more}"));
    run("").exits(1);
    // Each finding that becomes known can uncover the next anomaly of the same history.
    loop {
        let findings = hosts.ordeal("findings --json").exits(0).json();
        let mut all = findings.as_array().unwrap().iter();
        let Some(new) = all.find(|finding| finding["state"] == "new") else {
            break;
        };
        let id = new["id"].as_str().unwrap();
        hosts.ordeal(&format!("findings known {id}")).exits(0);
    }

    assert_contains(
        &run("").exits(0).text(),
        &["INVALID", "known: this run has only F"],
    );
    assert_contains(&run("--resume").exits(0).text(), &["(known: F"]);
    run("--set end=false").exits(1);
}
