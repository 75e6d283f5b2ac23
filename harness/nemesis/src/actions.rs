//! Carries out the actions and membership changes of a plan.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use ordeal_agent::requests::faults::{HostFault, Surprise};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::State;
use ordeal_system::disk::{Inspection, Ownership};
use ordeal_system::{Deployment, Node, Probes};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{Action, Loss, Nemesis, NemesisError, Notes, Plan};

/// How long a daemon may take to shut down before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The deployed system, for upgrades and chores.
#[derive(Debug)]
pub(super) struct Upgrader {
    pub(super) deployment: Arc<Deployment>,
    probes: Arc<Probes>,
    /// Locked while a node is upgraded. Holds the last fault that left a node unable to serve clients.
    halted: tokio::sync::Mutex<Option<u64>>,
}

impl Nemesis {
    /// Adds the deployed system, which the faults `upgrade` and `chore` need.
    #[must_use]
    pub fn with_deployment(mut self, deployment: Arc<Deployment>, probes: Arc<Probes>) -> Self {
        self.upgrader = Some(Upgrader {
            deployment,
            probes,
            halted: None.into(),
        });
        self
    }

    /// Runs all actions at once, then changes the members. Returns notes for the description.
    pub(super) async fn carry_out(&self, id: u64, plan: &Plan) -> Result<Notes, NemesisError> {
        if let Some(folder) = &plan.disk {
            let hosts = plan.hosts();
            try_join_all(hosts.iter().map(|host| self.check_disk(host, folder))).await?;
        }
        if let (Some(effect), Some(system)) = (plan.clients, &self.system) {
            system.gate.add(id, plan.targets.clone(), effect);
        }
        if let Some(name) = &plan.chore {
            for host in &plan.targets {
                self.do_chore(name, host).await?;
            }
        }
        let (actions, role) = (plan.actions.iter(), plan.role.as_deref());
        let mut notes = Notes::default();
        let acting = actions.map(async |(host, action)| {
            if let Action::Reboot { is_hard } = action {
                return self.reboot(id, host, *is_hard).await;
            }
            let _up = self.boots.of(host).read().await;
            self.act(id, host, role, action).await
        });
        for result in join_all(acting).await {
            notes.add(result?);
        }
        if let Some((members, target)) = self.members.as_ref().zip(plan.blind_transfer.as_ref()) {
            let answer = members.ask_for_transfer(target).await;
            notes.texts.push(answer.map_err(NemesisError::Unsafe)?);
        }
        let Some(members) = self.members.as_ref().filter(|_| !plan.steps.is_empty()) else {
            return Ok(notes);
        };
        let begin = Instant::now();
        for step in &plan.steps {
            let taken = members.take(step, None, |_| ()).await;
            taken.map_err(|why| NemesisError::Indefinite {
                why: format!("membership change failed: {why}"),
                attempt: None,
            })?;
            if let Some(plan) = self.active.lock().get_mut(&id) {
                plan.steps.remove(0);
            }
        }
        let after = members.configuration().await;
        let after = after.map_or_else(|| "unknown".into(), |after| after.to_string());
        let took = begin.elapsed().as_secs_f64();
        notes
            .texts
            .push(format!("after: {after}; took {took:.2} s"));
        Ok(notes)
    }

    /// A chore that fails is no error of the harness: the node may be down, or busy with another one.
    async fn do_chore(&self, name: &str, host: &str) -> Result<(), NemesisError> {
        let no_daemon = || NemesisError::NoDaemon(host.to_owned());
        let deployed = self.upgrader.as_ref().ok_or_else(no_daemon)?;
        let node = deployed.deployment.system().node(host);
        let done = deployed.probes.do_chore(name, node.ok_or_else(no_daemon)?);
        done.await.map_err(|why| NemesisError::Indefinite {
            why: format!("host {host}: the chore `{name}` failed: {why}"),
            attempt: None,
        })
    }

    /// Fails unless a fault on the disk of a folder can only hit the system.
    pub(super) async fn check_disk(&self, host: &str, folder: &str) -> Result<(), NemesisError> {
        let inspection = Inspection {
            folder,
            pidfile: self.daemons.get(host).map(|daemon| daemon.pidfile.as_str()),
            system: self.system.as_deref(),
            // A lab's disk is an image that ends with the lab.
            checks_files: self.control.kind() != Kind::Lab,
            remounts: false,
        };
        let ownership = inspection.run(self.session(host)).await?;
        let host = host.to_owned();
        match ownership {
            Ownership::Layer => Ok(()),
            _ if self.control.kind() == Kind::Services => Err(NemesisError::Unsupported {
                host,
                reason: "this fault must be listed in the playbook of the run".into(),
            }),
            Ownership::Own => Ok(()),
            Ownership::Used(why) => Err(NemesisError::Busy {
                host,
                reason: format!("the fault would hit another program: {why}"),
            }),
            Ownership::Shared(why) => Err(NemesisError::Unsupported {
                host,
                reason: format!(
                    "the data has no disk of its own: {why}; give it one (ordeal lab up --disk 256), \
                     or start a run with this fault, which then uses FUSE"
                ),
            }),
        }
    }

    /// Carries out an action and verifies its effect. Returns notes for the fault's description.
    pub(super) async fn act(
        &self,
        id: u64,
        host: &str,
        role: Option<&str>,
        action: &Action,
    ) -> Result<Notes, NemesisError> {
        let daemon = || {
            self.daemon(host, role)
                .map(ordeal_control::daemon::Daemon::path)
        };
        let fault = match action {
            Action::Agent(fault) | Action::AgentKill(fault) => fault.clone(),
            Action::Drop { from, share } => HostFault::Network(self.network().await?.dropping(
                self.agent(host),
                id,
                from,
                *share,
            )),
            Action::Shape {
                to,
                netem,
                prefers_engine,
            } => HostFault::Network(
                self.network()
                    .await?
                    .shaping(self.agent(host), id, to, netem, *prefers_engine)
                    .await?,
            ),
            Action::Kill => HostFault::Kill(daemon()?),
            Action::Pause => HostFault::Pause(daemon()?),
            Action::Stop => return self.stop(id, host, role, true).await,
            Action::Upgrade(with) => return Ok(self.upgrade(id, host, with).await?.into()),
            Action::Restart { after } => {
                sleep(*after).await;
                let mut notes = self.stop(id, host, role, false).await?;
                notes.add(
                    self.install_on(id, host, HostFault::Start(daemon()?))
                        .await?,
                );
                return Ok(notes);
            }
            Action::Reboot { .. } => unreachable!("it needs the host for itself"),
        };
        self.install_on(id, host, fault).await
    }

    pub(super) async fn install_on(
        &self,
        id: u64,
        host: &str,
        fault: HostFault,
    ) -> Result<Notes, NemesisError> {
        let remarks = self.agent(host).install(id, fault).await?;
        let surprise = remarks.surprise.map(|it| match it {
            Surprise::WasNotRunning => format!("{host} was not running"),
            Surprise::WasKilled => {
                format!("{host} did not stop within {STOP_TIMEOUT:?} and was killed")
            }
            Surprise::IsKeptDown => format!("another fault keeps {host} down"),
        });
        let losses = remarks.losses.into_iter().map(|(bytes, file)| Loss {
            node: host.to_owned(),
            file,
            bytes,
        });
        Ok(Notes {
            texts: remarks.notes.into_iter().chain(surprise).collect(),
            losses: losses.collect(),
        })
    }

    /// Shuts a daemon down, and kills it after [`STOP_TIMEOUT`]. If it `stays_down`, no other fault starts it.
    pub(super) async fn stop(
        &self,
        id: u64,
        host: &str,
        role: Option<&str>,
        stays_down: bool,
    ) -> Result<Notes, NemesisError> {
        let daemon = self.daemon(host, role)?.path();
        self.install_on(
            id,
            host,
            HostFault::Stop {
                daemon,
                grace: STOP_TIMEOUT,
                stays_down,
            },
        )
        .await
    }

    /// Upgrades a node when its turn has come. Returns notes for the fault's description.
    ///
    /// A node that does not come back is a finding about the system, not an error of the harness. Like
    /// an operator, the fault then leaves the remaining nodes alone.
    async fn upgrade(
        &self,
        id: u64,
        host: &str,
        with: &BTreeMap<String, Value>,
    ) -> Result<Vec<String>, NemesisError> {
        let no_daemon = || NemesisError::NoDaemon(host.to_owned());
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
        if self.daemon(host, None)?.status(self.session(host)).await? == State::Stopped {
            return Ok(vec![format!("{host} was not running")]);
        }
        let mut notes = self.stop(id, host, None, false).await?.texts;
        match self
            .install_on(id, host, HostFault::Start(self.daemon(host, None)?.path()))
            .await
        {
            Ok(kept_down) if !kept_down.texts.is_empty() => notes.extend(kept_down.texts),
            Err(NemesisError::Control(error)) if error.is_connection() => return Err(error.into()),
            // Any other error means that the new program cannot run.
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
        let (daemon, session) = (self.daemon(name, None)?, self.session(name));
        let ended = async {
            loop {
                for (_, part) in daemon.parts() {
                    if part.status(session).await? == State::Stopped {
                        return Ok(Some(format!("{name} exited before it was ready")));
                    }
                }
                sleep(STATUS_INTERVAL).await;
            }
        };
        tokio::select! {
            ready = probes.wait_ready(node) => Ok(ready.err()),
            ended = ended => ended,
        }
    }
}
