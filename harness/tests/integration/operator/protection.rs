//! A deployed cluster is closed to strangers, and its backup is a way back.

use std::process::Command;

use crate::support::{
    Hosts, Lab, Output, Run, assert_contains, finish, has_root, install, wait_until,
};

fn up(count: u8) -> Option<Hosts> {
    has_root().then(|| install("curl", "curl"))?;
    Hosts::up_with(count, &[])
}

fn ordeal(hosts: &Hosts, line: &str) -> Command {
    hosts.ordeal(&format!("{line} --on hosts.yaml"))
}

/// Runs a line of the shell on the control machine.
fn shell(hosts: &Hosts, line: &str) -> Output {
    let mut shell = hosts.command("sh");
    shell.args(["-c", line]).env("no_proxy", "*").attempt()
}

/// Asks n1 with the certificate in a folder. Returns the body and the status.
fn ask(hosts: &Hosts, folder: &str, path: &str, flags: &str) -> String {
    let files = format!(
        "--cacert {folder}/authority.pem --cert {folder}/client.pem --key {folder}/client.key"
    );
    shell(hosts, &format!("curl -sm20 -w ' %{{http_code}}' {files} {flags} https://10.77.0.11:7000{path} | tail -c 200 | tr -cd ' -~'")).stdout
}

#[test]
fn an_application_gets_credentials_that_outlast_a_renewal_and_open_no_other_cluster() {
    let Some(hosts) = up(3) else { return };
    ordeal(&hosts, "cluster deploy").exits(0);
    ordeal(&hosts, "kv put answer 42").exits(0);

    let issued = ordeal(&hosts, "cluster credentials app --json")
        .exits(0)
        .json();
    shell(
        &hosts,
        &format!("{} --fail", issued["curl"].as_str().unwrap()),
    )
    .exits(0);
    assert_contains(&ask(&hosts, "app", "/kv/answer", ""), &["42", " 200"]);
    assert!(ask(&hosts, "app", "/backup", "").ends_with(" 401"));
    ordeal(&hosts, "cluster credentials app").exits(64);

    ordeal(&hosts, "cluster credentials admin --admin").exits(0);
    let token = r#"-H "authorization: Bearer $(cat admin/admin-token)""#;
    assert!(ask(&hosts, "admin", "/backup", token).ends_with(" 200"));

    let certificate = || std::fs::read(hosts.path("n1", "/var/lib/ordeal/tls/node.pem")).unwrap();
    let old = certificate();
    ordeal(&hosts, "cluster renew").exits(0);
    assert_ne!(certificate(), old);
    assert_contains(&ask(&hosts, "app", "/kv/answer", ""), &["42", " 200"]);

    hosts.forced("cluster deploy n1").exits(0);
    assert_eq!(ask(&hosts, "app", "/ready", "--insecure"), " 000");
}

#[test]
fn health_names_an_open_cluster_unless_that_was_asked_for() {
    let Some(hosts) = up(1) else { return };
    let refused = ordeal(&hosts, "cluster deploy --system etcd").exits(1);
    assert_contains(&refused.stderr, &["--insecure"]);

    ordeal(&hosts, "cluster deploy --insecure").exits(0);
    shell(&hosts, "curl --fail http://10.77.0.11:7000/ready").exits(0);
    ordeal(&hosts, "cluster health").exits(0);
    ordeal(&hosts, "cluster renew").exits(1);

    hosts
        .sh_on_each(r#"sed -i 's/"insecure"/"unstated"/' /var/lib/ordeal/clusters/raft-node.json"#);
    assert_contains(
        &ordeal(&hosts, "cluster health").exits(1).stdout,
        &["`ordeal cluster secure`"],
    );
    hosts.forced("cluster secure").exits(0);
    ordeal(&hosts, "cluster health").exits(0);
    assert_ne!(
        shell(&hosts, "curl --fail http://10.77.0.11:7000/ready").code,
        Some(0)
    );
}

#[test]
fn a_cluster_stops_trusting_the_authority_of_tests() {
    let Some(hosts) = up(3) else { return };
    let playbook = "{name: tls, system: {use: raft-node-tls}, nodes: 1, time: {before: 1s, during: 0s, after: 0s},
                     workloads: [{kind: register, rate: 20/s}]}";
    hosts.run(playbook, "hosts.yaml").attempt();
    hosts
        .forced("cluster deploy --system raft-node-tls")
        .exits(0);
    let of_tests = "home/.local/state/ordeal/tls";
    assert_eq!(ask(&hosts, of_tests, "/ready", "--insecure"), " 000");

    // As the deployments of release 0.4 have it.
    let authority = crate::support::read(&hosts.folder.join(of_tests).join("authority.pem"));
    hosts.sh_on_each(&format!(
        "printf %s '{authority}' >>/var/lib/ordeal/tls/authority.pem"
    ));
    ordeal(&hosts, "cluster restart n1").exits(0);
    assert!(ask(&hosts, of_tests, "/ready", "--insecure").ends_with(" 200"));
    assert_contains(
        &ordeal(&hosts, "cluster health").exits(1).stdout,
        &["certificates of test runs"],
    );

    ordeal(&hosts, "cluster secure").exits(0);
    assert_eq!(ask(&hosts, of_tests, "/ready", "--insecure"), " 000");
    ordeal(&hosts, "cluster health").exits(0);
}

#[test]
fn a_backup_brings_system_settings_and_protection_to_new_hosts() {
    let Some(hosts) = up(1) else { return };
    hosts
        .folder
        .write("mine.yaml", "{extends: raft-node, name: mine}");
    ordeal(&hosts, "cluster deploy --system mine.yaml --set groups=2").exits(0);
    ordeal(&hosts, "kv put answer 42").exits(0);
    ordeal(&hosts, "cluster credentials app").exits(0);
    let shown = ordeal(&hosts, "cluster backup b.tgz --json")
        .exits(0)
        .stdout;
    assert!(
        !shown.contains("PRIVATE KEY") && !shown.contains("admin_token"),
        "{shown}"
    );
    hosts.forced("uninstall").exits(0);
    std::fs::remove_file(hosts.folder.join("mine.yaml")).unwrap();

    ordeal(&hosts, "cluster restore b.tgz").exits(0);
    assert_contains(&ask(&hosts, "app", "/kv/answer", ""), &["42", " 200"]);
    let record = ordeal(&hosts, "cluster record --json").exits(0).json();
    assert_eq!(record["system"], "mine");
    assert_eq!(record["nodes"][0]["parameters"]["groups"], 2);
    assert_eq!(record["protection"], "TLS and an admin token");

    // The restored cluster descends from that backup, so the nightly one goes on.
    ordeal(&hosts, "cluster backup b.tgz --force").exits(0);
    ordeal(&hosts, "cluster backup b.tgz.previous --verify").exits(0);
}

#[test]
fn a_backup_never_replaces_that_of_a_cluster_whose_data_is_gone() {
    let Some(lab) = Lab::deployed("nightly", 3) else {
        return;
    };
    lab.ordeal("kv put answer 42").exits(0);
    lab.ordeal("cluster backup b.tgz --force").exits(0);
    let content = || std::fs::read(lab.folder.join("b.tgz")).unwrap();
    let only_copy = content();

    lab.forced("cluster deploy").exits(0);
    for flag in ["", "--dry-run"] {
        let refused = lab
            .ordeal(&format!("cluster backup b.tgz --force {flag}"))
            .exits(1);
        assert_contains(&refused.stderr, &["may be the only copy"]);
    }
    assert_eq!(content(), only_copy);

    lab.folder.write("notes.txt", "no backup");
    lab.ordeal("cluster backup notes.txt --force").exits(1);
}

#[test]
fn a_backup_waits_for_a_running_change() {
    let Some(lab) = Lab::deployed("patient", 3) else {
        return;
    };
    let mut upgrade = lab.ordeal("cluster upgrade n1 --watch 5s");
    let program = crate::support::built("ordeal-node");
    let upgrade = upgrade.arg("--binary").arg(program).start();
    wait_until("the upgrade has begun", || {
        lab.json("cluster history --limit 1")[0]["command"]
            .to_string()
            .contains("upgrade")
    });
    lab.ordeal("cluster backup b.tgz").exits(0);
    finish(upgrade).exits(0);
}

#[test]
fn a_restore_that_cannot_work_moves_no_data() {
    let Some(lab) = Lab::up("rehearsal", 1) else {
        return;
    };
    let system = r#"
extends: raft-node
name: copied
backup:
  check: [sh, -c, "cat /run/objection 2>/dev/null || :"]
  save: [cp, -r, /var/lib/ordeal/data, "{{ file }}"]
  verify: [test, "!", -e, /run/broken]
  restore: [cp, -rT, "{{ file }}", /var/lib/ordeal/data]
"#;
    lab.folder.write("copied.yaml", system);
    lab.ordeal("cluster deploy --system copied.yaml").exits(0);
    lab.ordeal("cluster backup b.tgz").exits(0);
    lab.ordeal("kv put later 1").exits(0);
    lab.forced("cluster stop").exits(0);

    lab.exec(
        "n1",
        &[
            "sh",
            "-c",
            "echo numbers repeat >/run/objection; touch /run/broken",
        ],
    )
    .exits(0);
    assert_contains(
        &lab.ordeal("cluster restore b.tgz").exits(1).stderr,
        &["numbers repeat"],
    );
    assert_contains(
        &lab.forced("cluster restore b.tgz").exits(3).stderr,
        &["no data was moved"],
    );

    lab.ordeal("cluster start").exits(0);
    wait_until("the data is still there", || {
        lab.ordeal("kv get later").attempt().stdout == "1\n"
    });
}
