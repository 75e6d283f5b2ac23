//! The addresses and the sockets of a host. They come from `/proc`, because a container may not have `ip`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::requests::daemons::Pidfile;
use crate::requests::host::iptables::{IpVersion, Table};
use crate::requests::host::{paths, processes};
use crate::requests::{Effect, Exchange, Request};

fn table(name: &str) -> Result<String> {
    paths::read(&Path::new("/proc/net").join(name))
}

pub(super) fn addresses() -> Result<BTreeSet<IpAddr>> {
    Ok(addresses_in(&table("fib_trie")?, &table("if_inet6")?))
}

fn addresses_in(fib_trie: &str, if_inet6: &str) -> BTreeSet<IpAddr> {
    let local = fib_trie.split("|-- ").filter(|it| {
        it.lines()
            .any(|route| route.contains("/32 ") && route.ends_with(" LOCAL"))
    });
    let v4 = local.filter_map(|it| it.lines().next()?.parse().ok());
    v4.chain(if_inet6.lines().filter_map(|it| {
        Some(Ipv6Addr::from_bits(u128::from_str_radix(it.get(..32)?, 16).ok()?).into())
    }))
    .collect()
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostAddresses {
    pub all: BTreeSet<IpAddr>,
    /// The host may forward these packets through NAT, as it does for a container's published ports.
    pub forwards: Vec<IpVersion>,
    /// The host has IPv6, but cannot filter it.
    pub lacks_ip6tables: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SurveyAddresses;

impl Request for SurveyAddresses {
    type Reply = HostAddresses;
    const NAME: &str = "addresses";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<HostAddresses> {
        let all = addresses()?;
        let has_ipv6 = all
            .iter()
            .any(|it| matches!(it, IpAddr::V6(it) if it.is_unicast_link_local()));
        let forwards = IpVersion::BOTH.into_iter().filter(|version| {
            let devices = paths::entries(Path::new(&format!(
                "/proc/sys/net/ipv{}/conf",
                *version as u8
            )))
            .unwrap_or_default();
            Path::new("/proc/sys/net/netfilter/nf_conntrack_max").exists()
                && devices
                    .iter()
                    .flat_map(|it| std::fs::read(it.join("forwarding")))
                    .any(|it| it != b"0\n")
        });
        Ok(HostAddresses {
            all,
            forwards: forwards.collect(),
            lacks_ip6tables: has_ipv6 && !Table::new(IpVersion::V6, "filter").is_usable(),
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protocol {
    Tcp,
    Udp,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Tcp { "tcp" } else { "udp" })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Socket {
    pub protocol: Protocol,
    pub port: u16,
    /// 0 if the socket listens.
    pub remote_port: u16,
}

/// By their inodes.
pub(super) fn sockets() -> Result<BTreeMap<u64, Socket>> {
    let mut all = BTreeMap::new();
    for protocol in [Protocol::Tcp, Protocol::Udp] {
        for line in (table(&format!("{protocol}"))? + &table(&format!("{protocol}6"))?).lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let port = |at: usize| u16::from_str_radix(fields.get(at)?.split_once(':')?.1, 16).ok();
            if let (Some(port), Some(remote_port), Some(Ok(inode @ 1..))) =
                (port(1), port(2), fields.get(9).map(|it| it.parse()))
            {
                all.insert(
                    inode,
                    Socket {
                        protocol,
                        port,
                        remote_port,
                    },
                );
            }
        }
    }
    Ok(all)
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostSockets {
    /// The processes of the daemon.
    pub daemon: BTreeSet<i32>,
    /// The processes that have a tunnel device open, as a VPN does.
    pub tunnels: BTreeSet<i32>,
    pub by_process: BTreeMap<i32, Vec<Socket>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SurveySockets {
    pub pidfile: PathBuf,
}

impl Request for SurveySockets {
    type Reply = HostSockets;
    const NAME: &str = "sockets";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<HostSockets> {
        let (sockets, mut found) = (
            sockets()?,
            HostSockets {
                daemon: Pidfile::new(self.pidfile).process_ids()?,
                ..HostSockets::default()
            },
        );
        for pid in processes::all().iter().map(|it| it.pid) {
            for target in processes::links(pid, "fd")
                .iter()
                .map(|it| paths::text(&it.1))
            {
                let inode = target
                    .strip_prefix("socket:[")
                    .and_then(|it| it.strip_suffix(']')?.parse().ok());
                if let Some(socket) = inode.and_then(|it| sockets.get(&it)) {
                    found.by_process.entry(pid).or_default().push(*socket);
                } else if target == "/dev/net/tun" {
                    found.tunnels.insert(pid);
                }
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_hosts_own_addresses_are_found() {
        let routes = "Main:\n  +-- 0.0.0.0/0 3 0 5\n  |-- 10.0.0.0\n   /24 link UNICAST\n  |-- 10.0.0.7\n   /32 host LOCAL\n  \
                      |-- 10.0.0.255\n   /32 link BROADCAST\n  |-- 127.0.0.0\n   /8 host LOCAL\n";
        let found = addresses_in(
            routes,
            "fd000000000000000000000000000007 02 40 00 80 eth0\n",
        );
        assert_eq!(format!("{found:?}"), "{10.0.0.7, fd00::7}");
    }

    #[test]
    fn a_socket_that_listens_has_no_remote_port() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let expected = Socket {
            protocol: Protocol::Tcp,
            port: listener.local_addr().unwrap().port(),
            remote_port: 0,
        };
        assert!(sockets().unwrap().values().any(|it| *it == expected));
    }
}
