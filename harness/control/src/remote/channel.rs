//! A command that is running on a host, however the host is reached.

use tokio::io::{AsyncRead, AsyncWrite, BufReader};

/// The pipes of a running command. Dropping the channel closes them.
pub struct Channel {
    pub stdin: Box<dyn AsyncWrite + Send + Unpin>,
    pub stdout: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    pub stderr: Box<dyn AsyncRead + Send + Unpin>,
    /// What the pipes need to stay open.
    pub(super) owner: Box<dyn Send + Sync>,
}
