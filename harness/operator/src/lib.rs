//! A running cluster, as the operator's commands see and change it.
//!
//! The cluster is the truth, and an inventory only says how to reach its hosts. [`observe`] asks the hosts for
//! their [`record`] and the nodes for their members, and [`identity`] decides which node each host is. Every
//! command that changes something is a wish, which [`plan`] turns into steps or a refusal, and [`apply`]
//! carries out once the [`gate`] has let it pass. The [`actions`] that take the steps decide nothing about their safety.
//!
//! Everything works on any system that a YAML file describes, except for the two modules called `raft_node`.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

mod actions;
pub mod apply;
mod backup_file;
mod connect;
pub mod daemons;
pub mod gate;
pub mod health;
pub mod hosts;
mod identity;
pub mod job;
mod observe;
pub mod plan;
mod progress;
pub mod raft_node;
pub mod record;
mod site;
pub mod steps;
pub mod target;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use ordeal_agent::requests::Rejection;
use ordeal_control::cluster::{Cluster, Host};
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::{Control, ControlError, Session};
use ordeal_system::{Deployment, Members, Node, Observation, Probes, System};

pub use self::actions::{backup, credentials};
use self::daemons::{DaemonState, Verb};
use self::identity::Standing;
pub use self::observe::Facts;
use self::site::Site;

/// How long a daemon may take to stop: it may transfer leadership first.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// Interval between checks whether a daemon that was just started is still running.
const EXIT_POLL: Duration = Duration::from_millis(250);

/// Connections to a cluster and to the system that runs on it.
pub struct Operator<'a> {
    pub site: &'a Site,
    pub cluster: &'a Cluster,
    pub system: Arc<System>,
    pub control: Arc<Control>,
    pub probes: Arc<Probes>,
    /// None if the system file does not describe the members.
    members: Option<Members>,
    /// True if the system runs `ordeal-node`.
    is_raft_node: bool,
}

impl<'a> Operator<'a> {
    /// `system` is that of the site, possibly with other parameters.
    pub fn new(site: &'a Site, system: Arc<System>) -> anyhow::Result<Self> {
        let control = Arc::clone(&site.control);
        let probes = Probes::new(Arc::clone(&system), Arc::clone(&control));
        let probes = Arc::new(probes.map_err(anyhow::Error::msg)?);
        let deployment = if system.starts_when_added() {
            let deployment = Deployment::operated(Arc::clone(&system), Arc::clone(&control), None)?;
            Some(Arc::new(deployment))
        } else {
            None
        };
        let identities = site.identities.borrow();
        let foreign = identities
            .iter()
            .filter(|it| it.standing == Standing::Foreign);
        let foreign = foreign.map(|it| it.host.clone()).collect();
        let members = Members::new(Arc::clone(&system), Arc::clone(&probes), deployment);
        let members = members.map_err(anyhow::Error::msg)?;
        Ok(Self {
            site,
            cluster: &site.cluster,
            control,
            members: members.map(|it| it.operated(site.token.clone(), foreign)),
            is_raft_node: raft_node::is_raft_node(&system),
            probes,
            system,
        })
    }

    /// The host of a node that a step acts on.
    fn host(&self, node: &str) -> &'a Host {
        self.cluster
            .host(node)
            .expect("the planner only acts on known hosts")
    }

    fn hosts(&self, nodes: &[String]) -> Vec<&'a Host> {
        nodes.iter().map(|node| self.host(node)).collect()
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
            None => bail!(plan::not_deployed(system, name)),
        }
    }

    /// The state of the system's daemon on a host. With roles, it is up if any of them is.
    pub async fn state(&self, host: &Host) -> anyhow::Result<DaemonState> {
        let (session, name) = (self.session(host)?, &self.system.definition.name);
        let daemon = Daemon::named(name);
        let (state, started) = tokio::join!(daemon.status(session), Daemon::recall(session, name));
        Ok(match state? {
            State::Running(pid) => DaemonState::Running(pid),
            State::Paused(pid) => DaemonState::Paused(pid),
            _ if started?.is_some() => DaemonState::Stopped,
            State::Stopped | State::Ended => DaemonState::NeverStarted,
        })
    }

    /// Performs an action on a host's daemon.
    pub async fn act(&self, verb: Verb, host: &Host, daemon: &Daemon) -> anyhow::Result<()> {
        let session = self.session(host)?;
        match verb {
            Verb::Start => self.start(host, daemon, false).await?,
            Verb::Stop => daemon.stop(session, STOP_GRACE).await?,
            Verb::Kill => drop(daemon.kill(session).await?),
            Verb::Pause => drop(daemon.pause(session).await?),
            Verb::Resume => daemon.resume(session).await?,
        }
        Ok(())
    }

    /// Stops a daemon, starts it, and waits until its node is ready for clients.
    pub async fn restart(&self, host: &Host, daemon: &Daemon) -> anyhow::Result<()> {
        daemon.stop(self.session(host)?, STOP_GRACE).await?;
        self.start(host, daemon, true).await
    }

    /// Starts a daemon and makes sure that it keeps running, or waits until its node is ready for
    /// clients. An error shows what the daemon has written to its log since then.
    pub async fn start(&self, host: &Host, daemon: &Daemon, ready: bool) -> anyhow::Result<()> {
        let session = self.session(host)?;
        let mut parts = Vec::new();
        for (_, part) in daemon.parts() {
            parts.push((part, daemons::log_bytes(session, part).await));
        }
        let member = self.as_member(daemon);
        // A full disk must not keep a node from starting.
        if member != *daemon
            && let Err(error) = member.register(session).await
        {
            tracing::warn!("cannot update the command of {}: {error}", host.name);
        }
        self.site.note_command(&host.name, &member.argv);
        if let Err(error) = member.start(session).await {
            let (part, log_bytes) = parts[parts.len() - 1];
            let why = match error {
                // Its lines of the log may be from an earlier start.
                ControlError::Rejected {
                    host,
                    why: Rejection::NotStarted { why, .. },
                    ..
                } => format!("{host}: the daemon did not start: {why}"),
                other => other.to_string(),
            };
            bail!(
                "{why}; {}",
                daemons::log_since(session, part, log_bytes).await
            );
        }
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

    /// A host's node, as the system's templates see it.
    pub fn node(&self, host: &Host) -> &Node {
        let nodes = &mut self.system.nodes.iter();
        let node = nodes.find(|node| node.name == host.name);
        node.expect("the system was compiled for all hosts")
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
}
