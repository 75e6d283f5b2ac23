//! Connections from peers: verifies that the peer belongs to the cluster, and delivers its frames.

use super::error::ConnectionError;
use super::frame::{self, FRAME_LEN_MAX, Frame, HELLO_LEN_MAX, Hello, Lane, Welcome};
use super::link::{PING_INTERVAL, set_socket_options};
use super::peers::Incoming;
use super::seal::Seal;
use super::stream::Stream;
use super::{ANOTHER_HISTORY, Inner, Reply, handshake};
use crate::bugs::failpoint::Failpoint;
use crate::encoding::GroupId;
use bytes::BytesMut;
use raft::Message;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent handshakes.
const HANDSHAKES_MAX: usize = 256;
/// A connection without any data for this long is closed.
const SILENCE_MAX: Duration = PING_INTERVAL.saturating_mul(10);
/// A connection is closed if a frame takes longer than this to arrive.
const FRAME_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two reports that data is still arriving.
const RECEIVING_INTERVAL: Duration = Duration::from_millis(50);
/// The read buffer grows in blocks of this length. The commands of received entries refer to them.
const BLOCK_LEN: usize = 64 << 10;
/// It grows by at most this much more for a long frame.
const GROWTH_LEN_MAX: usize = 4 << 20;
/// A block with less free space than this is not used for further reads.
const FREE_LEN_MIN: usize = 4 << 10;
/// Maximum size of all incomplete frames together, apart from the first block of each.
const INCOMPLETE_LEN_MAX: usize = 3 * FRAME_LEN_MAX;

/// Accepts connections until aborted.
pub(super) async fn run(inner: Arc<Inner>, listener: TcpListener) {
    let mut handshakes: Vec<(IpAddr, AbortHandle)> = Vec::new();
    loop {
        let (tcp, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(e) => {
                // Probably out of file descriptors: wait until some are closed.
                if let Some(similar) = inner.warnings.due("accept") {
                    tracing::warn!(similar, "cannot accept a connection from a peer: {e}");
                }
                sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        handshakes.retain(|(_, handshake)| !handshake.is_finished());
        if handshakes.len() == HANDSHAKES_MAX
            && let Some(at) = handshake_to_abandon(&handshakes)
        {
            handshakes.remove(at).1.abort();
        }
        let greeting = tokio::spawn(greet(Arc::clone(&inner), tcp, address)).abort_handle();
        inner.track(greeting.clone());
        handshakes.push((address.ip(), greeting));
    }
}

/// The oldest handshake of the address that has the most. A flood from one host then displaces only
/// its own connections, and not that of a distant peer.
fn handshake_to_abandon<T>(handshakes: &[(IpAddr, T)]) -> Option<usize> {
    let mut counts: HashMap<IpAddr, usize> = HashMap::new();
    for (address, _) in handshakes {
        *counts.entry(*address).or_default() += 1;
    }
    (0..handshakes.len()).min_by_key(|at| Reverse(counts[&handshakes[*at].0]))
}

/// Performs the handshake with a peer, and then serves the connection in a task of its own.
async fn greet(inner: Arc<Inner>, tcp: TcpStream, address: SocketAddr) {
    let lineage = inner.lineage.subscribe();
    let greeted = timeout(HANDSHAKE_TIMEOUT, authenticate(&inner, tcp, address)).await;
    let (stream, received, (hello, seal), incoming) = match greeted {
        Ok(Ok(accepted)) => accepted,
        Ok(Err(error)) => return report(&inner, address, &error),
        Err(_) => return report(&inner, address, &ConnectionError::Rejected("no hello")),
    };
    let task_inner = Arc::clone(&inner);
    let serving = tokio::spawn(async move {
        let (inner, mut lineage, mut incoming) = (task_inner, lineage, incoming);
        let error = tokio::select! {
            error = serve(&inner, stream, received, &hello, seal) => error,
            // The peer knows this node by its old lineage.
            _ = lineage.changed() => ConnectionError::Closed,
            _ = &mut incoming.closing => ConnectionError::Closed,
        };
        report(&inner, address, &error);
    });
    inner.track(serving.abort_handle());
}

fn report(inner: &Inner, address: SocketAddr, error: &ConnectionError) {
    let Some(reason) = error.reason() else {
        return tracing::debug!(%address, "connection ended: {error}");
    };
    metrics::counter!("ordeal_peer_cut_off_total", "reason" => reason).increment(1);
    if let Some(similar) = inner.warnings.due(reason) {
        tracing::warn!(%address, similar, "connection rejected: {error}");
    }
}

type Accepted = (Stream, BytesMut, (Hello, Seal), Incoming);

/// Authenticates a peer and registers it. Also returns the data that follows the handshake.
async fn authenticate(
    inner: &Arc<Inner>,
    tcp: TcpStream,
    address: SocketAddr,
) -> Result<Accepted, ConnectionError> {
    set_socket_options(&tcp)?;
    let options = &inner.options;
    let mut stream = match &options.tls {
        None => Stream::Plain(tcp),
        Some(tls) => Stream::Tls(Box::new(tls.accept(tcp).await?)),
    };
    let welcome = Welcome {
        process: options.process,
        lineage: *inner.lineage.borrow(),
    };
    let check = |hello: &Hello| {
        if hello.cluster != options.cluster {
            Err("wrong cluster name")
        } else if hello.to != options.id {
            Err("wrong node ID")
        } else if hello.from == options.id {
            Err("both nodes have the same ID")
        } else if welcome.lineage.is_none()
            && !inner.shares_history(hello.from, None, hello.lineage)
        {
            // The welcome does not show which lineage this node waits for.
            Err(ANOTHER_HISTORY)
        } else {
            Ok(())
        }
    };
    let mut received = BytesMut::with_capacity(HELLO_LEN_MAX);
    let secrets = &options.secrets;
    let accepted = handshake::accept(stream.io(), &mut received, secrets, &welcome, check);
    let (hello, seal) = accepted.await?;
    // No refusal is sent: the peer makes the same check on the welcome.
    if !inner.shares_history(hello.from, welcome.lineage, hello.lineage) {
        return Err(ConnectionError::Rejected(ANOTHER_HISTORY));
    }
    let incoming = inner.register_incoming(&hello, address);
    Ok((stream, received, (hello, seal), incoming))
}

async fn serve(
    inner: &Arc<Inner>,
    mut stream: Stream,
    mut received: BytesMut,
    hello: &Hello,
    mut seal: Seal,
) -> ConnectionError {
    if hello.lane == Lane::Urgent {
        inner.connected(hello.from, hello.process);
    }
    let mut incomplete = Incomplete {
        total: &inner.incomplete_len,
        len: 0,
    };
    let mut frame_deadline = Instant::now() + FRAME_TIMEOUT;
    // Responses arrive on this lane. The peer drops them until it can send its first frame.
    let mut may_drop_responses = hello.lane == Lane::Urgent;
    // While a frame is incomplete: when to report that next.
    let mut report_at = None;
    loop {
        Failpoint::Receive.pass().await;
        let frames = match deliver(inner, hello, &mut seal, &mut received) {
            Ok(frames) => frames,
            Err(error) => return error,
        };
        if frames > 0 || received.is_empty() {
            frame_deadline = Instant::now() + FRAME_TIMEOUT;
        }
        if frames > 0 && std::mem::take(&mut may_drop_responses) {
            inner.fail_pieces(hello.from);
        }
        if received.is_empty() || hello.lane == Lane::Urgent {
            report_at = None;
        } else if Instant::now() >= *report_at.get_or_insert(Instant::now() + RECEIVING_INTERVAL) {
            inner.receiver.receiving(hello.from);
            report_at = Some(Instant::now() + RECEIVING_INTERVAL);
        }
        if !incomplete.resize(received.len().saturating_sub(BLOCK_LEN)) {
            return ConnectionError::Rejected("too many incomplete frames");
        }
        // Growing in small steps would copy a long frame several times. Its claim is only trusted up to a point.
        if received.capacity() - received.len() < FREE_LEN_MIN {
            received.reserve(frame::missing_len(&received).min(GROWTH_LEN_MAX) + BLOCK_LEN);
        }
        let deadline = frame_deadline.min(Instant::now() + SILENCE_MAX);
        match timeout_at(deadline, stream.io().read_buf(&mut received)).await {
            Ok(Ok(0)) => return ConnectionError::Closed,
            Ok(Ok(_)) => {}
            Ok(Err(e)) => return e.into(),
            Err(_) => return ConnectionError::TimedOut,
        }
    }
}

/// The memory that a connection has reserved for incomplete frames.
struct Incomplete<'a> {
    total: &'a AtomicUsize,
    len: usize,
}

impl Incomplete<'_> {
    /// Returns false if the total would exceed its limit.
    fn resize(&mut self, len: usize) -> bool {
        if len == self.len {
            return true;
        }
        self.total.fetch_sub(self.len, Ordering::Relaxed);
        let others = self.total.fetch_add(len, Ordering::Relaxed);
        self.len = len;
        others + len <= INCOMPLETE_LEN_MAX
    }
}

impl Drop for Incomplete<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.len, Ordering::Relaxed);
    }
}

/// Delivers all complete frames, and returns their number. The messages of all frames are delivered
/// together.
fn deliver(
    inner: &Arc<Inner>,
    hello: &Hello,
    seal: &mut Seal,
    received: &mut BytesMut,
) -> Result<usize, ConnectionError> {
    let from = hello.from;
    let mut messages: Vec<(GroupId, Message)> = Vec::new();
    let mut frames = 0;
    while let Some(frame) = seal.take(received, FRAME_LEN_MAX)? {
        frames += 1;
        match frame {
            Frame::Messages(more) if messages.is_empty() => messages = more,
            Frame::Messages(more) => messages.extend(more),
            Frame::Request(id, request) => {
                let reply = Reply {
                    inner: Arc::clone(inner),
                    to: from,
                    id,
                };
                inner.receiver.request(from, request, reply);
            }
            Frame::Response(id, response) => inner.response(from, id, response),
            Frame::Ping => {}
            _ => return Err(ConnectionError::Rejected("unexpected handshake")),
        }
    }
    if inner.messages(hello, messages) {
        Ok(frames)
    } else {
        Err(ConnectionError::Rejected("the peer has restarted"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_does_not_displace_the_handshake_of_another_host() {
        let handshakes = [1, 9, 2, 9, 9].map(|host| (IpAddr::from([10, 0, 0, host]), ()));
        assert_eq!(handshake_to_abandon(&handshakes), Some(1));
    }
}
