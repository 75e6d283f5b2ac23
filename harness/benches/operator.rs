//! Measures `cluster status` against a login and against `cluster health`, and the gaps between writes while `members set` moves a
//! whole cluster, while `cluster health` compares a million keys, and during a backup of 1 GB.
//!
//! Needs root and an idle machine. The hosts are namespaces with an sshd each, and share its processors.

#[path = "../tests/support/mod.rs"]
mod support;

use std::process::Command;
use std::time::{Duration, Instant};

use support::load::{Api, Load};
use support::{Hosts, Run};

const ROUNDS: usize = 9;
const MOVES: usize = 5;

fn main() {
    let parts: [(&str, fn()); 4] = [
        ("status", status),
        ("moves", moves),
        ("state", large_state),
        ("backups", backups),
    ];
    let chosen: Vec<String> = std::env::args()
        .skip(1)
        .filter(|word| word != "--bench")
        .collect();
    for (name, measure) in parts {
        if chosen.is_empty() || chosen.iter().any(|word| word == name) {
            measure();
        }
    }
}

fn seconds(mut command: Command) -> f64 {
    let began = Instant::now();
    command.exits(0);
    began.elapsed().as_secs_f64()
}

fn print(what: &str, values: impl Iterator<Item = f64>) {
    let mut all: Vec<f64> = values.collect();
    all.sort_by(f64::total_cmp);
    println!(
        "| {what} | {:.2} ({:.2} to {:.2}) |",
        all[all.len() / 2],
        all[0],
        all[all.len() - 1]
    );
}

fn status() {
    let hosts = Hosts::up_with(5, &[]).expect("this needs root");
    hosts
        .ordeal("cluster deploy --insecure --on hosts.yaml")
        .exits(0);
    let status = || seconds(hosts.ordeal("cluster status --on hosts.yaml"));
    let login = || {
        let mut ssh = hosts.command("ssh");
        ssh.args([
            "-i",
            "key",
            "-oUserKnownHostsFile=login_hosts",
            "-oStrictHostKeyChecking=accept-new",
            "root@10.77.0.11",
            "true",
        ]);
        seconds(ssh)
    };
    let pairs: Vec<(f64, f64)> = (0..ROUNDS).map(|_| (login(), status())).collect();
    print("one login, seconds", pairs.iter().map(|it| it.0));
    print("status of five hosts, seconds", pairs.iter().map(|it| it.1));
    print("status / login", pairs.iter().map(|it| it.1 / it.0));
    let health = || seconds(hosts.ordeal("cluster health --on hosts.yaml"));
    print("health / status", (0..ROUNDS).map(|_| health() / status()));
    hosts.sh("n5", "iptables -w -I INPUT -j DROP").exits(0);
    print(
        "seconds that a dead host adds",
        pairs.iter().map(|it| status() - it.1),
    );
}

fn large_state() {
    let hosts = Hosts::up(&[]).expect("this needs root");
    hosts
        .ordeal("cluster deploy --insecure --on hosts.yaml")
        .exits(0);
    support::load::fill(&hosts, 1_000);
    let gap_during = |verb: &str| {
        let load = Load::paced(&hosts, Api::RaftNode, Duration::from_millis(10));
        load.resume();
        hosts
            .ordeal(&format!("cluster {verb} --on hosts.yaml"))
            .exits(0);
        load.resume();
        load.longest_gap().as_secs_f64()
    };
    let gaps = [(); 5].map(|()| ["status", "health"].map(gap_during));
    print(
        "a million keys: longest gap between writes during status, seconds",
        gaps.iter().map(|it| it[0]),
    );
    print("the same during health", gaps.iter().map(|it| it[1]));
    let output = hosts.ordeal("cluster health --on hosts.yaml").exits(0);
    assert!(!output.stdout.contains("unchecked"), "{}", output.stdout);
}

fn moves() {
    let hosts = Hosts::up_with(6, &[]).expect("this needs root");
    hosts
        .ordeal("cluster deploy --insecure n1 n2 n3 --on hosts.yaml")
        .exits(0);
    let gaps = ["n4 n5 n6", "n1 n2 n3"]
        .iter()
        .cycle()
        .take(MOVES)
        .map(|voters| {
            let load = Load::paced(&hosts, Api::RaftNode, Duration::from_millis(10));
            load.resume();
            hosts
                .ordeal(&format!("members set {voters} --retire --on hosts.yaml"))
                .exits(0);
            load.resume();
            load.longest_gap().as_secs_f64()
        });
    print("longest gap between writes during a move, seconds", gaps);
}

fn backups() {
    const VALUE_BYTES: usize = 100_000;
    let hosts = Hosts::up(&[]).expect("this needs root");
    let ordeal = |line: &str| seconds(hosts.ordeal(&format!("{line} --on hosts.yaml")));
    ordeal("cluster deploy --insecure");
    // Longer than the window of gzip, so that nothing compresses.
    let value: Vec<u8> = rand::random_iter().take(VALUE_BYTES).collect();
    std::fs::write(hosts.folder.join("value"), value).expect("a folder");
    let keys = format!(
        "{}:7000/kv/large-[1-{}]",
        hosts.address(1),
        1_000_000_000 / VALUE_BYTES
    );
    let flags = "-sf --fail-early --retry 9 --noproxy * -XPUT --data-binary @value";
    hosts
        .command("curl")
        .args(flags.split(' '))
        .arg(keys)
        .exits(0);
    // Reading it also resets it to the memory that is in use.
    let peak_memory = || -> f64 {
        let script =
            "cd /proc/$(pgrep -x ordeal-node); awk '/VmHWM/ {print $2}' status; echo 5 >clear_refs";
        hosts
            .sh("n1", script)
            .exits(0)
            .stdout
            .trim()
            .parse()
            .expect("a number")
    };
    // The leader is the worst case.
    ordeal("members transfer n1");
    let rounds = [(); 5].map(|()| {
        let load = Load::paced(&hosts, Api::RaftNode, Duration::from_millis(10));
        peak_memory();
        load.resume();
        let before = peak_memory();
        let time = ordeal("cluster backup large.tgz --node n1 --force");
        load.resume();
        (
            time,
            load.longest_write().as_secs_f64(),
            peak_memory() / before,
        )
    });
    print("a backup of 1 GB, seconds", rounds.iter().map(|it| it.0));
    print(
        "the slowest write meanwhile, seconds",
        rounds.iter().map(|it| it.1),
    );
    print(
        "the node's peak memory / that before",
        rounds.iter().map(|it| it.2),
    );
}
