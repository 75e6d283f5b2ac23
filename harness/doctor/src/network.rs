//! Tries the faults of packets and messages with their own rules.

use ordeal_agent::requests::facts::HostAddresses;
use ordeal_agent::requests::faults::NetworkTrial;

use super::distribution::Distribution;
use super::{Finding, Grade};

/// A part of a rule, and the kernel module for it.
const MODULES: [(&str, &str); 6] = [
    ("-m multiport", "xt_multiport"),
    ("-m conntrack", "xt_conntrack"),
    ("-p icmpv6", "ip6_tables"),
    ("-m statistic", "xt_statistic"),
    ("-m mark", "xt_mark"),
    ("-j REDIRECT", "nft_chain_nat xt_REDIRECT"),
];

pub(super) struct Trial {
    pub(super) request: NetworkTrial,
    /// The modules that it needs besides those of its rules.
    modules: &'static str,
}

/// The trials of partitions, packet loss, packet delay and message faults.
pub(super) fn trials(addresses: HostAddresses, has_netem: bool) -> [Trial; 4] {
    let [partition, loss, delay, relay] =
        ordeal_nemesis::network_trials(addresses, has_netem).map(|request| Trial {
            request,
            modules: "nft_compat",
        });
    [
        partition,
        loss,
        Trial {
            modules: "nft_compat sch_netem sch_prio cls_u32",
            ..delay
        },
        relay,
    ]
}

impl Trial {
    /// `grade` applies if the trial has failed, with these `errors`.
    pub(super) fn finding(
        &self,
        place: &str,
        (subject, grade): (&str, Grade),
        errors: Option<&str>,
        distribution: Distribution,
        has_iptables: bool,
    ) -> Finding {
        let Some(errors) = errors else {
            return Finding::good(place, subject, "works");
        };
        let used = MODULES
            .iter()
            .filter(|(part, _)| self.request.rules().iter().any(|it| it.contains(part)));
        let modules: Vec<&str> = [self.modules]
            .into_iter()
            .chain(used.map(|it| it.1))
            .collect();
        let found = errors
            .trim()
            .lines()
            .next()
            .unwrap_or("failed without output");
        let fix = if has_iptables {
            distribution.load_modules(&modules)
        } else {
            distribution.install(&["iptables"])
        };
        Finding::bad(place, subject, found, fix).graded(grade)
    }
}
