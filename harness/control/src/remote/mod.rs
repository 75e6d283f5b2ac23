//! Runs commands, copies files and manages daemons on hosts, over SSH or in containers.
//!
//! A [`Control`] holds a [`Session`] for each host of a cluster. Sessions use the system's `ssh`, so
//! key agents, jump hosts and the user's configuration work. A session has one channel, to the host's
//! [agent](ordeal_agent::requests). All commands follow these rules:
//!
//! - A command is a list of arguments that no shell reads, so text from a YAML file is never code.
//! - The kind of login shell does not matter, nor what it prints.
//! - A command has a timeout, which also terminates the remote process.
//! - A command runs as root, through `sudo -n` if the login user is not root.
//! - A lost connection is reopened with backoff. A command that may have run is not repeated.
//! - Host keys are always checked.

mod bootstrap;
mod channel;
mod commands;
pub mod daemon;
mod error;
mod exec;
mod files;
mod forward;
mod jump;
mod link;
pub mod lock;
mod login_shell;
mod requests;
pub mod route;
mod session;
mod ssh;
pub mod starts;

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tempfile::TempDir;
use tokio::sync::watch;

use crate::cluster::{Cluster, Kind};

pub use channel::Channel;
pub use commands::{Call, Output};
pub use error::{ConnectProblem, ControlError};
pub use session::Session;
use session::Transport;

/// The minimum timeout of [`Control::connect_responsive`], once the first host has responded.
const SLOW_HOST_TIMEOUT: Duration = Duration::from_secs(2);

/// The sessions with the hosts of a cluster.
#[derive(Debug)]
pub struct Control {
    /// In the order of the cluster's hosts.
    sessions: Vec<Arc<Session>>,
    kind: Kind,
    selector: String,
    tunnels: Vec<Arc<route::Tunnel>>,
    sockets: Vec<Arc<SocketFolder>>,
}

impl Control {
    /// Connects to all hosts in parallel. Call [`Cluster::enter`] first.
    pub async fn connect(cluster: &Cluster) -> Result<Self, ControlError> {
        match Self::connect_reachable(cluster).await? {
            (control, errors) if errors.is_empty() => control.without_jump_hosts(),
            (_, mut errors) => Err(errors.swap_remove(0)),
        }
    }

    /// Like [`connect`](Self::connect), but shares the sessions that this one has.
    pub async fn with_hosts(&self, cluster: &Cluster) -> Result<Self, ControlError> {
        let position =
            |session: &Arc<Session>| cluster.hosts.iter().position(|it| it == session.host());
        let mut others = cluster.clone();
        others
            .hosts
            .retain(|host| self.sessions().all(|it| it.host() != host));
        let mut control = Self::connect(&others).await?;
        control
            .sessions
            .extend(self.sessions().filter(|it| position(it).is_some()).cloned());
        control.sessions.sort_by_key(position);
        control.tunnels.extend(self.tunnels.iter().cloned());
        control.sockets.extend(self.sockets.iter().cloned());
        control.without_jump_hosts()
    }

    /// Refuses a jump host that the inventory lists under another of its addresses.
    fn without_jump_hosts(self) -> Result<Self, ControlError> {
        for jump in self.sessions() {
            if let Some(behind) = self.sessions().find(|it| it.jumps_through(jump.host())) {
                let (host, of) = (jump.name().to_owned(), behind.name().to_owned());
                return Err(ControlError::JumpHost { host, of });
            }
        }
        Ok(self)
    }

    /// Connects to all reachable hosts, and returns the errors of the others.
    pub async fn connect_reachable(
        cluster: &Cluster,
    ) -> Result<(Self, Vec<ControlError>), ControlError> {
        Self::connect_hosts(cluster, false).await
    }

    /// Like [`connect_reachable`](Self::connect_reachable), but gives up on hosts that take several
    /// times as long as the fastest one. For commands whose user waits for the result.
    pub async fn connect_responsive(
        cluster: &Cluster,
    ) -> Result<(Self, Vec<ControlError>), ControlError> {
        Self::connect_hosts(cluster, true).await
    }

    async fn connect_hosts(
        cluster: &Cluster,
        skip_slow: bool,
    ) -> Result<(Self, Vec<ControlError>), ControlError> {
        let sockets =
            SocketFolder::new(Path::new("/tmp")).map_err(|source| ControlError::Local {
                what: "cannot create a folder for SSH sockets in /tmp".into(),
                source,
            })?;
        let start = Instant::now();
        let durations = &watch::Sender::new(Vec::new());
        let folder = sockets.folder.path();
        let connecting = cluster.hosts.iter().map(|host| async move {
            let (transport, login) = tokio::select! {
                answered = Transport::open(host, folder) => answered?,
                limit = too_slow(durations, start), if skip_slow => return Err(ControlError::no_response(host, limit)),
            };
            durations.send_modify(|durations| durations.push(start.elapsed()));
            // The upload of the agent does not make a host slow.
            Session::start(host, transport, login).await
        });
        let (mut sessions, mut errors) = (Vec::<Arc<Session>>::new(), Vec::new());
        for connected in join_all(connecting).await {
            match connected {
                Ok(session) => sessions.push(Arc::new(session)),
                Err(error) => errors.push(error),
            }
        }
        let control = Self {
            tunnels: sessions.iter().filter_map(|it| it.add_tunnel()).collect(),
            sessions,
            kind: cluster.kind,
            selector: cluster.selector.clone(),
            sockets: vec![Arc::new(sockets)],
        };
        Ok((control, errors))
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The factor by which to stretch the intervals of periodic commands. The nodes of a lab share
    /// this machine's processors, and polling a hundred of them at the usual rate would take a
    /// whole core.
    pub fn polling_factor(&self) -> u16 {
        match self.kind {
            Kind::Lab | Kind::Containers | Kind::Services => {
                self.sessions.len().div_ceil(20).max(1) as u16
            }
            Kind::Inventory => 1,
        }
    }

    /// The value of `--on` that opens this cluster.
    pub fn selector(&self) -> &str {
        &self.selector
    }

    /// The session with a host. Panics if the cluster has no such host.
    pub fn host(&self, name: &str) -> &Arc<Session> {
        self.get(name)
            .unwrap_or_else(|| panic!("the cluster has no host {name:?}"))
    }

    /// The session with a host, or `None` if the cluster has no such host.
    pub fn get(&self, name: &str) -> Option<&Arc<Session>> {
        self.sessions().find(|session| session.name() == name)
    }

    pub fn sessions(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.sessions.iter()
    }
}

/// Returns when no further host has connected for several times as long as the fastest one took. In a
/// large cluster, the last hosts are late only because this machine is busy with the others.
async fn too_slow(durations: &watch::Sender<Vec<Duration>>, start: Instant) -> Duration {
    let mut durations = durations.subscribe();
    loop {
        let fastest = durations.borrow_and_update().first().copied();
        let limit = fastest.map_or(Duration::MAX, |it| SLOW_HOST_TIMEOUT.max(it * 4));
        if tokio::time::timeout(limit, durations.changed())
            .await
            .is_err()
        {
            return start.elapsed();
        }
    }
}

/// A temporary folder for sockets, locked while the harness runs.
#[derive(Debug)]
struct SocketFolder {
    folder: TempDir,
    _lock: fs::File,
}

impl SocketFolder {
    /// Creates a folder, and removes those of killed harnesses. The path must be short, because the
    /// path of a socket is limited to 108 bytes.
    ///
    /// A lock tells whether the harness is alive. A process id would not: containers may share this
    /// folder but not their process ids.
    fn new(parent: &Path) -> io::Result<SocketFolder> {
        const PREFIX: &str = "ordeal-mux-";
        /// Newer folders are kept: their harness may not have locked them yet.
        const MIN_AGE: Duration = Duration::from_secs(60);
        for entry in fs::read_dir(parent)?.flatten() {
            let is_old = || {
                let changed = entry.metadata().ok()?.modified().ok()?;
                Some(changed.elapsed().ok()? > MIN_AGE)
            };
            let is_ours = entry.file_name().to_string_lossy().starts_with(PREFIX);
            if is_ours
                && is_old() == Some(true)
                && fs::File::open(entry.path()).is_ok_and(|left| left.try_lock().is_ok())
            {
                // Fails if another harness is removing it too.
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        let folder = tempfile::Builder::new().prefix(PREFIX).tempdir_in(parent)?;
        let lock = fs::File::open(folder.path())?;
        lock.lock()?;
        Ok(SocketFolder {
            folder,
            _lock: lock,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sockets_of_killed_harnesses_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let make_old = |folder: &Path| {
            let long_ago = std::time::SystemTime::now() - Duration::from_secs(3600);
            let folder = fs::File::open(folder).unwrap();
            folder.set_modified(long_ago).unwrap();
        };
        let killed = SocketFolder::new(parent.path()).unwrap().folder.keep();
        let living = SocketFolder::new(parent.path()).unwrap();
        make_old(&killed);
        make_old(living.folder.path());
        drop(SocketFolder::new(parent.path()).unwrap());
        assert!(!killed.exists() && living.folder.path().exists());
    }
}
