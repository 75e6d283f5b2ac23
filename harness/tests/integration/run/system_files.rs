//! System files with the steps, uploads and clients that real systems need, in labs.

use crate::support::{Folder, Lab, Run, assert_contains};

/// Only becomes ready after `init`, which fails at first and comes from an uploaded folder. Its `write`
/// goes through a program.
const INITIALISED: &str = "
extends: raft-node
install: {upload: [..., {from: ./dist, to: /opt/dist}]}
once: {init: [[sh, /opt/dist/current/init]]}
ready: {http: null, command: [test, -e, /run/formed], answer: status == 0}
client: {exec: {argv: [python3, ./client.py], shared: true}, timeout: 20s}
operations: {write: {request: null}}";

const CLIENT: &str = r#"
import http.client, json, ordeal_client

class Client(ordeal_client.Client):
    errors = (OSError, http.client.HTTPException)

    def __init__(self, node):
        self.address = node["address"]

    def write(self, op):
        server = http.client.HTTPConnection(self.address, 7000)
        headers = {"content-type": "application/json"}
        server.request("PUT", "/kv/" + op["key"], json.dumps(op["value"]), headers)
        if server.getresponse().status != 200:
            raise ordeal_client.Info("refused")

ordeal_client.serve(Client)
"#;

#[test]
fn a_system_forms_its_cluster_once_and_mixes_http_with_a_program() {
    let Some(lab) = Lab::up("extends", 1) else {
        return;
    };
    let init = "[ -e /run/tried ] && touch /run/formed || { touch /run/tried; exit 1; }";
    std::fs::create_dir_all(lab.folder.join("dist/v1")).unwrap();
    std::os::unix::fs::symlink("v1", lab.folder.join("dist/current")).unwrap();
    lab.folder.write("dist/v1/init", init);
    lab.folder.write("client.py", CLIENT);
    lab.folder.write("own.yaml", INITIALISED);
    let playbook = "{name: own, system: {use: ./own.yaml}, nodes: 1,
        time: {before: 1s, during: 2s, after: 1s},
        workloads: [{kind: register, clients: 3, keys: 2, rate: 100/s, mix: {read: 1, write: 1}}]}";
    lab.run(playbook).exits(0);
    assert!(lab.exec_ok("n1", &["test", "-L", "/opt/dist/current"]));
    assert_eq!(lab.latest("systems/dist/current/init"), init);

    let leaderless = "{extends: ./own.yaml, leader: {answer: json.nobody}, ready: {within: 2s}}";
    lab.folder.write("leaderless.yaml", leaderless);
    let error = lab
        .forced("cluster deploy --system leaderless.yaml")
        .exits(3)
        .text();
    let expected = [
        "waiting for a leader",
        "n1: its last response has status 200",
        "its log:",
    ];
    assert_contains(&error, &expected);

    lab.forced("uninstall").exits(0);
    assert!(!lab.exec_ok("n1", &["test", "-e", "/opt/dist"]));
}

/// n1 only has a helper. On n2, the Raft node needs the helper to be ready.
const ROLES: &str = r#"
extends: raft-node
name: two
daemon: null
members: null
roles:
  helper:
    clients: false
    daemon:
      argv: [sh, -c, "echo begun; sleep 0.3; touch /run/helped; exec sleep 1d"]
      log: /var/log/ordeal-helper.log
    ready: {command: [test, -e, /run/helped], answer: status == 0}
  raft:
    on: node.id == 2
    daemon:
      argv: [sh, -c, 'echo begun; test -e /run/helped && exec "$@"', sh, /var/lib/ordeal/bin/ordeal-node,
             serve, --id=2, --found, --insecure-clients, --data=/var/lib/ordeal/data, --cluster=two,
             "--http={{ node.address }}:7000", --peer=127.0.0.1:7100,
             "--member=2=127.0.0.1:7100,{{ roles.raft[0].address }}:7000"]
      log: /var/log/ordeal-node.log
"#;

#[test]
fn faults_and_commands_reach_one_role_or_all_daemons_of_a_node() {
    let Some(lab) = Lab::up("roles", 2) else {
        return;
    };
    lab.folder.write("two.yaml", ROLES);
    let playbook = "{name: roles, system: {use: ./two.yaml}, nodes: 2,
        time: {before: 1s, during: 6s, after: 2s},
        workloads: [{kind: register, clients: 3, keys: 2, rate: 50/s, mix: {read: 1, write: 1}}],
        faults: [{kill: {role: helper, nodes: n2}, at: 0s, for: 200ms},
                 {kill: n2, at: 1s, for: 200ms},
                 {kill: {role: helper, nodes: all}, at: 2s, for: 200ms}]}";
    lab.run(playbook).exits(0);
    let starts = |log: &str| lab.latest(log).matches("begun").count();
    let logs = ["logs/n1.log", "logs/n2@helper.log", "logs/n2.log"];
    assert_eq!(logs.map(starts), [2, 4, 2]);
    assert!(!lab.latest("history.jsonl").contains(r#""node":"n1""#));

    lab.forced("cluster deploy --system two.yaml").exits(0);
    let is_running = |program| lab.exec_ok("n2", &["pgrep", "-f", program]);
    let running = || ["^sleep 1d|^sh -c echo begun; sleep", "^/var/lib/ordeal/bin"].map(is_running);
    lab.forced("cluster kill n2").exits(0);
    assert_eq!(running(), [false, false]);
    let roles = &lab.json("cluster status")["nodes"][1]["roles"];
    assert_eq!(
        *roles,
        serde_json::json!({"helper": "stopped", "raft": "stopped"})
    );
    lab.forced("cluster restart n2").exits(0);
    assert_eq!(running(), [true, true]);
    let fault = lab
        .forced("fault pause --for 0s")
        .arg("{role: raft}")
        .exits(0);
    assert_contains(&fault.text(), &["raft on n2 paused"]);
    assert_contains(
        &lab.ordeal("cluster logs n2").exits(0).stdout,
        &["n2@helper"],
    );
    lab.forced("uninstall").exits(0);
    assert_eq!(running(), [false, false]);
}

#[test]
fn mistakes_in_roles_and_certificates_are_found_before_a_run() {
    let folder = Folder::new();
    folder.write("two.yaml", ROLES);
    folder.ordeal("playbook lint two.yaml").exits(0);
    for (system, fault, expected) in [
        ("", "kill: {role: rafft}", "expected one of helper, raft"),
        (
            "",
            "kill: {role: raft, nodes: n1}",
            "n1 does not have the role",
        ),
        (
            "",
            "pause: {role: raft, nodes: minority}",
            "at least 3 nodes with the role",
        ),
        ("", "client: {do: delay}", "`delay` needs a time"),
        (
            "roles: {helper: {on: node.id > 1}}",
            "kill: one",
            "n1 has no role",
        ),
        (
            "roles: {raft: {clients: false}}",
            "kill: one",
            "serves clients",
        ),
        (
            "roles: {raft: {daemon: {log: /var/log/ordeal-helper.log}}}",
            "kill: one",
            "same log",
        ),
        (
            "client: {http: {address: 'https://n1'}}",
            "kill: one",
            "needs `tls:",
        ),
        (
            "tls: {authority: ./two.yaml}",
            "kill: one",
            "no valid certificate",
        ),
        (
            "tls: {authority: a, key: b}",
            "kill: one",
            "both or neither",
        ),
    ] {
        folder.write("own.yaml", format!("extends: ./two.yaml\n{system}"));
        let playbook = format!(
            "{{name: p, system: ./own.yaml, nodes: 3, workloads: [{{kind: register}}], \
             faults: [{{{fault}, at: 0s}}]}}"
        );
        folder.write("p.yaml", playbook);
        let output = folder.ordeal("playbook lint p.yaml").attempt();
        assert_ne!(output.code, Some(0), "{system} {fault}");
        assert_contains(&output.text(), &[expected]);
    }
}

/// Each addition is sent four times while all answers are lost.
const RETRIES: &str = "
name: retries
parameters: {sessions: true, system: raft-node}
system: {use: '${system}', with: {sessions: '${sessions}', retries: 3}}
nodes: 1
time: {before: 1s, during: 3s, after: 2s}
workloads: [{kind: counter, clients: 4, keys: 1, rate: 100/s}]
faults: [{client: lose-answers, at: 0s, for: 2500ms}]
expect: {faults: {client: 1}}
";

#[test]
fn lost_answers_reveal_retries_without_a_session() {
    let Some(lab) = Lab::up("retries", 2) else {
        return;
    };
    lab.run(RETRIES).arg("--set=sessions=false").exits(1);
    let remote = format!("{RETRIES}client_hosts: [c1]");
    lab.run(&remote).arg("--set=system=raft-node-tls").exits(0);
}

#[test]
fn a_server_with_a_certificate_of_another_authority_is_refused() {
    let Some(lab) = Lab::up("tls", 1) else {
        return;
    };
    for folder in ["other", "own"] {
        lab.forced("cluster deploy --system raft-node-tls").exits(0);
        lab.ordeal("cluster credentials").arg(folder).exits(0);
    }
    let status = |tls: &str| {
        let system = format!("extends: raft-node-tls\ntls: {{folder: null, {tls}}}");
        lab.folder.write("own.yaml", system);
        lab.ordeal("cluster status --system own.yaml")
            .exits(0)
            .text()
    };
    let client = "certificate: own/client.pem, key: own/client.key";
    let trusted = "authority: own/authority.pem";
    assert_contains(&status(&format!("{trusted}, {client}")), &["leader n1"]);
    assert!(!status(trusted).contains("leader n1"));
    let foreign = status(&format!("authority: other/authority.pem, {client}"));
    assert_contains(&foreign, &["TLS handshake: invalid peer certificate"]);
}
