//! Runs commands in containers, through `podman exec`, `docker exec` or `kubectl exec`.
//!
//! The exit code of these programs does not distinguish a failed command from a container that is
//! gone: both can be 1. So a shell in the container appends the command's exit code to its standard
//! error.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::process::Stdio;

use tokio::io::BufReader;
use tokio::process::Command;

use super::channel::{Channel, Ending};
use super::error::{ControlError, last_line};

const EXIT_MARK: &str = "ordeal-exit-code=";

/// Starts `argv` in a container. `exec` is the local command that enters it.
pub(super) fn start(exec: &[String], argv: &[&str]) -> Result<Channel, ControlError> {
    let script = format!("\"$@\"; echo \"{EXIT_MARK}$?\" >&2");
    let mut child = Command::new(&exec[0])
        .args(&exec[1..])
        .args(["sh", "-c", &script, "ordeal"])
        .args(argv)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        // Ctrl-C must not end commands that install or heal a fault.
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
        ending: Box::pin(async move {
            match child.wait().await {
                Ok(_) => Ending::InStderr,
                Err(error) => Ending::Lost(error.to_string()),
            }
        }),
    })
}

/// Removes the exit code from a command's standard error. Without one, returns the engine's message.
pub(super) fn take_exit_code(stderr: &mut String) -> Result<i32, String> {
    let found = stderr.rsplit_once(EXIT_MARK).and_then(|(own, rest)| {
        let code = rest.lines().next()?.parse().ok()?;
        Some((own.len(), code))
    });
    let (length, code) = found.ok_or_else(|| last_line(stderr).to_owned())?;
    stderr.truncate(length);
    Ok(code)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_command_differs_from_a_failed_engine() {
        let mut stderr = format!("no such file{EXIT_MARK}1\n");
        assert_eq!(take_exit_code(&mut stderr), Ok(1));
        assert_eq!(stderr, "no such file");
        let gone = "Error response from daemon: container is not running";
        assert_eq!(take_exit_code(&mut format!("{gone}\n")), Err(gone.into()));
    }
}
