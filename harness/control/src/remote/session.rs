//! The connection to one host, and the link to its agent. Both are reopened when they are lost.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;
use tracing::warn;

use super::bootstrap::{COMMAND, Login};
use super::link::Link;
use super::route::Tunnel;
use super::{ControlError, exec, ssh};
use crate::cluster::{Access, Host};

/// `sshd` forbids a tunnel at once. A longer silence is a firewall that admits only the jump host.
const PROHIBITION_WITHIN: Duration = Duration::from_secs(1);

/// An agent is replaced if it has said nothing for this long, although it was asked.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A connection to one host.
#[derive(Debug)]
pub struct Session {
    host: Host,
    link: Arc<Mutex<Arc<Link>>>,
    transport: Transport,
    /// The address that the host sees as the source of the connection.
    from: Option<IpAddr>,
    /// True if connections to the host's ports go through SSH.
    is_tunnelled: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Transport {
    Ssh(Arc<ssh::Connection>),
    /// See [`Access::Exec`].
    Exec(Vec<String>),
}

impl Transport {
    /// Returns as soon as the host has answered.
    pub(super) async fn open<'a>(
        host: &'a Host,
        folder: &Path,
    ) -> Result<(Self, Login<'a>), ControlError> {
        let transport = match &host.access {
            Access::Ssh(options) => Self::Ssh(ssh::Connection::open(host, options, folder).await?),
            Access::Exec(command) => Self::Exec(command.clone()),
        };
        let login = transport.log_in(host).await?;
        Ok((transport, login))
    }

    async fn log_in<'a>(&self, host: &'a Host) -> Result<Login<'a>, ControlError> {
        let channel = match self {
            Self::Ssh(connection) => connection.start(&COMMAND).await?,
            Self::Exec(command) => exec::start(command, &COMMAND)?,
        };
        Login::await_answer(host, channel).await
    }
}

impl Session {
    /// Starts the agent as root.
    pub(super) async fn start(
        host: &Host,
        transport: Transport,
        login: Login<'_>,
    ) -> Result<Self, ControlError> {
        let ends = login.ends.clone();
        let mut session = Self {
            host: host.clone(),
            link: Arc::new(Mutex::new(Arc::new(Link::new(login.start_agent().await?)))),
            from: match transport {
                Transport::Ssh(_) => ends.first().and_then(|it| it.parse().ok()),
                Transport::Exec(_) => exec::source_address(host.address),
            },
            transport,
            is_tunnelled: false,
        };
        session.is_tunnelled = session.needs_tunnel() && session.can_forward(&ends).await;
        Ok(session)
    }

    /// Returns the link, or starts another agent.
    pub(super) async fn link(&self) -> Result<Arc<Link>, ControlError> {
        let mut link = Arc::clone(&self.link).lock_owned().await;
        if link.is_open() {
            return Ok(Arc::clone(&link));
        }
        let (host, transport) = (self.host.clone(), self.transport.clone());
        // In a task, because a probe gives up sooner than a login may take.
        let starting = tokio::spawn(async move {
            *link = Arc::new(Link::new(
                transport.log_in(&host).await?.start_agent().await?,
            ));
            Ok(Arc::clone(&link))
        });
        starting.await.unwrap_or_else(|error| {
            Err(ControlError::Agent {
                host: self.name().into(),
                why: error.to_string(),
                fix: None,
            })
        })
    }

    /// Call this when a request has timed out after `waited`.
    pub(super) fn give_up_if_silent(&self, waited: Duration) {
        if let Ok(link) = self.link.try_lock()
            && link.silence().min(waited) >= SILENCE_MAX
        {
            link.close("the agent does not answer");
        }
    }

    /// True if the inventory asks for a tunnel, or if this machine has no route to the host.
    fn needs_tunnel(&self) -> bool {
        let Access::Ssh(ssh) = &self.host.access else {
            return false;
        };
        let has_no_route = || exec::source_address(self.host.address).is_none();
        ssh.tunnel.unwrap_or_else(has_no_route)
    }

    /// Tries a tunnel to the host's own `sshd`. A tunnel that is forbidden would otherwise look like
    /// a system that refuses all connections.
    async fn can_forward(&self, ends: &[String]) -> bool {
        let (Transport::Ssh(connection), [_, _, address, port]) = (&self.transport, ends) else {
            return true;
        };
        let (Ok(address), Ok(port)) = (address.parse(), port.parse()) else {
            return true;
        };
        let tried = timeout(PROHIBITION_WITHIN, connection.forward(address, port)).await;
        let is_forbidden =
            matches!(tried, Ok(Err(it)) if it.kind() == ErrorKind::ConnectionRefused);
        if is_forbidden {
            warn!(
                "{}: its sshd forbids tunnels, so clients connect directly; if they have no route, \
                 set `AllowTcpForwarding local` in its sshd_config",
                self.host.name
            );
        }
        !is_forbidden
    }

    /// True if connections to the host's ports go through SSH.
    pub fn is_tunnelled(&self) -> bool {
        self.is_tunnelled
    }

    /// Adds the route to this host, if it needs one.
    pub(super) fn add_tunnel(&self) -> Option<Arc<Tunnel>> {
        match &self.transport {
            Transport::Ssh(ssh) if self.is_tunnelled() => Some(Tunnel::add(&self.host, ssh)),
            _ => None,
        }
    }

    /// True if the login comes from another host of the cluster, through a proxy.
    pub fn jumps_through(&self, other: &Host) -> bool {
        let is_proxied = matches!(&self.host.access, Access::Ssh(ssh) if ssh.tunnel == Some(true));
        let is_from_it = |from| from == other.address || from == other.peer();
        is_proxied && other.name != self.host.name && self.from.is_some_and(is_from_it)
    }

    /// Makes the next command log in again. A host that was reset has not closed the connection.
    pub async fn disconnect(&self) {
        self.link.lock().await.close("the host is rebooting");
        if let Transport::Ssh(connection) = &self.transport {
            connection.disconnect().await;
        }
    }

    pub fn host(&self) -> &Host {
        &self.host
    }

    pub fn name(&self) -> &str {
        &self.host.name
    }

    /// The address that the host sees as the source of this connection. Faults must not block it.
    pub fn control_address(&self) -> Option<IpAddr> {
        self.from
    }
}
