//! The plan of a fault: its targets, and the actions on each host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ordeal_agent::Rule;
use ordeal_agent::requests::faults::HostFault;
use ordeal_system::gate::Effect;
use ordeal_system::{Change, ChangeStep};

use super::{Grudge, NemesisError};

/// A fault with its random choices made.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) targets: Vec<String>,
    pub(crate) grudge: Grudge,
    pub(crate) description: String,
    /// Pairs of a host and an action.
    pub(crate) actions: Vec<(String, Action)>,
    /// Membership changes to request from the system, in order. Each is removed when it is done.
    pub(crate) steps: Vec<ChangeStep>,
    /// A node to which the leader is asked once to hand over, although it cannot lead now. Any answer will do.
    pub(crate) blind_transfer: Option<String>,
    /// A folder whose whole disk the actions fill or shut down. Nothing else may use that disk.
    pub(crate) disk: Option<String>,
    /// The role whose daemon the actions stop or pause. None for all daemons of a host.
    pub(crate) role: Option<String>,
    /// The effect on the connections of clients to the targets.
    pub(crate) clients: Option<Effect>,
    /// The name of a chore that the targets do.
    pub(crate) chore: Option<String>,
}

impl Plan {
    /// The hosts with actions, without duplicates.
    pub(crate) fn hosts(&self) -> Vec<String> {
        let hosts: BTreeSet<&String> = self.actions.iter().map(|(host, _)| host).collect();
        hosts.into_iter().cloned().collect()
    }

    /// A node that one of two plans has yet to add to the cluster, and that the other one stops.
    pub(crate) fn conflict(&self, other: &Self) -> Option<String> {
        let find = |adding: &Self, stopping: &Self| {
            let mut actions = stopping.actions.iter();
            let found =
                actions.find(|(host, action)| action.interrupts_daemon() && adding.adds(host));
            found.map(|(host, _)| host.clone())
        };
        find(self, other).or_else(|| find(other, self))
    }

    fn adds(&self, node: &str) -> bool {
        let requests = |change| self.steps.contains(&ChangeStep::request(change, node));
        requests(Change::Add) || requests(Change::AddLearner)
    }

    /// One action on each target, with a description such as `n1 n2 paused`.
    pub(crate) fn on_each(
        targets: Vec<String>,
        effect: &str,
        mut action: impl FnMut(&str) -> Result<Action, NemesisError>,
    ) -> Result<Self, NemesisError> {
        let actions = targets
            .iter()
            .map(|host| Ok((host.clone(), action(host)?)))
            .collect::<Result<_, NemesisError>>()?;
        Ok(Self {
            description: format!("{} {effect}", targets.join(" ")),
            actions,
            targets,
            ..Self::default()
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// A fault that the agent installs, and knows how to undo.
    Agent(HostFault),
    /// The same, for one that kills the daemon until it is healed.
    AgentKill(HostFault),
    /// Drops a share of the packets from some addresses.
    Drop {
        from: Vec<IpAddr>,
        share: f64,
    },
    /// Shapes the packets to some addresses, with these arguments of netem.
    Shape {
        to: Vec<IpAddr>,
        netem: String,
        /// The packet engine takes netem's place wherever it can run.
        prefers_engine: bool,
    },
    Kill,
    /// Shuts the daemon down cleanly.
    Stop,
    /// Waits, then shuts the daemon down and starts it again.
    Restart {
        after: Duration,
    },
    Pause,
    /// Reboots the host. The daemon stays down until the fault is healed.
    Reboot {
        is_hard: bool,
    },
    /// Restarts the daemon with new system parameters.
    Upgrade(BTreeMap<String, serde_json::Value>),
}

impl Action {
    /// Gives a rule to the injector.
    pub(crate) fn inject(rule: &Rule) -> Action {
        Action::Agent(HostFault::Inject {
            rule: rule.clone(),
            freezes: None,
        })
    }

    /// True if the action must be repeated after a reboot to stay in effect.
    pub(crate) fn ends_with_host(&self) -> bool {
        matches!(
            self,
            Self::Agent(..) | Self::Drop { .. } | Self::Shape { .. }
        )
    }

    /// True if the daemon is stopped, if only for a moment.
    fn interrupts_daemon(&self) -> bool {
        self.stops_daemon() || matches!(self, Self::Restart { .. } | Self::Upgrade(_))
    }

    /// True if the daemon does not run until the fault is healed.
    pub(crate) fn stops_daemon(&self) -> bool {
        matches!(
            self,
            Self::Kill | Self::Stop | Self::Pause | Self::AgentKill(..) | Self::Reboot { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_a_node_conflicts_with_stopping_or_restarting_it() {
        let after = Duration::ZERO;
        let actions = [
            Action::Kill,
            Action::Restart { after },
            Action::Upgrade(BTreeMap::new()),
        ];
        for (step, expected) in [
            (ChangeStep::request(Change::AddLearner, "n4"), Some("n4")),
            (ChangeStep::request(Change::Add, "n5"), None),
            (ChangeStep::CatchUp("n4".into()), None),
        ] {
            let change = Plan {
                steps: vec![step],
                ..Plan::default()
            };
            for action in &actions {
                let stop = Plan::on_each(vec!["n4".into()], "", |_| Ok(action.clone())).unwrap();
                assert_eq!(change.conflict(&stop).as_deref(), expected, "{action:?}");
                assert_eq!(stop.conflict(&change).as_deref(), expected, "{action:?}");
            }
        }
    }
}
