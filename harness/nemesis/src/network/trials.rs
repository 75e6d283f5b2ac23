//! Trials of the network faults, with the faults' own rules.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ordeal_agent::requests::facts::HostAddresses;
use ordeal_agent::requests::faults::{NetworkChange, NetworkTrial};

use super::Survey;
use super::ports::ForeignPorts;
use super::rules::Verdict;

/// No host has these addresses, so the rules touch no packet.
const NOBODY_V4: Ipv4Addr = Ipv4Addr::new(0, 0, 0, 1);
const NOBODY_V6: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1);

/// The trials of partitions, packet loss, packet delay and message faults for a host, among hosts like it.
pub fn network_trials(addresses: HostAddresses, has_netem: bool) -> [NetworkTrial; 4] {
    let survey = Survey::new(Vec::new(), addresses);
    let has_ipv6 = survey
        .all()
        .any(|it| it.is_ipv6() && survey.needs_rule(*it));
    let mut others = vec![IpAddr::V4(NOBODY_V4)];
    others.extend(has_ipv6.then_some(IpAddr::V6(NOBODY_V6)));
    let id = format!("TRIAL-{:08x}", rand::random::<u32>());
    let (chains, arguments) = (
        |verdict| survey.rules(&id, &others, verdict, &ForeignPorts::of(&[])),
        "delay 1ms".into(),
    );
    let delay = if has_netem {
        NetworkChange::Netem {
            arguments,
            devices: vec!["lo".into()],
            to: others.clone(),
            chains: chains(Verdict::Count),
        }
    } else {
        NetworkChange::Queue {
            arguments,
            chains: chains(Verdict::Queue),
        }
    };
    let [partition, loss] =
        [1.0, 0.1].map(|share| NetworkChange::Drop(chains(Verdict::Drop(share))));
    [Some(partition), Some(loss), Some(delay), None].map(|change| NetworkTrial {
        id: id.clone(),
        change,
    })
}
