//! Why a connection between peers failed or ended.

use crate::encoding::Malformed;
use std::io;

#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionError {
    #[error("closed by the peer")]
    Closed,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("timed out")]
    TimedOut,
    #[error("{0}")]
    Malformed(#[from] Malformed),
    /// This node rejected the peer.
    #[error("{0}")]
    Rejected(&'static str),
    /// The peer refused this node. It is not authenticated, so its text is escaped.
    #[error("refused by the peer: {}", .0.escape_debug())]
    Refused(String),
}

impl ConnectionError {
    /// The reason to count in the metrics; `None` for errors that also happen to well-behaved
    /// peers.
    pub(super) fn reason(&self) -> Option<&'static str> {
        match self {
            ConnectionError::Malformed(Malformed(what)) | ConnectionError::Rejected(what) => {
                Some(what)
            }
            _ => None,
        }
    }
}
