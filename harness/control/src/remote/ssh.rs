//! The SSH connection to one host, which is reopened when it is lost.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use openssh::{ControlPersist, KnownHosts, SessionBuilder, Stdio};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::sync::Mutex;
use tokio::time::sleep;
use tracing::debug;

use super::channel::Channel;
use super::forward::{self, Forwarded};
use super::login_shell::{self, WithoutGreeting};
use super::{ControlError, jump};
use crate::cluster::{Host, JumpLogin, Ssh};

/// The delays between attempts to connect.
const BACKOFF_MS: [u64; 5] = [50, 200, 500, 1_000, 2_000];
/// No new attempt to connect after this time: the host is down rather than busy.
const RETRY_WITHIN: Duration = Duration::from_secs(5);
/// `ssh` exits after this many idle seconds, in case the harness was killed.
const IDLE_SECONDS: std::num::NonZeroUsize = std::num::NonZeroUsize::new(60).expect("not zero");

type Child = openssh::Child<Arc<openssh::Session>>;

#[derive(Debug)]
pub(super) struct Connection {
    host: Host,
    destination: String,
    config: PathBuf,
    is_proxied: bool,
    folder: PathBuf,
    current: Mutex<Option<Arc<openssh::Session>>>,
    /// True while a task reopens the connection for [`Connection::forward`].
    is_reopening: AtomicBool,
}

impl Connection {
    /// Connects to a host. `folder` gets the configuration and the socket.
    pub(super) async fn open(
        host: &Host,
        options: &Ssh,
        folder: &Path,
    ) -> Result<Arc<Self>, ControlError> {
        // `ssh` would only warn, and then fail to authenticate.
        if let Some(key) = options.identity.as_ref().filter(|key| !key.exists()) {
            return Err(ControlError::key_missing(host, key));
        }
        let config = folder.join(format!("{}.conf", host.id));
        write_config(host, options, JumpLogin::Own, &config)?;
        if jump::login(options, &config).await == JumpLogin::Shared {
            write_config(host, options, JumpLogin::Shared, &config)?;
        }
        let opened = Self {
            host: host.clone(),
            destination: options.host.clone(),
            config,
            is_proxied: options.jump.is_some() || options.tunnel == Some(true),
            folder: folder.to_owned(),
            current: Mutex::new(None),
            is_reopening: AtomicBool::new(false),
        };
        opened.connection().await?;
        Ok(Arc::new(opened))
    }

    pub(super) async fn start(&self, argv: &[&str]) -> Result<Channel, ControlError> {
        let mut child = self.spawn().await?;
        let mut stdin = child.stdin().take().expect("stdin is piped");
        // Fails if the login has ended, which its outputs explain.
        let _ = stdin.write_all(login_shell::line(argv).as_bytes()).await;
        let stdout = child.stdout().take().expect("stdout is piped");
        let stderr = child.stderr().take().expect("stderr is piped");
        Ok(Channel {
            stdin: Box::new(stdin),
            stdout: BufReader::new(Box::new(WithoutGreeting::new(stdout))),
            stderr: Box::new(WithoutGreeting::new(stderr)),
            owner: Box::new(child),
        })
    }

    /// Connects from the host to a port. Clients give up sooner than a login may take, so a lost
    /// connection is reopened in the background.
    pub(super) async fn forward(
        self: &Arc<Self>,
        address: IpAddr,
        port: u16,
    ) -> io::Result<Forwarded> {
        let current = self.current.lock().await.clone();
        if let Some(current) = current {
            match forward::open(current.control_socket(), &address.to_string(), port).await {
                Err(error) if error.kind() == ErrorKind::NotConnected => {
                    let mut newest = self.current.lock().await;
                    newest.take_if(|newest| Arc::ptr_eq(newest, &current));
                }
                opened => return opened,
            }
        }
        if !self.is_reopening.swap(true, Ordering::Relaxed) {
            let this = Arc::clone(self);
            tokio::spawn(async move {
                if let Err(error) = this.connection().await {
                    debug!(%error, "cannot reopen a tunnel");
                }
                this.is_reopening.store(false, Ordering::Relaxed);
            });
        }
        let why = "the SSH tunnel is down";
        Err(io::Error::new(ErrorKind::HostUnreachable, why))
    }

    /// Starts a shell for a command, reconnecting if necessary. Retrying is safe because the command has not
    /// started yet.
    async fn spawn(&self) -> Result<Child, ControlError> {
        let mut pauses = BACKOFF_MS.iter();
        loop {
            let mut command = self.connection().await?.arc_raw_command(login_shell::START);
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            match (command.spawn().await, pauses.next()) {
                (Ok(child), _) => return Ok(child),
                (Err(error), Some(pause)) => {
                    debug!(host = self.host.name, %error, "cannot open a channel");
                    self.disconnect().await;
                    sleep(Duration::from_millis(*pause)).await;
                }
                (Err(error), None) => return Err(ControlError::connect(&self.host, &error)),
            }
        }
    }

    /// Returns the open connection, or opens a new one.
    async fn connection(&self) -> Result<Arc<openssh::Session>, ControlError> {
        let mut connection = self.current.lock().await;
        if let Some(connection) = connection.as_ref() {
            return Ok(Arc::clone(connection));
        }
        let mut builder = SessionBuilder::default();
        builder
            .known_hosts_check(KnownHosts::Strict)
            .config_file(&self.config)
            .control_directory(&self.folder)
            .control_persist(ControlPersist::IdleFor(IDLE_SECONDS));
        let mut pauses = BACKOFF_MS.iter();
        let start = Instant::now();
        loop {
            let error = match builder.connect_mux(&self.destination).await {
                Ok(new) => return Ok(Arc::clone(connection.insert(Arc::new(new)))),
                Err(error) => self.explain(&error).await,
            };
            match pauses.next() {
                Some(pause) if error.is_transient() && start.elapsed() < RETRY_WITHIN => {
                    sleep(Duration::from_millis(*pause)).await;
                }
                _ => return Err(error),
            }
        }
    }

    /// The error of a failed login, which may be that of a jump host.
    async fn explain(&self, error: &openssh::Error) -> ControlError {
        let cause = std::error::Error::source(error).map(ToString::to_string);
        if self.is_proxied && cause.is_some_and(|cause| jump::has_ended(&cause)) {
            let messages = jump::messages(&self.destination, &self.config).await;
            return ControlError::jump(&self.host, &messages);
        }
        ControlError::connect(&self.host, error)
    }

    pub(super) async fn disconnect(&self) {
        self.current.lock().await.take();
    }
}

fn write_config(host: &Host, ssh: &Ssh, login: JumpLogin, path: &Path) -> Result<(), ControlError> {
    let text = ssh
        .configuration(login)
        .map_err(|bad| ControlError::BadValue {
            host: host.name.clone(),
            what: bad.what,
            value: bad.value,
        })?;
    std::fs::write(path, text).map_err(|source| ControlError::Local {
        what: format!("cannot write {}", path.display()),
        source,
    })
}
