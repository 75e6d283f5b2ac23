//! Two operators type random commands at the same SSH hosts, under load, while nodes crash.
//!
//! Each has a home folder of their own, and for each command an inventory with another order, other names and
//! perhaps a missing line. The test only crashes nodes that the quorum can spare, so any outage is a command's.
//! Now and then the operators' connections to the nodes drop in the middle of their commands.
//! `ORDEAL_COMMANDS` sets the number of commands, `ORDEAL_SEED` their choice, and `ORDEAL_GROUPS` the groups of our node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal::SIGINT;
use rand::rngs::StdRng;
use rand::seq::{IteratorRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use crate::support::load::{Api, Load};
use crate::support::{Hosts, Run, finish, install, signal, wait_until};

const HOSTS: u8 = 5;

type Nodes = BTreeSet<u8>;

struct Typed {
    verb: &'static str,
    nodes: Vec<u8>,
}

impl Typed {
    /// The voters that it asks for, if it changes them.
    fn wanted(&self, voters: &Nodes) -> Option<Nodes> {
        let named = self.nodes.iter().copied().collect();
        match self.verb.split(' ').nth(1) {
            Some("set") => Some(named),
            Some("add" | "remove" | "replace") => Some(voters ^ &named),
            _ => None,
        }
    }
}

struct Scene {
    hosts: Hosts,
    api: Api,
    random: StdRng,
    /// The number of commands with each exit code.
    codes: BTreeMap<Option<i32>, u64>,
}

impl Scene {
    fn those(&self, test: &str) -> Nodes {
        (1..=HOSTS)
            .filter(|at| self.hosts.sh(&format!("n{at}"), test).code == Some(0))
            .collect()
    }

    fn running(&self) -> Nodes {
        self.those("pgrep -x -r R,S,D 'ordeal-node|etcd'")
    }

    fn with_data(&self) -> Nodes {
        self.those("cd /var/lib/ordeal; [ -e data/identity.json ] || [ -e etcd/member ]")
    }

    fn choose(&mut self, voters: &Nodes, running: &Nodes) -> Typed {
        let all: Nodes = (1..=HOSTS).collect();
        let (down, others) = (voters - running, &all - voters);
        let (kind, count) = (
            self.random.random_range(0..16),
            self.random.random_range(3..=4),
        );
        let mut some = |nodes: &Nodes, count: usize| {
            let mut nodes: Vec<u8> = nodes.iter().copied().collect();
            nodes.shuffle(&mut self.random);
            nodes.truncate(count);
            nodes
        };
        let (verb, nodes) = match kind {
            0..4 if !down.is_empty() => ("cluster start", some(&down, 2)),
            0 | 4 => ("members set --retire", some(&all, count)),
            1 | 5 => ("members remove --retire", some(voters, 1)),
            2 | 6 => ("cluster stop", some(voters, count - 2)),
            7 => ("cluster kill", some(voters, 1)),
            8 => ("cluster restart", some(voters, 2)),
            9 => ("cluster wipe", some(&all, 1)),
            10 => ("members transfer", some(voters, 1)),
            11 if !others.is_empty() => (
                "members replace",
                [some(voters, 1), some(&others, 1)].concat(),
            ),
            12 if !others.is_empty() => ("members add", some(&others, 1)),
            13 => ("cluster deploy --join", some(&all, 1)),
            _ => ("members set", some(&all, count)),
        };
        Typed { verb, nodes }
    }

    /// An operator's command, with a new inventory.
    fn command(&mut self, who: &str, typed: &Typed, running: &Nodes) -> Command {
        let mut lines: Vec<u8> = (1..=HOSTS).collect();
        lines.shuffle(&mut self.random);
        let unnamed = lines.iter().copied().filter(|at| !typed.nodes.contains(at));
        let missing = unnamed
            .min_by_key(|at| running.contains(at))
            .filter(|_| self.random.random());
        lines.retain(|at| Some(*at) != missing);
        let name = |at: &u8| format!("n{}", if who == "first" { *at } else { at % HOSTS + 1 });
        let mut inventory = format!(
            "user: root\nidentity: {}\nhosts:\n",
            self.hosts.folder.join("key").display()
        );
        for at in &lines {
            writeln!(
                inventory,
                "  - {{name: {}, address: 10.77.0.1{at}}}",
                name(at)
            )
            .unwrap();
        }
        self.hosts.folder.write(&format!("{who}.yaml"), inventory);
        println!(
            "{who}, with the hosts {lines:?}: {} {:?}",
            typed.verb, typed.nodes
        );
        let mut command = self
            .hosts
            .ordeal(&format!("{} --on {who}.yaml", typed.verb));
        command
            .args(typed.nodes.iter().map(name))
            .env("HOME", self.hosts.folder.join(who));
        command
    }

    /// Adds or deletes a rule that keeps the operators from the nodes' port for clients.
    fn blind(&self, action: &str) {
        let rule = format!(
            "{action} OUTPUT -w -p tcp --syn --dport {} -j REJECT --reject-with tcp-reset",
            self.api.port()
        );
        self.hosts
            .command("iptables")
            .args(rule.split(' '))
            .exits(0);
    }

    /// Resets the operators' connections to the nodes' port for clients, a few times while their commands run.
    fn drop_connections(&mut self) {
        let rule = format!(
            "OUTPUT -w -p tcp --dport {} -j REJECT --reject-with tcp-reset",
            self.api.port()
        );
        for _ in 0..3 {
            for action in ["-I", "-D"] {
                std::thread::sleep(Duration::from_millis(self.random.random_range(100..700)));
                let mut iptables = self.hosts.command("iptables");
                iptables.arg(action).args(rule.split(' ')).exits(0);
            }
        }
    }

    fn groups_agree(&self) -> bool {
        if self.api == Api::Etcd {
            return true;
        }
        let groups = self.api.voters_by_group(&self.hosts);
        groups.iter().all(|voters| *voters == groups[0])
    }

    fn round(&mut self, number: u64, load: &Load) {
        let (_, voters) = self.api.leader_and_voters(&self.hosts);
        let mut running = self.running();
        let working = &voters & &running;
        if 2 * (working.len() - 1) > voters.len() && self.random.random_bool(0.3) {
            let victim = working
                .into_iter()
                .choose(&mut self.random)
                .expect("a voter");
            println!("n{victim} crashes");
            let crash = "kill -9 $(cut -d ' ' -f 1 /run/ordeal/daemons/*.pid)";
            self.hosts.sh(&format!("n{victim}"), crash).exits(0);
            running.remove(&victim);
        }
        let (with_data, is_blind) = (self.with_data(), number % 8 == 3);
        if is_blind {
            self.blind("-I");
        }
        let mut typed = [(); 2].map(|()| self.choose(&voters, &running));
        if is_blind {
            let nodes = voters
                .iter()
                .copied()
                .take(voters.len().div_ceil(2))
                .collect();
            typed[0] = Typed {
                verb: "cluster stop",
                nodes,
            };
        }
        let commands = [("first", &typed[0]), ("second", &typed[1])]
            .map(|(who, it)| self.command(who, it, &running).start());
        if number % 4 == 2 {
            std::thread::sleep(Duration::from_millis(self.random.random_range(500..6000)));
            signal(&commands[0], SIGINT);
        }
        if number % 4 == 1 {
            self.drop_connections();
        }
        let mut outputs = commands.map(finish);
        for ((who, it), output) in ["first", "second"].iter().zip(&typed).zip(&mut outputs) {
            if output.stderr.contains("is in use by") {
                *output = self.command(who, it, &running).attempt();
            }
        }
        if is_blind {
            self.blind("-D");
        }
        for output in &outputs {
            println!("exit code {:?}: {}", output.code, output.text());
            assert!(matches!(output.code, None | Some(0..=3)));
            *self.codes.entry(output.code).or_default() += 1;
        }

        // A command that reports success has reached all groups. After any other, the cluster goes on by itself.
        let is_settled = |output: &crate::support::Output| matches!(output.code, Some(0 | 1));
        if outputs.iter().all(is_settled) {
            assert!(self.groups_agree(), "the groups have different voters");
        }
        wait_until("all groups have the same voters", || self.groups_agree());

        let before = load.acknowledged().len();
        wait_until("the cluster still has a quorum", || {
            load.acknowledged().len() > before + 8
        });
        let (_, after) = self.api.leader_and_voters(&self.hosts);
        let list = Typed {
            verb: "members list --json",
            nodes: Vec::new(),
        };
        let shown = self.command("second", &list, &running).exits(0).json();
        let shown = shown["configuration"]["voters"].as_array().map(Vec::len);
        assert_eq!(shown, Some(after.len()), "the voters are {after:?}");
        let acted = typed
            .iter()
            .zip(&outputs)
            .filter(|(_, output)| output.code != Some(1));
        let wishes: Vec<_> = acted
            .clone()
            .filter_map(|(it, output)| Some((it.wanted(&voters)?, output.code)))
            .collect();
        let mut meant: Nodes = wishes
            .iter()
            .flat_map(|(wanted, _)| wanted ^ &voters)
            .collect();
        assert!(
            (&after ^ &voters).is_subset(&meant),
            "the voters {voters:?} became {after:?}"
        );
        if let [(wanted, Some(0))] = &wishes[..] {
            assert_eq!(after, *wanted);
        }
        meant.extend(acted.flat_map(|(it, _)| &it.nodes));
        let stopped = &(&running & &voters) - &self.running();
        assert!(stopped.is_subset(&meant), "{stopped:?} were stopped");
        let emptied = &(&with_data & &(&voters & &after)) - &self.with_data();
        assert!(emptied.is_empty(), "the voters {emptied:?} lost their data");
    }
}

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap())
}

fn play(system: &str, api: Api) {
    let Some(hosts) = Hosts::up_with(HOSTS, &[]) else {
        return;
    };
    let (seed, commands) = (number("ORDEAL_SEED", 1), number("ORDEAL_COMMANDS", 8));
    println!("ORDEAL_SEED={seed}");
    hosts
        .ordeal(&format!(
            "cluster deploy n1 n2 n3 n4 --insecure --system {system} --on hosts.yaml"
        ))
        .exits(0);
    let load = Load::on_hosts(&hosts, api);
    let mut scene = Scene {
        hosts,
        api,
        random: StdRng::seed_from_u64(seed),
        codes: BTreeMap::new(),
    };
    for number in 0..commands.div_ceil(2) {
        scene.round(number, &load);
    }
    load.pause();
    let found = api.contents(&scene.hosts);
    load.check(&found);
    println!(
        "exit codes {:?}, {} acknowledged writes",
        scene.codes,
        load.acknowledged().len()
    );
    assert!(
        scene.codes.get(&Some(0)) >= Some(&(commands / 8)),
        "too few commands succeeded"
    );
}

#[test]
fn two_operators_do_not_break_our_node() {
    let groups = number("ORDEAL_GROUPS", 6);
    play(&format!("raft-node --set groups={groups}"), Api::RaftNode);
}

#[test]
fn two_operators_do_not_break_etcd() {
    if crate::support::has_root() {
        install("etcd-server", "etcd");
        play("etcd", Api::Etcd);
    }
}
