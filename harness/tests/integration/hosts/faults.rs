//! Faults on ordinary hosts: they hit the system wherever it is, and nothing else.

use crate::support::{Hosts, Run, Trait, assert_contains, finish, install, signal, wait_until};
use serde_json::Value;

/// A playbook for three nodes with some faults. `system` is the value of its key `system`.
fn playbook(system: &str, during: &str, faults: &str) -> String {
    format!(
        "name: faults
system: {system}
nodes: 3
time: {{before: 1s, during: {during}, after: 2s}}
workloads: [{{kind: register, clients: 4n, readers: 2n, keys: 3, mix: {{read: 1, write: 4}}, rate: 100}}]
faults: {faults}
"
    )
}

const NODE: &str = "{use: raft-node}";

/// The faults of the latest run.
fn faults(hosts: &Hosts) -> Vec<Value> {
    let results = hosts.results();
    results["faults"].as_array().expect("a list").clone()
}

/// The descriptions of the latest run's faults, one on each line.
fn descriptions(hosts: &Hosts) -> String {
    let faults = faults(hosts);
    let descriptions = faults.iter().filter_map(|it| it["description"].as_str());
    descriptions.collect::<Vec<_>>().join("\n")
}

#[test]
fn a_partition_is_healed_in_a_table_that_iptables_cannot_list() {
    let Some(hosts) = Hosts::up(&[Trait::Nft]) else {
        return;
    };
    hosts.sh_on_each(
        "nft flush ruleset; nft 'table ip filter { chain INPUT { type filter hook input priority 0; \
         ct state established,related accept; }; }'",
    );
    let rules = || hosts.sh("n1", "nft list ruleset").exits(0).stdout;
    let cut = playbook(
        NODE,
        "2s",
        "[{partition: {shape: groups, groups: [[n1], [n2, n3]]}, at: 0s, for: 1s}]",
    );
    hosts.run(&cut, "hosts.yaml").exits(0);
    assert_eq!(faults(&hosts)[0]["healed"], true);
    assert_contains(&rules(), &["ct state established,related accept"]);
    assert!(!rules().contains("ORDEAL"), "{}", rules());
}

#[test]
fn a_partition_cuts_peers_on_a_second_card_that_the_inventory_does_not_name() {
    let Some(hosts) = Hosts::up(&[Trait::TwoNics]) else {
        return;
    };
    let system = include_str!("../../../../playbooks/raft-node/raft-node.yaml");
    let system = system.replace(".peer_address", ".address").replace(
        ".address }}:{{ peer_port",
        ".address | replace('10.77.', '10.88.') }}:{{ peer_port",
    );
    assert_contains(&system, &["10.88."]);
    hosts.folder.write("node.yaml", system);
    let before = hosts.state();
    let cut = "[{partition: leader, at: 500ms, for: 6s}]";

    let sound = playbook("{use: ./node.yaml}", "7s", cut);
    hosts.run(&sound, "hosts.yaml").exits(0);
    let fault = &faults(&hosts)[0];
    assert!(fault["affected"].as_u64() > Some(0), "{fault}");
    assert_eq!(fault["leadership"]["moved"], true, "{fault}");
    assert_contains(&hosts.latest("report.html"), &["the leadership moved from"]);

    if crate::support::built("ordeal-node-bugs").is_file() {
        let stale = "{use: ./node.yaml, with: {binary: ordeal-node-bugs, bugs: [stale-reads]}}";
        hosts
            .run(&playbook(stale, "7s", cut), "hosts.yaml")
            .exits(1);
    } else {
        crate::support::skip("the canary: ordeal-node-bugs is not built");
    }
    hosts.state().assert_unharmed_since(&before);
}

#[test]
fn a_fault_that_only_touches_another_service_leaves_the_run_unknown() {
    let Some(hosts) = Hosts::up(&[]) else { return };
    // While their daemons are down, n2 and n3 exchange nothing but the packets of this service.
    let service = "setsid -f python3 -c \"
import socket, time
service = socket.socket(type=socket.SOCK_DGRAM)
service.bind(('', 8125))
open('/run/chatting', 'w')
while not time.sleep(0.05):
    service.sendto(b'hello', ('10.77.0.13', 8125))\" >/dev/null 2>&1";
    hosts.sh("n2", service).exits(0);
    wait_until("the service runs", || {
        hosts.path("n2", "/run/chatting").exists()
    });
    let idle = "
  - {kill: [n2, n3], at: 0s, for: 4s}
  - {partition: {shape: link, groups: [[n2], [n3]]}, at: 1s, for: 1s}
faults_at_once: 2";
    let text = playbook(NODE, "5s", idle);
    let output = hosts.run(&text, "hosts.yaml").exits(2);
    assert_contains(&output.text(), &["touched none of the system's packets"]);
    assert_eq!(faults(&hosts)[1]["installed"], false);
    assert_contains(
        &descriptions(&hosts),
        &["0 of the system, ", "of other programs"],
    );
}

#[test]
fn network_faults_work_without_ipv4() {
    let Some(hosts) = Hosts::up(&[Trait::Ipv6]) else {
        return;
    };
    let before = hosts.state();
    let mut system = include_str!("../../../../playbooks/raft-node/raft-node.yaml").to_owned();
    for host in ["node", "item", "target"] {
        let address = format!("{{{{ {host}.address }}}}");
        system = system.replace(&format!("{address}:"), &format!("[{address}]:"));
    }
    hosts.folder.write("node.yaml", system);
    let all = "
  - {loss: {on: leader, share: 50%}, at: 0s, for: 1s}
  - {duplicate: {on: leader, share: 100%}, at: 1s, for: 1s}
  - {message: {do: hold, from: leader}, at: 2s, for: 1s}
  - {partition: leader, at: 3s, for: 1s}
faults_at_once: 4";
    let text = playbook("{use: ./node.yaml}", "5s", all);
    hosts.run(&text, "hosts.yaml").exits(0);
    let is_effective = |fault: &Value| fault["affected"].as_u64() > Some(0);
    assert!(faults(&hosts).iter().all(is_effective));
    hosts.state().assert_unharmed_since(&before);
}

#[test]
fn a_partition_cuts_forwarded_ports_and_both_families() {
    let Some(hosts) = Hosts::up_with(2, &[]) else {
        return;
    };
    // n1 publishes port 8080 of a container, and both hosts get IPv6.
    let container = "mount -t proc proc /mnt; echo 1 >/mnt/sys/net/ipv4/ip_forward; umount /mnt
        ip netns add box
        ip link add box0 up type veth peer name box1 netns box
        ip address add 10.99.0.1/24 dev box0
        ip -n box address add 10.99.0.2/24 dev box1
        ip -n box link set box1 up
        ip -n box route add default via 10.99.0.1
        iptables -t nat -A PREROUTING -p tcp --dport 8080 -j DNAT --to 10.99.0.2:22
        ip netns exec box /usr/sbin/sshd -o PidFile=none";
    hosts.sh("n1", container).exits(0);
    hosts.sh_on_each("ip address add fd77::$(hostname | tr -d n)/64 dev eth0 nodad");
    let connects = |place: &str, seconds: u8| {
        let script = format!("timeout {seconds} bash -c '</dev/tcp/{place}'");
        hosts.sh("n2", &script).code == Some(0)
    };
    let places = ["10.77.0.11/8080", "fd77::1/22"];
    assert!(places.iter().all(|place| connects(place, 20)));

    let before = hosts.state();
    let mut fault = hosts.ordeal("fault partition --for 1h --on hosts.yaml");
    let only_n1_drops = "{shape: groups, groups: [[n1], [n2]], one-way: true}";
    let fault = fault.arg(only_n1_drops).start();
    wait_until("the partition is active", || {
        hosts.sh("n1", "ip6tables -S").stdout.contains("DROP")
    });
    let reached = places.map(|place| connects(place, 1));
    signal(&fault, nix::sys::signal::Signal::SIGINT);
    finish(fault).exits(0);
    assert_eq!(reached, [false, false]);
    assert!(places.iter().all(|place| connects(place, 20)));
    hosts.state().assert_unharmed_since(&before);
}

const DISK_FAULTS: &str = "
  - {power-cut: {on: n2}, at: 0s, for: 500ms}
  - {full-disk: {on: n3}, at: 1s, for: 1s}
faults_at_once: 2";

#[test]
fn disk_faults_spare_a_shared_var() {
    let Some(hosts) = Hosts::up(&[Trait::VarDisk]) else {
        return;
    };
    install("xfsprogs", "xfs_io");
    let before = hosts.state();
    let text = playbook(NODE, "3s", DISK_FAULTS);
    // This also requires that a node which exits on its full disk is started again.
    hosts.run(&text, "hosts.yaml").exits(0);
    assert_contains(&descriptions(&hosts), &["unsynced bytes", "calls affected"]);
    for fault in ["power-cut", "full-disk"] {
        let mut by_hand = hosts.ordeal("fault --for 0s --on hosts.yaml");
        let output = by_hand.args([fault, "{on: n1}"]).exits(3);
        assert_contains(&output.stderr, &["/var also holds"]);
    }
    hosts.state().assert_unharmed_since(&before);
}

#[test]
fn a_power_cut_uses_a_disk_only_while_nothing_else_does() {
    let Some(hosts) = Hosts::up(&[Trait::SpareDisk]) else {
        return;
    };
    install("xfsprogs", "xfs_io");
    hosts.sh("n1", "mkfs.xfs -qf /dev/spare").exits(0);
    hosts.sh_on_each("mkdir /var/lib/ordeal; mount -o noatime,nodev /dev/spare /var/lib/ordeal");
    // On n3, a container has the disk, too.
    let container = "unshare --mount sh -c 'setsid -f sleep infinity' >/dev/null 2>&1";
    hosts.sh("n3", container).exits(0);
    let before = hosts.state();
    let cuts = "
  - {power-cut: {on: n1}, at: 0s, for: 100ms}
  - {power-cut: {on: n2}, at: 1s, for: 100ms}
  - {power-cut: {on: n3}, at: 2s, for: 100ms}
faults_at_once: 3";
    hosts
        .run(&playbook(NODE, "3s", cuts), "hosts.yaml")
        .exits(0);
    let descriptions = descriptions(&hosts);
    let is_real = descriptions
        .lines()
        .map(|it| it.contains("unsynced writes in /var/lib/ordeal"));
    assert_eq!(
        is_real.collect::<Vec<_>>(),
        [true, true, false],
        "{descriptions}"
    );
    hosts.state().assert_unharmed_since(&before);

    let user = "cd /var/lib/ordeal; setsid -f sleep infinity >/dev/null 2>&1";
    hosts.sh("n1", user).exits(0);
    hosts.sh("n2", "mount --bind /var/lib/ordeal /mnt").exits(0);
    for (node, reason) in [("n1", "(sleep) uses"), ("n2", "also mounted at /mnt")] {
        let mut cut = hosts.ordeal("fault --for 0s --on hosts.yaml power-cut");
        let output = cut.arg(format!("{{on: {node}}}")).exits(3);
        assert_contains(&output.stderr, &[reason]);
    }
}
