//! The hosts know their cluster: a second operator needs nothing but SSH, and any inventory will do.

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader};
use std::process::Command;

use serde_json::json;

use crate::support::{
    Hosts, Run, assert_contains, built, has_root, install, kill, repository, wait_until,
};

/// A command of an operator with an empty home folder. `inventory` has words such as `n1=11`: a name, and the
/// end of its address.
fn colleague(hosts: &Hosts, inventory: &str, line: &str) -> Command {
    let mut text = format!(
        "user: root\nidentity: {}\nhosts:\n",
        hosts.folder.join("key").display()
    );
    for (name, address) in inventory.split(' ').filter_map(|word| word.split_once('=')) {
        writeln!(text, "  - {{name: {name}, address: 10.77.0.{address}}}").unwrap();
    }
    hosts.folder.write("other.yaml", text);
    let mut command = hosts.ordeal(&format!("{line} --on other.yaml"));
    command.env("HOME", hosts.folder.join("colleague"));
    command
}

fn owner(hosts: &Hosts, line: &str) -> Command {
    hosts.ordeal(&format!("{line} --on hosts.yaml"))
}

fn wait_for_success(mut command: Command) {
    wait_until("the command succeeds", || command.attempt().code == Some(0));
}

/// Gives n2 the address 10.77.0.22, and checks that it is a full member there.
fn move_n2(hosts: &Hosts, inventory: &str) {
    owner(hosts, "cluster stop n2").exits(0);
    hosts
        .sh(
            "n2",
            "ip address flush dev eth0; ip address add 10.77.0.22/24 dev eth0",
        )
        .exits(0);
    colleague(hosts, inventory, "cluster start n2").exits(0);
    wait_for_success(colleague(hosts, inventory, "cluster health"));
    colleague(hosts, inventory, "members transfer n2").exits(0);
}

#[test]
fn the_order_names_and_gaps_of_an_inventory_change_nothing() {
    let Some(hosts) = Hosts::up_with(5, &[]) else {
        return;
    };
    owner(&hosts, "cluster --http-port 7001 deploy n1 n2 n3 n4").exits(0);
    owner(&hosts, "kv put answer 42").exits(0);
    owner(&hosts, "members transfer n1").exits(0);
    owner(&hosts, "cluster kill n4").exits(0);
    let other = |line| colleague(&hosts, "a=11 c=13 b=12 new=15", line);
    assert_contains(
        &other("cluster health").exits(1).stdout,
        &["3 of 4 voters", "members remove n4"],
    );
    assert_contains(&other("cluster stop c").exits(1).stderr, &["2 of 4 voters"]);
    other("members remove n4").exits(0);

    let plan = other("members set a b new --retire --dry-run --json")
        .exits(0)
        .json();
    let last =
        json!({"step": "wipe c", "failures_survived": 1, "deletes": ["c"], "sets_aside": []});
    assert_eq!(plan["plan"].as_array().unwrap().last(), Some(&last));
    assert!(!hosts.path("n5", "/var/lib/ordeal").exists());
    let done = other("members set a b new --retire --json").exits(0).json();
    assert_eq!(done["after"]["voters"], json!([1, 2, 5]));
    let has_data = ["n2", "n3"].map(|host| {
        hosts
            .path(host, "/var/lib/ordeal/data/identity.json")
            .exists()
    });
    assert_eq!(has_data, [true, false]);
    assert_eq!(
        owner(&hosts, "kv get answer --node n5").exits(0).stdout,
        "42\n"
    );
    let history = owner(&hosts, "cluster history --limit 1 --json")
        .exits(0)
        .json();
    assert_eq!(
        (&history[0]["steps"], &history[0]["outcome"]),
        (&done["steps"], &json!("done"))
    );

    let planned = colleague(&hosts, "a=11 b=12", "uninstall --dry-run").exits(1);
    assert_contains(&planned.stderr, &["refused without --force"]);
    let partial = colleague(&hosts, "a=11 b=12", "uninstall --yes").exits(1);
    assert_contains(&partial.stderr, &["is deployed on a, b", "--force"]);
    assert!(
        hosts
            .path("n2", "/var/lib/ordeal/data/identity.json")
            .exists()
    );

    let alone = colleague(&hosts, "b=12", "cluster stop b").exits(1);
    assert_contains(&alone.stderr, &["another operator could act"]);
    hosts.sh_on_each("iptables -w -A INPUT -p tcp --dport 7001 -j REJECT --reject-with tcp-reset");
    assert_contains(
        &other("cluster stop a b").exits(1).stderr,
        &["no node reports the members"],
    );
    other("cluster wipe b --dry-run").exits(1);
}

#[test]
fn a_colleague_gets_the_program_parameters_certificates_and_token_from_the_hosts() {
    let Some(hosts) = Hosts::up_with(3, &[]) else {
        return;
    };
    hosts.sh_on_each("umask 077; echo only-for-this-test >/var/lib/token");
    let system = "{extends: raft-node-tls, name: mine, parameters: {flags: [--admin-token-file, /var/lib/token]}}";
    let file = hosts.folder.write("mine.yaml", system);
    let mut program = std::fs::read(built("ordeal-node")).unwrap();
    program.push(b'\n');
    std::fs::write(hosts.folder.join("special"), &program).unwrap();
    owner(
        &hosts,
        "cluster deploy n1 --system mine.yaml --set binary=./special --set groups=2",
    )
    .exits(0);
    for file in [file, hosts.folder.join("special")] {
        std::fs::remove_file(file).unwrap();
    }

    let other = |line| colleague(&hosts, "n1=11 n2=12 n3=13", line);
    other("kv put answer 42").exits(0);
    other("members set n1 n2 n3").exits(0);
    assert!(std::fs::read(hosts.path("n3", "/var/lib/ordeal/bin/special")).unwrap() == program);
    other("cluster backup b.tgz").exits(0);
    // A handshake can time out on a busy machine.
    let health = |code| {
        let mut text = String::new();
        wait_until("the served certificates have been checked", || {
            text = other("cluster health").exits(code).stdout;
            println!("{text}");
            !text.contains("served")
        });
        text
    };
    health(0);
    let for_files = |script| {
        let each = "cd /var/lib/ordeal; for it in tls/node.pem bin/special";
        hosts
            .sh("n3", &format!("{each}; do {script}; done"))
            .exits(0);
    };
    for_files("cp -p $it $it.kept; rm $it; cp tls/authority.pem $it");
    assert_contains(
        &health(1),
        &[
            "is not the one that it serves",
            "n3 differs from the record",
            "n3 still runs another program",
        ],
    );
    for_files("mv $it.kept $it");
    other("cluster configure --set http_port=7002").exits(64);
    assert_contains(
        &other("cluster configure n3 --set flags=--nonsense")
            .exits(3)
            .stderr,
        &["was rolled back"],
    );
    other("cluster configure n3 --set prefer=n1").exits(0);
    hosts.sh("n3", "pgrep -f 'serve.*priorit[y] low'").exits(0);
    assert_eq!(
        owner(&hosts, "kv get answer --node n3").exits(0).stdout,
        "42\n"
    );
    move_n2(&hosts, "n1=11 n2=22 n3=13");
}

#[test]
fn the_record_follows_the_configuration_and_health_names_a_node_that_differs() {
    let Some(hosts) = Hosts::up_with(4, &[]) else {
        return;
    };
    let run = |line: &str, code| owner(&hosts, line).exits(code).text();
    let health = |code, texts: &[&str]| assert_contains(&run("cluster health", code), texts);
    let file = "extends: raft-node\nname: mine\n";
    hosts.folder.write("mine.yaml", file);
    run("cluster deploy n1 n2 n3 --system mine.yaml", 0);
    let flag = "daemon: {argv: [..., --keep-entries, '77']}\n";
    hosts.folder.write("mine.yaml", [file, flag].concat());
    run("cluster configure n1 n2 --system mine.yaml", 0);
    std::fs::remove_file(hosts.folder.join("mine.yaml")).unwrap();
    assert_contains(&run("cluster record --file", 0), &["77"]);
    health(
        1,
        &["n3 differs from the record", "without `--keep-entries 77`"],
    );
    run("cluster configure n3", 0);

    // The node that joins must get the new file and the new secret.
    let secret = |node| std::fs::read(hosts.path(node, "/var/lib/ordeal/secret")).unwrap();
    let old = secret("n1");
    run("cluster replace-secret", 0);
    run("members set n1 n2 n4", 0);
    assert!(secret("n4") == secret("n2") && secret("n4") != old);
    hosts.sh("n4", "pgrep -f 'keep-entrie[s] 77'").exits(0);

    colleague(&hosts, "n1=11 n2=12 n4=14", "cluster stop --force")
        .input("other\n")
        .exits(0);
    run("cluster configure --set flags=[\"--nonsense\"]", 3);
    run("cluster configure --set flags=[]", 0);
    wait_until("the cluster is healthy", || {
        owner(&hosts, "cluster health").attempt().code == Some(0)
    });

    hosts
        .sh(
            "n4",
            "cd /var/lib/ordeal/bin; cp ordeal-node new; echo >>new; mv new ordeal-node",
        )
        .exits(0);
    health(1, &["different programs"]);
}

#[test]
fn a_member_of_etcd_is_replaced_when_it_is_dead_and_can_move() {
    if !has_root() {
        return;
    }
    install("etcd-server", "etcd");
    let hosts = Hosts::up_with(4, &[]).expect("this is root");
    owner(&hosts, "cluster deploy n1 n2 n3 --system etcd --insecure").exits(0);
    owner(&hosts, "cluster stop n3").exits(0);
    hosts.sh("n3", "rm -r /var/lib/ordeal/etcd/*").exits(0);
    let other = |line| colleague(&hosts, "d=14 c=13 b=12 a=11", line);
    assert_contains(
        &other("cluster start c").exits(1).stderr,
        &["members remove c"],
    );
    assert_contains(
        &other("members add d --dry-run").exits(1).stderr,
        &["while c is down"],
    );
    other("members replace c d").exits(0);
    move_n2(&hosts, "n1=11 n2=22 n4=14");
}

#[test]
fn an_etcd_of_somebody_else_is_only_changed_through_its_api() {
    if !has_root() {
        return;
    }
    install("etcd-server", "etcd");
    let hosts = Hosts::up(&[]).expect("this is root");
    hosts.sh_on_each(
        "at=$(hostname | tr -d n); url=http://10.77.0.1
        setsid etcd --name e$at --data-dir /var/lib/theirs --listen-client-urls $url$at:2379 \
            --advertise-client-urls $url$at:2379 --listen-peer-urls $url$at:2380 \
            --initial-advertise-peer-urls $url$at:2380 \
            --initial-cluster e1=${url}1:2380,e2=${url}2:2380,e3=${url}3:2380 >/dev/null 2>&1 &",
    );
    let etcd = |line| owner(&hosts, &format!("{line} --system etcd"));
    wait_for_success(etcd("cluster health"));
    for line in [
        "cluster deploy --force --insecure",
        "cluster wipe n2 --force",
        "members remove n3 --retire",
    ] {
        assert_contains(&etcd(line).exits(1).stderr, &["Ordeal did not deploy"]);
    }
    assert_eq!(
        etcd("members set n1 n2 --json").exits(0).json()["after"]["voters"],
        json!([1, 2])
    );
    hosts.sh_on_each("test -d /var/lib/theirs/member && test ! -e /var/lib/ordeal");
}

fn only_a_crash_is_followed_by_a_restart(hosts: &Hosts) {
    let crash = || hosts.sh_on_each("pkill -9 -x ordeal-node");
    let status = || owner(hosts, "cluster status --json").exits(0).json()["nodes"][0].take();
    let mut follower = owner(hosts, "cluster logs --follow --lines 1000").start();
    let mut log = BufReader::new(follower.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    for count in 1..=2 {
        crash();
        let line = format!("n1 | ordeal: the daemon has crashed, and is restarted in {count}s");
        assert!(log.any(|it| it == line));
        wait_for_success(owner(hosts, "kv put a 1"));
        assert_eq!(status()["restarts"], count);
    }
    kill(&mut follower);
    assert!(status()["free_bytes"].as_u64() > Some(0));
    // This is the request that faults send too. It leaves the unit enabled.
    for before in ["pkill -9 -x ordeal-node", ":"] {
        hosts.sh_on_each(&format!(
            "{before}; /opt/ordeal/ordeal-agent shutdown raft-node"
        ));
        wait_until("no parent is left", || {
            hosts.sh("n1", "pgrep -x -r R,S,D ordeal-parent").code == Some(1)
        });
        assert_eq!(status()["daemon"], "stopped");
        owner(hosts, "cluster start").exits(0);
        assert_eq!(status()["restarts"], 0);
    }
}

#[test]
fn systemd_starts_a_node_at_boot_unless_it_was_stopped_or_has_no_data() {
    if !has_root() {
        return;
    }
    install("systemd", "systemctl");
    install("logrotate", "logrotate");
    let hosts = Hosts::up_with(1, &[]).expect("this is root");
    std::fs::copy(
        repository("harness/tests/support/boot.sh"),
        hosts.path("n1", "/run/boot.sh"),
    )
    .unwrap();
    hosts.sh_on_each("mkdir -p /run/systemd/system");
    let starts_at_boot = || {
        let reboot = "/opt/ordeal/ordeal-agent shutdown raft-node; bash /run/boot.sh";
        hosts
            .sh("n1", reboot)
            .exits(0)
            .stdout
            .contains("ordeal-node")
    };
    owner(&hosts, "cluster deploy").exits(0);
    hosts.sh_on_each("pgrep -x -u ordeal-node ordeal-node");
    only_a_crash_is_followed_by_a_restart(&hosts);
    assert!(starts_at_boot());
    owner(&hosts, "cluster stop").exits(0);
    assert!(!starts_at_boot());
    // As after a new installation of the operating system.
    hosts.sh_on_each("userdel ordeal-node");
    owner(&hosts, "cluster start").exits(0);
    hosts.sh_on_each("pgrep -x -u ordeal-node ordeal-node");
    hosts.sh_on_each("logrotate -f -s /run/rotated /etc/logrotate.d/ordeal-*; test -s /var/log/ordeal-node.log.1.gz");
    // As the fault `reboot` does.
    hosts.sh_on_each("touch /var/lib/ordeal/clusters/raft-node.held");
    assert_eq!([starts_at_boot(), starts_at_boot()], [false, true]);
    hosts.sh_on_each("rm -r /var/lib/ordeal/data/*");
    assert!(!starts_at_boot());

    hosts.forced("uninstall").exits(0);
    hosts.sh("n1", "id ordeal-node").exits(1);
    assert_eq!(
        hosts
            .sh(
                "n1",
                "find /etc/systemd /etc/logrotate.d /var/log -name 'ordeal*'"
            )
            .stdout,
        ""
    );
}
