//! Data directories and backups that earlier versions of the node wrote.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use serde_json::{Value, json};

use super::fixtures::{self, COMMITS, SIXTH};
use crate::support::{Folder, Lab, Run, built, install, kill, read, read_json, wait_until};

/// A server on the loopback interface, which is killed when it is dropped.
pub(super) struct Server {
    child: Child,
    address: String,
}

impl Server {
    /// `command` gets the address to listen on. Waits until `path` answers with status 200.
    pub(super) fn start(path: &str, command: impl FnOnce(&str) -> Command) -> Self {
        install("curl", "curl");
        let address = free_address();
        let child = command(&address).stdout(Stdio::null()).spawn();
        let server = Self {
            child: child.expect("it starts"),
            address,
        };
        wait_until("the server is ready", || {
            server.ask("GET", path, &[]).0 == 200
        });
        server
    }

    /// The only node of a cluster, with its data in `folder`.
    pub(super) fn node(program: &std::path::Path, folder: &Folder) -> Self {
        Self::node_with(program, folder, &[])
    }

    fn node_with(program: &std::path::Path, folder: &Folder, flags: &[&str]) -> Self {
        Self::start("/ready", |http| {
            let (mut node, peer) = (Command::new(program), free_address());
            node.args(["serve", "--id", "1", "--http", http, "--peer", &peer]);
            node.args(["--member", &format!("1={peer},{http}"), "--data", "data"]);
            node.env("ORDEAL_NODE_FOUND", "true");
            node.args(flags).current_dir(folder.path());
            node
        })
    }

    /// Returns the status and the body. `more` has arguments for curl.
    pub(super) fn ask(&self, method: &str, path: &str, more: &[&str]) -> (u16, String) {
        let mut curl = Command::new("curl");
        curl.args([
            "-s",
            "--noproxy",
            "*",
            "-m",
            "60",
            "-w",
            "%{http_code}",
            "-X",
            method,
        ]);
        curl.args(["-H", "content-type: application/json"])
            .args(more);
        let output = curl.arg(format!("{}{path}", self.address)).output();
        // A backup is no text.
        let mut body = String::from_utf8_lossy(&output.expect("curl").stdout).into_owned();
        let status = body.split_off(body.len() - 3);
        (status.parse().expect("a status"), body)
    }

    #[track_caller]
    fn json(&self, method: &str, path: &str, more: &[&str]) -> Value {
        let (status, body) = self.ask(method, path, more);
        assert_eq!(status, 200, "{method} {path}: {body}");
        serde_json::from_str(&body).expect("JSON")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        kill(&mut self.child);
    }
}

/// Each test process has a loopback address of its own.
fn free_address() -> String {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(10_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
    format!("127.{}.{middle}.{low}:{port}", 128 | high)
}

#[test]
fn a_node_starts_with_its_keys_sessions_and_leases() {
    for commit in COMMITS {
        let folder = fixtures::folder(commit);
        let mut tar = Command::new("tar");
        tar.args(["-xzf", "node.tar.gz"])
            .current_dir(folder.path())
            .exits(0);
        let program = built("ordeal-node");
        Command::new(&program)
            .arg("inspect")
            .arg(folder.join("data"))
            .exits(0);
        let node = Server::node(&program, &folder);
        for part in ["snapshot", "log"] {
            let stored = |what: &str| read_json(&folder.join(&format!("{part}-{what}.json")));
            let value = node.json("GET", &format!("/kv/{part}"), &[]);
            assert_eq!(value["value"], json!({"in": part}), "{commit}");

            let holder = json!({"owner": "first", "token": stored("lease")["token"]});
            node.json(
                "POST",
                &format!("/lease/{part}/renew"),
                &["-d", &holder.to_string()],
            );

            let session = format!("ordeal-session: {}", stored("session")["session"]);
            let append = json!({"ops": [["append", "list", part]]}).to_string();
            let retry = ["-H", &session, "-H", "ordeal-sequence: 1", "-d", &append];
            let answer = node.json("POST", "/txn", &retry);
            assert_eq!(answer["results"], stored("answer")["results"], "{commit}");
        }
        let list = node.json("GET", "/kv/list", &[]);
        assert_eq!(
            list["value"],
            json!(["snapshot", "log"]),
            "the retries changed nothing"
        );
    }
}

#[test]
fn a_node_with_several_groups_starts_with_its_large_numbers_and_sessions() {
    let folder = fixtures::folder(SIXTH);
    let mut tar = Command::new("tar");
    tar.args(["-xzf", "node-groups.tar.gz"]);
    tar.current_dir(folder.path()).exits(0);
    let node = Server::node_with(&built("ordeal-node"), &folder, &["--groups", "4"]);

    for line in read(&folder.join("answers.jsonl")).lines() {
        let stored: Value = serde_json::from_str(line).expect("JSON");
        let path = format!("/kv/{}", stored["key"].as_str().expect("a key"));
        let answer = node.json("GET", &path, &[]);
        for field in ["value", "revision"] {
            assert_eq!(answer[field], stored[field], "{path}");
        }
    }

    // A retry gets the stored answer, and adds nothing.
    for part in ["snapshot", "log"] {
        let stored = |what: &str| read_json(&folder.join(&format!("{part}-{what}.json")));
        let session = format!("ordeal-session: {}", stored("session")["session"]);
        for number in 1..=4 {
            let sequence = format!("ordeal-sequence: {number}");
            let add =
                json!({"ops": [["add", format!("{part}{number}"), 9_007_199_254_740_993_u64]]});
            let retry = ["-H", &session, "-H", &sequence, "-d", &add.to_string()];
            let answer = node.json("POST", "/txn", &retry);
            assert_eq!(
                answer["results"],
                stored(&format!("answer-{number}"))["results"]
            );
        }
    }
}

#[test]
fn a_backup_is_verified_and_restored() {
    for commit in COMMITS {
        let Some(lab) = Lab::up("restore-old", 3) else {
            return;
        };
        fixtures::copy(commit, &lab.folder);
        // The node needs the system file of its own version.
        let _ = std::fs::remove_dir_all(lab.folder.join("systems"));
        lab.ordeal("cluster backup backup.tgz --verify").exits(0);
        lab.ordeal("cluster restore backup.tgz n1 n2 n3").exits(0);
        assert_eq!(lab.ordeal("kv get answer").exits(0).stdout.trim(), "42");
    }
}
