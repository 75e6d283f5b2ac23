//! Clusters: the named hosts that the system under test runs on.
//!
//! The rest of the harness works with a [`Cluster`] and does not distinguish a namespace on this
//! machine from a virtual machine or a remote host. This module handles the differences: how hosts
//! are found, and that a lab's network must be entered before it can be reached.

pub mod compose;
mod containers;
mod error;
mod inventory;
pub mod lab;
mod ssh_config;
mod vagrant;

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use error::ClusterError;
pub(crate) use ssh_config::JumpLogin;

/// The kind of hosts in a cluster. It determines which faults are possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Namespaces on this machine. They share its kernel and its wall clock.
    Lab,
    /// Virtual machines or remote hosts.
    Inventory,
    /// Containers or pods. They share the kernel, the clock and the disks of the machines that run them.
    Containers,
    /// The services of a Compose file, controlled from outside; see [`compose`].
    Services,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Cluster {
    /// Shown to users.
    pub name: String,
    /// The value of `--on` that opens this cluster.
    pub selector: String,
    pub kind: Kind,
    /// Sorted by id.
    pub hosts: Vec<Host>,
    /// The address that the harness connects from, if it is known in advance. Faults never block
    /// it.
    pub control_address: Option<IpAddr>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Unique in the cluster, such as `n1`.
    pub name: String,
    /// Counted from 1.
    pub id: u64,
    /// The address that clients and probes use.
    pub address: IpAddr,
    /// The address that the other nodes use, if it is a different one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_address: Option<IpAddr>,
    #[serde(flatten)]
    pub access: Access,
    /// The service of a Compose file whose container this host controls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// How the host may be rebooted. None if it may not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset: Option<Reset>,
}

/// How a host is reset, so that it loses its page cache.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reset {
    /// By its own kernel.
    Kernel,
    /// By a command on this machine, such as that of a hypervisor.
    Command(Vec<String>),
}

/// How to run commands on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    Ssh(Ssh),
    /// A local command that runs its further arguments on the host, such as `podman exec -i n1`.
    Exec(Vec<String>),
}

/// SSH connection options. Those that are `None` use the defaults of `ssh`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ssh {
    pub host: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The private key. If set, no other key is tried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_hosts: Option<PathBuf>,
    /// Jump hosts, as for `ssh -J`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jump: Option<String>,
    /// An additional configuration file, such as `~/.ssh/config`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<PathBuf>,
    /// More options, such as `ProxyCommand`, with their values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// True if clients and probes connect through SSH. By default, they do if this machine has no
    /// route to the host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnel: Option<bool>,
}

/// Opens a cluster by its selector: `lab`, `lab:NAME`, `vagrant`, `ssh:NAME,NAME…` with hosts from
/// the user's `ssh` configuration, `podman:NAME,NAME…`, `docker:NAME,NAME…`,
/// `kubernetes:NAMESPACE/LABELS`, the path of an inventory or of a Compose file, `INVENTORY:GROUP`, or
/// `compose:FILE` for the project that a run has brought up.
pub fn open(selector: &str) -> Result<Cluster, ClusterError> {
    if let Some(files) = compose::files_of(selector) {
        return if selector.starts_with(compose::PREFIX) {
            compose::Project::open(files[0])
        } else {
            compose::running::open(files[0])
        };
    }
    match selector.split_once(':') {
        None if selector == "lab" => lab::open(lab::DEFAULT_NAME),
        None if selector == "vagrant" => vagrant::open(),
        Some(("lab", name)) => lab::open(name),
        Some(("ssh", names)) => inventory::open_ssh(names),
        Some((engine @ ("podman" | "docker"), names)) => containers::open_named(engine, names),
        Some(("kubernetes", pods)) => containers::open_pods(pods),
        _ => match inventory::split(selector) {
            Some((path, groups)) => inventory::open(selector, path, groups),
            None => Err(ClusterError::UnknownSelector(selector.to_owned())),
        },
    }
}

/// A selector that opens the same cluster from any folder.
pub fn absolute_selector(selector: &str) -> String {
    let absolute = inventory::split(selector).and_then(|(path, groups)| {
        let path = path.canonicalize().ok()?;
        let groups = groups.map(|groups| format!(":{groups}"));
        Some(format!("{}{}", path.display(), groups.unwrap_or_default()))
    });
    absolute.unwrap_or_else(|| selector.to_owned())
}

/// Acquires the privileges to [enter](Cluster::enter) a cluster. Only needed if other threads are
/// started before that.
pub fn acquire_privileges(selector: &str) -> Result<(), ClusterError> {
    if selector == "lab" || selector.starts_with("lab:") {
        lab::acquire_privileges()?;
    }
    Ok(())
}

impl Host {
    pub(crate) fn new(name: impl Into<String>, id: u64, address: IpAddr, access: Access) -> Self {
        Self {
            name: name.into(),
            id,
            address,
            peer_address: None,
            access,
            service: None,
            reset: None,
        }
    }

    /// The address that the other nodes use.
    pub fn peer(&self) -> IpAddr {
        self.peer_address.unwrap_or(self.address)
    }
}

impl Ssh {
    /// The default options for a host.
    pub(crate) fn to(host: &str) -> Self {
        Self {
            host: host.to_owned(),
            ..Self::default()
        }
    }
}

impl Cluster {
    fn new(kind: Kind, name: &str, selector: &str, hosts: Vec<Host>) -> Self {
        Self {
            name: name.to_owned(),
            selector: selector.to_owned(),
            kind,
            hosts,
            control_address: None,
        }
    }

    /// Makes the cluster reachable from the calling thread and all threads it starts later.
    ///
    /// A lab has its own network namespace, which applies per thread. Call this on the main thread
    /// before starting a runtime. Does nothing for other clusters.
    pub fn enter(&self) -> Result<(), ClusterError> {
        match self.kind {
            Kind::Lab => lab::enter(&self.name),
            Kind::Inventory | Kind::Containers | Kind::Services => Ok(()),
        }
    }

    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name == name)
    }
}
