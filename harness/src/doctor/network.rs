//! Tries the faults of packets and messages with their own commands.

use ordeal_nemesis::NetworkTrials;
use ordeal_system::injector;

use super::distribution::Distribution;
use super::{Finding, Grade};

/// Runs its arguments in a new network namespace, if that is allowed.
const ISOLATE: &str = r#"! unshare --net true 2>/dev/null || set -- unshare --net "$@"; exec "$@""#;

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
    pub(super) argv: Vec<String>,
    /// The modules that it needs besides those of its rules.
    modules: &'static str,
}

/// The trials of partitions, packet loss, packet delay and message faults. `survey` is the output of
/// [`NetworkTrials::survey`].
pub(super) fn trials(survey: &str) -> [Trial; 4] {
    let NetworkTrials {
        partition,
        loss,
        delay,
    } = NetworkTrials::after(survey);
    let trial = |command: Vec<String>, modules| {
        let isolate = ["sh", "-c", ISOLATE, "ordeal"].map(String::from);
        Trial {
            argv: isolate.into_iter().chain(command).collect(),
            modules,
        }
    };
    [
        trial(partition, "nft_compat"),
        trial(loss, "nft_compat"),
        trial(delay, "nft_compat sch_netem sch_prio cls_u32"),
        trial(injector::relay_trial(), "nft_compat"),
    ]
}

impl Trial {
    /// `grade` applies if the command has failed, with these `errors`.
    pub(super) fn finding(
        &self,
        place: &str,
        (subject, grade): (&str, Grade),
        errors: Option<&str>,
        distribution: Distribution,
    ) -> Finding {
        let Some(errors) = errors else {
            return Finding::good(place, subject, "works");
        };
        let used = MODULES
            .iter()
            .filter(|(part, _)| self.argv.iter().any(|it| it.contains(part)));
        let modules: Vec<&str> = [self.modules]
            .into_iter()
            .chain(used.map(|it| it.1))
            .collect();
        let found = errors
            .trim()
            .lines()
            .next()
            .unwrap_or("failed without output");
        let fix = if found.ends_with("not found") {
            distribution.install(&["iptables"])
        } else {
            distribution.load_modules(&modules)
        };
        Finding::bad(place, subject, found, fix).graded(grade)
    }
}
