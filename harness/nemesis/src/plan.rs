//! The plan of a fault: its targets, and the actions on each host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ordeal_injector::Rule;
use ordeal_system::{Change, ChangeStep, Configuration, System};

use super::NemesisError;

/// For each node, the nodes whose packets it drops.
pub type Grudge = BTreeMap<String, BTreeSet<String>>;

/// The state of the cluster when a fault is planned.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    pub(crate) nodes: Vec<String>,
    pub(crate) addresses: BTreeMap<String, IpAddr>,
    /// The control host's address as each node sees it.
    pub(crate) control: BTreeMap<String, IpAddr>,
    /// The leader. If several groups have one each, a random one of them.
    pub(crate) leader: Option<String>,
    pub(crate) leaders: Vec<String>,
    /// The members, if they can change and the system reports them.
    pub(crate) members: Option<Configuration>,
    /// The union of the grudges of all active faults.
    pub(crate) grudges: Grudge,
    /// Nodes whose daemon is stopped or paused by an active fault.
    pub(crate) down: BTreeSet<String>,
    pub(crate) pidfiles: BTreeMap<String, String>,
    /// The node on which the event of `after` has happened.
    pub(crate) there: Option<String>,
    pub(crate) system: Option<Arc<System>>,
}

impl View {
    /// The nodes that targets such as `one` and `minority` choose from.
    pub(crate) fn voters(&self) -> Vec<&String> {
        let votes = |node: &&String| {
            let members = self.members.as_ref();
            members.is_none_or(|members| members.voters.contains(*node))
        };
        self.nodes.iter().filter(votes).collect()
    }

    pub(crate) fn learners(&self) -> Vec<String> {
        let learners = self.members.iter().flat_map(|members| &members.learners);
        learners.cloned().collect()
    }

    /// The nodes that respond and that no active fault stops or separates from the leader.
    pub(crate) fn available(&self) -> BTreeSet<String> {
        let drops = |a: &str, b: &str| self.grudges.get(a).is_some_and(|from| from.contains(b));
        let apart = |a: &str, b: &str| drops(a, b) || drops(b, a);
        let available = |node: &&String| {
            !self.down.contains(*node)
                && self
                    .leader
                    .as_deref()
                    .is_none_or(|leader| !apart(leader, node))
        };
        let reachable = self.members.iter().flat_map(|members| &members.reachable);
        reachable.filter(available).cloned().collect()
    }

    pub(crate) fn leader(&self) -> Result<&str, NemesisError> {
        self.leader.as_deref().ok_or(NemesisError::NoLeader)
    }

    pub(crate) fn there(&self) -> Result<&str, NemesisError> {
        let missing = || NemesisError::BadOptions("`there` needs an event in `after:`".into());
        self.there.as_deref().ok_or_else(missing)
    }

    pub(crate) fn address(&self, name: &str) -> Result<IpAddr, NemesisError> {
        self.addresses
            .get(name)
            .copied()
            .ok_or_else(|| NemesisError::UnknownNode {
                name: name.to_owned(),
                nodes: self.nodes.join(", "),
            })
    }

    /// The addresses of all nodes but one.
    pub(crate) fn others(&self, name: &str) -> Vec<String> {
        let others = self.addresses.iter().filter(|(other, _)| *other != name);
        others.map(|(_, address)| address.to_string()).collect()
    }

    pub(crate) fn pidfile(&self, name: &str) -> Result<&str, NemesisError> {
        let pidfile = self.pidfiles.get(name).map(String::as_str);
        pidfile.ok_or_else(|| NemesisError::NoDaemon {
            host: name.to_owned(),
        })
    }

    /// The system's data folders.
    pub(crate) fn data(&self) -> &[String] {
        match &self.system {
            Some(system) => &system.definition.data,
            None => &[],
        }
    }

    /// The folder that a fault names, or else the system's first data folder.
    pub(crate) fn folder_or_data<'a>(&'a self, folder: Option<&'a String>) -> &'a str {
        folder
            .or(self.data().first())
            .map_or("/var/lib", String::as_str)
    }

    /// The address of the control host, whose packets a partition lets through. An error if it
    /// belongs to a node: that node could not be isolated.
    pub(crate) fn control_of(&self, name: &str) -> Result<IpAddr, NemesisError> {
        self.address(name)?;
        let control = self.control.get(name).copied();
        match control {
            Some(control) if !self.addresses.values().any(|address| *address == control) => {
                Ok(control)
            }
            _ => Err(NemesisError::NoControlAddress {
                host: name.to_owned(),
            }),
        }
    }

    #[cfg(test)]
    pub(crate) fn of(nodes: &[&str]) -> Self {
        let names = || nodes.iter().map(ToString::to_string);
        Self {
            nodes: names().collect(),
            addresses: names().zip((1..).map(|id| [10, 0, 0, id].into())).collect(),
            control: names().map(|name| (name, [10, 0, 1, 1].into())).collect(),
            ..Self::default()
        }
    }
}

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
        done: &str,
        mut action: impl FnMut(&str) -> Result<Action, NemesisError>,
    ) -> Result<Self, NemesisError> {
        let actions = targets
            .iter()
            .map(|host| Ok((host.clone(), action(host)?)))
            .collect::<Result<_, NemesisError>>()?;
        Ok(Self {
            description: format!("{} {done}", targets.join(" ")),
            actions,
            targets,
            ..Self::default()
        })
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Runs a command of the agent, which also knows how to undo it.
    Agent(&'static str, Vec<String>),
    /// The same, for a command that kills the daemon until the fault is healed.
    AgentKill(&'static str, Vec<String>),
    Kill,
    /// Shuts the daemon down cleanly.
    Stop,
    /// Waits, then shuts the daemon down and starts it again.
    Restart {
        after: Duration,
    },
    Pause,
    /// Restarts the daemon with new system parameters.
    Upgrade(BTreeMap<String, serde_json::Value>),
}

impl Action {
    /// Gives a rule to the injector.
    pub(crate) fn inject(rule: &Rule) -> Action {
        Action::Agent("inject", vec![rule.to_json()])
    }

    /// True if the daemon is stopped, if only for a moment.
    fn interrupts_daemon(&self) -> bool {
        self.stops_daemon() || matches!(self, Self::Restart { .. } | Self::Upgrade(_))
    }

    /// True if the daemon does not run until the fault is healed.
    pub(crate) fn stops_daemon(&self) -> bool {
        matches!(
            self,
            Self::Kill | Self::Stop | Self::Pause | Self::AgentKill(..)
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
