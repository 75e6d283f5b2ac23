//! Servers from the user's own files and URLs, and the rows of published bugs. Only Debian's mirror is asked.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use ordeal_control::digest::sha256;

use crate::support::{Folder, Hosts, Lab, Run, assert_contains, ordeal, wait_until};

/// Its client reads 7 from a register that was never written if `garbage` is set.
const SYSTEM: &str = r#"
name: own
parameters: {server: null, sha256: null, garbage: false}
install:
  sources:
    db: [{path: "{{ server }}", sha256: "{{ sha256 or '' }}"}]
data: [/var/lib/ordeal/own]
prepare: [["{{ sources.db }}/bin/db"]]
daemon: {argv: [sleep, "1000"], log: /var/log/ordeal-own.log}
ready: {command: ["true"], answer: status == 0}
client:
  exec:
    argv: [sh, -c, 'while read -r _; do echo "$0"; done', '{"type": "ok", "value": {{ 7 if garbage else "null" }} }']
operations: {read: {}}
"#;

const PLAYBOOK: &str = "
name: own
system: {use: ./own.yaml}
nodes: 1
time: {before: 0s, during: 1s, after: 0s}
workloads: [{kind: register, clients: 1, keys: 1, rate: 20, mix: {read: 1}}]
";

/// A server that leaves its version in the data folder.
fn server(version: &str) -> String {
    format!("#!/bin/sh\necho {version} >/var/lib/ordeal/own/version\n")
}

fn write_test(folder: &Folder) {
    folder.write("own.yaml", SYSTEM);
    folder.write("test.yaml", PLAYBOOK);
}

#[test]
fn a_download_is_checked_and_a_second_run_needs_no_network() {
    let Some(lab) = Lab::up("download", 1) else {
        return;
    };
    write_test(&lab.folder);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/db", listener.local_addr().unwrap());
    let serving = std::thread::spawn(move || {
        for stream in listener.incoming().take(2) {
            let mut stream = stream.unwrap();
            let mut lines = BufReader::new(&stream).lines();
            lines.find(|line| line.as_ref().unwrap().is_empty());
            write!(stream, "HTTP/1.0 200 OK\r\n\r\n{}", server("1")).unwrap();
        }
    });
    let run = |version: &str| {
        let digest = sha256(server(version).as_bytes());
        let line = format!("run test.yaml --set system.server={url} --set system.sha256={digest}");
        let mut command = lab.ordeal(&line);
        command.env("XDG_CACHE_HOME", lab.folder.join("cache"));
        command.env("no_proxy", "127.0.0.1").attempt()
    };
    assert_contains(&run("2").exits(3).text(), &["wrong checksum"]);
    let deployed = || lab.exec("n1", &["cat", "/var/lib/ordeal/own/version"]);
    assert_eq!(deployed().stdout, "");
    assert_contains(&run("1").text(), &["fetch http://"]);
    assert_eq!(deployed().stdout, "1\n");

    serving.join().unwrap();
    assert!(lab.exec_ok(
        "n1",
        &["rm", "-r", "/opt/ordeal-sources", "/var/lib/ordeal/own"]
    ));
    assert!(!run("1").text().contains("fetch http://"));
    assert_eq!(deployed().stdout, "1\n");
}

#[test]
fn servers_lie_side_by_side_on_a_host_until_uninstall() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    write_test(&hosts.folder);
    let before = hosts.state();
    // A file, a folder, and the same folder after a change.
    for (path, file, version) in [
        ("./old", "old", "1"),
        ("./new", "new/db", "2"),
        ("./new", "new/db", "3"),
    ] {
        std::fs::create_dir_all(hosts.folder.join("new")).unwrap();
        hosts.folder.write(file, server(version));
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(hosts.folder.join(file), mode).unwrap();
        let line = format!("run test.yaml --on hosts.yaml --set system.server={path}");
        let output = hosts.ordeal(&line).attempt();
        let deployed = hosts.sh("n1", "cat /var/lib/ordeal/own/version").stdout;
        assert_eq!(deployed.trim(), version, "{output:?}");
    }
    let servers = hosts.sh("n1", "ls /opt/ordeal-sources/*/bin/db").stdout;
    assert_eq!(servers.lines().count(), 2, "{servers}");

    let output = hosts.ordeal("uninstall --on hosts.yaml").exits(1);
    assert_contains(&output.stderr, &["/opt/ordeal-sources"]);
    hosts.ordeal("uninstall --on hosts.yaml --yes").exits(0);
    wait_until("all is as before", || {
        hosts.state().changes_since(&before).is_empty()
    });
}

#[test]
fn a_campaign_accepts_a_violation_only_with_its_symptom() {
    let Some(lab) = Lab::up("symptom", 1) else {
        return;
    };
    write_test(&lab.folder);
    lab.folder.write("db", server("1"));
    for (symptom, code) in [("read → 7", 0), ("^crash:", 2)] {
        let run = format!(
            "{{playbook: test.yaml, set: {{system.server: ./db, system.garbage: true}}, labels: {{bug: a}},
              verdict: invalid, symptom: '{symptom}'}}"
        );
        lab.folder
            .write("bugs.yaml", format!("{{name: bugs, runs: [{run}]}}"));
        let mut command = lab.ordeal("run --matrix bugs.yaml --seed 1");
        let output = command
            .env("XDG_CACHE_HOME", lab.folder.join("cache"))
            .exits(code);
        assert_eq!(output.text().contains("another symptom"), code == 2);
    }
}

#[test]
fn a_number_or_a_version_selects_a_published_bug_with_its_control() {
    for (word, bug) in [("14370", "14370"), ("12.3", "G2-item"), ("54", "54")] {
        let rows = ordeal(&format!("gallery {word} --list --json"))
            .exits(0)
            .json();
        let rows = rows.as_array().unwrap();
        assert!(
            rows.iter().all(|row| row["labels"]["bug"] == bug),
            "{rows:?}"
        );
        let expected: Vec<_> = rows.iter().map(|row| &row["expected"]).collect();
        assert_eq!(expected, ["invalid", "valid"]);
        assert!(rows[0]["symptom"].is_string());
    }
    ordeal("gallery 1437 --list").exits(64);
}

#[test]
fn several_debian_packages_share_one_folder() {
    let Some(lab) = Lab::up("debians", 1) else {
        return;
    };
    write_test(&lab.folder);
    let system = SYSTEM
        .replace(
            "db: [",
            "db: [{debian: hello/bookworm=2.10 tree/bookworm=2.1.0}, ",
        )
        .replace(
            "/bin/db\"]",
            "/bin/hello\"], [\"{{ sources.db }}/bin/tree\", --version]",
        );
    lab.folder.write("own.yaml", system);
    // Both programs have run. The verdict is unknown because nothing is written.
    assert_contains(
        &lab.ordeal("run test.yaml").exits(2).stdout,
        &["no evidence"],
    );
}
