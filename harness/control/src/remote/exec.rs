//! Runs commands in containers, through `podman exec`, `docker exec` or `kubectl exec`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::process::Stdio;

use tokio::io::BufReader;
use tokio::process::Command;

use super::channel::Channel;
use super::error::ControlError;

/// Starts `argv` in a container. `exec` is the local command that enters it.
pub(super) fn start(exec: &[String], argv: &[&str]) -> Result<Channel, ControlError> {
    let mut child = Command::new(&exec[0])
        .args(&exec[1..])
        .args(argv)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        // Ctrl-C must not end the agent, which has yet to heal the faults.
        .process_group(0)
        .spawn()
        .map_err(|source| ControlError::Local {
            what: format!("cannot run {}", exec[0]),
            source,
        })?;
    Ok(Channel {
        stdin: Box::new(child.stdin.take().expect("stdin is piped")),
        stdout: BufReader::new(Box::new(child.stdout.take().expect("stdout is piped"))),
        stderr: Box::new(child.stderr.take().expect("stderr is piped")),
        owner: Box::new(child),
    })
}

/// Adds the remedy to the message of an engine that has found no shell in a container.
pub(super) fn with_remedy(message: &str) -> String {
    if !(message.contains("sh") && message.contains("executable file")) {
        return message.to_owned();
    }
    format!(
        "{message}; a system with a `daemon` needs a shell in the image. To test the services of a Compose \
         file as they are, write a system without one: `ordeal new system --from compose.yaml`"
    )
}

/// The address from which this machine reaches a host. Consults the routes, and sends nothing.
pub(super) fn source_address(host: IpAddr) -> Option<IpAddr> {
    let any = match host {
        IpAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((host, 1)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
