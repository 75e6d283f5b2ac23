//! Addresses of the cluster's members, collected from the groups' Raft configurations.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use raft::{Configuration, NodeId};

use crate::config::Addresses;

#[derive(Debug, Default)]
pub(crate) struct AddressBook {
    members: RwLock<BTreeMap<NodeId, Addresses>>,
}

impl AddressBook {
    pub(crate) fn new(members: BTreeMap<NodeId, Addresses>) -> AddressBook {
        AddressBook {
            members: RwLock::new(members),
        }
    }

    /// Adds the addresses in a configuration, or updates them.
    pub(crate) fn update(&self, configuration: &Configuration) {
        let mut members = self.members.write();
        for (id, context) in &configuration.context {
            if let Some(addresses) = Addresses::from_context(context) {
                members.insert(*id, addresses);
            }
        }
    }

    pub(crate) fn retain(&self, keep: impl Fn(NodeId) -> bool) {
        self.members.write().retain(|id, _| keep(*id));
    }

    pub(crate) fn http_of(&self, id: NodeId) -> Option<String> {
        self.members
            .read()
            .get(&id)
            .map(|member| member.http.clone())
    }

    /// The addresses for the transport.
    pub(crate) fn peers(&self) -> BTreeMap<NodeId, String> {
        let members = self.all().into_iter();
        members.map(|(id, member)| (id, member.peer)).collect()
    }

    pub(crate) fn all(&self) -> BTreeMap<NodeId, Addresses> {
        self.members.read().clone()
    }
}
