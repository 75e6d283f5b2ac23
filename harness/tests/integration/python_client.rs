//! The Python module for client programs.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use crate::support::{Folder, repository, wait_until};

/// Answers with the number of its process. The first one is held back until the file `go` exists.
const CLIENT: &str = r#"
import os, time, ordeal_client

forks = []

def count():
    forks.append(open("held", "w"))
    while not os.path.exists("go"):
        time.sleep(0.01)

class Client(ordeal_client.Client):
    def read(self, op):
        return len(forks)

os.register_at_fork(before=count)
ordeal_client.serve(Client)
"#;

#[test]
fn a_backlog_is_served_newest_first_and_without_the_connections_that_have_timed_out() {
    let folder = Folder::new();
    let mut program = Command::new("python3")
        .args(["-B", "-c", CLIENT])
        .env("PYTHONPATH", repository("playbooks/python"))
        .env("ORDEAL_SOCKET", "socket")
        .current_dir(folder.path())
        .stdin(Stdio::piped())
        .spawn()
        .expect("Python");
    let connect = || UnixStream::connect(folder.join("socket")).ok();
    let mut first = None;
    wait_until("it listens", || {
        first = connect();
        first.is_some()
    });
    wait_until("it is busy", || folder.join("held").exists());
    let older = connect();
    // Unlike closing, this also works while another test's child holds a copy of the socket.
    connect()
        .expect("a connection")
        .shutdown(std::net::Shutdown::Both)
        .expect("it is open");
    let newer = connect();
    folder.write("go", "");

    let numbers = [first, newer, older].map(|connection| {
        let (mut connection, mut line) = (connection.expect("a connection"), String::new());
        writeln!(
            connection,
            r#"{{"workload": "kv", "f": "read", "node": null}}"#
        )
        .expect("it is open");
        BufReader::new(connection)
            .read_line(&mut line)
            .expect("an answer");
        serde_json::from_str::<serde_json::Value>(&line).expect("JSON")["value"].clone()
    });
    assert!(program.wait().expect("it ends with its input").success());
    assert_eq!(numbers, [1, 2, 3]);
}

#[test]
fn a_client_names_the_node_that_has_answered_for_one_operation() {
    let client = "
import ordeal_client
class Client(ordeal_client.Client):
    def read(self, op):
        if op['key']:
            self.answered_by = op['key']
ordeal_client.serve(Client)";
    let mut program = Command::new("python3")
        .args(["-B", "-c", client])
        .env("PYTHONPATH", repository("playbooks/python"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("Python");
    for key in [r#""n2""#, "null"] {
        let request = format!(r#"{{"workload": "kv", "f": "read", "node": null, "key": {key}}}"#);
        writeln!(program.stdin.as_mut().expect("a pipe"), "{request}").expect("it runs");
    }
    let output = program.wait_with_output().expect("it ends").stdout;
    let names_it = output
        .lines()
        .map(|it| it.expect("text").contains(r#""node": "n2""#));
    assert_eq!(names_it.collect::<Vec<_>>(), [true, false]);
}
