//! Connections between the nodes: to each peer, one for the data of all groups, and one for the
//! heartbeats and votes that must not wait behind it.
//!
//! Messages may be lost, and are not kept for a peer that is not connected. Requests get a response
//! or an error, which tells whether the request may have been executed. The transport does not
//! interpret messages.

mod addresses;
mod codec;
mod error;
mod frame;
mod handshake;
mod link;
mod listener;
mod outbox;
mod peers;
mod seal;
mod secret;
mod stream;

#[cfg(test)]
mod tests;

pub(crate) use frame::{Request, Response, SnapshotPiece};
pub(crate) use secret::Secrets;
pub(crate) use stream::PeerTls;

use crate::diagnostics::warnings::Warnings;
use crate::encoding::GroupId;
use crate::lineage::Lineage;
use frame::{Hello, Lane};
use parking_lot::{Mutex, RwLock};
use peers::Peer;
use raft::{Envelope, Message, NodeId, Priority};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::{AbortHandle, JoinHandle};

/// Why nodes of different lineages refuse each other.
const ANOTHER_HISTORY: &str = "data of another history";
/// A refused peer that has not retried for this long is assumed to have stopped.
const REFUSAL_TTL: Duration = link::BACKOFF_REFUSED.saturating_mul(6);
/// Maximum number of peers whose lineage is remembered.
const LINEAGES_MAX: usize = 1_024;

#[derive(Clone, Debug)]
pub(crate) struct TransportOptions {
    pub(crate) id: NodeId,
    /// Peers must have the same cluster name.
    pub(crate) cluster: String,
    /// A random number for this process, by which peers notice that it has restarted.
    pub(crate) process: u64,
    /// See [`Transport::set_lineage`].
    pub(crate) lineage: Option<Lineage>,
    /// While this node has no lineage, it refuses peers that have another one than this.
    pub(crate) joins_only: Option<Lineage>,
    /// Peers must know one of these secrets.
    pub(crate) secrets: Arc<Secrets>,
    /// Advertised to the peers.
    pub(crate) priority: Priority,
    pub(crate) tls: Option<PeerTls>,
    /// Bytes that may wait for a peer's socket; messages beyond that are dropped.
    pub(crate) queue_len_max: usize,
    /// For the bug `heartbeats-behind-data`: all messages take the urgent lane.
    pub(crate) mixes_lanes: bool,
}

impl TransportOptions {
    /// Default length of a queue: enough for hundreds of large appends.
    pub(crate) const QUEUE_LEN_MAX: usize = 16 << 20;
}

/// Receives everything that arrives. Called by the tasks of the connections, so it must not block.
pub(crate) trait Receiver: Send + Sync + 'static {
    /// Messages that arrived together, in the order in which they were sent, and the lineage of the
    /// sender.
    fn messages(&self, from: NodeId, lineage: Option<Lineage>, messages: Vec<(GroupId, Message)>);

    fn request(&self, from: NodeId, request: Request, reply: Reply);

    /// Data from the peer has been arriving for a while. Called repeatedly until it is complete.
    fn receiving(&self, from: NodeId);

    /// A connection to or from a peer was opened. `restarted` is true if the peer has
    /// restarted; no messages that it sent before that will be delivered any more.
    fn connected(&self, peer: NodeId, restarted: bool);

    /// Messages to the peer were lost, because the connection broke or the queue is full.
    fn unreachable(&self, peer: NodeId);
}

/// Why a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    /// The request was not sent, so it was not executed.
    #[error("not connected to the node")]
    NotSent,
    /// The request may have been executed.
    #[error("no response from the node")]
    NoResponse,
}

/// Sends the response to a request.
#[derive(Debug)]
pub(crate) struct Reply {
    inner: Arc<Inner>,
    to: NodeId,
    id: u64,
}

impl Reply {
    /// Sends the response. If that fails, the other side's request times out.
    pub(crate) fn send(self, response: &Response) {
        if let Some(peer) = self.inner.peers.read().get(&self.to) {
            let _ = peer
                .outbox(Lane::of_response(response))
                .response(self.id, response);
        }
    }
}

/// A request that waits for its response.
struct Pending {
    to: NodeId,
    is_snapshot_piece: bool,
    answer: oneshot::Sender<Response>,
}

struct Inner {
    options: TransportOptions,
    listen_address: SocketAddr,
    receiver: Arc<dyn Receiver>,
    peers: RwLock<BTreeMap<NodeId, Peer>>,
    waiting: Mutex<HashMap<u64, Pending>>,
    next_request: AtomicU64,
    runtime: tokio::runtime::Handle,
    /// Tasks of accepted connections, aborted with the transport.
    accepted: Mutex<Vec<AbortHandle>>,
    /// The latest known process of each peer.
    processes: Mutex<BTreeMap<NodeId, u64>>,
    /// This node's lineage. Connections are reopened when a change is announced.
    lineage: watch::Sender<Option<Lineage>>,
    /// The lineage of each peer, including refused ones, and the time of its last handshake.
    lineages: Mutex<BTreeMap<NodeId, (Lineage, Instant)>>,
    next_incoming: AtomicU64,
    /// Total size of all partially received frames.
    incomplete_len: AtomicUsize,
    warnings: Warnings,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

impl Inner {
    fn track(&self, task: AbortHandle) {
        let mut accepted = self.accepted.lock();
        accepted.retain(|task| !task.is_finished());
        accepted.push(task);
    }

    /// A connection to or from a peer was opened.
    fn connected(&self, peer: NodeId, process: u64) {
        let mut processes = self.processes.lock();
        let before = processes.insert(peer, process);
        let restarted = before.is_some_and(|before| before != process);
        self.receiver.connected(peer, restarted);
    }

    /// Delivers messages. Returns false if the peer has restarted since it sent them.
    fn messages(&self, from: &Hello, messages: Vec<(GroupId, Message)>) -> bool {
        let processes = self.processes.lock();
        let current = processes
            .get(&from.from)
            .is_none_or(|known| *known == from.process);
        if current && !messages.is_empty() {
            self.receiver.messages(from.from, from.lineage, messages);
        }
        current
    }

    /// Records a peer's lineage. Returns false, with a warning, if it differs from this node's.
    fn shares_history(&self, peer: NodeId, own: Option<Lineage>, theirs: Option<Lineage>) -> bool {
        let mut lineages = self.lineages.lock();
        match theirs {
            None => drop(lineages.remove(&peer)),
            Some(theirs) if lineages.len() < LINEAGES_MAX || lineages.contains_key(&peer) => {
                lineages.insert(peer, (theirs, Instant::now()));
            }
            Some(_) => {}
        }
        let own = own.or(self.options.joins_only);
        let compatible = Lineage::are_compatible(own, theirs);
        if let (false, Some(own), Some(theirs)) = (compatible, own, theirs)
            && let Some(similar) = self.warnings.due(ANOTHER_HISTORY)
        {
            tracing::warn!(
                peer, similar, own_lineage = %own, its_lineage = %theirs,
                "refused a peer with data of another history: one of the two nodes belongs to another \
                 cluster, or to this one before it was restored or recovered; stop that node, move its \
                 data aside, and add it again"
            );
        }
        compatible
    }

    /// Fails the requests to a peer whose connection broke, rather than let them time out.
    fn fail_requests(&self, peer: NodeId) {
        self.waiting.lock().retain(|_, it| it.to != peer);
    }

    /// Fails the snapshot pieces sent to a peer that has reconnected, and may have lost its
    /// responses. A piece has a long timeout, and is safe to send again. Other requests are not.
    fn fail_pieces(&self, peer: NodeId) {
        let mut waiting = self.waiting.lock();
        waiting.retain(|_, it| it.to != peer || !it.is_snapshot_piece);
    }

    /// Reports peers as unreachable, from another task because the caller may hold a lock that the
    /// receiver needs.
    fn report_unreachable(&self, peers: Vec<NodeId>) {
        let receiver = Arc::clone(&self.receiver);
        self.runtime.spawn(async move {
            for peer in peers {
                receiver.unreachable(peer);
            }
        });
    }

    fn response(&self, from: NodeId, id: u64, response: Response) {
        let mut waiting = self.waiting.lock();
        if waiting.get(&id).is_some_and(|it| it.to == from) {
            let pending = waiting.remove(&id).expect("checked above");
            // The caller may have timed out.
            let _ = pending.answer.send(response);
        }
    }
}

/// Removes a waiting request when the caller stops waiting for whatever reason.
struct Waiting<'a> {
    inner: &'a Inner,
    id: u64,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.inner.waiting.lock().remove(&self.id);
    }
}

/// The connections to all peers. They are closed when it is dropped.
#[derive(Debug)]
pub(crate) struct Transport {
    inner: Arc<Inner>,
    listener: JoinHandle<()>,
}

impl Transport {
    /// Starts to accept peers. Must be called within a tokio runtime.
    pub(crate) fn start(
        options: TransportOptions,
        listener: TcpListener,
        receiver: Arc<dyn Receiver>,
    ) -> Transport {
        let inner = Arc::new(Inner {
            lineage: watch::Sender::new(options.lineage),
            options,
            listen_address: listener.local_addr().expect("a listener has an address"),
            receiver,
            peers: RwLock::default(),
            waiting: Mutex::default(),
            // Random, so that responses to an earlier process's requests match no new request.
            next_request: AtomicU64::new(rand::random()),
            runtime: tokio::runtime::Handle::current(),
            accepted: Mutex::default(),
            processes: Mutex::default(),
            lineages: Mutex::default(),
            next_incoming: AtomicU64::new(0),
            incomplete_len: AtomicUsize::new(0),
            warnings: Warnings::default(),
        });
        let listener = tokio::spawn(listener::run(Arc::clone(&inner), listener));
        Transport { inner, listener }
    }

    /// Sets the peers and their addresses: connects to new ones and disconnects from removed ones,
    /// unless they are connected to this node. Entries for this node itself are ignored.
    pub(crate) fn set_peers(&self, addresses: &BTreeMap<NodeId, String>) {
        self.inner.set_peers(addresses);
    }

    /// Sets the lineage of this node's data, once it has any. Peers of other lineages are refused.
    pub(crate) fn set_lineage(&self, lineage: Lineage) {
        let lineages = self.inner.lineages.lock();
        // When a cluster is bootstrapped, the connections between its first nodes remain open.
        let reconnects =
            lineage != Lineage::FIRST || lineages.values().any(|(theirs, _)| *theirs != lineage);
        drop(lineages);
        self.inner.lineage.send_if_modified(|own| {
            *own = Some(lineage);
            reconnects
        });
    }

    /// Replaces [`Lineage::FIRST`] at the same time as the peers do. Connections remain open.
    pub(crate) fn rename_lineage(&self, lineage: Lineage) {
        for (theirs, _) in self.inner.lineages.lock().values_mut() {
            if *theirs == Lineage::FIRST {
                *theirs = lineage;
            }
        }
        self.inner.lineage.send_if_modified(|own| {
            *own = Some(lineage);
            false
        });
    }

    /// The connected peers that had a lineage at their last handshake.
    pub(crate) fn peers_with_data(&self) -> BTreeSet<NodeId> {
        let mut peers: BTreeSet<NodeId> = self.inner.lineages.lock().keys().copied().collect();
        peers.retain(|peer| self.is_connected(*peer));
        peers
    }

    /// The lineage that a peer had when it connected last.
    pub(crate) fn lineage(&self, peer: NodeId) -> Option<Lineage> {
        self.inner.lineages.lock().get(&peer).map(|known| known.0)
    }

    /// The peers that are refused because of their lineage.
    pub(crate) fn refused(&self) -> Vec<(NodeId, Lineage)> {
        let own = self
            .inner
            .lineage
            .borrow()
            .or(self.inner.options.joins_only);
        let lineages = self.inner.lineages.lock();
        let refused = lineages.iter().filter(|(_, (theirs, seen))| {
            seen.elapsed() < REFUSAL_TTL && !Lineage::are_compatible(own, Some(*theirs))
        });
        refused.map(|(id, (theirs, _))| (*id, *theirs)).collect()
    }

    /// Queues messages of a group until the next [`flush`](Self::flush). Messages that cannot be
    /// queued are dropped, and the peer is reported as unreachable.
    pub(crate) fn queue(&self, group: GroupId, envelopes: &[Envelope]) {
        let mut lost = Vec::new();
        let peers = self.inner.peers.read();
        for Envelope { to, message } in envelopes {
            crate::diagnostics::trace::sent(group, *to, message);
            let lane = if self.inner.options.mixes_lanes {
                Lane::Urgent
            } else {
                Lane::of_message(message)
            };
            let queued = peers
                .get(to)
                .is_some_and(|peer| peer.outbox(lane).message(group, message).is_ok());
            if !queued && !lost.contains(to) {
                lost.push(*to);
            }
        }
        drop(peers);
        if !lost.is_empty() {
            metrics::counter!("ordeal_peer_messages_dropped_total").increment(lost.len() as u64);
            self.inner.report_unreachable(lost);
        }
    }

    /// Sends the queued messages: one system call for each connection, if its socket accepts them.
    pub(crate) fn flush(&self) {
        for peer in self.inner.peers.read().values() {
            peer.urgent.flush();
            peer.bulk.flush();
        }
    }

    /// True if heartbeats can be sent to the peer.
    pub(crate) fn is_connected(&self, peer: NodeId) -> bool {
        self.inner
            .peers
            .read()
            .get(&peer)
            .is_some_and(|peer| peer.urgent.is_connected())
    }

    /// True if the latest attempt to connect has failed. False during the first attempt.
    pub(crate) fn is_unreachable(&self, peer: NodeId) -> bool {
        let peers = self.inner.peers.read();
        peers.get(&peer).is_none_or(|it| it.urgent.is_unreachable())
    }

    /// True if the node with this ID accepts a connection at the address. It need not be a peer yet.
    pub(crate) async fn probe(&self, id: NodeId, address: &str) -> bool {
        let lineage = *self.inner.lineage.borrow();
        let connected = link::connect(&self.inner, id, address, Lane::Bulk, lineage).await;
        if let Err(error) = &connected {
            tracing::info!(peer = id, address, "no answer to a probe: {error}");
        }
        connected.is_ok()
    }

    /// The priority that a peer advertises.
    pub(crate) fn priority(&self, peer: NodeId) -> Priority {
        let peers = self.inner.peers.read();
        peers.get(&peer).map_or(Priority::default(), Peer::priority)
    }

    /// Sends a request and waits for the response.
    pub(crate) async fn request(
        &self,
        to: NodeId,
        request: &Request,
        response_timeout: Duration,
    ) -> Result<Response, RequestError> {
        let id = self.inner.next_request.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let pending = Pending {
            to,
            is_snapshot_piece: matches!(request, Request::Snapshot(_)),
            answer,
        };
        self.inner.waiting.lock().insert(id, pending);
        let _waiting = Waiting {
            inner: &self.inner,
            id,
        };
        let outbox = {
            let peers = self.inner.peers.read();
            let peer = peers.get(&to).ok_or(RequestError::NotSent)?;
            Arc::clone(peer.outbox(Lane::of_request(request)))
        };
        outbox
            .request(id, request)
            .map_err(|_| RequestError::NotSent)?;
        match tokio::time::timeout(response_timeout, answered).await {
            Ok(Ok(response)) => Ok(response),
            _ => Err(RequestError::NoResponse),
        }
    }
}

impl Drop for Transport {
    fn drop(&mut self) {
        self.listener.abort();
        for task in &*self.inner.accepted.lock() {
            task.abort();
        }
        self.inner.peers.write().clear();
    }
}
