//! Notices a kill or a pause that hits only a launcher, such as `docker start -a`.
//!
//! A daemon is taken for a launcher if none of its processes listens on a port, and its node is still ready
//! while it is stopped. A probe that passes even before the deployment shows nothing, and is not used.
//! Neither is the command of a role without clients, which may test no more than a file.

use std::collections::BTreeSet;

use futures::future::{join_all, try_join_all};
use ordeal_nemesis::{Installed, Nemesis, NemesisError, Outage};
use ordeal_store::verdict::FaultRecord;
use ordeal_system::{Node, Probes};

use crate::plan::Plan;

/// The daemons that may be launchers, each with its role.
#[derive(Debug, Default, Clone)]
pub(crate) struct Launchers(Vec<(Node, Option<String>)>);

fn stops_daemon(kind: &str) -> bool {
    matches!(
        FaultRecord::outage_of(kind),
        Some(Outage::Down | Outage::Paused)
    )
}

impl Launchers {
    /// Begins with all daemons whose probe can tell. Must be called before the system is deployed.
    pub(crate) async fn candidates(plan: &Plan, probes: &Probes) -> Self {
        let (mut all, mut tried, mut blind) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        if !plan
            .loaded
            .playbook
            .faults
            .iter()
            .any(|it| stops_daemon(it.fault.kind()))
        {
            return Self(all);
        }
        let is_helper = |role: Option<&str>| {
            let mut roles = plan.system.definition.roles.iter();
            roles.any(|(name, it)| Some(name) == role && !it.clients)
        };
        for node in &plan.system.nodes {
            let roles = node.roles.iter().map(|role| Some(role.as_str()));
            for role in roles.chain(node.roles.is_empty().then_some(None)) {
                if tried.insert(role)
                    && probes.is_probed_by_command(role)
                    && (is_helper(role) || probes.is_daemon_ready(node, role).await)
                {
                    blind.insert(role);
                }
                if !blind.contains(&role) {
                    all.push((node.clone(), role.map(str::to_owned)));
                }
            }
        }
        Self(all)
    }

    /// Leaves out the daemons that listen on a port. Must be called when the system is ready.
    pub(super) async fn survey(&mut self, nemesis: &Nemesis) -> Result<(), NemesisError> {
        let asked = self
            .0
            .iter()
            .map(|(node, role)| nemesis.listens(&node.name, role.as_deref()));
        let mut listening = try_join_all(asked).await?.into_iter();
        self.0.retain(|_| listening.next() == Some(false));
        Ok(())
    }

    /// The nodes whose server goes on, although a fault has just stopped their daemon.
    pub(super) async fn survivors(&self, fault: &Installed, probes: &Probes) -> Vec<String> {
        let hit = self.0.iter().filter(|(node, role)| {
            stops_daemon(fault.kind)
                && fault.targets.contains(&node.name)
                && (fault.role.is_none() || fault.role == *role)
        });
        let asked = hit.map(async |(node, role)| {
            let is_ready = probes.is_daemon_ready(node, role.as_deref()).await;
            is_ready.then(|| node.name.clone())
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}
