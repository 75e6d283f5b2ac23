//! Ordeal deletes a path only if what is there now is its own, whatever was there before.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::{Hosts, Output, Run, Trait, assert_contains, wait_until};

const SYSTEM: &str = r#"
name: idle
data: [/srv/data]
files: {/etc/idle.conf: ours, /srv/data/conf: ours}
prepare: [[sh, -c, "echo ours > /srv/data/ours"]]
daemon: {argv: [sleep, "1000"], log: /var/log/idle.log}
ready: {command: ["true"], answer: status == 0}
client: {exec: {argv: [cat]}}
operations: {read: {}}
"#;

/// Each line `precious N` is a version of a user's file.
const THEIR_FILES: &str = "mkdir -p /srv/data/sub; cd /srv/data
    echo precious 1 >conf; echo precious 2 >sub/file; echo precious 3 >/etc/idle.conf";

/// A command of `ordeal cluster`, forced and confirmed.
fn forced(hosts: &Hosts, line: &str) -> Command {
    let open = if line == "deploy" { " --insecure" } else { "" };
    let line = format!("cluster {line}{open} --system ./idle.yaml --force --on hosts.yaml");
    confirmed(hosts, &line)
}

/// A command that gets the cluster's name when it asks for it.
fn confirmed(hosts: &Hosts, line: &str) -> Command {
    let name = hosts.folder.path().file_name().expect("a name").display();
    let mut command = hosts.ordeal(line);
    command.input(format!("{name}\n"));
    command
}

fn uninstall(hosts: &Hosts) -> Output {
    confirmed(hosts, "uninstall --on hosts.yaml --yes --force").exits(0)
}

/// All lines of the user's that are outside Ordeal's folder.
fn precious(hosts: &Hosts, host: &str) -> String {
    let find = "grep -rsh precious /srv /etc/idle.conf* /var/log/idle.log* | sort -u";
    hosts.sh(host, find).stdout
}

/// What owners do between two commands of Ordeal.
const CHANGES: [&str; 7] = [
    "rm -r data; mv data.before-ordeal data",
    // Into the folder, because it exists.
    "mv data.before-ordeal data",
    "rm data/*; mv data.before-ordeal/* data",
    "mv data.before-ordeal/sub/file data",
    "cp -a data.before-ordeal/. data; echo precious 4 >>data/conf",
    "rm -r data; mkdir data; echo precious 4 >data/conf",
    "echo precious 4 >>/etc/idle.conf; rm /var/log/idle.log; echo precious 5 >/var/log/idle.log",
];

/// Makes each change on a host of its own, and checks that `command` and uninstalling lose nothing.
fn assert_nothing_is_lost(has_proofs: bool, command: Option<&str>) {
    let Some(hosts) = Hosts::up_with(CHANGES.len() as u8, &[]) else {
        return;
    };
    hosts.folder.write("idle.yaml", SYSTEM);
    hosts.sh_on_each(THEIR_FILES);
    forced(&hosts, "deploy").exits(0);
    if !has_proofs {
        hosts.sh_on_each(
            "rm -r /var/lib/ordeal/proofs; echo system idle >>/var/lib/ordeal/footprint",
        );
    }
    let mut expected = Vec::new();
    for (host, change) in hosts.names.iter().zip(CHANGES) {
        hosts.sh(host, &format!("cd /srv; {change}")).exits(0);
        let original = "precious 3\n";
        expected.push(precious(&hosts, host) + original);
    }
    if let Some(command) = command {
        forced(&hosts, command).exits(0);
        hosts.sh_on_each("! grep -rq precious /srv/data");
    }
    uninstall(&hosts);
    for ((host, change), expected) in hosts.names.iter().zip(CHANGES).zip(expected) {
        println!("after `{change}`");
        assert_contains(
            &precious(&hosts, host),
            &expected.lines().collect::<Vec<_>>(),
        );
    }
    let back = hosts.sh("n1", "cd /srv; find . -type f | sort; cat /etc/idle.conf");
    assert_eq!(back.stdout, "./data/conf\n./data/sub/file\nprecious 3\n");
}

#[test]
fn what_an_owner_puts_back_survives_uninstalling() {
    assert_nothing_is_lost(true, None);
    assert_nothing_is_lost(false, None);
}

#[test]
fn what_an_owner_puts_back_survives_a_deployment() {
    assert_nothing_is_lost(true, Some("deploy"));
    assert_nothing_is_lost(false, Some("deploy"));
}

#[test]
fn what_an_owner_puts_back_survives_a_wipe() {
    assert_nothing_is_lost(true, Some("wipe"));
}

#[test]
fn a_folder_that_the_system_creates_again_stays_ordeals() {
    let Some(hosts) = Hosts::up_with(1, &[Trait::Tcsh, Trait::Sudo]) else {
        return;
    };
    let again = "rm -r /srv/data; mkdir /srv/data; sed -i s/o/0/ /etc/idle.conf; echo ours >";
    hosts
        .folder
        .write("idle.yaml", SYSTEM.replace("echo ours >", again));
    // The first change in a folder of the host's overlay counts as a change of the folder.
    hosts.sh_on_each("touch /srv");
    let before = hosts.state();
    for line in ["deploy", "deploy", "wipe", "deploy"] {
        let output = forced(&hosts, line).exits(0).text();
        assert!(!output.contains("WARN"), "{output}");
    }
    assert!(!uninstall(&hosts).stdout.contains("kept"));
    wait_until("all is as before", || {
        hosts.state().changes_since(&before).is_empty()
    });
}

#[test]
fn an_obstacle_on_one_host_leaves_all_hosts_unchanged() {
    let Some(hosts) = Hosts::up_with(2, &[]) else {
        return;
    };
    hosts.folder.write("idle.yaml", SYSTEM);
    forced(&hosts, "deploy").exits(0);
    let mount = "mkdir /srv/data/bound; mount --bind /mnt /srv/data/bound";
    hosts.sh("n2", mount).exits(0);
    let daemons = "cat /run/ordeal/daemons/idle.pid; stat -c %y /srv/data/ours";
    let facts = || ["n1", "n2"].map(|host| hosts.sh(host, daemons).exits(0).stdout);
    let before = facts();
    for mut command in [
        forced(&hosts, "deploy"),
        forced(&hosts, "wipe"),
        hosts.ordeal("uninstall --on hosts.yaml --yes"),
    ] {
        assert_contains(
            &command.exits(3).stderr,
            &["mounted below it", "nothing was changed"],
        );
        assert_eq!(facts(), before);
    }
}

#[test]
fn private_files_of_a_source_stay_private() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    let system = format!("{SYSTEM}install: {{sources: {{db: [{{path: ./dist}}]}}}}");
    hosts.folder.write("idle.yaml", system);
    let chmod = |path: &str, mode| {
        fs::set_permissions(hosts.folder.join(path), PermissionsExt::from_mode(mode)).unwrap();
    };
    fs::create_dir(hosts.folder.join("dist")).unwrap();
    for (file, mode) in [("dist/key", 0o600), ("dist/manual", 0o644)] {
        hosts.folder.write(file, file);
        chmod(file, mode);
    }
    let read = "setpriv --reuid=65534 --regid=65534 --clear-groups \
                cat /opt/ordeal-sources/*/key /opt/ordeal-sources/*/manual";
    for (mode, readable) in [(0o755, "dist/manual"), (0o700, "")] {
        chmod("dist", mode);
        assert_contains(&forced(&hosts, "deploy").exits(0).stderr, &["is private"]);
        assert_eq!(hosts.sh("n1", read).stdout, readable);
        assert_eq!(
            hosts.sh("n1", "cat /opt/ordeal-sources/*/key").stdout,
            "dist/key"
        );
    }
}
