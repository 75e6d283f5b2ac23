//! The addresses of a peer.
//!
//! A peer has up to two: the one that the configuration or the operator names, and the one that the
//! peer itself advertises when it connects to this node. The second is the only one for a node that
//! joins, which must respond to the leader before it has a configuration. It also helps if the
//! first is outdated. Whether the right node listens there is verified by its ID, and by its
//! certificate if TLS is used.

use raft::Priority;
use std::net::SocketAddr;
use tokio::sync::watch;

/// The address and priority that a peer advertises when it connects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Advertised {
    pub(super) address: SocketAddr,
    pub(super) priority: Priority,
}

#[derive(Clone)]
pub(super) struct PeerAddresses {
    pub(super) configured: Option<String>,
    pub(super) advertised: watch::Receiver<Option<Advertised>>,
}

impl PeerAddresses {
    /// The distinct addresses, starting with `preferred` if it is one of them.
    pub(super) fn candidates(&mut self, preferred: Option<&String>) -> Vec<String> {
        let advertised = *self.advertised.borrow_and_update();
        let advertised = advertised.map(|advertised| advertised.address.to_string());
        let mut all: Vec<String> = self.configured.iter().cloned().chain(advertised).collect();
        all.dedup();
        all.sort_by_key(|address| Some(address) != preferred);
        all
    }

    /// Waits until the peer connects again.
    pub(super) async fn changed(&mut self) {
        if self.advertised.changed().await.is_err() {
            // The peer was removed, and this task is about to be aborted.
            std::future::pending::<()>().await;
        }
    }
}
