//! The connection to one host, and the commands that run over it.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tracing::{debug, warn};

use super::channel::{Channel, Ending};
use super::output::Output;
use super::route::Tunnel;
use super::shells::{INPUT_BYTES_MAX, Shells};
use super::{ControlError, exec, ssh};
use crate::cluster::{Access, Host};
use crate::programs;

/// The maximum number of concurrent channels. The default limit of `sshd` is ten.
const CHANNELS: usize = 8;
/// The default timeout of a command.
const TIMEOUT: Duration = Duration::from_secs(30);
/// `sshd` forbids a tunnel at once. A longer silence is a firewall that admits only the jump host.
const PROHIBITION_WITHIN: Duration = Duration::from_secs(1);
/// The maximum output of a command.
const OUTPUT_MEBIBYTES_MAX: u64 = 64;
/// Added to a command's timeout for network delays.
const GRACE: Duration = Duration::from_secs(5);

/// A command to run on a host.
#[derive(Clone, Debug)]
pub struct Call {
    argv: Vec<String>,
    stdin: Vec<u8>,
    limit: Duration,
    /// Run as the login user instead of root.
    without_sudo: bool,
}

impl Call {
    pub fn new<S: AsRef<str>>(argv: impl IntoIterator<Item = S>) -> Self {
        Self {
            argv: argv
                .into_iter()
                .map(|part| part.as_ref().to_owned())
                .collect(),
            stdin: Vec::new(),
            limit: TIMEOUT,
            without_sudo: false,
        }
    }

    /// A shell script. The arguments are passed as `$1`, `$2`, …
    pub fn script<S: AsRef<str>>(
        script: &'static str,
        arguments: impl IntoIterator<Item = S>,
    ) -> Self {
        let mut call = Self::new(["sh", "-c", script, "ordeal"]);
        call.argv
            .extend(arguments.into_iter().map(|part| part.as_ref().to_owned()));
        call
    }

    #[must_use]
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = bytes.into();
        self
    }

    /// Sets the timeout.
    #[must_use]
    pub fn limit(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// The command for messages. Scripts are reduced to their first line.
    fn display(&self) -> String {
        let part = |part: &String| match part.split_once('\n') {
            Some((first, _)) => format!("{first} …"),
            None => part.clone(),
        };
        self.argv.iter().map(part).collect::<Vec<_>>().join(" ")
    }
}

/// A connection to one host.
#[derive(Debug)]
pub struct Session {
    host: Host,
    transport: Transport,
    login: Login,
    channels: Semaphore,
}

#[derive(Debug)]
enum Transport {
    Ssh(Arc<ssh::Connection>),
    /// See [`Access::Exec`].
    Exec(Shells),
}

/// The login user, and the address that the host sees as the source of the connection.
#[derive(Debug, Default)]
struct Login {
    user: String,
    is_root: bool,
    from: Option<IpAddr>,
    /// True if connections to the host's ports go through SSH.
    is_tunnelled: bool,
}

/// Reads the output of a command.
async fn read(pipe: impl AsyncRead + Unpin) -> io::Result<Vec<u8>> {
    let mut output = Vec::new();
    let max = OUTPUT_MEBIBYTES_MAX << 20;
    pipe.take(max + 1).read_to_end(&mut output).await?;
    if output.len() as u64 > max {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(output)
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

impl Session {
    /// Connects to a host and checks that commands can run as root.
    pub(super) async fn connect(host: &Host, folder: &Path) -> Result<Self, ControlError> {
        let transport = match &host.access {
            Access::Ssh(options) => {
                Transport::Ssh(ssh::Connection::open(host, options, folder).await?)
            }
            Access::Exec(command) => Transport::Exec(Shells::new(command)),
        };
        let mut session = Self {
            host: host.clone(),
            transport,
            login: Login::default(),
            channels: Semaphore::new(CHANNELS),
        };
        let script = "id -u; id -un; echo \"$SSH_CONNECTION\"";
        let mut call = Call::new(["sh", "-c", script]);
        call.without_sudo = true;
        let output = session.run_with(call).await?;
        let mut lines = output.stdout.lines();
        let Some(Ok(user_id)) = lines.next().map(str::parse::<u32>) else {
            let output = format!("{}\n{}", output.stdout, output.stderr);
            return Err(ControlError::no_shell(host, &output));
        };
        session.login.is_root = user_id == 0;
        session.login.user = lines.next().unwrap_or_default().to_owned();
        // The client's address and port, and the server's.
        let ends: Vec<&str> = lines.next().unwrap_or_default().split(' ').collect();
        session.login.from = match session.transport {
            Transport::Ssh(_) => ends[0].parse().ok(),
            Transport::Exec(_) => exec::source_address(host.address),
        };
        if !session.login.is_root {
            session.run(["true"]).await?;
        }
        session.login.is_tunnelled = session.needs_tunnel() && session.can_forward(&ends).await;
        Ok(session)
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
    async fn can_forward(&self, ends: &[&str]) -> bool {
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
        self.login.is_tunnelled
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
        is_proxied && other.name != self.host.name && self.login.from.is_some_and(is_from_it)
    }

    /// Makes the next command log in again. A host that was reset has not closed the connection.
    pub async fn disconnect(&self) {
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
        self.login.from
    }

    /// Runs a command. A nonzero exit code is an error.
    pub async fn run<S: AsRef<str>>(
        &self,
        argv: impl IntoIterator<Item = S>,
    ) -> Result<Output, ControlError> {
        self.run_with(Call::new(argv)).await
    }

    /// Like [`run`](Self::run), with options.
    pub async fn run_with(&self, call: Call) -> Result<Output, ControlError> {
        let command = call.display();
        let output = self.attempt(call).await?;
        if output.code == Some(0) {
            return Ok(output);
        }
        if is_refusal_of_sudo(&output.stderr) {
            return Err(ControlError::Sudo {
                host: self.host.name.clone(),
                user: self.login.user.clone(),
            });
        }
        let message = [&output.stderr, &output.stdout]
            .into_iter()
            .find(|text| !text.trim().is_empty());
        Err(ControlError::Failed {
            host: self.host.name.clone(),
            command,
            status: output
                .code
                .map_or("killed".into(), |code| format!("exit {code}")),
            output: message.map_or("no output", |text| text.trim()).to_owned(),
        })
    }

    /// Runs a command and returns its output, whatever the exit code.
    pub async fn attempt(&self, call: Call) -> Result<Output, ControlError> {
        let channel = self.channels.acquire().await;
        let _channel = channel.expect("the semaphore is never closed");
        let start = Instant::now();
        let limit = call.limit;
        let output = timeout(limit + GRACE, self.exchange(&call)).await;
        debug!(
            host = self.host.name,
            command = call.display(),
            elapsed_ms = start.elapsed().as_millis(),
            "ran"
        );
        match output {
            // `timeout` on the host returns this code when it kills the command.
            Ok(Ok(output)) if output.code == Some(124) && start.elapsed() >= limit => {}
            Ok(done) => return done,
            Err(_) => {}
        }
        Err(ControlError::Timeout {
            host: self.host.name.clone(),
            command: call.display(),
            limit,
        })
    }

    async fn exchange(&self, call: &Call) -> Result<Output, ControlError> {
        let lost = |why: String| ControlError::Lost {
            host: self.host.name.clone(),
            command: call.display(),
            why,
        };
        let unread = |error: io::Error| match error.kind() {
            ErrorKind::FileTooLarge => ControlError::Failed {
                host: self.host.name.clone(),
                command: call.display(),
                status: "stopped".into(),
                output: format!("more than {OUTPUT_MEBIBYTES_MAX} MiB of output"),
            },
            _ => lost(error.to_string()),
        };
        if let Transport::Exec(shells) = &self.transport
            && call.stdin.len() <= INPUT_BYTES_MAX
        {
            let (shell, argv) = (shells.take()?, self.argv(call));
            return shells
                .run(shell, &argv, &call.stdin, OUTPUT_MEBIBYTES_MAX << 20)
                .await
                .map_err(unread);
        }
        let Channel {
            mut stdin,
            stdout,
            stderr,
            ending,
        } = self.start(call, !call.stdin.is_empty()).await?;
        let feed = async {
            // Fails if the command exits without reading all input, which is not an error.
            let _ = stdin.write_all(&call.stdin).await;
            drop(stdin);
            Ok(())
        };
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        let ((), stdout, stderr) =
            tokio::try_join!(feed, read(stdout), read(stderr)).map_err(unread)?;
        let (stdout, mut stderr) = (text(stdout), text(stderr));
        let code = match ending.await {
            Ending::Exited(code) => code,
            Ending::InStderr => Some(exec::take_exit_code(&mut stderr).map_err(lost)?),
            Ending::Lost(why) => return Err(lost(why)),
        };
        Ok(Output {
            code,
            stdout,
            stderr,
        })
    }

    /// Starts a command as root, under its time limit. A limit of zero means none.
    pub async fn open_channel(&self, call: &Call) -> Result<Channel, ControlError> {
        self.start(call, true).await
    }

    async fn start(&self, call: &Call, has_input: bool) -> Result<Channel, ControlError> {
        let argv = self.argv(call);
        let argv: Vec<&str> = argv.iter().map(String::as_str).collect();
        match &self.transport {
            Transport::Ssh(connection) => connection.start(&argv, has_input).await,
            Transport::Exec(shells) => exec::start(&shells.exec, &argv),
        }
    }

    /// The words that run a command as root, under its time limit.
    fn argv(&self, call: &Call) -> Vec<String> {
        let path = format!("PATH={}", programs::PATH);
        let seconds = format!("{:.3}", call.limit.as_secs_f64());
        let mut argv = Vec::new();
        if !call.without_sudo && !self.login.is_root {
            argv.extend(["sudo", "-n"]);
        }
        argv.extend(["env", &path, "timeout", "--kill-after=2", &seconds]);
        argv.into_iter()
            .map(str::to_owned)
            .chain(call.argv.iter().cloned())
            .collect()
    }
}
