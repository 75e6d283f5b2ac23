//! The state of the cluster, from which a fault is planned.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ordeal_system::{Configuration, Group, Node, Services, System};

use super::NemesisError;

/// For each node, the nodes whose packets it drops.
pub type Grudge = BTreeMap<String, BTreeSet<String>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    pub(crate) nodes: Vec<String>,
    /// All addresses of each node. The one that the inventory gives for its peers comes first.
    pub(crate) addresses: BTreeMap<String, Vec<IpAddr>>,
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
    /// Those of `down` on which only some roles are stopped or paused, with these roles.
    pub(crate) partly_down: BTreeMap<String, BTreeSet<String>>,
    /// The nodes that targets choose from, if these are not the voters.
    pub(crate) candidates: Option<Vec<String>>,
    pub(crate) pidfiles: BTreeMap<String, String>,
    /// The node on which the event of `after` has happened.
    pub(crate) there: Option<String>,
    pub(crate) system: Option<Arc<System>>,
}

impl View {
    /// The nodes that targets such as `one` and `minority` choose from.
    pub(crate) fn voters(&self) -> Vec<&String> {
        if let Some(candidates) = &self.candidates {
            return candidates.iter().collect();
        }
        let votes = |node: &&String| {
            let members = self.members.as_ref();
            members.is_none_or(|members| members.voters.contains(*node))
        };
        self.nodes.iter().filter(votes).collect()
    }

    /// Makes the targets choose within one group.
    pub(crate) fn narrow(&mut self, group: &Group) {
        self.leader.clone_from(&group.leader);
        self.leaders = Vec::from_iter(group.leader.clone());
        self.candidates = Some(group.nodes.clone()).filter(|it| !it.is_empty());
    }

    /// The view in which targets choose among the nodes of a role.
    pub(crate) fn among_role(&self, role: &str) -> Result<View, NemesisError> {
        let system = self
            .system
            .as_deref()
            .ok_or("the system is unknown".to_owned());
        let nodes = system.and_then(|system| system.nodes_of(role));
        let mut view = self.among(&nodes.map_err(NemesisError::BadOptions)?);
        let is_down = |node: &String| {
            self.partly_down
                .get(node)
                .is_none_or(|it| it.contains(role))
        };
        view.down.retain(is_down);
        Ok(view)
    }

    /// The view in which targets choose among the nodes that clients call.
    pub(crate) fn among_servers(&self) -> View {
        match self
            .system
            .as_deref()
            .filter(|it| !it.definition.roles.is_empty())
        {
            Some(system) => {
                let servers = system.nodes.iter().filter(|it| system.serves_clients(it));
                self.among(&servers.collect::<Vec<_>>())
            }
            None => self.clone(),
        }
    }

    fn among(&self, nodes: &[&Node]) -> View {
        let only_members_run = self
            .system
            .as_deref()
            .is_some_and(System::starts_when_added);
        let members = self.members.as_ref().filter(|_| only_members_run);
        let names = nodes.iter().map(|node| node.name.clone());
        let known = self.candidates.as_ref().unwrap_or(&self.nodes);
        let names =
            names.filter(|it| known.contains(it) && members.is_none_or(|all| all.contains(it)));
        View {
            candidates: Some(names.collect()),
            ..self.clone()
        }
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

    /// Replaces the name of each service of a Compose file by those of its containers.
    pub(crate) fn expand(&self, names: &[String]) -> Vec<String> {
        let nodes = |name: &String| {
            let system = self
                .system
                .as_deref()
                .filter(|it| it.services == Services::Known);
            match system.and_then(|system| system.nodes_of(name).ok()) {
                Some(nodes) => nodes.iter().map(|node| node.name.clone()).collect(),
                None => vec![name.clone()],
            }
        };
        names.iter().flat_map(nodes).collect()
    }

    pub(crate) fn check_name(&self, name: &str) -> Result<(), NemesisError> {
        if self.nodes.iter().any(|node| node == name) {
            return Ok(());
        }
        Err(NemesisError::UnknownNode {
            name: name.to_owned(),
            nodes: self.nodes.join(", "),
        })
    }

    /// All addresses of some nodes.
    pub(crate) fn addresses_of<'a>(
        &self,
        names: impl IntoIterator<Item = &'a String>,
    ) -> Result<Vec<IpAddr>, NemesisError> {
        let mut all = Vec::new();
        for name in names {
            self.check_name(name)?;
            all.extend(&self.addresses[name]);
        }
        Ok(all)
    }

    /// The addresses of some nodes that a fault on `node` may touch: all but the one from which the
    /// harness reaches it.
    pub(crate) fn addresses_for<'a>(
        &self,
        node: &str,
        others: impl IntoIterator<Item = &'a String>,
    ) -> Result<Vec<IpAddr>, NemesisError> {
        let mut addresses = self.addresses_of(others)?;
        addresses.retain(|address| self.control.get(node) != Some(address));
        Ok(addresses)
    }

    /// Like [`addresses_for`](Self::addresses_for), for all other nodes.
    pub(crate) fn addresses_of_others(&self, node: &str) -> Result<Vec<IpAddr>, NemesisError> {
        self.addresses_for(node, self.nodes.iter().filter(|other| *other != node))
    }

    pub(crate) fn pidfile(&self, name: &str) -> Result<&str, NemesisError> {
        let pidfile = self.pidfiles.get(name).map(String::as_str);
        pidfile.ok_or_else(|| NemesisError::NoDaemon(name.to_owned()))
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

    /// Checks that a node can tell the harness from its peers. Otherwise, dropping their packets would
    /// cut off the harness, too.
    pub(crate) fn check_control(&self, name: &str) -> Result<(), NemesisError> {
        self.check_name(name)?;
        let is_peer = |control| {
            self.addresses
                .values()
                .any(|all| all.first() == Some(control))
        };
        match self.control.get(name) {
            Some(control) if !is_peer(control) => Ok(()),
            _ => Err(NemesisError::NoControlAddress(name.to_owned())),
        }
    }

    #[cfg(test)]
    pub(crate) fn of(nodes: &[&str]) -> Self {
        let names = || nodes.iter().map(ToString::to_string);
        Self {
            nodes: names().collect(),
            addresses: names()
                .zip((1..).map(|id| vec![[10, 0, 0, id].into()]))
                .collect(),
            control: names().map(|name| (name, [10, 0, 1, 1].into())).collect(),
            ..Self::default()
        }
    }
}
