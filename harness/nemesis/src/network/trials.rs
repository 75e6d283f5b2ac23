//! Commands that try the network faults on a host, with the agent's functions and the faults' rules.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Survey;
use super::ports::ForeignPorts;
use super::rules::Verdict;
use crate::agent::Reply;

const SCRIPT: &str = concat!(
    include_str!("../agent/network.sh"),
    include_str!("../agent/trial.sh")
);

/// No host has these addresses, so the rules touch no packet.
const NOBODY_V4: Ipv4Addr = Ipv4Addr::new(0, 0, 0, 1);
const NOBODY_V6: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1);

/// Each command installs a fault and heals it. Run them in a new network namespace if the host allows that.
#[derive(Debug)]
pub struct NetworkTrials {
    pub partition: Vec<String>,
    pub loss: Vec<String>,
    pub delay: Vec<String>,
}

fn command(arguments: &[&str]) -> Vec<String> {
    let all = ["sh", "-c", SCRIPT, "ordeal"].iter().chain(arguments);
    all.map(ToString::to_string).collect()
}

impl NetworkTrials {
    /// The command that describes a host's network.
    pub fn survey() -> Vec<String> {
        command(&["survey", ""])
    }

    /// The trials for a host with this output of [`survey`](Self::survey), among hosts like it.
    pub fn after(survey: &str) -> Self {
        let replies: Vec<Reply> = survey.lines().flat_map(str::parse).collect();
        let has_netem = replies.iter().any(|it| matches!(it, Reply::Device { .. }));
        let survey = Survey::new(Vec::new(), replies);
        let has_ipv6 = survey
            .all()
            .any(|it| it.is_ipv6() && survey.needs_rule(*it));
        let mut others = vec![IpAddr::V4(NOBODY_V4)];
        others.extend(has_ipv6.then_some(IpAddr::V6(NOBODY_V6)));
        let id = format!("TRIAL-{:08x}", rand::random::<u32>());
        let trial = |arguments: &[&str], verdict| {
            let rules = survey.rules(&id, &others, verdict, &ForeignPorts::of(&[]));
            [command(arguments), rules].concat()
        };
        let addresses: Vec<String> = others.iter().map(ToString::to_string).collect();
        Self {
            partition: trial(&["drop", &id], Verdict::Drop(1.0)),
            loss: trial(&["drop", &id], Verdict::Drop(0.1)),
            delay: if has_netem {
                trial(
                    &["netem", &id, "delay 1ms", "lo", &addresses.join(" ")],
                    Verdict::Count,
                )
            } else {
                trial(&["queue", &id], Verdict::Queue)
            },
        }
    }
}
