//! Upgrade: restarts nodes one after the other with new system parameters, and keeps their data.
//!
//! The parameters can select another version, newer or older, or change the configuration. The
//! change is permanent, so there is nothing to heal. An upgrade of only some nodes leaves a cluster
//! of mixed versions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ordeal_control::daemon::State;
use ordeal_system::{Deployment, Node, Probes, System};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Action, Excuse, FaultKind, Nemesis, NemesisError, Plan, Target, View};

const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Restarts nodes one after the other with another version or configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {on: all, with: {binary: ./new/server}}"
)]
pub struct Upgrade {
    /// The nodes to upgrade.
    #[serde(default = "Target::all")]
    on: Target,
    /// New values for parameters of the system.
    pub with: BTreeMap<String, Value>,
}

impl FaultKind for Upgrade {
    fn excuse() -> Excuse {
        Excuse::Nothing
    }

    fn installs_in_background(&self) -> bool {
        true
    }

    fn needs_run() -> bool {
        true
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        system.with(&self.with).map(drop)
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn is_instant(&self) -> bool {
        true
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = match self.on {
            // Nodes that are down get the change, too. They start with it when their fault is healed.
            Target::All => view.nodes.clone(),
            _ => self.on.settle(view, rng)?,
        };
        let changes = self
            .with
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let done = format!("changed to {}", changes.collect::<Vec<_>>().join(" "));
        Plan::on_each(targets, &done, |_| Ok(Action::Upgrade(self.with.clone())))
    }
}

/// The deployed system, for upgrades.
#[derive(Debug)]
pub(super) struct Upgrader {
    deployment: Arc<Deployment>,
    probes: Arc<Probes>,
    /// Locked while a node is upgraded. Holds the last fault that left a node unable to serve clients.
    halted: tokio::sync::Mutex<Option<u64>>,
}

impl Nemesis {
    /// Adds the deployed system, which the fault `upgrade` needs.
    #[must_use]
    pub fn with_deployment(mut self, deployment: Arc<Deployment>, probes: Arc<Probes>) -> Self {
        self.upgrader = Some(Upgrader {
            deployment,
            probes,
            halted: None.into(),
        });
        self
    }

    /// Upgrades a node when its turn has come. Returns notes for the fault's description.
    ///
    /// A node that does not come back is a finding about the system, not an error of the harness. Like
    /// an operator, the fault then leaves the remaining nodes alone.
    pub(super) async fn upgrade(
        &self,
        id: u64,
        host: &str,
        with: &BTreeMap<String, Value>,
    ) -> Result<Vec<String>, NemesisError> {
        let no_daemon = || NemesisError::NoDaemon {
            host: host.to_owned(),
        };
        let Upgrader {
            deployment,
            probes,
            halted,
        } = self.upgrader.as_ref().ok_or_else(no_daemon)?;
        let node = deployment.system().node(host).ok_or_else(no_daemon)?;
        let mut halted = halted.lock().await;
        // A host without a record of the fault would count as healed too early.
        self.agent(host).clear_undo_steps(id).await?;
        if *halted == Some(id) {
            return Ok(vec![format!("{host} was left out")]);
        }
        let changed = deployment.upgrade(node, with).await;
        if !changed.map_err(|error| NemesisError::Upgrade(format!("{error:#}")))? {
            return Ok(vec![format!("nothing changed on {host}")]);
        }
        if self.daemon(host)?.status(self.session(host)).await? == State::Stopped {
            return Ok(vec![format!("{host} was not running")]);
        }
        let mut notes = self.stop(id, host, "start").await?;
        let (agent, daemon) = (self.agent(host), self.daemon(host)?);
        match agent.start_daemon(id, &daemon.pidfile).await {
            Ok(false) => notes.push(format!("another fault keeps {host} down")),
            Err(error) if error.is_connection() => return Err(error.into()),
            // Any other error means that the daemon has ended at once.
            _ => {
                if let Some(problem) = self.wait_upgraded(node, probes).await? {
                    *halted = Some(id);
                    notes.push(problem);
                }
            }
        }
        // Healing must not start a daemon that has crashed, or that another fault has killed since.
        self.agent(host).clear_undo_steps(id).await?;
        Ok(notes)
    }

    /// Waits until a node is ready. Returns the problem if it does not become ready.
    async fn wait_upgraded(
        &self,
        node: &Node,
        probes: &Probes,
    ) -> Result<Option<String>, NemesisError> {
        let name = &node.name;
        let (daemon, session) = (self.daemon(name)?, self.session(name));
        let ended = async {
            while daemon.status(session).await? != State::Stopped {
                tokio::time::sleep(STATUS_INTERVAL).await;
            }
            Ok(Some(format!("{name} ended before it was ready")))
        };
        tokio::select! {
            ready = probes.wait_ready(node) => Ok(ready.err()),
            ended = ended => ended,
        }
    }
}
