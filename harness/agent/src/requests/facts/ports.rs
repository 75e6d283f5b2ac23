//! Tests whether TCP ports can be reached, and finds the firewall that is in the way.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::requests::host::iptables::{IpVersion, Table};
use crate::requests::host::tools;
use crate::requests::{Effect, Exchange, Request};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listeners {
    pub open: Vec<SocketAddr>,
    /// The ports on which another program listens.
    pub taken: Vec<u16>,
}

/// Listens on these addresses in place of the previous ones, and accepts nothing. A firewall can reject a connection exactly as
/// a port without a listener does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listen {
    pub addresses: Vec<SocketAddr>,
}

impl Request for Listen {
    type Reply = Listeners;
    const NAME: &str = "listen";
    const EFFECT: Effect = Effect::Idempotent;

    fn apply(self, _: &Exchange) -> Result<Listeners> {
        static OPEN: Mutex<Vec<TcpListener>> = Mutex::new(Vec::new());
        let (mut open, mut listeners) = (OPEN.lock(), Listeners::default());
        open.clear();
        for address in self.addresses {
            match TcpListener::bind(address) {
                Ok(listener) => {
                    open.push(listener);
                    listeners.open.push(address);
                }
                Err(error) if error.kind() == ErrorKind::AddrInUse => {
                    listeners.taken.push(address.port());
                }
                // Behind NAT, the host does not have the address.
                Err(_) => {}
            }
        }
        Ok(listeners)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reach {
    Open,
    /// The answer was that of a port without a listener.
    Refused,
    Blocked,
}

/// Connects to all addresses at once.
pub(super) fn connect(addresses: &[SocketAddr], attempts: u32) -> Vec<Reach> {
    let attempt = |last, address| match last {
        Reach::Open => last,
        _ => match TcpStream::connect_timeout(address, CONNECT_TIMEOUT) {
            Ok(_) => Reach::Open,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Reach::Refused,
            Err(_) => Reach::Blocked,
        },
    };
    std::thread::scope(|scope| {
        let all: Vec<_> = addresses
            .iter()
            .map(|it| scope.spawn(move || (0..attempts).map(|_| it).fold(Reach::Blocked, attempt)))
            .collect();
        all.into_iter()
            .map(|it| it.join().expect("connecting does not panic"))
            .collect()
    })
}

/// Tries each address twice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Connect {
    pub addresses: Vec<SocketAddr>,
}

impl Request for Connect {
    type Reply = Vec<Reach>;
    const NAME: &str = "connect";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<Reach>> {
        Ok(connect(&self.addresses, 2))
    }
}

/// The tool that manages the rules which drop packets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Firewall {
    /// A fault is still active.
    Ordeal,
    Ufw,
    Firewalld,
    /// With the family, the table and the name of its chain.
    Nftables(String),
    Iptables,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindFirewall;

impl Request for FindFirewall {
    type Reply = Option<Firewall>;
    const NAME: &str = "firewall";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Option<Firewall>> {
        let lists = IpVersion::BOTH.map(|it| Table::new(it, "filter").list());
        // iptables cannot list a table with a rule that `nft` wrote.
        let is_input_listed = lists[0].is_ok();
        let rules: String = lists.into_iter().flatten().collect();
        Ok(
            if rules
                .lines()
                .any(|it| it.starts_with("-A ORDEAL-") && it.contains(" -j DROP"))
            {
                Some(Firewall::Ordeal)
            } else if tools::run(&["ufw", "status"]).is_ok_and(|it| it.contains("Status: active")) {
                Some(Firewall::Ufw)
            } else if tools::run(&["firewall-cmd", "--state"]).is_ok() {
                Some(Firewall::Firewalld)
            } else if let Some(chain) = dropping_chain(
                &tools::run(&["nft", "list", "ruleset"]).unwrap_or_default(),
                is_input_listed,
            ) {
                Some(Firewall::Nftables(chain))
            } else {
                ["-P INPUT DROP", "-j DROP", "-j REJECT"]
                    .iter()
                    .any(|it| rules.contains(it))
                    .then_some(Firewall::Iptables)
            },
        )
    }
}

/// The first chain for incoming packets that may drop some, and that iptables has not listed.
fn dropping_chain(ruleset: &str, is_input_listed: bool) -> Option<String> {
    let (mut table, mut chain, mut is_input) = (String::new(), "", false);
    for line in ruleset.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["table", family, name, ..] => table = format!("{family} {name}"),
            ["chain", name, ..] => (chain, is_input) = (name, false),
            _ => is_input |= line.contains("hook input") && !(is_input_listed && chain == "INPUT"),
        }
        if is_input
            && ["drop", "reject", "jump", "goto"]
                .iter()
                .any(|it| line.contains(it))
        {
            return Some(format!("{table} {chain}"));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_chain_of_iptables_is_not_taken_for_a_firewall_of_nftables() {
        let table = |chain| {
            format!(
                "table inet filter {{\n chain {chain} {{\n  type filter hook input priority 0; policy drop;\n }}\n}}\n"
            )
        };
        assert_eq!(super::dropping_chain(&table("INPUT"), true), None);
        assert!(super::dropping_chain(&table("INPUT"), false).is_some());
        assert_eq!(
            super::dropping_chain(&(table("INPUT") + &table("input")), true).unwrap(),
            "inet filter input"
        );
    }
}
