//! The accidents. Each stays within Raft's limits if the cluster has three healthy voters.

use super::oracle::{Cluster, HOSTS, KILL};
use crate::support::load::Api;
use crate::support::{Run, assert_contains, wait_until};

const EMPTY: &str = "rm -rf /var/lib/ordeal/data/* /var/lib/ordeal/etcd/*";
/// The data folder of our node is a mount point, and stays.
const REINSTALL: &str = "rm -rf /var/lib/ordeal /run/ordeal 2>/dev/null || :";
/// Holds the thread that writes our node's log, as a disk that hangs would. Unlike with a frozen file system, the node
/// can still be killed.
const HOLD_LOG: &str = r#"
import ctypes, glob, os
SEIZE, INTERRUPT, ALL_THREADS = 0x4206, 0x4207, 0x40000000
[thread] = [int(it.split("/")[4]) for it in glob.glob("/proc/[0-9]*/task/*/comm")
            if os.path.exists(it) and open(it).read() == "log-sync\n"]
for request in SEIZE, INTERRUPT:
    assert ctypes.CDLL(None).ptrace(request, thread, None, None) == 0
os.waitpid(thread, ALL_THREADS)
with open("/run/holder.pid", "w") as file:
    file.write(str(os.getpid()))
os.waitpid(thread, ALL_THREADS)
os.remove("/run/holder.pid")
"#;
/// The host that is never a member.
const OUTSIDER: u8 = HOSTS + 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accident {
    Crash,
    PartialPartition,
    OneWayPartition,
    /// Our node is then started while its port for peers is closed.
    EmptiedDisk,
    ReinstalledHost,
    Clone,
    /// The host returns from a reboot with another address, which the inventory then has.
    NewAddress,
    HostOfAnotherCluster,
    FullDisk,
    HangingDisk,
    /// The cluster goes back to a backup, while its clients keep their sessions.
    Restore,
    /// An upgrade to a program that dies some seconds after each start.
    LateCrash,
    /// A removed node keeps running with its data, and hears nothing from its peers.
    LingeringNode,
    /// Only one node gets a new system file. Every other such file lacks the optional keys.
    PartialConfiguration,
}

fn deafen(cluster: &Cluster, node: u8, to: u8) {
    let address = cluster.hosts.address(to);
    cluster.sh(node, &format!("iptables -w -A INPUT -s {address} -j DROP"));
}

impl Accident {
    pub(super) fn all_for(api: Api) -> Vec<Self> {
        let mut all = vec![
            Self::Crash,
            Self::PartialPartition,
            Self::OneWayPartition,
            Self::EmptiedDisk,
            Self::ReinstalledHost,
            Self::Clone,
            Self::NewAddress,
            Self::HostOfAnotherCluster,
            Self::Restore,
            Self::PartialConfiguration,
        ];
        // etcd reserves its log in advance, and comes from a package.
        if api == Api::RaftNode {
            all.extend([
                Self::FullDisk,
                Self::HangingDisk,
                Self::LingeringNode,
                Self::LateCrash,
            ]);
        }
        all
    }

    pub(super) fn strike(self, cluster: &mut Cluster, victim: u8, other: u8) {
        match self {
            Self::Crash => cluster.sh(victim, KILL),
            Self::OneWayPartition => deafen(cluster, victim, other),
            Self::PartialPartition => {
                deafen(cluster, victim, other);
                deafen(cluster, other, victim);
            }
            Self::EmptiedDisk => {
                let close = "iptables -w -A INPUT -p tcp --dport 7100 -j REJECT";
                cluster.sh(victim, &format!("{KILL}; {EMPTY}; {close}"));
                cluster.checked_command(&format!("cluster start n{victim}"));
            }
            Self::ReinstalledHost => cluster.sh(victim, &format!("{KILL}; {REINSTALL}")),
            Self::NewAddress => {
                cluster.sh(victim, KILL);
                cluster.hosts.renumber(victim);
            }
            Self::Clone => {
                let hosts = &cluster.hosts;
                let from = hosts.path(&format!("n{victim}"), "/var/lib/ordeal");
                let to = hosts.path(&format!("n{OUTSIDER}"), "/var/lib");
                // Files of a running node can vanish meanwhile.
                std::process::Command::new("cp")
                    .arg("-a")
                    .args([from, to])
                    .attempt();
                cluster.ordeal_on(&[OUTSIDER], "cluster start").exits(1);
                cluster.lists_outsider = true;
            }
            Self::HostOfAnotherCluster => {
                let deploy = format!("cluster deploy --insecure --system {}", cluster.system());
                cluster.ordeal_on(&[OUTSIDER], &deploy).exits(0);
                let mixed = cluster
                    .ordeal_on(&[victim, OUTSIDER], "cluster stop")
                    .exits(1);
                assert_contains(&mixed.stderr, &["different clusters"]);
                cluster.lists_outsider = true;
            }
            Self::FullDisk => {
                cluster.sh(victim, "cat /dev/zero >/var/lib/ordeal/data/filler || :");
                // Uses up the segments that the log has in reserve.
                let url = format!("{}:7000/kv/large-[1-40]", cluster.hosts.address(other));
                let mut curl = cluster.hosts.command("curl");
                curl.args([
                    "-sf",
                    "--fail-early",
                    "-m2",
                    "--noproxy",
                    "*",
                    "-XPUT",
                    &url,
                    "-d",
                ]);
                curl.arg("x".repeat(3000)).attempt();
            }
            Self::HangingDisk => {
                let script = cluster.hosts.path(&format!("n{victim}"), "/run/hold.py");
                std::fs::write(script, HOLD_LOG).unwrap();
                cluster.sh(
                    victim,
                    "setsid -f python3 /run/hold.py </dev/null >/run/hold.log 2>&1",
                );
                let held = cluster.hosts.path(&format!("n{victim}"), "/run/holder.pid");
                wait_until("the log is held", || held.exists());
            }
            Self::Restore => cluster.go_back_to_backup(),
            Self::PartialConfiguration => cluster.configure_only(victim),
            Self::LingeringNode => {
                cluster.checked_command("members set n1 n2 n3 n4").exits(0);
                cluster
                    .checked_command(&format!("members remove n{victim}"))
                    .exits(0);
                for peer in (1..=HOSTS).filter(|peer| *peer != victim) {
                    deafen(cluster, victim, peer);
                }
            }
            Self::LateCrash => {
                let program = "/var/lib/ordeal/bin/ordeal-node";
                cluster
                    .hosts
                    .sh_on_each(&format!("[ ! -e {program} ] || cp -n {program} /opt/"));
                let script = "#!/bin/sh\n(sleep 3; kill -9 $$) &\nexec /opt/ordeal-node \"$@\"\n";
                cluster.hosts.folder.write_executable("newer", script);
                let upgrade = cluster.checked_command("cluster upgrade --binary ./newer");
                assert_contains(&upgrade.stderr, &["was rolled back", "not upgraded"]);
            }
        }
    }

    /// Does what no command of Ordeal can.
    pub(super) fn remove_cause(self, cluster: &mut Cluster) {
        if self == Self::HostOfAnotherCluster {
            cluster.sh(OUTSIDER, "pgrep -x -r R,S,D 'ordeal-node|etcd'");
        }
        if self == Self::HangingDisk {
            let release =
                "[ ! -e /run/holder.pid ] || kill $(cat /run/holder.pid); rm -f /run/holder.pid";
            cluster.hosts.sh_on_each(release);
        }
        if std::mem::take(&mut cluster.lists_outsider) {
            cluster.sh(OUTSIDER, &format!("{KILL}; {REINSTALL}"));
        }
        let script = "iptables -w -F INPUT; rm -rf /var/lib/ordeal/data/filler /var/lib/ordeal/*.set-aside.*";
        cluster.hosts.sh_on_each(script);
    }
}
