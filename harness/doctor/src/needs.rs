//! The demands of one or more runs on their hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ordeal_system::{Node, System};

#[derive(Debug, Default)]
pub struct Needs {
    /// Compiled for the cluster, without duplicates.
    pub systems: Vec<Arc<System>>,
    pub network_faults: bool,
    pub client_hosts: BTreeSet<String>,
}

impl Needs {
    /// The needs of a typical run of a system: one with partitions.
    pub fn of_system(system: Arc<System>) -> Self {
        Self {
            systems: vec![system],
            network_faults: true,
            ..Self::default()
        }
    }

    pub fn uses(&self, host: &str) -> bool {
        self.client_hosts.contains(host) || !self.nodes_on(host).is_empty()
    }

    /// The systems that run on a host, each with the host as its node.
    pub(super) fn nodes_on(&self, host: &str) -> Vec<(&Arc<System>, &Node)> {
        let systems = self.systems.iter();
        let nodes = systems.filter_map(|system| Some((system, system.node(host)?)));
        nodes.collect()
    }

    /// The packages that a host needs, each with a file that it provides.
    pub(super) fn packages_on(&self, host: &str) -> BTreeMap<&str, &str> {
        let nodes = self.nodes_on(host).into_iter();
        let packages = nodes.flat_map(|(system, _)| &system.definition.install.packages);
        let packages = packages.map(|(package, file)| (package.as_str(), file.as_str()));
        packages.collect()
    }
}
