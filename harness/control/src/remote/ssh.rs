//! The SSH connection to one host, which is reopened when it is lost.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openssh::{ControlPersist, KnownHosts, SessionBuilder, Stdio};
use tokio::io::BufReader;
use tokio::sync::Mutex;
use tokio::time::sleep;
use tracing::debug;

use super::channel::{Channel, Ending};
use super::{ControlError, ssh_config};
use crate::cluster::{Host, Ssh};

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
    folder: PathBuf,
    current: Mutex<Option<Arc<openssh::Session>>>,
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
        let opened = Self {
            host: host.clone(),
            destination: options.host.clone(),
            config: ssh_config::write(host, options, folder)?,
            folder: folder.to_owned(),
            current: Mutex::new(None),
        };
        opened.connection().await?;
        Ok(Arc::new(opened))
    }

    pub(super) async fn start(self: &Arc<Self>, argv: &[&str]) -> Result<Channel, ControlError> {
        let mut child = self.spawn(argv).await?;
        Ok(Channel {
            stdin: Box::new(child.stdin().take().expect("stdin is piped")),
            stdout: BufReader::new(Box::new(child.stdout().take().expect("stdout is piped"))),
            stderr: Box::new(child.stderr().take().expect("stderr is piped")),
            ending: Box::pin(Arc::clone(self).wait(child)),
        })
    }

    /// Starts a command, reconnecting if necessary. Retrying is safe because the command has not
    /// started yet.
    async fn spawn(&self, argv: &[&str]) -> Result<Child, ControlError> {
        let mut pauses = BACKOFF_MS.iter();
        loop {
            let mut command = self.connection().await?.arc_command(argv[0]);
            command
                .args(&argv[1..])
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

    async fn wait(self: Arc<Self>, child: Child) -> Ending {
        match child.wait().await {
            Ok(status) => Ending::Exited(status.code()),
            // openssh reports any exit code 127 this way.
            Err(openssh::Error::Remote(error)) if error.kind() == ErrorKind::NotFound => {
                Ending::Exited(Some(127))
            }
            // This error means either a killed command or a lost connection.
            Err(openssh::Error::RemoteProcessTerminated) if self.is_alive().await => {
                Ending::Exited(None)
            }
            Err(error) => {
                self.disconnect().await;
                Ending::Lost(error.to_string())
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
                Err(error) => ControlError::connect(&self.host, &error),
            };
            match pauses.next() {
                Some(pause) if error.is_transient() && start.elapsed() < RETRY_WITHIN => {
                    sleep(Duration::from_millis(*pause)).await;
                }
                _ => return Err(error),
            }
        }
    }

    async fn is_alive(&self) -> bool {
        let connection = self.current.lock().await.clone();
        match connection {
            Some(connection) => connection.check().await.is_ok(),
            None => false,
        }
    }

    async fn disconnect(&self) {
        self.current.lock().await.take();
    }
}
