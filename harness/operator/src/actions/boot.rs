//! Lets nodes come back after a reboot or a crash, on hosts with systemd.
//!
//! The unit is enabled while the node is meant to run. It starts the daemon at boot. After a crash, the daemon's
//! parent restarts it, because systemd could not tell a crash from a fault.

use futures::future::join_all;
use ordeal_agent::requests::operated::SetUnit;
use ordeal_control::cluster::{Host, Kind};
use ordeal_system::{Change, ChangeStep};

use crate::daemons::Verb;
use crate::job::Job;
use crate::plan::Step;

impl Job<'_> {
    /// Updates the units after a step. The step itself has worked, so a failure is only a warning.
    pub(crate) async fn update_units(&self, step: &Step) {
        let (nodes, runs) = match step {
            Step::Control(verb, nodes) => {
                (nodes.clone(), matches!(verb, Verb::Start | Verb::Resume))
            }
            Step::Wipe(nodes) | Step::SetAside(nodes) => (nodes.clone(), false),
            Step::Found(nodes) => (nodes.clone(), true),
            Step::Install(nodes) => (nodes.clone(), !self.operator.system.starts_when_added()),
            Step::Restart(_, node)
            | Step::Launch(node)
            | Step::Restore { node, .. }
            | Step::Recover { node, .. } => (vec![node.clone()], true),
            Step::Change(ChangeStep::Request {
                change,
                target,
                other,
            }) => match change {
                Change::Add | Change::AddLearner => (vec![target.clone()], true),
                Change::Remove => (vec![target.clone()], false),
                _ => (Vec::from_iter(other.clone()), false),
            },
            _ => return,
        };
        // A node that leaves one group stays in the others.
        if self.operator.cluster.kind != Kind::Inventory || self.target.group.is_some() {
            return;
        }
        let updates = self.operator.hosts(&nodes).into_iter().map(async |host| {
            if let Err(error) = self.update_unit(host, runs).await {
                tracing::warn!("cannot update the systemd unit on {}: {error:#}", host.name);
            }
        });
        join_all(updates).await;
    }

    async fn update_unit(&self, host: &Host, runs: bool) -> anyhow::Result<()> {
        let (Ok(session), system) = (
            self.operator.session(host),
            &self.operator.system.definition,
        ) else {
            return Ok(());
        };
        Ok(session
            .ask(SetUnit {
                system: system.name.clone(),
                is_enabled: runs,
                data: system.data.clone(),
                stop_log: system
                    .daemons()
                    .flat_map(|(_, daemon)| daemon.stop_log.clone())
                    .collect(),
            })
            .await?)
    }
}
