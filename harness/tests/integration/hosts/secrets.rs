//! Secrets stay out of all that is printed or stored, and only the daemon's user reads them on a host.

use std::process::Command;

use crate::support::{Hosts, Run, assert_contains, read};

/// It logs its password, which it also needs to become ready.
const SYSTEM: &str = r#"
name: idle
parameters: {password: "", token: fixed-Qx7-default}
data: [/srv/data]
files:
  /srv/private.conf: "{{ password }}"
  /srv/public.conf: "password_encryption = on, for {{ node.name }}"
prepare: [[chown, nobody, /srv/private.conf]]
daemon:
  argv: [sh, -c, 'echo "logged in with $(cat /srv/private.conf)"; exec sleep 1000']
  log: /var/log/idle.log
ready: {command: ["true"], answer: status == 0}
client: {exec: {argv: [sh, -c, "while read -r _; do echo '{\"type\": \"ok\", \"value\": null}'; done"]}}
operations: {read: {}, write: {}, cas: {}}
"#;

const PLAYBOOK: &str = "
name: idle
system: {use: ./idle.yaml}
nodes: 1
time: {before: 0s, during: 1s, after: 0s}
workloads: [{kind: register, clients: 1, keys: 1, rate: 5, mix: {read: 1}}]
";

fn host() -> Option<Hosts> {
    let hosts = Hosts::up_with(1, &[])?;
    hosts.folder.write("idle.yaml", SYSTEM);
    hosts.folder.write("test.yaml", PLAYBOOK);
    Some(hosts)
}

fn ordeal(hosts: &Hosts, line: &str) -> Command {
    hosts.ordeal(&format!("{line} --on hosts.yaml"))
}

fn files_with(hosts: &Hosts, word: &str, folders: &[&str]) -> String {
    let mut grep = hosts.command("grep");
    grep.args(["-rlwF", word]).args(folders);
    let output = grep.attempt();
    output.stdout + &output.stderr
}

/// The mode, the owner and the text.
fn private_file(hosts: &Hosts) -> String {
    let script = "stat -c '%a %U' /srv/private.conf; cat /srv/private.conf";
    hosts.sh("n1", script).exits(0).stdout
}

#[test]
fn a_password_of_any_length_is_masked_and_a_replay_has_it() {
    let Some(hosts) = host() else { return };
    // The last ones are also a number, the name of the system, and a kind of workload.
    for (password, is_rare) in [
        ("made-up-Zx81-pass", true),
        ("zq", true),
        ("007", false),
        ("idle", false),
        ("register", false),
    ] {
        let run = format!("run test.yaml --set password={password}");
        let mut printed = ordeal(&hosts, &run).attempt().text();
        let first = hosts.results();
        assert_contains(&printed, &["no errors"]);
        hosts.sh_on_each("echo replaced >/srv/private.conf");
        printed += &ordeal(&hosts, "replay latest").attempt().text();

        assert_eq!(hosts.results()["verdict"], first["verdict"], "{printed}");
        assert_eq!(private_file(&hosts), format!("600 nobody\n{password}"));
        assert_contains(&hosts.latest("logs/n1.log"), &["logged in with ********"]);
        assert_contains(
            &hosts.latest("run.json"),
            &[r#""password": "********""#, r#""register""#, "/idle.yaml"],
        );
        if is_rare {
            hosts.ordeal("serve --export public").exits(0);
            assert_eq!(files_with(&hosts, password, &["store", "public"]), "");
            assert!(!printed.contains(password), "{printed}");
        }
    }
    assert_eq!(files_with(&hosts, "fixed-Qx7-default", &["store"]), "");
    assert_eq!(
        hosts.sh("n1", "stat -c %a /srv/public.conf").stdout,
        "644\n"
    );
}

#[test]
fn a_secret_from_a_file_or_a_variable_is_stored_nowhere_and_is_read_again() {
    let Some(hosts) = host() else { return };
    let password = "[it's #1";
    hosts.folder.write("password", format!("{password}\n"));
    for origin in ["file=password", "env=DB_PASSWORD"] {
        let run = format!("run test.yaml --set password:{origin}");
        for line in [&run, "replay latest"] {
            hosts.sh_on_each("rm -f /srv/private.conf");
            ordeal(&hosts, line).env("DB_PASSWORD", password).attempt();
            assert_eq!(private_file(&hosts), format!("600 nobody\n{password}"));
        }
        assert_eq!(files_with(&hosts, "s #1", &["store", "home"]), "");
    }

    let changed = ordeal(&hosts, "replay latest")
        .env("DB_PASSWORD", "other")
        .attempt();
    assert_contains(&changed.stderr, &["DB_PASSWORD has another value"]);
    let unset = ordeal(&hosts, "run test.yaml --set password:env=DB_PASSWORD").exits(64);
    assert_contains(&unset.stderr, &["DB_PASSWORD: it is not set"]);
}

#[test]
fn a_secret_on_the_command_line_leaves_the_process_list() {
    let Some(hosts) = host() else { return };
    let running = ordeal(&hosts, "run test.yaml --set password=made-up-Zx81 --seed 7").start();
    let listed = || {
        let mut ps = Command::new("ps");
        ps.args(["-ww", "-o", "args", "-C", "ordeal"])
            .exits(0)
            .stdout
    };
    crate::support::wait_until("the value is overwritten", || {
        listed().contains("--set password=************ --seed 7")
    });
    crate::support::finish(running);
    assert_eq!(private_file(&hosts), "600 nobody\nmade-up-Zx81");
}

#[test]
fn an_upgrade_keeps_a_file_with_a_secret_private() {
    let Some(hosts) = host() else { return };
    let upgrade = "faults: [{upgrade: {on: n1, with: {password: zq}}, at: 0s}]";
    hosts
        .folder
        .write("test.yaml", format!("{PLAYBOOK}{upgrade}"));
    let output = ordeal(&hosts, "run test.yaml").attempt();
    assert_eq!(private_file(&hosts), "600 nobody\nzq", "{output:?}");
    assert_eq!(files_with(&hosts, "zq", &["store"]), "");
}

#[test]
fn an_operator_sees_no_secret_and_only_the_daemons_user_reads_it() {
    let Some(hosts) = Hosts::up_with(3, &[]) else {
        return;
    };
    let system = "extends: raft-node\nname: mine\nparameters: {password: zq0}\nfiles: {/srv/private.conf: '{{ password }}'}";
    hosts.folder.write("mine.yaml", system);
    hosts.folder.write("password", "zq1\n");
    let deploy = "cluster deploy --system mine.yaml --set password:file=password";
    let mut printed = ordeal(&hosts, deploy).exits(0).text();
    assert_eq!(private_file(&hosts), "600 ordeal-node\nzq1");

    printed += &ordeal(&hosts, "cluster configure n1 --set password=zq2")
        .exits(0)
        .text();
    assert_eq!(private_file(&hosts), "600 ordeal-node\nzq2");

    for line in ["record", "record --file", "history", "health"] {
        for format in ["", " --json"] {
            printed += &ordeal(&hosts, &format!("cluster {line}{format}"))
                .attempt()
                .text();
        }
    }
    printed += &read(&hosts.path("n1", "/var/lib/ordeal/clusters/history.jsonl"));
    assert_contains(
        &printed,
        &[
            "--set password=********",
            "differ in the parameter `password`",
        ],
    );
    assert!(!printed.contains("zq"), "{printed}");
}
