//! Tells the packets of other programs from the system's, by the ports on which they listen.
//!
//! The system's own ports cannot be listed instead: it may open more later, or run in a container.
//!
//! SSH, ICMP, and ports on which another program listened when the run began do not count as the
//! system's. A VPN counts, and so does a proxy with a connection to the daemon. If the daemon itself
//! listens on no port, as with `docker run`, every program counts.

use std::collections::{BTreeMap, BTreeSet};

use crate::agent::{Protocol, Reply, Socket};

type Port = (Protocol, u16);

const SSH: Port = (Protocol::Tcp, 22);

/// Limits the rules of a fault. The lowest ports are kept.
const PORTS_MAX: usize = 150;

/// The ports on which only other programs listen.
#[derive(Debug)]
pub(super) struct ForeignPorts(BTreeSet<Port>);

/// The sockets of one host.
#[derive(Default)]
struct Sockets {
    daemon: BTreeSet<u32>,
    tunnels: BTreeSet<u32>,
    by_process: BTreeMap<u32, Vec<Socket>>,
}

impl Sockets {
    fn new(replies: &[Reply]) -> Self {
        let by_inode = replies.iter().filter_map(|reply| match reply {
            Reply::Socket(socket) => Some((socket.inode, *socket)),
            _ => None,
        });
        let by_inode: BTreeMap<u64, Socket> = by_inode.collect();
        let mut sockets = Self::default();
        for reply in replies {
            match reply {
                Reply::Daemon(processes) => sockets.daemon.extend(processes),
                Reply::Tunnel(process) => _ = sockets.tunnels.insert(*process),
                Reply::Holder { process, inode } => {
                    let held = sockets.by_process.entry(*process).or_default();
                    held.extend(by_inode.get(inode));
                }
                _ => {}
            }
        }
        sockets
    }

    fn of_daemon(&self) -> impl Iterator<Item = &Socket> {
        let held = self.daemon.iter().filter_map(|it| self.by_process.get(it));
        held.flatten()
    }
}

/// The port of a socket that listens.
fn listens(socket: &Socket) -> Option<Port> {
    (socket.remote_port == 0).then_some((socket.protocol, socket.port))
}

/// `replies` has the replies of a host to the agent's command `sockets`.
pub(crate) fn daemon_listens(replies: &[Reply]) -> bool {
    let sockets = Sockets::new(replies);
    sockets.of_daemon().any(|it| listens(it).is_some())
}

impl ForeignPorts {
    /// `hosts` has the replies of each host to the agent's command `sockets`.
    pub(super) fn of(hosts: &[Vec<Reply>]) -> Self {
        let hosts: Vec<Sockets> = hosts.iter().map(|replies| Sockets::new(replies)).collect();
        let daemons = hosts.iter().flat_map(Sockets::of_daemon);
        let served: BTreeSet<Port> = daemons.filter_map(listens).collect();
        let (mut foreign, mut carrying) = (BTreeSet::new(), served.clone());
        // A daemon that does not listen has left that to another program, which can be any of them.
        for host in hosts.iter().filter(|_| !served.is_empty()) {
            for (process, sockets) in &host.by_process {
                // A VPN, or a proxy in front of the daemon, carries the system's traffic.
                let is_proxy = |it: &Socket| served.contains(&(it.protocol, it.remote_port));
                if host.tunnels.contains(process) || sockets.iter().any(is_proxy) {
                    carrying.extend(sockets.iter().map(|it| (it.protocol, it.port)));
                } else {
                    foreign.extend(sockets.iter().filter_map(listens));
                }
            }
        }
        Self(
            foreign
                .difference(&carrying)
                .copied()
                .chain([SSH])
                .collect(),
        )
    }

    /// The ports of each protocol, in ascending order.
    pub(super) fn by_protocol(&self) -> [(Protocol, Vec<u16>); 2] {
        [Protocol::Tcp, Protocol::Udp].map(|protocol| {
            let ports = self.0.iter().filter(|port| port.0 == protocol);
            (protocol, ports.map(|port| port.1).take(PORTS_MAX).collect())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The foreign TCP ports of a host with these sockets: process, port and remote port. Process 1 is
    /// the daemon, and process 9 has a tunnel device.
    fn foreign(sockets: &[(u32, u16, u16)]) -> Vec<u16> {
        let mut replies = vec![Reply::Daemon(vec![1]), Reply::Tunnel(9)];
        for (&(process, port, remote_port), inode) in sockets.iter().zip(1..) {
            replies.push(Reply::Holder { process, inode });
            replies.push(Reply::Socket(Socket {
                protocol: Protocol::Tcp,
                port,
                remote_port,
                inode,
            }));
        }
        let [(_, tcp), _] = ForeignPorts::of(&[replies]).by_protocol();
        tcp
    }

    #[test]
    fn the_ports_of_other_services_are_foreign() {
        let sockets = [(1, 7100, 0), (2, 9100, 0), (2, 40_000, 9100)];
        assert_eq!(foreign(&sockets), [22, 9100]);
    }

    #[test]
    fn proxies_and_tunnels_carry_the_traffic_of_the_system() {
        let forking_proxy = [(1, 7100, 0), (2, 443, 0), (3, 443, 5), (3, 6, 7100)];
        assert_eq!(foreign(&forking_proxy), [22]);
        assert_eq!(foreign(&[(1, 7100, 0), (9, 1194, 0)]), [22]);
    }

    #[test]
    fn any_port_can_belong_to_a_daemon_that_does_not_listen_itself() {
        assert_eq!(foreign(&[(2, 7100, 0)]), [22]);
    }
}
