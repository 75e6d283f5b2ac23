//! The addresses of a lab, and the configuration of its interfaces.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Command, Stdio};

use super::{CONTROL, ClusterError, node_name};

/// The last byte of the control network's address.
pub(super) const CONTROL_ID: u16 = 254;

// Lab networks are isolated, so all labs can use the same addresses.
pub(super) fn node_address(id: u16) -> IpAddr {
    Ipv4Addr::new(10, 77, 0, id as u8).into()
}

pub(super) fn control_address() -> IpAddr {
    node_address(CONTROL_ID)
}

pub(super) fn mac_address(id: u16) -> String {
    format!("02:00:0a:4d:00:{id:02x}")
}

/// Commands for `ip` that add a permanent neighbour entry for every other address of the lab.
///
/// Entries learned by ARP count towards a limit that all namespaces of the machine share. Its default,
/// 1024, is reached by 33 nodes, and then packets are lost. Permanent entries do not count.
pub(super) fn neighbours(own_id: u16, nodes: u16, device: &str) -> String {
    let mut commands = String::new();
    for id in (1..=nodes).chain([CONTROL_ID]).filter(|id| *id != own_id) {
        let (address, mac) = (node_address(id), mac_address(id));
        writeln!(
            commands,
            "neigh replace {address} lladdr {mac} dev {device} nud permanent"
        )
        .expect("writing to a string cannot fail");
    }
    commands
}

/// The content of `/etc/hosts` inside a lab.
pub(super) fn hosts(nodes: u16) -> String {
    let mut hosts = format!("127.0.0.1 localhost\n{} {CONTROL}\n", control_address());
    for id in 1..=nodes {
        writeln!(hosts, "{} {}", node_address(id), node_name(id))
            .expect("writing to a string cannot fail");
    }
    hosts
}

/// Disables IPv6 in this network, because link-local addresses would bypass partitions.
pub(super) fn disable_ipv6() {
    for scope in ["all", "default"] {
        // The file is missing if the kernel has no IPv6.
        let _ = fs::write(format!("/proc/sys/net/ipv6/conf/{scope}/disable_ipv6"), "1");
    }
}

/// Runs a batch of `ip` commands.
pub(super) fn ip(commands: &str) -> Result<(), ClusterError> {
    let mut child = Command::new("ip")
        .args(["-batch", "-"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(ClusterError::io("cannot run ip"))?;
    child
        .stdin
        .take()
        .expect("stdin is piped")
        .write_all(commands.as_bytes())
        .map_err(ClusterError::io("cannot run ip"))?;
    ClusterError::check("ip", child.wait_with_output())
}
