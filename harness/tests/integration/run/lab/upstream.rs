//! The commands in an issue for maintainers work with only its attachment.

use std::process::Command;

use crate::support::{Lab, Run, assert_contains, read, read_json};

const SYSTEM: &str = "
extends: raft-node
client: {exec: {argv: [python3, ./client.py], shared: true}, timeout: 20s}
operations: {write: {request: null}}";

/// Acknowledges each write, and sends none.
const CLIENT: &str = r#"
import sys, ordeal_client

class Client(ordeal_client.Client):
    def write(self, op):
        return op["value"]

    def close(self):
        print("closed", file=sys.stderr)

ordeal_client.serve(Client)
"#;

#[test]
fn an_operation_of_a_client_program_can_be_pasted_into_a_shell() {
    let Some(lab) = Lab::up("pasted", 1) else {
        return;
    };
    lab.folder.write("client.py", CLIENT);
    lab.folder.write("own.yaml", SYSTEM);
    let playbook = "{name: own, about: Writes vanish., system: own.yaml, nodes: 1,
        time: {before: 1s, during: 2s, after: 1s},
        workloads: [{kind: register, clients: 1, keys: 1, rate: 50/s, mix: {read: 1, write: 1}}]}";
    lab.run(playbook).exits(1);
    lab.ordeal("replay").exits(1);
    let issue = lab.ordeal("report --upstream").exits(0).stdout;
    assert_contains(
        &issue,
        &[
            "Writes vanish.",
            "in 2 of 2 runs",
            "# write at ",
            "    chmod 600 ./",
        ],
    );

    let mut lines = issue.lines();
    let write = lines.find(|it| it.ends_with("| python3 ./programs/client.py"));
    let script = format!(
        "mkdir unpacked && cd unpacked && tar -xf ../store/latest/upstream.tar.gz && {}",
        write.expect("a command")
    );
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(lab.folder.path());
    let output = shell.exits(0);
    assert_contains(&output.stdout, &[r#""type": "ok""#]);
    assert_eq!(output.stderr, "closed\n");
}

#[test]
fn a_change_of_members_comes_with_its_request_and_its_aim() {
    let Some(lab) = Lab::up("changed", 3) else {
        return;
    };
    let system = "{extends: raft-node, state: {command: [echo, '{{ node.id }}'], http: null, answer: '[1, text]'}}";
    lab.folder.write("own.yaml", system);
    let playbook = "{name: own, system: {use: ./own.yaml}, nodes: 3,
        time: {before: 1s, during: 1s, after: 1s}, workloads: [{kind: register, clients: 3, rate: 30/s}],
        faults: [{membership: {do: remove, on: leader}, from: recovery}]}";
    lab.run(playbook).exits(1);
    let issue = lab.ordeal("report --upstream").exits(0).stdout;
    let removed = lab.results()["faults"][0]["targets"][0].clone();
    let request = format!(
        r#"{{"remove":{}}}"#,
        &removed.as_str().expect("a node")[1..]
    );
    assert_contains(
        &issue,
        &[
            &request,
            "the server that leads",
            "the positions are equal:\n\n    echo 1",
        ],
    );
}

const PRIVATE_SYSTEM: &str = r#"
name: own
parameters: {password: none-given}
secrets: [password]
install:
  upload:
    - {from: ./bin/server.sh, to: /var/lib/own/server.sh, mode: "755"}
    - {from: ./lib, to: /var/lib/own/lib}
    - {from: ./private.key, to: /var/lib/own/private.key, mode: "600"}
data: [/var/lib/own/data]
daemon: {argv: [/var/lib/own/server.sh, "{{ password }}"], log: /var/log/own.log}
ready: {command: ["true"], answer: status == 0}
client: {exec: {argv: [python3, ./clients/ids.py, "{{ password }}"], shared: true}, timeout: 20s}
operations: {generate: {}}
"#;

/// Logs its password, and crashes soon after its second start.
const PRIVATE_SERVER: &str = r#"#!/bin/sh
echo "$1" && echo "me:$1" | base64
echo >>/var/lib/own/data/starts
[ "$(wc -l </var/lib/own/data/starts)" = 2 ] || exec sleep 1d
sleep 1 && kill -SEGV $$
"#;

const PRIVATE_CLIENT: &str = r#"
import sys, uuid, ordeal_client

class Client(ordeal_client.Client):
    def generate(self, op: dict) -> str:
        return uuid.uuid4().hex

print("password", sys.argv[1], file=sys.stderr)
ordeal_client.serve(Client)
"#;

const PRIVATE_PLAYBOOK: &str = "
name: own
parameters: {password: hunter2-hunter2}
secrets: [password]
system:
  use: own.yaml
  with:
    password: ${password}
time: {before: 1s, during: 8s, after: 1s}
workloads: [{kind: unique-ids, clients: 5, rate: 20/s}]
faults: [{kill: n2, at: 0s, for: 100ms}, {pause: n1, at: 7s, for: 100ms}]
";

#[test]
fn an_issue_has_what_was_tested_and_nothing_private() {
    let Some(lab) = Lab::up("private", 5) else {
        return;
    };
    for (name, text) in [
        ("own.yaml", PRIVATE_SYSTEM),
        ("bin/server.sh", PRIVATE_SERVER),
        ("clients/ids.py", PRIVATE_CLIENT),
        ("lib/login.sh", "PASSWORD=hunter2-hunter2"),
        ("private.key", "a key"),
    ] {
        lab.folder.write(name, text);
    }
    lab.folder
        .write("lib/tool.jar", b"PK\x03\x04\xff\xfe/var/lib/own/data");
    lab.run(PRIVATE_PLAYBOOK).exits(1);
    ordeal_yaml::parse::<serde_json::Value>(&lab.latest("playbook.yaml")).expect("YAML");
    std::fs::remove_file(lab.folder.join("own.yaml")).unwrap();

    let output = lab.ordeal("report --upstream").exits(0);
    let told = [
        "5 servers",
        "./programs/bin/server.sh '********'",
        " after a kill\n",
    ];
    assert_contains(&output.stdout, &told);
    let (listed, left_out) = output.stderr.split_once("Left out:").expect("two lists");
    assert_contains(left_out, &["private.key", "login.sh: it contains a secret"]);
    let script = "mkdir unpacked && cd unpacked && tar -xf ../store/latest/upstream.tar.gz &&
        cmp programs/lib/tool.jar ../lib/tool.jar && ! grep -r -e hunter2 -e aHVudGVy -e 'a key' . &&
        find . -type f -printf '%P\n' | LC_ALL=C sort";
    let files = Command::new("sh")
        .args(["-c", script])
        .current_dir(lab.folder.path())
        .exits(0)
        .stdout;
    let listed = listed
        .lines()
        .filter_map(|it| it.strip_prefix("  ")?.split(':').next());
    assert_eq!(
        listed.collect::<Vec<_>>(),
        files.lines().collect::<Vec<_>>()
    );
    assert_contains(
        &files,
        &[
            "programs/bin/server.sh",
            "programs/clients/ordeal_client.py",
            "logs/n5.log",
        ],
    );

    // Earlier versions have recorded less, and have stored the mask without quotes.
    let [setup, playbook] = ["store/latest/setup.json", "store/latest/playbook.yaml"];
    let mut older = read_json(&lab.folder.join(setup));
    older["system"].take();
    lab.folder.write(setup, older.to_string());
    lab.folder.write(
        playbook,
        read(&lab.folder.join(playbook)).replace("'********'", "********"),
    );
    assert_eq!(
        lab.ordeal("report --upstream").exits(0).stdout,
        output.stdout
    );
}
