//! Logs in to a host, becomes root, and starts the agent.

use std::time::Duration;

use ordeal_agent::requests::wire::READY;
use ordeal_agent::requests::{BUILD, PATH, PROGRAM_PATH};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::channel::Channel;
use super::error::ControlError;
use super::exec;
use crate::cluster::{Access, Host};
use crate::programs;

/// Rules in `sudoers` may allow only this form of a command, which earlier releases have used.
const LOGIN: &str = r#"export PATH="$1"; shift
if [ "$(id -u)" = 0 ]; then echo "login root|${SSH_CONNECTION-}"; exec "$@"; fi
echo "login $(id -un)|${SSH_CONNECTION-}"
exec sudo -n env "PATH=$PATH" timeout --kill-after=2 0 "$@""#;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);
const MESSAGE_BYTES_MAX: u64 = 32 << 10;

/// The command whose channel a [`Login`] takes.
pub(super) const COMMAND: [&str; 11] = [
    "sh",
    "-c",
    LOGIN,
    "ordeal",
    PATH,
    "sh",
    "-c",
    include_str!("bootstrap.sh"),
    "ordeal",
    PROGRAM_PATH,
    BUILD,
];

/// A host that has answered.
pub(super) struct Login<'a> {
    host: &'a Host,
    channel: Channel,
    user: String,
    /// The client's address and port, and the server's. Empty without SSH.
    pub(super) ends: Vec<String>,
}

impl<'a> Login<'a> {
    pub(super) async fn await_answer(
        host: &'a Host,
        channel: Channel,
    ) -> Result<Self, ControlError> {
        let mut login = Self {
            host,
            channel,
            user: String::new(),
            ends: Vec::new(),
        };
        let line = login.read_line(ANSWER_TIMEOUT).await?;
        let Some((user, ends)) = line
            .strip_prefix("login ")
            .and_then(|it| it.split_once('|'))
        else {
            let output = line + &login.last_words().await;
            return Err(match host.access {
                Access::Ssh(_) => ControlError::no_shell(host, &output),
                Access::Exec(_) => ControlError::no_shell(host, &exec::with_remedy(output.trim())),
            });
        };
        (login.user, login.ends) = (
            user.into(),
            ends.split_whitespace().map(String::from).collect(),
        );
        Ok(login)
    }

    /// Returns the channel of the running agent.
    pub(super) async fn start_agent(mut self) -> Result<Channel, ControlError> {
        let mut line = self.read_line(ANSWER_TIMEOUT).await?;
        while let Some(processor) = line.strip_prefix("upload ") {
            let program = programs::agent_for(processor.trim())
                .await
                .map_err(|why| self.failure(why))?;
            let stdin = &mut self.channel.stdin;
            let sending = async {
                stdin
                    .write_all(format!("{}\n", program.len()).as_bytes())
                    .await?;
                stdin.write_all(&program).await
            };
            // A write fails if the script has ended, which its outputs explain.
            let _ = timeout(UPLOAD_TIMEOUT, sending)
                .await
                .map_err(|_| ControlError::no_response(self.host, UPLOAD_TIMEOUT))?;
            line = self.read_line(UPLOAD_TIMEOUT).await?;
        }
        if line == READY {
            return Ok(self.channel);
        }
        let output = line + &self.last_words().await;
        Err(if is_refusal_of_sudo(&output) {
            ControlError::Sudo {
                host: self.host.name.clone(),
                user: self.user,
            }
        } else if output.contains("must have a tty to run sudo") {
            self.obstacle(
                "sudo has the setting `requiretty`",
                format!(
                    "run this on the host as root: \
                 echo 'Defaults:{} !requiretty' > /etc/sudoers.d/ordeal-tty",
                    self.user
                ),
            )
        } else if output.contains("sudo: process ") && output.contains("unexpected status") {
            self.obstacle(
                "sudo traces all that it starts (`log_subcmds` or `intercept`)",
                format!(
                    "run this on the host as root: \
                 echo 'Defaults:{} !log_subcmds, !intercept' > /etc/sudoers.d/ordeal-trace",
                    self.user
                ),
            )
        } else if output.contains("is not allowed to execute") {
            self.obstacle(
                &format!("sudoers does not let {} run `env` as root", self.user),
                "allow ALL commands, without exceptions".into(),
            )
        } else if output.trim().is_empty() {
            ControlError::no_shell(self.host, "the connection was closed")
        } else if output.contains("timeout") {
            self.obstacle(
                "`timeout` is missing, or is that of busybox",
                "install the package coreutils, with `apk add coreutils` on Alpine".into(),
            )
        } else {
            self.failure(output.trim().into())
        })
    }

    fn failure(&self, why: String) -> ControlError {
        ControlError::Agent {
            host: self.host.name.clone(),
            why,
            fix: None,
        }
    }

    fn obstacle(&self, why: &str, fix: String) -> ControlError {
        ControlError::Agent {
            host: self.host.name.clone(),
            why: why.into(),
            fix: Some(fix),
        }
    }

    /// Empty at the end of the output.
    async fn read_line(&mut self, limit: Duration) -> Result<String, ControlError> {
        let (mut line, mut output) = (
            Vec::new(),
            (&mut self.channel.stdout).take(MESSAGE_BYTES_MAX),
        );
        let _ = timeout(limit, output.read_until(b'\n', &mut line))
            .await
            .map_err(|_| ControlError::no_response(self.host, limit))?;
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    async fn last_words(&mut self) -> String {
        self.channel.stdin = Box::new(tokio::io::sink());
        let (mut text, Channel { stdout, stderr, .. }) = (Vec::new(), &mut self.channel);
        let _ = timeout(
            ANSWER_TIMEOUT,
            stdout
                .chain(stderr)
                .take(MESSAGE_BYTES_MAX)
                .read_to_end(&mut text),
        )
        .await;
        String::from_utf8_lossy(&text).into_owned()
    }
}

/// Knows the messages of sudo and of sudo-rs. Warnings may come before them.
fn is_refusal_of_sudo(stderr: &str) -> bool {
    let refusals = [
        "password is required",
        "authentication is required",
        "I'm afraid I can't",
    ];
    let mut messages = stderr
        .lines()
        .filter(|it| it.starts_with("sudo: ") || it.starts_with("sudo-rs: "));
    messages.any(|line| refusals.iter().any(|it| line.contains(it)))
}
