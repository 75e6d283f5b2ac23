//! Tells the packets of other programs from the system's, by the ports on which they listen.
//!
//! The system's own ports cannot be listed instead: it may open more later, or run in a container.
//!
//! SSH, ICMP, and ports on which another program listened when the run began do not count as the
//! system's. A VPN counts, and so does a proxy with a connection to the daemon. If the daemon itself
//! listens on no port, as with `docker run`, every program counts.

use std::collections::BTreeSet;

use ordeal_agent::requests::facts::{HostSockets, Protocol, Socket};

type Port = (Protocol, u16);

const SSH: Port = (Protocol::Tcp, 22);

/// Limits the rules of a fault. The lowest ports are kept.
const PORTS_MAX: usize = 150;

/// The ports on which only other programs listen.
#[derive(Debug)]
pub(super) struct ForeignPorts(BTreeSet<Port>);

fn of_daemon(host: &HostSockets) -> impl Iterator<Item = Socket> {
    host.daemon
        .iter()
        .filter_map(|it| host.by_process.get(it))
        .flatten()
        .copied()
}

/// The port of a socket that listens.
fn listens(socket: Socket) -> Option<Port> {
    (socket.remote_port == 0).then_some((socket.protocol, socket.port))
}

pub(crate) fn daemon_listens(host: &HostSockets) -> bool {
    of_daemon(host).any(|it| listens(it).is_some())
}

impl ForeignPorts {
    pub(super) fn of(hosts: &[HostSockets]) -> Self {
        let daemons = hosts.iter().flat_map(of_daemon);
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
                    foreign.extend(sockets.iter().copied().filter_map(listens));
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
    fn foreign(sockets: &[(i32, u16, u16)]) -> Vec<u16> {
        let mut host = HostSockets {
            daemon: [1].into(),
            tunnels: [9].into(),
            ..HostSockets::default()
        };
        for &(process, port, remote_port) in sockets {
            host.by_process.entry(process).or_default().push(Socket {
                protocol: Protocol::Tcp,
                port,
                remote_port,
            });
        }
        let [(_, tcp), _] = ForeignPorts::of(&[host]).by_protocol();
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
