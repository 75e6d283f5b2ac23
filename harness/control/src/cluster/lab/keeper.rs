//! The keeper: it sets up the control network, starts the nodes, and takes them down when it dies.

use std::fs;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::wait::waitpid;
use nix::unistd::{Pid, setsid};

use super::namespaces::{bind, make_namespaces, mount_proc, spawn_init};
use super::network::{self, CONTROL_ID, control_address, ip, mac_address, node_address};
use super::processes::{self, Step};
use super::{ClusterError, Lab, node_name};

pub const BRIDGE: &str = "ordeal0";
const SSHD_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the namespaces, starts the keeper in them, and exits.
pub(super) fn enter(lab: &Lab, nodes: u16) -> Result<(), ClusterError> {
    // The lab must outlive the terminal that started it.
    setsid().map_err(ClusterError::io("cannot detach from the terminal"))?;
    make_namespaces()?;
    let mut keeper = processes::command(Step::Control, &lab.name, nodes)?;
    spawn_init(&mut keeper, "the lab's keeper")
}

/// Runs the keeper: sets up the network, starts the nodes, then reaps children forever.
pub(super) fn keep(lab: &Lab, nodes: u16) -> Result<(), ClusterError> {
    mount_proc()?;
    nix::unistd::sethostname(super::CONTROL)
        .map_err(ClusterError::io("cannot set the host name"))?;
    let hosts = lab.run.join("hosts");
    fs::write(&hosts, network::hosts(nodes)).map_err(ClusterError::path("write", &hosts))?;
    bind(&hosts, Path::new("/etc/hosts"))?;
    network::disable_ipv6();
    ip(&format!(
        "link set lo up\n\
         link add {BRIDGE} address {} type bridge\n\
         addr add {}/24 dev {BRIDGE}\n\
         link set {BRIDGE} up\n{}",
        mac_address(CONTROL_ID),
        control_address(),
        network::neighbours(CONTROL_ID, nodes, BRIDGE)
    ))?;
    let starters = (1..=nodes)
        .map(|id| {
            processes::command(Step::EnterNode, &lab.name, id)?
                .spawn()
                .map_err(ClusterError::io("cannot start a node"))
        })
        .collect::<Result<Vec<_>, _>>()?;
    let mut links = Vec::new();
    for (mut starter, id) in starters.into_iter().zip(1..) {
        let name = node_name(id);
        let status = starter
            .wait()
            .map_err(ClusterError::io("cannot wait for a node"))?;
        if !status.success() {
            return Err(ClusterError::failed(format!("node {name}"), "not started"));
        }
        links.push(format!("link set {name} master {BRIDGE} up\n"));
    }
    ip(&links.concat())?;
    let deadline = Instant::now() + SSHD_TIMEOUT;
    for id in 1..=nodes {
        wait_for_sshd(id, deadline)?;
    }
    let path = lab.run.join("ready");
    fs::write(&path, "").map_err(ClusterError::path("write", &path))?;
    loop {
        // Reaps nodes, and orphans from the control network.
        if waitpid(None::<Pid>, None) == Err(nix::Error::ECHILD) {
            thread::sleep(Duration::from_millis(200));
        }
    }
}

/// Waits until the `sshd` of a node sends its banner.
fn wait_for_sshd(id: u16, deadline: Instant) -> Result<(), ClusterError> {
    let address = SocketAddr::new(node_address(id), 22);
    let sends_banner = || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        let mut banner = [0; 4];
        stream.read_exact(&mut banner)?;
        Ok(&banner == b"SSH-")
    };
    while !sends_banner().unwrap_or(false) {
        if Instant::now() > deadline {
            return Err(ClusterError::failed(
                format!("node {}", node_name(id)),
                format!("sshd does not respond on {address}"),
            ));
        }
        thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}
