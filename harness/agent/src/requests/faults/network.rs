//! Drops and shapes packets.
//!
//! The harness writes the rules. Each fault has a chain that selects hosts, and one with the suffix `-X` that counts their
//! packets and acts on them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use nix::sched::{CloneFlags, unshare};
use serde::{Deserialize, Serialize};

use super::undo::{UndoLog, UndoStep};
use super::{Counters, load};
use crate::requests::daemons::Pidfile;
use crate::requests::host::iptables::{IpVersion, RemovedChains, Table};
use crate::requests::host::{paths, poll, tools};
use crate::requests::{Effect, Exchange, Request};
use crate::requests::{logs, unsupported};

/// The packets that netem holds back. With its default of 1,000, a delay becomes loss.
const NETEM_PACKETS_MAX: &str = "1000000";

/// The rule that sends a fault the packets for a host's containers. Packets that the host only routes are not for it.
pub const FORWARDED: &str = "FORWARD -m conntrack --ctstate SNAT,DNAT";

/// The commands of `iptables-restore` that create a fault's chains.
pub type Chains = Vec<(IpVersion, Vec<String>)>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum NetworkChange {
    Drop(Chains),
    /// Applies netem to the packets for some addresses. The chains only count them.
    Netem {
        arguments: String,
        devices: Vec<String>,
        to: Vec<IpAddr>,
        chains: Chains,
    },
    /// Does the same with the packet engine. Packets pass freely if that exits.
    Queue {
        arguments: String,
        chains: Chains,
    },
}

/// Where a fault's chains are.
pub(super) struct Hook {
    table: &'static str,
    /// See [`Table::remove_chains`].
    jumps: &'static [&'static str],
    undo: fn(IpVersion) -> UndoStep,
}

pub(super) const INCOMING: Hook = Hook {
    table: "filter",
    jumps: &["INPUT", FORWARDED],
    undo: UndoStep::Chain,
};
pub(super) const OUTGOING: Hook = Hook {
    table: "mangle",
    jumps: &["POSTROUTING"],
    undo: UndoStep::Outgoing,
};

impl Hook {
    /// The transaction only succeeds if the chains are in use afterwards.
    pub(super) fn add(&self, log: &UndoLog, chains: &Chains) -> Result<()> {
        chains
            .iter()
            .try_for_each(|it| log.add(&(self.undo)(it.0)))?;
        let mut result = Ok(());
        for (version, commands) in chains {
            if let Err(error) = Table::new(*version, self.table).apply(commands) {
                // Nothing has changed, so there is nothing to undo.
                log.withdraw(&(self.undo)(*version))?;
                result = result.and(Err(anyhow!(
                    "{error:#}\ncannot create the chain ORDEAL-{} for IPv{}",
                    log.id,
                    *version as u8
                )));
            }
        }
        result
    }

    pub(super) fn remove(
        &self,
        log: &UndoLog,
        version: IpVersion,
        counters: &mut Counters,
    ) -> Result<()> {
        let (table, chain) = (
            Table::new(version, self.table),
            format!("ORDEAL-{}", log.id),
        );
        let removed = table.remove_chains(self.jumps, &[&chain, &format!("{chain}-X")])?;
        count(&removed, counters)
    }

    fn remove_trial(&self, log: &UndoLog, chains: &Chains) -> Result<()> {
        let mut counters = Counters::default();
        let removals: Vec<Result<()>> = chains
            .iter()
            .map(|it| self.remove(log, it.0, &mut counters))
            .collect();
        removals.into_iter().collect::<Result<()>>()?;
        ensure!(
            !counters.was_absent,
            "iptables does not keep the rules that it has accepted"
        );
        Ok(())
    }
}

fn count(removed: &RemovedChains, counters: &mut Counters) -> Result<()> {
    counters.was_absent |= !removed.was_hooked;
    let affected = counters.affected.get_or_insert(0);
    let rules = removed.rules.lines();
    for rule in rules.filter(|it| it.starts_with("-A ") && !it.contains("--icmpv6-type ")) {
        let packets = rule
            .split(' ')
            .skip_while(|it| *it != "-c")
            .nth(1)
            .and_then(|it| it.parse::<u64>().ok());
        let sum = if rule.contains(" -p ") {
            &mut counters.unrelated
        } else {
            &mut *affected
        };
        *sum += packets.with_context(|| format!("the rule `{rule}` has no counter"))?;
    }
    Ok(())
}

/// No name of a device has a space.
fn tc(words: &str) -> Result<String> {
    tools::run(
        &["tc"]
            .into_iter()
            .chain(words.split_whitespace())
            .collect::<Vec<_>>(),
    )
}

impl NetworkChange {
    pub(super) fn install(&self, log: &UndoLog) -> Result<()> {
        if !matches!(self, Self::Drop(_)) {
            log.require_sole("packet", |it| {
                matches!(
                    it,
                    UndoStep::Outgoing(_) | UndoStep::Queue(_) | UndoStep::Qdisc(_)
                )
            })?;
        }
        match self {
            Self::Netem {
                arguments,
                devices,
                to,
                ..
            } => devices
                .iter()
                .try_for_each(|it| add_netem(log, it, arguments, to))?,
            Self::Queue { arguments, .. } if !log.is_trial() => start_engine(log, arguments)?,
            _ => {}
        }
        self.hook().add(log, self.chains())
    }

    fn hook(&self) -> Hook {
        if matches!(self, Self::Drop(_)) {
            INCOMING
        } else {
            OUTGOING
        }
    }

    pub fn chains(&self) -> &Chains {
        let (Self::Drop(chains) | Self::Netem { chains, .. } | Self::Queue { chains, .. }) = self;
        chains
    }
}

/// Only the packets for the other nodes use band 4 of the queue.
fn add_netem(log: &UndoLog, device: &str, arguments: &str, to: &[IpAddr]) -> Result<()> {
    let undo = UndoStep::Qdisc(device.into());
    log.add(&undo)?;
    // Unlike `replace`, `add` fails if the device has a queue of somebody else.
    tc(&format!(
        "qdisc add dev {device} root handle d1: prio bands 4"
    ))
    .or_else(|error| log.withdraw(&undo).and(Err(error)))?;
    let mut batch = format!(
        "qdisc add dev {device} parent d1:4 handle d2: netem limit {NETEM_PACKETS_MAX} {arguments}\n"
    );
    for address in to {
        let selector = match address {
            IpAddr::V4(it) => format!("ip prio 1 u32 match ip dst {it}/32"),
            IpAddr::V6(it) => format!("ipv6 prio 2 u32 match ip6 dst {it}/128"),
        };
        writeln!(
            batch,
            "filter add dev {device} parent d1: protocol {selector} flowid d1:4"
        )?;
    }
    tools::feed(&["tc", "-batch", "-"], batch.as_bytes()).map(drop)
}

pub(super) fn remove_netem(device: &str, counters: &mut Counters) -> Result<()> {
    let queues = match tc(&format!("-s qdisc show dev {device}")) {
        Err(_) if !Path::new("/sys/class/net").join(device).exists() => String::new(),
        queues => queues?,
    };
    // Somebody else may have replaced the fault's queue with their own.
    if !queues.contains(" d1: ") {
        counters.was_absent = true;
        return Ok(());
    }
    counters.overflow += netem_drops(&queues).unwrap_or(0);
    tc(&format!("qdisc del dev {device} root")).map(drop)
}

/// With `corrupt`, netem also drops the packets that it cannot change, which is the same fault to the receiver.
fn netem_drops(queues: &str) -> Option<u64> {
    let (settings, rest) = queues.split_once("netem d2: ")?.1.split_once("(dropped ")?;
    rest.split_once(',')?
        .0
        .parse()
        .ok()
        .filter(|_| !settings.contains("corrupt"))
}

/// The packets that netfilter's queue 77 has lost, if a program uses it.
fn engine_drops() -> Option<u64> {
    let queues = paths::lines(Path::new("/proc/net/netfilter/nfnetlink_queue")).ok()?;
    let own = queues
        .iter()
        .find_map(|it| it.trim_start().strip_prefix("77 "))?;
    Some(
        own.split_whitespace()
            .skip(4)
            .take(2)
            .flat_map(str::parse::<u64>)
            .sum(),
    )
}

fn start_engine(log: &UndoLog, arguments: &str) -> Result<()> {
    if engine_drops().is_some() {
        bail!(unsupported("another program uses netfilter queue 77"));
    }
    let engine = load::helper_of(log);
    log.add(&UndoStep::Queue(engine.clone()))?;
    let output = &engine.file("log");
    engine.start_own(
        output,
        &["packets", "77"]
            .into_iter()
            .chain(arguments.split_whitespace())
            .collect::<Vec<_>>(),
    )?;
    poll(Duration::from_secs(30), || {
        paths::size(output) > 0 || engine.running().is_none()
    });
    ensure!(
        paths::read(output)?.starts_with("ready"),
        "the packet engine has ended: {}",
        logs::tail(output, 5)
    );
    Ok(())
}

pub(super) fn stop_engine(engine: &Pidfile, counters: &mut Counters) -> Result<()> {
    counters.was_absent |= engine.running().is_none();
    counters.overflow += engine_drops().unwrap_or(0);
    load::end_helper(engine)
}

/// Runs a function on a thread with an empty network. None if that is not allowed.
fn isolated(trial: impl FnOnce() -> Result<()> + Send) -> Option<Result<()>> {
    let isolating = || unshare(CloneFlags::CLONE_NEWNET).ok().map(|()| trial());
    std::thread::scope(|scope| {
        scope
            .spawn(isolating)
            .join()
            .expect("a trial does not panic")
    })
}

pub fn has_netem() -> bool {
    static HAS_NETEM: OnceLock<bool> = OnceLock::new();
    *HAS_NETEM.get_or_init(|| {
        matches!(
            isolated(|| tc("qdisc add dev lo root netem delay 1ms").map(drop)),
            Some(Ok(()))
        )
    })
}

pub(super) fn require_queue() -> Result<()> {
    let rule = "-A POSTROUTING -j NFQUEUE --queue-num 1 --queue-bypass".to_owned();
    // Without `SYS_ADMIN` this cannot be tried in advance, but the fault does not need it.
    if let Some(Err(_)) = isolated(|| Table::new(IpVersion::V4, "mangle").apply(&[rule])) {
        bail!(unsupported(
            "netem cannot be used, and iptables has no NFQUEUE; run as root: modprobe sch_netem, or modprobe xt_NFQUEUE"
        ));
    }
    Ok(())
}

/// The devices that lead to some addresses. Empty unless netem can be used on all of them: it replaces the queue of a device, and
/// only the kernel's default comes back afterwards.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShapingDevices {
    pub to: Vec<IpAddr>,
}

impl Request for ShapingDevices {
    type Reply = Vec<String>;
    const NAME: &str = "shaping-devices";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<String>> {
        if !has_netem() {
            return Ok(Vec::new());
        }
        let routes = self
            .to
            .iter()
            .filter_map(|it| tools::run(&["ip", "route", "get", &it.to_string()]).ok());
        let devices: BTreeSet<String> = routes
            .filter_map(|it| {
                Some(
                    it.split_once(" dev ")?
                        .1
                        .split_whitespace()
                        .next()?
                        .to_owned(),
                )
            })
            .collect();
        for device in &devices {
            let queues = tc(&format!("qdisc show dev {device}"))?;
            if !queues
                .lines()
                .filter_map(|it| it.strip_prefix("qdisc "))
                .all(|it| matches!(it.split(' ').nth(1), Some("0:" | "ffff:")))
            {
                return Ok(Vec::new());
            }
        }
        Ok(devices.into_iter().collect())
    }
}

/// Installs rules that touch no packet in the host's tables, and removes them at once. It shapes a device only in an empty
/// network, if the host allows one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NetworkTrial {
    pub id: String,
    /// None for the rules of message faults.
    pub change: Option<NetworkChange>,
}

impl Request for NetworkTrial {
    type Reply = ();
    const NAME: &str = "network-trial";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        let Some(NetworkChange::Netem { chains, .. }) = &self.change else {
            return self.run();
        };
        let Some(shaping) = self.run_isolated() else {
            return self.run();
        };
        shaping?;
        let log = UndoLog::of_trial(&self.id);
        let added = OUTGOING.add(&log, chains);
        added.and(OUTGOING.remove_trial(&log, chains))
    }
}

impl NetworkTrial {
    /// None if this process may not create a network.
    pub fn run_isolated(&self) -> Option<Result<()>> {
        isolated(|| self.run())
    }

    /// Its commands for iptables.
    pub fn rules(&self) -> Vec<String> {
        match &self.change {
            Some(change) => change.chains().iter().flat_map(|it| it.1.clone()).collect(),
            None => crate::requests::layers::redirection(
                &format!("ORDEAL-{}", self.id),
                1,
                &[([0, 0, 0, 1], 1).into()],
            ),
        }
    }

    fn run(&self) -> Result<()> {
        let Some(change) = &self.change else {
            let table = Table::new(IpVersion::V4, "nat");
            table.apply(&self.rules())?;
            let chain = format!("ORDEAL-{}", self.id);
            return table.remove_chains(&["OUTPUT"], &[&chain]).map(drop);
        };
        let log = UndoLog::of_trial(&self.id);
        let mut results = vec![
            change.install(&log),
            change.hook().remove_trial(&log, change.chains()),
        ];
        if let NetworkChange::Netem { devices, .. } = change {
            let remove = |device: &String| remove_netem(device, &mut Counters::default());
            results.extend(devices.iter().map(remove));
        }
        results.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_rule_counts_packets_of_the_system() {
        let acting = "-A T-X -p ipv6-icmp --icmpv6-type 135 -c 9 1 -j RETURN\n-A T-X -p tcp -c 2 1 -j DROP\n-A T-X -j DROP -c 5 1\n";
        for was_absent in [false, true] {
            let mut counters = Counters::default();
            let removed = RemovedChains {
                was_hooked: !was_absent,
                rules: format!("-N T-X\n{acting}"),
            };
            count(&removed, &mut counters).unwrap();
            assert_eq!(
                counters,
                Counters {
                    was_absent,
                    affected: Some(5),
                    unrelated: 2,
                    ..Counters::default()
                }
            );
        }
    }

    #[test]
    fn the_drops_of_netem_are_told_from_those_of_other_queues() {
        let queues = "qdisc prio d1: root refcnt 2 bands 4\n Sent 9 bytes 9 pkt (dropped 8, overlimits 0 requeues 0)\n\
                      qdisc netem d2: parent d1:4 limit 1000 delay 1s\n Sent 5 bytes 5 pkt (dropped 3, overlimits 0 requeues 0)";
        assert_eq!(netem_drops(queues), Some(3));
    }
}
