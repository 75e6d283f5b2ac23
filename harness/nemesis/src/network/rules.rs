//! The iptables rules of a network fault on one host.
//!
//! A fault has two chains. The first has one rule for each address, and sends its packets to the second.
//! That one acts on them, with separate rules for the packets of other programs, so that the counter of
//! its last rule is the fault's effect on the system. The agent reads the counters.

use std::net::IpAddr;

use ordeal_agent::requests::IpVersion;
use ordeal_agent::requests::faults::FORWARDED;

use super::ports::ForeignPorts;

/// The most ports that the match `multiport` accepts.
const PORTS_PER_RULE: usize = 15;

/// Router advertisements and neighbour discovery. Like ARP, they pass: without them, a link would stay
/// down for a while after the heal.
const DISCOVERY_TYPES: [u8; 3] = [134, 135, 136];

#[derive(Clone, Copy, Debug)]
pub(super) enum Verdict {
    /// Drop this share of the incoming packets.
    Drop(f64),
    /// Send outgoing packets to the packet engine.
    Queue,
    /// Only count outgoing packets, which netem shapes.
    Count,
}

#[derive(Debug)]
pub(super) struct Rules<'a> {
    pub(super) fault: &'a str,
    pub(super) family: IpVersion,
    pub(super) addresses: &'a [IpAddr],
    pub(super) verdict: Verdict,
    /// True if packets for this host can be forwarded, such as to a container.
    pub(super) is_forwarding: bool,
    pub(super) foreign: &'a ForeignPorts,
}

impl Rules<'_> {
    /// The input for `iptables-restore`.
    pub(super) fn lines(&self) -> Vec<String> {
        let chain = format!("ORDEAL-{}", self.fault);
        let mut lines = vec![format!("-N {chain}"), format!("-N {chain}-X")];
        let mut chance = String::new();
        let side = if let Verdict::Drop(share) = self.verdict {
            lines.push(format!("-I INPUT 1 -j {chain}"));
            if self.is_forwarding {
                lines.push(format!("-I {FORWARDED} -j {chain}"));
            }
            if share < 1.0 {
                chance = format!(" -m statistic --mode random --probability {share:.6}");
            }
            "-s"
        } else {
            // A queued packet skips the rest of its table, so this comes after the host's own rules.
            lines.push(format!("-A POSTROUTING -j {chain}"));
            // The packet engine marks the copies that it sends.
            lines.push(format!("-A {chain} -m mark --mark 0x7a11 -j RETURN"));
            "-d"
        };
        for address in self.addresses {
            lines.push(format!("-A {chain} {side} {address}{chance} -j {chain}-X"));
        }
        let acting = self.acting().into_iter();
        lines.extend(acting.map(|rule| format!("-A {chain}-X {rule}")));
        lines
    }

    /// The rules of the second chain. All but the last one name a protocol.
    fn acting(&self) -> Vec<String> {
        let target = match self.verdict {
            Verdict::Drop(_) => "-j DROP",
            Verdict::Queue => "-j NFQUEUE --queue-num 77 --queue-bypass",
            Verdict::Count => "-j RETURN",
        };
        let mut rules = Vec::new();
        if self.family == IpVersion::V6 {
            let pass = |kind| format!("-p icmpv6 --icmpv6-type {kind} -j RETURN");
            rules.extend(DISCOVERY_TYPES.map(pass));
            rules.push(format!("-p icmpv6 {target}"));
        } else {
            rules.push(format!("-p icmp {target}"));
        }
        for (protocol, ports) in self.foreign.by_protocol() {
            for ports in ports.chunks(PORTS_PER_RULE) {
                let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
                let ports = ports.join(",");
                rules.push(format!(
                    "-p {protocol} -m multiport --ports {ports} {target}"
                ));
            }
        }
        rules.push(target.to_owned());
        rules
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_costs_one_rule() {
        let count = |addresses: u8| {
            let addresses = (0..addresses)
                .map(|it| IpAddr::from([10, 0, 0, it]))
                .collect::<Vec<_>>();
            let rules = Rules {
                fault: "t-1",
                family: IpVersion::V4,
                addresses: &addresses,
                verdict: Verdict::Drop(1.0),
                is_forwarding: true,
                foreign: &ForeignPorts::of(&[]),
            };
            rules.lines().len()
        };
        assert_eq!(count(50) - count(1), 49);
    }
}
