//! A command that is running on a host, however the host is reached.

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, BufReader};

/// The pipes of a running command. Dropping the channel closes them.
pub struct Channel {
    pub stdin: Box<dyn AsyncWrite + Send + Unpin>,
    pub stdout: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    pub stderr: Box<dyn AsyncRead + Send + Unpin>,
    pub(super) ending: BoxFuture<'static, Ending>,
}

pub(super) enum Ending {
    /// The exit code, or `None` if a signal killed the command.
    Exited(Option<i32>),
    /// The command's standard error has the exit code, unless the connection was lost.
    InStderr,
    /// The connection was lost, for this reason.
    Lost(String),
}
