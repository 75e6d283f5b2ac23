//! Clients of a system whose followers refuse operations.

use serde_json::Value;

use crate::support::{Lab, Run, repository};

const SYSTEM: &str = "\
name: refusing
install: {upload: [{from: SERVER, to: /var/lib/refusing/server}]}
data: [/var/lib/my-system/data]
daemon:
  argv: [/var/lib/refusing/server, --listen, \"{{ node.address }}:8000\", --refuse]
  log: /var/log/refusing.log
ready: {http: {path: /ready}, answer: status == 200}
client:
  http: {address: \"http://{{ node.address }}:8000\"}
  outcome:
    - {fail: status == 421, leader: json.leader}
    - {info: true, error: status}
operations:
  read:
    request: {path: \"/{{ key }}\"}
    harmless: true
    outcome: [{ok: status == 200, value: json.value}, {ok: status == 404, value: none}]
  write:
    request: {method: PUT, path: \"/{{ key }}\", body: \"{{ value }}\"}
    outcome: [{ok: status == 200}]
";

const PLAYBOOK: &str = "\
name: refusing
system: {use: ./system.yaml}
nodes: 3
time: {before: 2s, during: 6s, after: 4s}
workloads:
  - {kind: register, clients: 2n, mix: {read: 1, write: 1}, rate: 200/s, follow_leader: FOLLOW}
faults: [{kill: [n1], at: 1s, for: 1s}]
expect: {recovery: 4s}
";

/// Runs the playbook, and returns the number of operations, and of those that succeeded.
fn run(lab: &Lab, follow: bool) -> [f64; 2] {
    let server = repository("playbooks/new/my-server.py");
    let system = SYSTEM.replace("SERVER", &server.display().to_string());
    lab.folder.write("system.yaml", &system);
    lab.run(&PLAYBOOK.replace("FOLLOW", &follow.to_string()))
        .exits(0);
    let results = lab.results();
    ["ops", "ok"].map(|count| Value::as_f64(&results["figures"][count]).expect("a number"))
}

#[test]
fn clients_follow_the_leader_unless_that_is_disabled() {
    let Some(lab) = Lab::up("leader", 3) else {
        return;
    };
    let [all, ok] = run(&lab, true);
    assert!(ok > 0.5 * all, "{ok} of {all}");
    let [all, ok] = run(&lab, false);
    assert!(ok < 0.5 * all, "{ok} of {all}");
}
