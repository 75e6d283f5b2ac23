//! The commands in an issue for maintainers work with only its attachment.

use std::process::Command;

use crate::support::{Lab, Run, assert_contains};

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
    let playbook = "{name: own, about: Writes vanish., system: {use: ./own.yaml}, nodes: 1,
        time: {before: 1s, during: 2s, after: 1s},
        workloads: [{kind: register, clients: 1, keys: 1, rate: 50/s, mix: {read: 1, write: 1}}]}";
    lab.run(playbook).exits(1);
    let issue = lab.ordeal("report --upstream").exits(0).stdout;
    assert_contains(
        &issue,
        &["Writes vanish.", "# write at ", "    chmod 600 ./"],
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
