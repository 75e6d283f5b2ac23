//! Hosts whose basic tools are not GNU's: uutils, sudo-rs and busybox.

use std::process::Command;

use ordeal_control::packages::ReleasePackage;

use crate::support::{Hosts, Run, Trait, assert_contains, install, read, repository};

/// Its data is outside Ordeal's own folders, so the host must prove who wrote it.
const SYSTEM: &str = r#"
name: plain
data: [/srv/plain]
prepare: [[sh, -c, "seq 1000 >/srv/plain/log"]]
daemon: {argv: [sleep, "1000"], log: /var/log/ordeal-plain.log}
ready: {command: ["true"], answer: status == 0}
client:
  exec: {argv: [sh, -c, 'while read -r _; do echo "$0"; done', '{"type": "ok", "value": null}']}
operations: {read: {}}
"#;

const PLAYBOOK: &str = "
name: tools
system: {use: ./plain.yaml}
nodes: 1
time: {before: 0s, during: 1s, after: 1s}
workloads: [{kind: register, clients: 1, keys: 1, rate: 20, mix: {read: 1}}]
";

const FAULTS: &str = "faults:
  - {pause: n1, at: 0s, for: 100ms}
  - {clock: {by: 1h}, from: recovery, for: 100ms}
  - {memory: {size_mb: 1}, from: recovery, for: 100ms}
  - {damage: {files: /srv/plain/log, how: flip}, from: recovery, for: 100ms}
  - {damage: {files: /srv/plain, how: rollback, by: 100ms}, from: recovery, for: 100ms}
  - {power-cut: {on: n1}, from: recovery, for: 100ms}
";

fn up(traits: &[Trait]) -> Option<Hosts> {
    let hosts = Hosts::up_with(1, traits)?;
    hosts.folder.write("plain.yaml", SYSTEM);
    hosts.folder.write("test.yaml", PLAYBOOK);
    Some(hosts)
}

/// Gives the host uutils and sudo-rs from Debian 13, with their C library.
fn install_rust_tools(hosts: &Hosts) {
    for name in ["libc6", "rust-coreutils", "sudo-rs"] {
        let package = ReleasePackage::parse(&format!("{name}/trixie")).unwrap();
        if package.version().is_none() {
            package.unpack().unwrap();
        }
        let (from, to) = (package.folder().join("usr"), hosts.path("n1", "/opt"));
        Command::new("cp").arg("-a").args([from, to]).exits(0);
    }
    let script = "cd /opt; cp -a --remove-destination --parents usr/lib/*-linux-gnu/*.so* /
        install -m 4755 usr/lib/cargo/bin/sudo /usr/bin/sudo
        ln -sf /opt/usr/lib/cargo/bin/coreutils/* /usr/local/bin
        readlink -f $(command -v date); sudo --version";
    assert_contains(
        &hosts.sh("n1", script).exits(0).text(),
        &["/opt/usr/bin/coreutils", "sudo-rs"],
    );
}

fn assert_works(hosts: &Hosts) {
    let checked = hosts
        .ordeal("doctor test.yaml --on hosts.yaml --json")
        .exits(0);
    assert_contains(&checked.stdout, &["MB free in /var/lib"]);
    // The verdict is unknown because nothing is written.
    hosts
        .run(&format!("{PLAYBOOK}{FAULTS}"), "hosts.yaml")
        .exits(2);
    let results = hosts.results();
    let faults = results["faults"].as_array().expect("a list");
    let worked = faults
        .iter()
        .filter(|it| it["installed"] == true && it["healed"] == true);
    assert_eq!(worked.count(), FAULTS.lines().count() - 1, "{faults:#?}");
    hosts.ordeal("uninstall --yes --on hosts.yaml").exits(0);
    assert_eq!(hosts.sh("n1", "ls /srv").exits(0).stdout, "");
}

#[test]
fn uutils_and_sudo_rs_work() {
    let Some(hosts) = up(&[Trait::Sudo]) else {
        return;
    };
    install_rust_tools(&hosts);
    assert_works(&hosts);

    // The CI script passes its environment on. The program here only prints it.
    let script = read(&repository(".github/actions/ordeal/run"));
    std::fs::write(hosts.path("n1", "/opt/ordeal-ci"), script).unwrap();
    let job = r#"cd ~admin; printf '#!/bin/sh\necho "$1 as $(id -u) in $HOME with $MINE"' >ordeal; chmod 755 ordeal
        MINE='a "b' PATH=$PWD:$PATH HOME=$PWD setpriv --reuid admin --regid admin --init-groups bash /opt/ordeal-ci"#;
    assert_contains(
        &hosts.sh("n1", job).exits(0).stdout,
        &["run as 0 in /root with a \"b"],
    );

    for rule in ["admin ALL=(ALL) ALL", ""] {
        hosts
            .sh("n1", &format!("echo '{rule}' >/etc/sudoers.d/admin"))
            .exits(0);
        let refused = hosts.ordeal("run test.yaml --on hosts.yaml").exits(3);
        assert_contains(
            &refused.text(),
            &["admin cannot use sudo without a password"],
        );
    }
}

#[test]
fn the_tools_of_busybox_work_or_are_refused_with_the_package_that_replaces_them() {
    if !crate::support::has_root() {
        return;
    }
    install("busybox", "busybox");
    let Some(hosts) = up(&[]) else { return };
    let alpine = "rm /etc/os-release; echo ID=alpine >/etc/os-release
        for tool in $(busybox --list); do ln -sf /bin/busybox /usr/local/bin/$tool; done";
    hosts.sh("n1", alpine).exits(0);
    let refused = hosts
        .ordeal("run test.yaml --on hosts.yaml")
        .exits(3)
        .text();
    assert!(!hosts.path("n1", "/var/lib/ordeal").exists());
    assert_contains(&refused, &["apk add grep"]);
    prefer(&hosts, "grep");
    let limited = hosts
        .ordeal("doctor test.yaml --on hosts.yaml")
        .exits(0)
        .stdout;
    assert_contains(&limited, &["apk add tar", "apk add coreutils"]);
    prefer(&hosts, "tar");
    assert_works(&hosts);
}

/// Lets the programs of a Debian package replace those of busybox.
fn prefer(hosts: &Hosts, package: &str) {
    let files = Command::new("dpkg")
        .args(["--listfiles", package])
        .exits(0)
        .stdout;
    let programs: Vec<&str> = files
        .lines()
        .filter_map(|it| Some(it.split_once("bin/")?.1))
        .collect();
    hosts
        .sh(
            "n1",
            &format!("cd /usr/local/bin; rm -f {}", programs.join(" ")),
        )
        .exits(0);
}
