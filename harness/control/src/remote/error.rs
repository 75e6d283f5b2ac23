//! Errors of connections and remote commands.
//!
//! Most first runs fail because of SSH. So the output of `ssh` is classified into a few problems,
//! and each error says what to do next.

use std::io;
use std::path::Path;
use std::time::Duration;

use ordeal_agent::requests::Rejection;

use crate::cluster::{Access, Host, Ssh};

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error("{}", self.with_fix())]
    Connect {
        host: String,
        address: String,
        problem: ConnectProblem,
        /// The last line of output from `ssh`.
        output: String,
        /// The suggested fix.
        advice: String,
    },
    /// The connection was lost while a command was running. It may or may not have taken effect.
    #[error(
        "{host}: connection lost during `{command}`: {why}; it may or may not have taken effect"
    )]
    Lost {
        host: String,
        command: String,
        why: String,
    },
    #[error("{host}: `{command}` timed out after {limit:?}")]
    Timeout {
        host: String,
        command: String,
        limit: Duration,
    },
    #[error("{host}: `{command}` failed ({status}): {output}")]
    Failed {
        host: String,
        command: String,
        /// `exit CODE` or `killed`.
        status: String,
        /// The command's stderr, or its stdout if stderr is empty.
        output: String,
    },
    #[error("{host}: `{command}` failed: {}", why.to_string().trim())]
    Rejected {
        host: String,
        command: String,
        why: Rejection,
    },
    #[error("{}", self.with_fix())]
    Agent {
        host: String,
        why: String,
        fix: Option<String>,
    },
    #[error("{}", self.with_fix())]
    Sudo { host: String, user: String },
    /// A value that could inject options into the `ssh` configuration.
    #[error(
        "{host}: invalid {what} {value:?}: it is empty, starts with '-', or contains a quote or a \
         line break"
    )]
    BadValue {
        host: String,
        what: &'static str,
        value: String,
    },
    #[error("{}", self.with_fix())]
    JumpHost { host: String, of: String },
    /// An error on this machine.
    #[error("{what}")]
    Local { what: String, source: io::Error },
}

/// The reason why a connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectProblem {
    #[error("ssh is not installed on this machine")]
    NoClient,
    #[error("cannot resolve the host name")]
    Unresolved,
    #[error("host unreachable")]
    Unreachable,
    #[error("connection refused")]
    Refused,
    #[error("unknown host key")]
    HostKeyUnknown,
    #[error("the host key has changed")]
    HostKeyChanged,
    #[error("the private key is readable by other users")]
    KeyTooOpen,
    #[error("private key not found")]
    KeyMissing,
    #[error("authentication failed")]
    Denied,
    #[error("ssh failed")]
    Other,
}

impl ConnectProblem {
    /// Recognizes the messages of `ssh`. The first match counts.
    fn classify(output: &str) -> Self {
        let messages = [
            (
                "REMOTE HOST IDENTIFICATION HAS CHANGED",
                Self::HostKeyChanged,
            ),
            ("Host key verification failed", Self::HostKeyUnknown),
            ("host key is known for", Self::HostKeyUnknown),
            ("UNPROTECTED PRIVATE KEY FILE", Self::KeyTooOpen),
            ("Could not resolve hostname", Self::Unresolved),
            ("Permission denied (", Self::Denied),
            ("Too many authentication failures", Self::Denied),
            ("Connection refused", Self::Refused),
            ("timed out", Self::Unreachable),
            ("No route to host", Self::Unreachable),
            ("Network is unreachable", Self::Unreachable),
            ("No such file or directory (os error 2)", Self::NoClient),
        ];
        let found = messages.iter().find(|(text, _)| output.contains(text));
        found.map_or(Self::Other, |(_, problem)| *problem)
    }

    fn advice(self, ssh: &Ssh) -> String {
        let port = ssh.port.unwrap_or(22);
        let address = &ssh.host;
        let path =
            |set: Option<&Path>, or: &str| set.unwrap_or(Path::new(or)).display().to_string();
        let key = path(ssh.identity.as_deref(), "~/.ssh/id_ed25519");
        let known_hosts = path(ssh.known_hosts.as_deref(), "~/.ssh/known_hosts");
        let (at_port, place) = if port == 22 {
            (String::new(), address.clone())
        } else {
            (format!("-p {port} "), format!("[{address}]:{port}"))
        };
        let user = ssh.user.as_ref();
        let user = user.map_or_else(String::new, |user| format!("{user}@"));
        match self {
            Self::NoClient => "run `ordeal doctor --fix`".into(),
            Self::Unresolved => "set its address in the inventory".into(),
            Self::Unreachable => {
                format!(
                    "check that the host is running, and its route with `ip route get {address}`; \
                     if it is behind a jump host, name that in the inventory"
                )
            }
            Self::Refused => format!("check that sshd is running there and listens on port {port}"),
            Self::HostKeyUnknown => format!(
                "verify its fingerprint, then run `ssh-keyscan {at_port}{address} >> {known_hosts}`"
            ),
            Self::HostKeyChanged => format!(
                "if the host was reinstalled, run `ssh-keygen -f {known_hosts} -R '{place}'`; \
                 otherwise the connection may be intercepted"
            ),
            Self::KeyTooOpen => format!("run `chmod 600 {key}`"),
            Self::KeyMissing => format!("check the path {key}"),
            Self::Denied => {
                format!("run `ssh-copy-id -i {key} {at_port}{user}{address}`")
            }
            Self::Other => {
                format!("run `ssh -v {at_port}{user}{address}` for details")
            }
        }
    }
}

impl ControlError {
    /// What has failed, and what to do about it if that is known.
    pub fn problem_and_fix(&self) -> (String, Option<String>) {
        match self {
            Self::Connect {
                host,
                address,
                problem,
                output,
                advice,
            } => (
                format!("cannot connect to {host} ({address}): {problem}: {output}"),
                Some(advice.clone()),
            ),
            Self::Agent { host, why, fix } => (
                format!("{host}: cannot start the agent: {why}"),
                fix.clone(),
            ),
            Self::Sudo { host, user } => (
                format!("{host}: user {user} cannot use sudo without a password"),
                Some(format!(
                    "run this on the host as root: echo '{user} ALL=(root) NOPASSWD: ALL' > /etc/sudoers.d/ordeal"
                )),
            ),
            Self::JumpHost { host, of } => (
                format!("{host} is the jump host of {of}, so it cannot be a node"),
                Some("remove it from the inventory, or select a group without it".into()),
            ),
            other => (other.to_string(), None),
        }
    }

    fn with_fix(&self) -> String {
        match self.problem_and_fix() {
            (problem, Some(fix)) => format!("{problem}; {fix}"),
            (problem, None) => problem,
        }
    }

    /// Classifies the error of a failed connection.
    pub(super) fn connect(host: &Host, error: &openssh::Error) -> Self {
        let source = std::error::Error::source(error);
        let output = source.map_or_else(|| error.to_string(), ToString::to_string);
        Self::problem(host, ConnectProblem::classify(&output), last_line(&output))
    }

    /// The error of a login that ended at a jump host, with the messages of `ssh` about that host.
    pub(super) fn jump(host: &Host, messages: &str) -> Self {
        use ConnectProblem::{Denied, HostKeyChanged, HostKeyUnknown, Other, Unreachable};
        let (problem, last) = match ConnectProblem::classify(messages) {
            Other => (Unreachable, "the connection was closed"),
            problem => (problem, last_line(messages)),
        };
        let output = format!("at its jump host: {last}");
        let mut error = Self::problem(host, problem, &output);
        if let Self::Connect { advice, .. } = &mut error {
            let better = match problem {
                Denied => "set the jump host's User and IdentityFile in ~/.ssh/config",
                HostKeyUnknown | HostKeyChanged => {
                    "log in to the jump host with `ssh` once, and verify its fingerprint"
                }
                _ => "check that you can log in to the jump host, and that it reaches this host",
            };
            better.clone_into(advice);
        }
        error
    }

    /// The error of a login that prints a message instead of running a command.
    pub(super) fn no_shell(host: &Host, output: &str) -> Self {
        let output = format!("the login runs no commands: {}", last_line(output));
        Self::problem(host, ConnectProblem::Other, &output)
    }

    pub(super) fn key_missing(host: &Host, key: &Path) -> Self {
        Self::problem(host, ConnectProblem::KeyMissing, &key.display().to_string())
    }

    pub(super) fn no_response(host: &Host, limit: Duration) -> Self {
        let output = format!("no response within {:.0} s", limit.as_secs_f64());
        Self::problem(host, ConnectProblem::Unreachable, &output)
    }

    fn problem(host: &Host, problem: ConnectProblem, output: &str) -> Self {
        let (address, advice) = match &host.access {
            Access::Ssh(ssh) => (ssh.host.clone(), problem.advice(ssh)),
            Access::Exec(exec) => (
                host.address.to_string(),
                format!("check that `{} true` works", exec.join(" ")),
            ),
        };
        Self::Connect {
            host: host.name.clone(),
            address,
            problem,
            output: output.to_owned(),
            advice,
        }
    }

    /// True if connecting again may help. Problems with keys are permanent.
    pub(super) fn is_transient(&self) -> bool {
        use ConnectProblem::{Other, Refused, Unreachable};
        matches!(
            self,
            Self::Connect {
                problem: Refused | Unreachable | Other,
                ..
            }
        )
    }

    pub fn host(&self) -> Option<&str> {
        match self {
            Self::Connect { host, .. }
            | Self::Lost { host, .. }
            | Self::Timeout { host, .. }
            | Self::Failed { host, .. }
            | Self::Rejected { host, .. }
            | Self::Agent { host, .. }
            | Self::Sudo { host, .. }
            | Self::JumpHost { host, .. }
            | Self::BadValue { host, .. } => Some(host),
            Self::Local { .. } => None,
        }
    }

    /// True if the host was unreachable or did not respond in time.
    pub fn is_connection(&self) -> bool {
        matches!(
            self,
            Self::Connect { .. } | Self::Lost { .. } | Self::Timeout { .. }
        )
    }
}

/// The last line holds the error. `ssh` prints warnings before it.
pub(super) fn last_line(output: &str) -> &str {
    output
        .lines()
        .map(str::trim)
        .rfind(|line| !line.is_empty())
        .unwrap_or("no output")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_output_is_classified() {
        use ConnectProblem::{Denied, HostKeyUnknown, Other};
        let unknown = "No ED25519 host key is known for x and you have requested strict checking.\n\
                       Host key verification failed.";
        for (output, problem) in [
            ("root@10.0.0.1: Permission denied (publickey).", Denied),
            (unknown, HostKeyUnknown),
            ("kex_exchange_identification: read: reset", Other),
        ] {
            assert_eq!(ConnectProblem::classify(output), problem, "{output}");
        }
    }
}
