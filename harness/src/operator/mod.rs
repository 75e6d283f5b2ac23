//! A running cluster, as the operator's commands see and change it.
//!
//! [`Operator`] has the connections and the single actions. A [`job::Job`] is one command, and each verb
//! adds its methods to it. Everything works on any system that a YAML file describes, except that
//! [`backup`], [`recover`] and [`survivors`] need [`raft_node`].

pub(crate) mod advice;
pub(crate) mod backup;
pub mod daemons;
pub(crate) mod deploy;
pub(crate) mod heal;
pub(crate) mod job;
pub(crate) mod members;
mod nodes;
pub mod raft_node;
pub(crate) mod recover;
pub(crate) mod steps;
mod survivors;
pub(crate) mod target;
pub(crate) mod uninstall;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::future::join_all;
use ordeal_control::cluster::{Cluster, Host};
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::{Call, Control, ControlError, Session};
use ordeal_system::{Configuration, Deployment, Members, Node, Observation, Probes, System};

use daemons::{DaemonState, Verb};

/// How long a daemon may take to stop: it may transfer leadership first.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// Interval between checks whether a daemon that was just started is still running.
const EXIT_POLL: Duration = Duration::from_millis(250);

/// How long a node that responds may take to become ready, before it counts as cut off.
const READY_GRACE: Duration = Duration::from_secs(3);

/// Connections to a cluster and to the system that runs on it.
#[derive(Debug)]
pub struct Operator<'a> {
    pub cluster: &'a Cluster,
    pub system: Arc<System>,
    pub control: Arc<Control>,
    /// The errors of the hosts without an SSH connection.
    pub unreachable: Vec<ControlError>,
    pub probes: Arc<Probes>,
    /// None if the system file does not describe the members.
    members: Option<Members>,
    /// Installs and starts nodes, in systems whose nodes start when they are added.
    deployment: Option<Arc<Deployment>>,
}

impl<'a> Operator<'a> {
    /// Connects to all hosts that can be reached. The cluster must have been entered.
    pub async fn connect(cluster: &'a Cluster, system: Arc<System>) -> anyhow::Result<Self> {
        let (control, unreachable) = Control::connect_responsive(cluster).await?;
        let mut operator = Self::with_control(cluster, system, Arc::new(control))?;
        operator.unreachable = unreachable;
        Ok(operator)
    }

    /// The same cluster, seen through another system definition.
    pub fn with_control(
        cluster: &'a Cluster,
        system: Arc<System>,
        control: Arc<Control>,
    ) -> anyhow::Result<Self> {
        let probes = Probes::new(Arc::clone(&system), Arc::clone(&control));
        let probes = Arc::new(probes.map_err(anyhow::Error::msg)?);
        let deployment = if system.starts_when_added() {
            let deployment = Deployment::new(Arc::clone(&system), Arc::clone(&control))?;
            Some(Arc::new(deployment))
        } else {
            None
        };
        let members = Members::new(Arc::clone(&system), Arc::clone(&probes), deployment.clone());
        Ok(Self {
            cluster,
            control,
            unreachable: Vec::new(),
            members: members.map_err(anyhow::Error::msg)?,
            deployment,
            probes,
            system,
        })
    }

    /// The SSH session with a host.
    pub fn session(&self, host: &Host) -> anyhow::Result<&Session> {
        let session = self.control.get(&host.name).map(Arc::as_ref);
        session.with_context(|| {
            let name = &host.name;
            format!("{name} cannot be reached over SSH; run `ordeal doctor` to see why")
        })
    }

    /// The system's daemon on a host, which must have been started once.
    pub async fn daemon(&self, host: &Host) -> anyhow::Result<Daemon> {
        let (system, name) = (&self.system.definition.name, &host.name);
        match Daemon::recall(self.session(host)?, system).await? {
            Some(daemon) => Ok(daemon),
            None => bail!(
                "{system} is not deployed on {name}; run `ordeal cluster deploy {name}`, with --join if \
                 the cluster runs on other nodes, or name another system with --system"
            ),
        }
    }

    /// The state of the system's daemon on a host. With roles, it is up if any of them is.
    pub async fn state(&self, host: &Host) -> anyhow::Result<DaemonState> {
        self.state_of(host, &self.system.definition.name).await
    }

    /// The state of each role's daemon on a host.
    pub async fn role_states(&self, host: &Host) -> Vec<(&str, DaemonState)> {
        let mut states = Vec::new();
        for role in &self.node(host).roles {
            let name = format!("{}@{role}", self.system.definition.name);
            let state = self.state_of(host, &name).await;
            states.extend(state.ok().map(|state| (role.as_str(), state)));
        }
        states
    }

    async fn state_of(&self, host: &Host, name: &str) -> anyhow::Result<DaemonState> {
        let session = self.session(host)?;
        let daemon = Daemon::named(name);
        let (state, started) = tokio::join!(daemon.status(session), Daemon::recall(session, name));
        Ok(match state? {
            State::Running(pid) => DaemonState::Running(pid),
            State::Paused(pid) => DaemonState::Paused(pid),
            _ if started?.is_some() => DaemonState::Stopped,
            State::Stopped | State::Ended => DaemonState::NeverStarted,
        })
    }

    /// Performs an action on a host's daemon. After a restart, the node is ready for clients.
    pub async fn act(&self, verb: Verb, host: &Host, daemon: &Daemon) -> anyhow::Result<()> {
        let session = self.session(host)?;
        match verb {
            Verb::Start => self.start(host, daemon, false).await?,
            Verb::Stop => daemon.stop(session, STOP_GRACE).await?,
            Verb::Restart => {
                daemon.stop(session, STOP_GRACE).await?;
                self.start(host, daemon, true).await?;
            }
            Verb::Kill => drop(daemon.kill(session).await?),
            Verb::Pause => drop(daemon.pause(session).await?),
            Verb::Resume => daemon.resume(session).await?,
        }
        Ok(())
    }

    /// Starts a daemon and makes sure that it keeps running, or waits until its node is ready for
    /// clients. An error shows what the daemon has written to its log since then.
    pub async fn start(&self, host: &Host, daemon: &Daemon, ready: bool) -> anyhow::Result<()> {
        let session = self.session(host)?;
        let mut parts = Vec::new();
        for (_, part) in daemon.parts() {
            parts.push((part, daemons::log_bytes(session, part).await));
        }
        daemon.start(session).await?;
        let exited = async {
            loop {
                tokio::time::sleep(EXIT_POLL).await;
                for part in &parts {
                    if matches!(part.0.status(session).await, Ok(State::Stopped)) {
                        return *part;
                    }
                }
            }
        };
        let works = async {
            if ready {
                self.probes.wait_ready(self.node(host)).await
            } else {
                tokio::time::sleep(EXIT_POLL * 2).await;
                Ok(())
            }
        };
        let (why, (part, log_bytes)) = tokio::select! {
            works = works => match works {
                Ok(()) => return Ok(()),
                Err(why) => (why, parts[parts.len() - 1]),
            },
            part = exited => {
                (format!("{} on {} exited right after its start", part.0.name, host.name), part)
            }
        };
        bail!(
            "{why}; {}",
            daemons::log_since(session, part, log_bytes).await
        )
    }

    /// The daemon of a node whose data can be deleted. Changes nothing.
    pub async fn wipeable(&self, host: &Host) -> anyhow::Result<Daemon> {
        let daemon = self.daemon(host).await?;
        self.system.check_data(self.session(host)?).await?;
        Ok(daemon)
    }

    /// Kills a node and deletes its data. Returns the paths of what was moved instead, because it may be
    /// somebody else's.
    pub async fn wipe(&self, host: &Host, daemon: &Daemon) -> anyhow::Result<Vec<String>> {
        let session = self.session(host)?;
        daemon.kill(session).await?;
        self.system.empty_data(session).await
    }

    /// Kills a node and moves its data away. Returns the new paths.
    pub async fn set_data_aside(&self, host: &Host) -> anyhow::Result<Vec<String>> {
        let session = self.session(host)?;
        let daemon = Daemon::named(&self.system.definition.name);
        daemon.kill(session).await?;
        self.system.set_data_aside(session).await
    }

    /// Kills the daemons of hosts and prevents them from starting with their old data, as far as the hosts
    /// can be reached. A daemon that is only paused or cut off would come back otherwise.
    pub async fn disable(&self, hosts: &[&Host]) -> anyhow::Result<()> {
        let daemon = Daemon::named(&self.system.definition.name);
        for host in hosts {
            if let Some(session) = self.control.get(&host.name) {
                daemon.set_aside(session).await?;
                daemon.kill(session).await?;
            }
        }
        Ok(())
    }

    /// True if a host has data of the system.
    pub async fn has_data(&self, host: &Host) -> anyhow::Result<bool> {
        let script = "for folder; do
                test -z \"$(ls -A -I lost+found -- \"$folder\" 2>/dev/null)\" || exit 1
            done";
        let found = Call::script(script, &self.system.definition.data);
        Ok(self.session(host)?.attempt(found).await?.code != Some(0))
    }

    /// The default hosts of a command: the members. If no node reports the members, all hosts
    /// on which the system was started.
    pub async fn default_hosts(&self) -> anyhow::Result<Vec<&'a Host>> {
        if let Some(now) = self.configuration().await {
            let hosts = self.cluster.hosts.iter();
            let mut chosen: Vec<&Host> = hosts.filter(|host| now.contains(&host.name)).collect();
            if !self.system.definition.roles.is_empty() {
                // Nodes with other roles than the members never become members.
                let roles: Vec<_> = chosen.iter().map(|host| &self.node(host).roles).collect();
                let started = self.started_hosts().await?.into_iter();
                chosen.extend(started.filter(|host| !roles.contains(&&self.node(host).roles)));
            }
            return Ok(chosen);
        }
        self.started_hosts().await
    }

    /// The hosts on which the system was started, and those that cannot be reached.
    pub async fn started_hosts(&self) -> anyhow::Result<Vec<&'a Host>> {
        let states = join_all(self.cluster.hosts.iter().map(|host| self.state(host))).await;
        let hosts = self.cluster.hosts.iter().zip(states);
        let started = hosts.filter(|(_, state)| !matches!(state, Ok(DaemonState::NeverStarted)));
        let started: Vec<&Host> = started.map(|(host, _)| host).collect();
        if started.is_empty() {
            let system = &self.system.definition.name;
            bail!("{system} was never started on this cluster; run `ordeal cluster deploy`");
        }
        Ok(started)
    }

    /// A host's node, as the system's templates see it.
    pub fn node(&self, host: &Host) -> &Node {
        let nodes = &mut self.system.nodes.iter();
        let node = nodes.find(|node| node.name == host.name);
        node.expect("the system was compiled for all hosts")
    }

    /// Installs the system on a node that starts when it is added. Its old data is deleted.
    pub async fn install(&self, host: &Host) -> anyhow::Result<()> {
        if let Some(deployment) = &self.deployment {
            self.session(host)?;
            deployment.place(self.node(host)).await?;
        }
        Ok(())
    }

    /// The members of the cluster, if the system describes them.
    pub fn members(&self) -> anyhow::Result<&Members> {
        self.members.as_ref().with_context(|| {
            let name = &self.system.definition.name;
            format!(
                "the system `{name}` does not describe its members (`members:` in its YAML file)"
            )
        })
    }

    /// The current members. None if no node reports them, or the system does not describe them.
    pub async fn configuration(&self) -> Option<Configuration> {
        self.observe().await.configuration
    }

    /// The members, the leader and the nodes that respond, as far as the system reports them.
    pub async fn observe(&self) -> Observation {
        match &self.members {
            Some(members) => members.observe().await,
            None => Observation {
                leader: self.probes.leader().await,
                ..Observation::default()
            },
        }
    }

    /// Like [`observe`](Self::observe), and also finds the voters that answer this machine but cannot
    /// serve clients. A partition between the nodes is invisible otherwise.
    pub async fn examine(&self) -> Observation {
        let mut seen = self.observe().await;
        // Without a quorum, no node is ready.
        if let Some(now) = seen.configuration.as_mut().filter(|now| now.has_quorum()) {
            let voters = &(&now.voters & &now.reachable) - &now.wiped;
            now.unready = self.unready(&voters).await;
        }
        seen
    }

    /// The nodes among `names` that are not ready for clients.
    pub async fn unready(&self, names: &BTreeSet<String>) -> BTreeSet<String> {
        let nodes = self
            .system
            .nodes
            .iter()
            .filter(|node| names.contains(&node.name));
        let checks = nodes.map(async |node| {
            match tokio::time::timeout(READY_GRACE, self.probes.wait_ready(node)).await {
                Ok(Ok(())) => None,
                _ => Some(node.name.clone()),
            }
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    /// A warning if an action on some hosts would lose the quorum, given the nodes that are down.
    pub async fn objection(&self, verb: Verb, hosts: &[&Host]) -> Option<String> {
        if matches!(verb, Verb::Start | Verb::Resume) {
            return None;
        }
        let now = self.examine().await.configuration?;
        let names = hosts.iter().map(|host| host.name.as_str());
        let left = if verb == Verb::Restart {
            // One node at a time.
            let mut each = names.map(|name| now.without([name]));
            each.find(|left| !left.has_quorum())?
        } else {
            now.without(names)
        };
        (!left.has_quorum()).then(|| format!("the quorum would be lost: {}", left.votes()))
    }
}
