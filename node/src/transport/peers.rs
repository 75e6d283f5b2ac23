//! The known peers, and the connections to each.

use super::addresses::{Advertised, PeerAddresses};
use super::frame::{Hello, Lane};
use super::outbox::Outbox;
use super::{Inner, link};
use raft::{NodeId, Priority};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{oneshot, watch};
use tokio::task::AbortHandle;

/// Maximum number of connected peers that no configuration names. If there are more, the one that
/// connected first is disconnected: a real node connects again, and is soon configured.
pub(super) const UNCONFIGURED_MAX: usize = 64;

/// Maximum number of connections from one peer. It needs two, and may open new ones before this
/// node notices that the old ones are broken.
const CONNECTIONS_MAX: usize = 4;

pub(super) struct Peer {
    configured: Option<String>,
    advertised: watch::Sender<Option<Advertised>>,
    /// The open connections from the peer, by number. Each is closed when its sender is dropped.
    incoming: BTreeMap<u64, oneshot::Sender<()>>,
    pub(super) urgent: Arc<Outbox>,
    pub(super) bulk: Arc<Outbox>,
    tasks: [AbortHandle; 2],
}

impl Peer {
    pub(super) fn outbox(&self, lane: Lane) -> &Arc<Outbox> {
        match lane {
            Lane::Urgent => &self.urgent,
            Lane::Bulk => &self.bulk,
        }
    }

    /// The priority that the peer advertises; the default until it has connected.
    pub(super) fn priority(&self) -> Priority {
        self.advertised
            .borrow()
            .map_or(Priority::default(), |advertised| advertised.priority)
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// An open connection from a peer. While it exists the peer is not forgotten, so that it can get
/// responses.
pub(super) struct Incoming {
    inner: Arc<Inner>,
    id: NodeId,
    number: u64,
    /// Completes when the connection is to be closed.
    pub(super) closing: oneshot::Receiver<()>,
}

impl Drop for Incoming {
    fn drop(&mut self) {
        let mut peers = self.inner.peers.write();
        let Some(peer) = peers.get_mut(&self.id) else {
            return;
        };
        if peer.incoming.remove(&self.number).is_none() {
            return;
        }
        if peer.incoming.is_empty() && peer.configured.is_none() {
            peers.remove(&self.id);
            drop(peers);
            // The tasks that would report this were aborted.
            self.inner.disconnected(self.id);
        }
    }
}

impl Inner {
    /// Registers a connection from a peer.
    pub(super) fn register_incoming(self: &Arc<Self>, hello: &Hello, from: SocketAddr) -> Incoming {
        let mut address = hello.listen_address;
        if address.ip().is_unspecified() {
            address.set_ip(from.ip());
        }
        let number = self.next_incoming.fetch_add(1, Ordering::Relaxed);
        let mut peers = self.peers.write();
        let unconfigured = || peers.iter().filter(|(_, peer)| peer.configured.is_none());
        let forgotten =
            if unconfigured().count() >= UNCONFIGURED_MAX && !peers.contains_key(&hello.from) {
                let oldest =
                    unconfigured().min_by_key(|(_, peer)| peer.incoming.keys().next().copied());
                let oldest = oldest.map(|(id, _)| *id);
                oldest.inspect(|id| drop(peers.remove(id)))
            } else {
                None
            };
        let peer = peers
            .entry(hello.from)
            .or_insert_with(|| self.new_peer(hello.from, None, None, BTreeMap::new()));
        let (close, closing) = oneshot::channel();
        peer.incoming.insert(number, close);
        if peer.incoming.len() > CONNECTIONS_MAX {
            peer.incoming.pop_first();
        }
        let new = Advertised {
            address,
            priority: hello.priority,
        };
        // Sent even if nothing changed: the peer is up, so this node reconnects at once.
        peer.advertised.send_replace(Some(new));
        drop(peers);
        if let Some(id) = forgotten {
            self.disconnected(id);
        }
        Incoming {
            inner: Arc::clone(self),
            id: hello.from,
            number,
            closing,
        }
    }

    /// See [`Transport::set_peers`](super::Transport::set_peers).
    pub(super) fn set_peers(self: &Arc<Self>, addresses: &BTreeMap<NodeId, String>) {
        let mut peers = self.peers.write();
        let mut disconnected = Vec::new();
        peers.retain(|id, peer| {
            let keep = addresses.contains_key(id) || !peer.incoming.is_empty();
            if !keep {
                disconnected.push(*id);
            }
            keep
        });
        for (id, peer) in &mut *peers {
            let configured = addresses.get(id);
            if peer.configured.as_ref() != configured {
                let advertised = *peer.advertised.borrow();
                let incoming = std::mem::take(&mut peer.incoming);
                *peer = self.new_peer(*id, configured.cloned(), advertised, incoming);
                disconnected.push(*id);
            }
        }
        for (&id, address) in addresses {
            if id != self.options.id && !peers.contains_key(&id) {
                peers.insert(
                    id,
                    self.new_peer(id, Some(address.clone()), None, BTreeMap::new()),
                );
            }
        }
        drop(peers);
        for &peer in &disconnected {
            self.fail_requests(peer);
        }
        self.report_unreachable(disconnected);
    }

    /// Fails the pending requests to a peer and reports it as unreachable.
    pub(super) fn disconnected(&self, peer: NodeId) {
        self.fail_requests(peer);
        self.receiver.unreachable(peer);
    }

    /// Creates a peer and starts the tasks that connect to it.
    fn new_peer(
        self: &Arc<Self>,
        id: NodeId,
        configured: Option<String>,
        advertised: Option<Advertised>,
        incoming: BTreeMap<u64, oneshot::Sender<()>>,
    ) -> Peer {
        let advertised = watch::Sender::new(advertised);
        let addresses = PeerAddresses {
            configured: configured.clone(),
            advertised: advertised.subscribe(),
        };
        let connect = |lane| {
            let outbox = Arc::new(Outbox::new(self.options.queue_len_max));
            let inner = Arc::clone(self);
            let task = link::run(inner, id, addresses.clone(), lane, Arc::clone(&outbox));
            (outbox, self.runtime.spawn(task).abort_handle())
        };
        let (urgent, urgent_task) = connect(Lane::Urgent);
        let (bulk, bulk_task) = connect(Lane::Bulk);
        Peer {
            configured,
            advertised,
            incoming,
            urgent,
            bulk,
            tasks: [urgent_task, bulk_task],
        }
    }
}
