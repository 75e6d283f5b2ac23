//! Judges the operator by what clients see. It asks the nodes directly, and uses none of the operator's code.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

use crate::support::load::Api;
use crate::support::{Hosts, Output, Run, has_root, install, wait_until};

/// The number of hosts that can be members.
pub(super) const HOSTS: u8 = 4;
pub(super) const KILL: &str = "for name in ordeal-node etcd; do while pkill -9 -x -r R,S,D,T $name; do sleep 0.05; done; done";

/// How the cluster came to be, before it grew from n1 to three voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Grown,
    Restored,
    Recovered,
}

pub(super) struct Cluster {
    pub(super) hosts: Hosts,
    /// True if the inventory has one more host.
    pub(super) lists_outsider: bool,
    api: Api,
    sent: usize,
    acknowledged: BTreeSet<u64>,
    /// Every session that our node has issued, and those that clients still use.
    sessions: BTreeSet<u64>,
    open_sessions: Vec<u64>,
    /// The name and the fencing token of the latest lease, and whether a restore has followed it.
    lease: Option<(usize, u64, bool)>,
    /// The writes that were acknowledged before the latest backup.
    saved: Option<BTreeSet<u64>>,
    /// The number of system files since the first.
    editions: u32,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for host in self.hosts.names.iter().filter(|_| std::thread::panicking()) {
            let log = self
                .hosts
                .sh(host, "date; tail -n 80 /var/log/ordeal-*.log");
            println!("== the log of {host}\n{}", log.text());
        }
    }
}

impl Cluster {
    pub(super) fn new(api: Api, origin: Origin) -> Option<Self> {
        has_root().then(|| install("curl", "curl"))?;
        if api == Api::Etcd {
            install("etcd-server", "etcd");
            install("etcd-client", "etcdctl");
        }
        let mut cluster = Self {
            hosts: Hosts::up_with(HOSTS + 1, &[])?,
            lists_outsider: false,
            api,
            sent: 0,
            acknowledged: BTreeSet::new(),
            sessions: BTreeSet::new(),
            open_sessions: Vec::new(),
            lease: None,
            saved: None,
            editions: 0,
        };
        let mut deploy = format!("cluster deploy n1 --insecure --system {}", cluster.system());
        if api == Api::RaftNode {
            for host in 1..=HOSTS {
                cluster.sh(
                    host,
                    "mount --mkdir -t tmpfs -o size=8m,mode=755 none /var/lib/ordeal/data",
                );
            }
            deploy += r#" --set flags=["--segment-bytes=16384"]"#;
        }
        cluster.ordeal(&deploy).exits(0);
        cluster.assert_takes_writes();
        let grow = "members set n1 n2 n3";
        let commands: &[&str] = match origin {
            Origin::Grown => &[],
            Origin::Restored => &[
                "cluster backup b.tgz --node n1",
                "cluster stop --force",
                "cluster restore b.tgz --force",
                grow,
            ],
            Origin::Recovered => &[
                "cluster kill n2 n3 --force",
                "cluster recover n1 --force",
                grow,
            ],
        };
        for command in [grow].iter().chain(commands) {
            cluster.ordeal(command).exits(0);
        }
        cluster.follow_advice();
        Some(cluster)
    }

    pub(super) fn system(&self) -> &'static str {
        if self.api == Api::Etcd {
            "etcd"
        } else {
            "raft-node"
        }
    }

    pub(super) fn sh(&self, host: u8, script: &str) {
        self.hosts.sh(&format!("n{host}"), script).exits(0);
    }

    pub(super) fn voters(&self) -> Vec<u8> {
        let mut voters = Vec::new();
        wait_until("a member leads", || {
            voters = Vec::from_iter(self.api.leader_and_voters(&self.hosts).1);
            !voters.contains(&(HOSTS + 1))
        });
        voters
    }

    pub(super) fn ordeal(&self, line: &str) -> Output {
        if self.lists_outsider {
            let line = format!("{line} --cluster n{}", self.voters()[0]);
            return self.ordeal_on(&(1..=HOSTS + 1).collect::<Vec<_>>(), &line);
        }
        self.ordeal_on(&(1..=HOSTS).collect::<Vec<_>>(), line)
    }

    pub(super) fn ordeal_on(&self, listed: &[u8], line: &str) -> Output {
        let key = self.hosts.folder.join("key");
        let mut inventory = format!("user: root\nidentity: {}\nhosts:\n", key.display());
        for host in listed {
            let address = self.hosts.address(*host);
            writeln!(inventory, "  - {{name: n{host}, address: {address}}}").unwrap();
        }
        self.hosts.folder.write("listed.yaml", inventory);
        let mut command = self.hosts.ordeal(&format!("{line} --on listed.yaml"));
        let output = command.input("listed\n").attempt();
        println!(
            "$ ordeal {line}\n{}[exit code {:?}]",
            output.text(),
            output.code
        );
        output
    }

    /// Writes through every host, so that a second cluster would acknowledge a key that the first one lacks.
    fn write(&mut self) -> bool {
        let numbers = self.api.write_to_each(&self.hosts, HOSTS.into(), self.sent);
        self.sent += usize::from(HOSTS);
        self.acknowledged.extend(&numbers);
        !numbers.is_empty()
    }

    /// Opens a session, and writes a key in each of the latest ones that is not refused. Also takes a lease.
    fn write_in_sessions(&mut self) {
        if self.api == Api::Etcd {
            return;
        }
        let (leader, _) = self.api.leader_and_voters(&self.hosts);
        let send = |path: &str, flags: &[&str]| -> Value {
            let mut curl = self.hosts.command("curl");
            curl.args(["-sm5", "--noproxy", "*", &format!("{leader}{path}")]);
            // Without an answer, the outcome is unknown.
            serde_json::from_str(&curl.args(flags).attempt().stdout).unwrap_or_default()
        };
        if let Some((name, token, is_restored)) = self.lease {
            let body = json!({"owner": "me", "token": token}).to_string();
            let answer = send(&format!("/lease/{name}/renew"), &["--json", &body]);
            let is_wrong = if is_restored {
                answer["token"].is_u64()
            } else {
                answer["error"]["code"] == "lease_lost"
            };
            assert!(!is_wrong, "the lease {:?} got {answer}", self.lease);
        }
        let body = r#"{"owner": "me", "ttl_ms": 3600000}"#;
        self.sent += 1;
        if let Some(token) =
            send(&format!("/lease/{}/acquire", self.sent), &["--json", body])["token"].as_u64()
        {
            let earlier = self.lease.replace((self.sent, token, false));
            assert!(
                earlier.is_none_or(|it| it.1 < token),
                "{token} follows {earlier:?}"
            );
        }
        if let Some(session) = send("/sessions", &["-XPOST"])["session"].as_u64() {
            assert!(self.sessions.insert(session), "{session} is issued again");
            self.open_sessions.insert(0, session);
            self.open_sessions.truncate(4);
        }
        self.open_sessions.retain(|session| {
            let number = self.sent;
            self.sent += 1;
            let headers = [
                format!("-Hordeal-session:{session}"),
                format!("-Hordeal-sequence:{}", number + 1),
            ];
            let flags = [
                "-XPUT",
                "--json",
                &number.to_string(),
                &headers[0],
                &headers[1],
            ];
            let answer = send(&format!("/kv/load-{number}"), &flags);
            self.acknowledged
                .extend(answer.get("revision").map(|_| number as u64));
            answer["error"]["code"] != "session_expired"
        });
    }

    /// Nobody confirms anything, as under cron. A backup that fails must leave the one before it.
    pub(super) fn back_up(&mut self, flags: &str) {
        let acknowledged = self.acknowledged.clone();
        let backup = self.ordeal(&format!("cluster backup old.tgz --force {flags}"));
        assert!(!backup.text().contains("paused"));
        if backup.code == Some(0) {
            self.saved = Some(acknowledged);
        }
    }

    /// The flag by which the latest system file differs from all others.
    fn latest_flag(&self) -> String {
        let name = if self.api == Api::Etcd {
            "max-txn-ops"
        } else {
            "keep-entries"
        };
        format!("--{name}={}", 1000 + self.editions)
    }

    pub(super) fn configure_only(&mut self, node: u8) {
        self.editions += 1;
        let mut file = format!(
            "extends: {}\ndaemon: {{argv: [..., {}]}}\n",
            self.system(),
            self.latest_flag()
        );
        if self.editions % 2 == 1 {
            file += "health: null\n";
            if self.api == Api::RaftNode {
                file += "members: {view: {committed: null, lag: null}}\n";
            }
        }
        self.hosts.folder.write("edition.yaml", file);
        self.checked_command(&format!("cluster configure n{node} --system edition.yaml"))
            .exits(0);
    }

    /// Only the writes after the backup may be lost, and no earlier session or lease may work.
    pub(super) fn go_back_to_backup(&mut self) {
        let voters = self.voters();
        if self.saved.is_none() {
            self.back_up("");
        }
        self.write_in_sessions();
        self.write_in_sessions();
        self.hosts.sh_on_each(KILL);
        self.ordeal("cluster restore old.tgz --force").exits(0);
        self.acknowledged = self.saved.clone().expect("a healthy cluster is backed up");
        self.lease = self.lease.map(|(name, token, _)| (name, token, true));
        let old = self.open_sessions.clone();
        let names: Vec<String> = voters.iter().map(|voter| format!("n{voter}")).collect();
        self.ordeal(&format!("members set {}", names.join(" ")))
            .exits(0);
        let before = self.acknowledged.len();
        self.write_in_sessions();
        assert!(
            self.acknowledged.len() <= before + 1,
            "the sessions {old:?} still work"
        );
    }

    /// If `health` says "healthy", a write succeeds.
    pub(super) fn health(&mut self) -> Output {
        let health = self.ordeal("cluster health");
        // An election may have begun meanwhile.
        let takes_writes = |cluster: &mut Self| {
            (0..5).any(|attempt| {
                std::thread::sleep(std::time::Duration::from_millis(300 * attempt));
                cluster.write()
            })
        };
        assert!(
            health.code != Some(0) || takes_writes(self),
            "a healthy cluster takes no writes"
        );
        health
    }

    #[track_caller]
    pub(super) fn assert_takes_writes(&mut self) {
        wait_until("the cluster takes writes", || self.write());
    }

    /// A cluster that took writes must still do so after a command without `--force`.
    pub(super) fn checked_command(&mut self, line: &str) -> Output {
        let took_writes = (0..20).any(|attempt| {
            std::thread::sleep(std::time::Duration::from_millis(20 * attempt));
            self.write()
        });
        let output = self.ordeal(line);
        assert!(matches!(output.code, Some(0..=3)));
        if took_writes {
            self.assert_takes_writes();
        }
        output
    }

    /// If `health` says that the cluster survives a failure, kills a voter.
    pub(super) fn test_tolerance(&mut self, random: &mut StdRng) {
        if self.health().stdout.contains("survives 1 failure") {
            let victim = *self.voters().choose(random).expect("a voter");
            println!("n{victim} is killed");
            self.sh(victim, KILL);
            self.assert_takes_writes();
        }
    }

    /// Runs the commands that `health` names until it is content. Then no acknowledged key may be missing.
    pub(super) fn follow_advice(&mut self) {
        wait_until("the advice has led to a healthy cluster", || {
            let health = self.health();
            let mut lines = health.stdout.lines().map(|line| {
                let commands = line.split('`').filter_map(|it| it.strip_prefix("ordeal "));
                commands
                    .filter(|it| !it.contains("logs") && !it.contains("status"))
                    .collect::<Vec<_>>()
            });
            for command in lines
                .find(|commands| !commands.is_empty())
                .unwrap_or_default()
            {
                assert!(!command.contains("--force"), "a majority has its data");
                if command.contains("configure") && health.stdout.contains("add voters first") {
                    self.ordeal("members set n1 n2 n3 n4");
                }
                self.ordeal(command);
            }
            health.code == Some(0)
        });
        self.assert_takes_writes();
        self.write_in_sessions();
        let lost = &self.acknowledged - &self.api.contents(&self.hosts);
        assert!(lost.is_empty(), "acknowledged keys are lost: {lost:?}");
        let voters = self.voters();
        assert!(self.api == Api::Etcd || self.lease.is_some());
        for voter in voters.iter().filter(|_| self.editions > 0) {
            self.sh(
                *voter,
                &format!(
                    "pgrep -ax 'ordeal-node|etcd' | grep -e {}",
                    self.latest_flag()
                ),
            );
        }
        wait_until("the replicas agree", || {
            let replicas: BTreeSet<_> = voters
                .iter()
                .map(|it| self.api.replica(&self.hosts, *it))
                .collect();
            replicas.len() == 1 && !replicas.contains(&None)
        });
    }
}
