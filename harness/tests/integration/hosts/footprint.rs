//! On a shared host, Ordeal asks first, deletes only its own files, and can remove itself again.

use std::process::Command;

use crate::support::{Hosts, Run, Trait, assert_contains, built, kill, read, skip, wait_until};

const SYSTEM: &str = r#"
name: idle
data: [DATA]
secret: /srv/idle/keys/secret
files: {/etc/idle.conf: ours}
prepare: [[sh, -c, "echo ours > DATA/ours"]]
daemon: {argv: [sleep, "1000"], log: /var/log/idle.log}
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

fn write_system(hosts: &Hosts, data: &str) {
    hosts
        .folder
        .write("idle.yaml", SYSTEM.replace("DATA", data));
    hosts.folder.write("test.yaml", PLAYBOOK);
}

fn uninstall(hosts: &Hosts) -> Command {
    hosts.ordeal("uninstall --on hosts.yaml --yes")
}

/// Runs `ordeal` in a terminal, types an answer, and returns all output.
fn at_terminal(hosts: &Hosts, line: &str, answer: &str) -> String {
    let line = format!("'{}' {line} --on hosts.yaml", built("ordeal").display());
    let mut script = hosts.command("script");
    script.args(["-qc", &line, "/dev/null"]);
    script.env("SHELL", "/bin/sh");
    script.env_remove("CI").env_remove("ORDEAL_YES");
    script.input(format!("{answer}\n")).attempt().stdout
}

#[test]
fn a_user_is_asked_once_for_each_host_and_folder() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    write_system(&hosts, "/srv/data");
    hosts.sh_on_each("mkdir /srv/data; echo theirs >/srv/data/file");
    let before = hosts.state();
    let shown = [
        "n1 (10.77.0.11)",
        "delete everything in /srv/data",
        "not Ordeal's, to /srv/data.before-ordeal",
        "nothing was changed",
    ];
    assert_contains(&at_terminal(&hosts, "run test.yaml", ""), &shown);
    assert_eq!(hosts.state().changes_since(&before), [""; 0]);

    assert_contains(&at_terminal(&hosts, "run test.yaml", "y"), &["Continue?"]);
    assert!(hosts.path("n1", "/srv/data/ours").exists());
    assert!(!at_terminal(&hosts, "run test.yaml", "n").contains("Continue?"));

    write_system(&hosts, "/srv/other");
    let deploy = "cluster deploy --system ./idle.yaml --insecure";
    let shown = ["delete everything in /srv/other", "nothing was changed"];
    assert_contains(&at_terminal(&hosts, deploy, "n"), &shown);
    assert!(!hosts.path("n1", "/srv/other").exists());
    let script = hosts.ordeal("run test.yaml --on hosts.yaml").attempt();
    assert!(hosts.path("n1", "/srv/other/ours").exists(), "{script:?}");
}

#[test]
fn files_of_others_are_saved_and_come_back() {
    let Some(hosts) = Hosts::up_with(1, &[Trait::Sudo]) else {
        return;
    };
    write_system(&hosts, "/var/lib/linked");
    hosts.sh_on_each(
        "mkdir /srv/data; echo theirs >/srv/data/file; ln -s /srv/data /var/lib/linked
        echo theirs >/etc/idle.conf; echo theirs >/var/log/idle.log",
    );
    let before = hosts.state();
    let output = hosts.ordeal("run test.yaml --on hosts.yaml").attempt();
    assert_contains(&output.stderr, &["they are in /srv/data.before-ordeal"]);
    hosts.sh_on_each("touch /srv/data/stale");
    hosts.ordeal("run test.yaml --on hosts.yaml").attempt();
    let listed = hosts.sh("n1", "ls /var/lib/linked/ /srv/data.before-ordeal");
    let expected = "/srv/data.before-ordeal:\nfile\n\n/var/lib/linked/:\nours\n";
    assert_eq!(listed.stdout, expected);
    assert_eq!(read(&hosts.path("n1", "/etc/idle.conf")), "ours");
    hosts.sh_on_each("rm /srv/data.set-aside.1/stale; rm -r /srv/data.set-aside.1");

    let output = hosts.ordeal("uninstall --on hosts.yaml").exits(1);
    assert_contains(&output.stderr, &["n1: restore /srv/data", "--yes"]);
    uninstall(&hosts).exits(0);
    wait_until("all is as before", || {
        hosts.state().changes_since(&before).is_empty()
    });
    assert_contains(&uninstall(&hosts).exits(0).stdout, &["nothing to remove"]);
}

#[test]
fn the_agent_is_uploaded_again_only_if_its_file_has_changed() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    let look = |command: &str| {
        hosts
            .sh("n1", &format!("{command} /opt/ordeal/ordeal-agent"))
            .exits(0)
            .stdout
    };
    hosts.ordeal("cluster deploy --on hosts.yaml").exits(0);
    let (digest, stamp) = (look("cksum"), look("stat -c %i,%z"));
    hosts.ordeal("cluster status --on hosts.yaml").exits(0);
    assert_eq!(look("stat -c %i,%z"), stamp);
    hosts.sh_on_each("cd /opt/ordeal; cp -p ordeal-agent new; echo >>new; mv new ordeal-agent");
    hosts.ordeal("cluster status --on hosts.yaml").exits(0);
    assert_eq!(look("cksum"), digest);
}

#[test]
fn folders_that_others_need_are_refused() {
    let Some(hosts) = Hosts::up_with(1, &[Trait::SpareDisk]) else {
        return;
    };
    hosts.sh_on_each(
        "cd /srv; mkdir -p theirs above/bound disk busy; echo theirs >theirs/file; ln -s /var/lib link
        mount --bind theirs above/bound; mount /dev/spare disk; echo theirs >disk/file
        exec 3>busy/file; sleep infinity >/dev/null 2>&1 &",
    );
    let before = hosts.state();
    for (data, why) in [
        ("/srv/link", "(/var/lib): other programs need it"),
        ("/srv/user/.ssh", "other programs need it"),
        ("/etc/ssh", "files of the operating system"),
        ("/srv/above", "mounted below it, at /srv/above/bound"),
        ("/srv/disk", "a mount point with files"),
        ("/srv/busy", "in use by sleep"),
        ("/srv/theirs/file", "not a folder"),
    ] {
        write_system(&hosts, data);
        let output = hosts.ordeal("run test.yaml --on hosts.yaml").exits(3);
        assert_contains(&output.stderr, &[why]);
    }
    // Operators' commands have no checks in advance.
    write_system(&hosts, "/srv/above");
    let output = hosts
        .forced("cluster deploy --system ./idle.yaml --insecure")
        .exits(3);
    assert_contains(&output.stderr, &["mounted below it"]);

    for (log, why) in [
        ("/dev/null", "not a regular file"),
        ("/var/log/other-service.log", "in use by bash"),
    ] {
        let system = SYSTEM.replace("DATA", "/srv/new");
        let system = system.replace("/var/log/idle.log", log);
        hosts.folder.write("idle.yaml", system);
        let output = hosts.ordeal("run test.yaml --on hosts.yaml").exits(3);
        assert_contains(&output.stderr, &[why]);
    }
    hosts.state().assert_unharmed_since(&before);
}

#[test]
fn packages_are_announced_with_their_reason() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    write_system(&hosts, "/srv/data");
    let system = read(&hosts.folder.join("idle.yaml"));
    let install = "install: {packages: {idle-server: /usr/bin/idle-server}}";
    hosts.folder.write("idle.yaml", system + install);
    // The hosts reach no mirror.
    hosts.sh_on_each("ln -sf /bin/false /usr/bin/apt-get");
    let output = hosts.ordeal("run test.yaml --on hosts.yaml").exits(3);
    let announced = "n1: install idle-server, because idle needs /usr/bin/idle-server";
    assert_contains(&output.text(), &[announced, "cannot install idle-server"]);
}

#[test]
fn uninstall_removes_all_that_a_killed_run_has_left() {
    if !built("ordeal-node").is_file() {
        return skip("ordeal-node is not built; run `cargo build`");
    }
    let Some(hosts) = Hosts::up_with(2, &[Trait::VarDisk]) else {
        return;
    };
    let playbook = "
name: killed
system: {use: raft-node}
nodes: 2
time: {before: 0s, during: 5min, after: 0s}
workloads: [{kind: register, clients: 2, keys: 2, rate: 20}]
faults:
  - {partition: one, at: 0s, for: 4min}
  - {power-cut: {on: one}, at: 270s, for: 1s}
";
    let before = hosts.state();
    let mut run = hosts.run(playbook, "hosts.yaml").start();
    wait_until("the partition is installed", || {
        hosts.sh("n1", "iptables-save").stdout.contains("DROP")
    });
    let output = uninstall(&hosts).exits(1);
    assert_contains(&output.stderr, &["ordeal run test.yaml"]);
    kill(&mut run);
    let output = uninstall(&hosts).exits(0);
    assert_contains(&output.stdout, &["n2: deleted", "/var/lib/ordeal"]);
    let mut left = Vec::new();
    wait_until("the watchdogs have ended", || {
        left = hosts.state().changes_since(&before);
        !left.iter().any(|change| change.contains(" process "))
    });
    assert_eq!(left, [""; 0]);
}

#[test]
fn a_run_deletes_only_what_a_run_has_left() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    let run = || {
        hosts
            .ordeal("run test.yaml --on hosts.yaml")
            .attempt()
            .text()
    };
    let kept = || {
        hosts
            .sh("n1", "grep -rhs precious /srv /var/lib/ordeal | sort -u")
            .stdout
    };
    for data in ["/srv/data", "/var/lib/ordeal/idle"] {
        write_system(&hosts, data);
        run();
        let again = run();
        assert!(!again.contains("WARN"), "{again}");

        // The last one is as after a run that was killed.
        for change in [
            "rm ours; echo precious $PWD 1 >theirs",
            "echo precious $PWD 2 >>ours",
            "echo precious $PWD 3 >theirs; rm /var/lib/ordeal/proofs/*.left",
        ] {
            hosts.sh_on_each(&format!("cd {data}; {change}"));
            let before = kept();
            let output = run();
            assert_eq!(kept(), before, "{change}: {output}");
            assert_eq!(hosts.sh("n1", &format!("cat {data}/*")).stdout, "ours\n");
        }
    }

    hosts.sh_on_each("echo precious 4 >/srv/data/late");
    write_system(&hosts, "/srv/data");
    run();
    hosts.sh_on_each("echo precious 5 >/srv/data/late");
    let before = kept();
    uninstall(&hosts).exits(0);
    assert_eq!(kept(), before);
}

#[test]
fn a_daemon_that_has_logged_its_stop_stays_down_whatever_its_exit_code() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    let daemon = r#"daemon:
  argv: [sh, -c, "trap 'echo told to stop; exit 1' TERM; trap 'exit 1' USR1; echo $$ >/run/idle; while sleep 0.1; do :; done"]
  stop_log: [told to stop]
  log: /var/log/idle.log"#;
    let plain = SYSTEM.lines().find(|line| line.starts_with("daemon:"));
    let system = SYSTEM.replace(plain.unwrap(), daemon);
    hosts
        .folder
        .write("idle.yaml", system.replace("DATA", "/srv/data"));
    hosts.sh_on_each("mkdir -p /run/systemd/system");
    let signal = |name: &str| {
        wait_until("the daemon runs", || {
            hosts.sh("n1", "test -s /run/idle").code == Some(0)
        });
        hosts.sh_on_each(&format!(
            "id=$(cat /run/idle); rm /run/idle; kill -{name} $id"
        ));
    };
    let cluster = |verb: &str| {
        hosts.ordeal(&format!(
            "cluster {verb} --system ./idle.yaml --on hosts.yaml"
        ))
    };
    cluster("deploy --insecure").exits(0);

    signal("TERM");
    wait_until("no parent is left", || {
        hosts.sh("n1", "pgrep -x -r R,S,D ordeal-parent").code == Some(1)
    });
    assert!(!hosts.path("n1", "/run/idle").exists());

    // The line of the earlier life does not excuse a crash.
    cluster("start").exits(0);
    signal("USR1");
    wait_until("it is restarted", || hosts.path("n1", "/run/idle").exists());
}
