//! `doctor` and `run` name what keeps a run from working on ordinary hosts, and their remedies work.

use std::fs;

use crate::support::{Hosts, Run, Trait, assert_contains, built, skip};
use serde_json::Value;

const PLAYBOOK: &str = "
name: short
parameters: {binary: ordeal-node}
system: {use: raft-node, with: {binary: '${binary}'}}
nodes: 2
time: {before: 1s, during: 2s, after: 1s}
workloads: [{kind: register, clients: 2, keys: 2, rate: 50}]
";

fn up(traits: &[Trait]) -> Option<Hosts> {
    if !built("ordeal-node").is_file() {
        skip("ordeal-node is not built; run `cargo build`");
        return None;
    }
    let hosts = Hosts::up_with(2, traits)?;
    hosts.folder.write("test.yaml", PLAYBOOK);
    Some(hosts)
}

/// The bad findings of `doctor`. It must fail exactly if there are any.
fn problems(hosts: &Hosts, arguments: &str) -> Vec<Value> {
    let line = format!("doctor {arguments} --on hosts.yaml --json");
    let output = hosts.ordeal(&line).attempt();
    let mut findings: Vec<Value> = serde_json::from_str(&output.stdout).expect(&output.stdout);
    findings.retain(|finding| finding["grade"] == "bad");
    output.exits(if findings.is_empty() { 0 } else { 3 });
    findings
}

/// Asserts that `doctor` and `run` both fail with these texts, and that nothing is installed.
#[track_caller]
fn assert_refused(hosts: &Hosts, arguments: &str, texts: &[&str]) {
    for verb in ["doctor", "run"] {
        let line = format!("{verb} {arguments} --on hosts.yaml");
        assert_contains(&hosts.ordeal(&line).exits(3).text(), texts);
    }
    assert!(!hosts.path("n1", "/var/lib/ordeal").exists());
}

fn apply_remedies(hosts: &Hosts) {
    for problem in problems(hosts, "") {
        let text = |key: &str| problem[key].as_str().expect(key).to_owned();
        hosts.sh(&text("place"), &text("mend")).exits(0);
    }
    assert_eq!(problems(hosts, ""), [] as [Value; 0]);
}

#[test]
fn a_closed_firewall_is_named_and_a_run_works_after_the_remedy() {
    let Some(hosts) = up(&[Trait::Ufw]) else {
        return;
    };
    let before = hosts.state();
    let texts = [
        "n1: firewall: port 7000 cannot be reached from this machine; port 7100 cannot be reached from n2",
        "iptables -I INPUT -s 10.77.0.12,10.77.0.100",
    ];
    assert_refused(&hosts, "test.yaml", &texts);
    hosts.state().assert_unharmed_since(&before);
    apply_remedies(&hosts);
    hosts.ordeal("run test.yaml --on hosts.yaml").exits(0);
}

#[test]
fn the_remedy_for_nftables_works_with_ipv6() {
    let Some(hosts) = up(&[Trait::Nft, Trait::Ipv6]) else {
        return;
    };
    let texts = ["nft insert rule inet filter input ip6 saddr"];
    assert_refused(&hosts, "test.yaml", &texts);
    apply_remedies(&hosts);
}

#[test]
fn a_firewall_that_rejects_only_the_other_nodes_is_named() {
    let Some(hosts) = up(&[]) else {
        return;
    };
    assert_eq!(problems(&hosts, ""), [] as [Value; 0]);
    // A rejection looks like a port on which nothing listens.
    let reject = "iptables -A INPUT -s 10.77.0.11 -p tcp --dport 7000:7100 -j REJECT";
    hosts.sh("n2", reject).exits(0);
    let texts = ["n2: firewall: port 7100 cannot be reached from n1; needed by raft-node"];
    assert_refused(&hosts, "test.yaml", &texts);
}

#[test]
fn a_port_of_another_service_is_named_but_not_that_of_our_own_daemon() {
    let Some(hosts) = up(&[]) else { return };
    let service = "/usr/sbin/sshd -p 7000 -o PidFile=/run/second.pid";
    hosts.sh("n2", service).exits(0);
    let texts = ["n2: ports: another program listens on port 7000"];
    assert_refused(&hosts, "test.yaml", &texts);
    hosts.sh("n2", "kill $(cat /run/second.pid)").exits(0);
    hosts.ordeal("cluster deploy --on hosts.yaml").exits(0);
    assert_eq!(problems(&hosts, ""), [] as [Value; 0]);
}

#[test]
fn a_program_that_a_host_cannot_execute_is_named() {
    let Some(hosts) = up(&[]) else { return };
    let mut program = fs::read("/bin/true").expect("it exists");
    hosts.folder.write("native", &program);
    // The field `e_machine` of the ELF header.
    program[18..20].copy_from_slice(&243_u16.to_le_bytes());
    hosts.folder.write("foreign", &program);
    let with = |name| {
        format!(
            "test.yaml --set binary={}",
            hosts.folder.join(name).display()
        )
    };
    assert_eq!(problems(&hosts, &with("native")), [] as [Value; 0]);
    assert_refused(&hosts, &with("foreign"), &["it is built for riscv64"]);

    let old = "rm /usr/bin/getconf; printf '#!/bin/sh\necho glibc 2.9' >/usr/bin/getconf
        chmod +x /usr/bin/getconf";
    hosts.sh("n1", old).exits(0);
    hosts.sh("n2", "mount -o remount,noexec /var").exits(0);
    let texts = [
        "n1: native: it needs glibc 2.",
        "but the host has 2.9",
        "n2: native: /var/lib/ordeal/bin/native is on a file system with the option noexec",
    ];
    assert_refused(&hosts, &with("native"), &texts);
}

#[test]
fn missing_tools_are_named_with_the_packages_of_the_distribution() {
    let Some(hosts) = up(&[]) else { return };
    let minimal = "rm /usr/sbin/iptables /usr/sbin/tc /etc/os-release
        printf 'ID=rocky\nID_LIKE=\"rhel fedora\"\n' >/etc/os-release";
    hosts.sh("n1", minimal).exits(0);
    let partition = format!("{PLAYBOOK}faults: [{{partition: one, at: 0s, for: 1s}}]");
    hosts.folder.write("partition.yaml", partition);
    let texts = ["n1: iptables: not installed", "dnf install -y iptables"];
    assert_refused(&hosts, "partition.yaml", &texts);

    hosts.sh("n2", "mv /usr/bin/grep /root").exits(0);
    let texts = ["n2: grep: not installed", "recommends grep"];
    assert_refused(&hosts, "test.yaml", &texts);

    // Without network faults, n1 has all that is needed.
    hosts
        .sh(
            "n2",
            "mv /root/grep /usr/bin; cd /usr/bin; rm flock timeout find xargs awk sed",
        )
        .exits(0);
    let output = hosts.ordeal("doctor test.yaml --on hosts.yaml").exits(0);
    assert_contains(&output.stdout, &["dnf install -y iproute-tc"]);
    assert!(!output.stdout.contains("netem"), "{}", output.stdout);
    hosts.ordeal("run test.yaml --on hosts.yaml").exits(0);
}

#[test]
fn a_machine_without_iptables_lacks_only_that_and_only_for_labs() {
    let Some(hosts) = up(&[]) else { return };
    // Only the control machine's mounts change.
    let hide = "mkdir /run/upper /run/work
        mount -t overlay -o lowerdir=/usr/sbin,upperdir=/run/upper,workdir=/run/work overlay /usr/sbin
        rm /usr/sbin/iptables";
    hosts.command("sh").args(["-ec", hide]).exits(0);
    let output = hosts.ordeal("doctor").exits(3).stdout;
    assert_contains(&output, &["iptables: not installed", "1 failed"]);
    assert!(!output.contains("modprobe sch_netem"), "{output}");
    assert_eq!(problems(&hosts, ""), [] as [Value; 0]);
}

#[test]
fn each_match_that_a_partition_uses_is_tried() {
    let Some(hosts) = up(&[]) else { return };
    let prepare = "rm /etc/os-release; echo ID=rhel >/etc/os-release
        unshare --mount sh -ec 'mount -t proc proc /mnt; echo 1 >/mnt/sys/net/ipv4/ip_forward'";
    hosts.sh("n1", prepare).exits(0);
    // Like a container without SYS_ADMIN, n2 has to try the rules in its own network.
    hosts.sh("n2", "rm /usr/bin/unshare").exits(0);
    let before = hosts.state();
    assert_eq!(problems(&hosts, ""), [] as [Value; 0]);
    hosts.state().assert_unharmed_since(&before);
    for (library, module) in [
        ("xt_multiport", "xt_multiport"),
        ("xt_conntrack", "xt_conntrack"),
        ("ip6t_icmp6", "ip6_tables"),
    ] {
        let rename = |from: &str, to: &str| {
            hosts
                .sh(
                    "n1",
                    &format!("cd /usr/lib/*/xtables; mv lib{from}.so lib{to}.so"),
                )
                .exits(0);
        };
        rename(library, "hidden");
        let problems = problems(&hosts, "");
        assert_eq!(problems.len(), 1, "{library}: {problems:?}");
        assert_contains(
            &problems[0].to_string(),
            &["n1", "partition", "kernel-modules-extra", module],
        );
        rename("hidden", library);
    }
}

#[test]
fn the_agent_and_the_node_run_without_any_library() {
    if !crate::support::has_root() {
        return;
    } else if !cfg!(static_glibc) {
        return crate::support::skip("requires a static glibc");
    }
    let root = crate::support::Folder::new();
    for (program, argument) in [("ordeal-injector", "build"), ("ordeal-node", "--version")] {
        fs::copy(crate::support::built(program), root.join("program")).expect("it is built");
        let output = std::process::Command::new("chroot")
            .arg(root.path())
            .args(["/program", argument])
            .exits(0);
        assert_contains(&output.stdout, &[env!("CARGO_PKG_VERSION")]);
    }
}

#[test]
fn the_agent_finds_a_place_on_a_host_and_leaves_no_program_there() {
    let Some(hosts) = up(&[]) else { return };
    hosts
        .sh(
            "n1",
            "mount -t tmpfs -o size=64k tmpfs /dev/shm; mount -o remount,noexec /tmp",
        )
        .exits(0);
    hosts.ordeal("doctor test.yaml --on hosts.yaml").exits(0);
    assert_eq!(
        hosts
            .sh("n1", "find /dev/shm /tmp /opt -name 'ordeal*'")
            .exits(0)
            .stdout,
        ""
    );
    hosts
        .sh(
            "n1",
            "for place in /opt /run /var; do mount -o remount,noexec $place; done",
        )
        .exits(0);
    assert_refused(
        &hosts,
        "test.yaml",
        &["n1: cannot start the agent", "without noexec"],
    );
}
