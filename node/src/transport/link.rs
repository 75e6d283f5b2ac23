//! Connections to peers: connects, sends what the socket does not accept at once, detects broken
//! connections, and reconnects.
//!
//! Data flows in one direction only: a node writes to the connections that it opened and reads from
//! those that it accepted. So two nodes that connect to each other at the same time need not agree
//! on which connection to keep.

use super::addresses::PeerAddresses;
use super::error::ConnectionError;
use super::frame::{Hello, Lane, PROTOCOL_VERSION};
use super::outbox::Outbox;
use super::seal::Seal;
use super::stream::{Stream, TlsStream};
use super::{ANOTHER_HISTORY, Inner, handshake};
use crate::lineage::Lineage;
use raft::NodeId;
use rand::RngExt;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Includes the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// Backoff after the peer has refused the connection, which it will probably do again.
pub(super) const BACKOFF_REFUSED: Duration = Duration::from_secs(5);
/// A ping is sent after this time without other data.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A connection is broken if data is not acknowledged within this time. The kernel's own
/// retransmissions would take many seconds to notice that a network partition has healed.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(2);

/// Keeps a connection to a peer open, until aborted.
pub(super) async fn run(
    inner: Arc<Inner>,
    peer: NodeId,
    mut addresses: PeerAddresses,
    lane: Lane,
    outbox: Arc<Outbox>,
) {
    let mut backoff = BACKOFF_MIN;
    // Only the first of several failures in a row is logged.
    let mut logged = false;
    let mut last_address = None;
    loop {
        let (mut refused, mut reached) = (false, false);
        let mut lineage = inner.lineage.subscribe();
        for address in addresses.candidates(last_address.as_ref()) {
            let own_lineage = *lineage.borrow_and_update();
            let error = match connect(&inner, peer, &address, lane, own_lineage).await {
                Ok((stream, process, seal)) => {
                    tracing::info!(peer, %address, ?lane, "connected");
                    (backoff, logged, reached) = (BACKOFF_MIN, false, true);
                    last_address = Some(address.clone());
                    if lane == Lane::Urgent {
                        inner.connected(peer, process);
                    }
                    let error = tokio::select! {
                        error = send(stream, seal, &outbox) => error,
                        // The peer must know this node by its new lineage.
                        _ = lineage.changed() => ConnectionError::Closed,
                    };
                    outbox.disconnected();
                    inner.disconnected(peer);
                    error
                }
                Err(error) => error,
            };
            refused |= matches!(
                error,
                ConnectionError::Refused(_) | ConnectionError::Rejected(_)
            );
            if !logged {
                tracing::warn!(peer, %address, ?lane, "no connection: {error}");
            }
        }
        logged = true;
        if !reached {
            outbox.failed_to_connect();
        }
        if refused {
            backoff = BACKOFF_REFUSED;
        }
        let jitter = rand::rng().random_range(0.5..1.0);
        tokio::select! {
            () = sleep(backoff.mul_f64(jitter)) => backoff = (backoff * 2).min(BACKOFF_MAX),
            () = addresses.changed() => backoff = BACKOFF_MIN,
            _ = lineage.changed() => backoff = BACKOFF_MIN,
        }
    }
}

/// Connects to a peer. Also returns the peer's process, and the cipher for the frames.
pub(super) async fn connect(
    inner: &Inner,
    peer: NodeId,
    address: &str,
    lane: Lane,
    lineage: Option<Lineage>,
) -> Result<(Stream, u64, Seal), ConnectionError> {
    let options = &inner.options;
    let connection = async {
        let tcp = TcpStream::connect(address).await?;
        set_socket_options(&tcp)?;
        let mut stream = match &options.tls {
            None => Stream::Plain(tcp),
            Some(tls) => Stream::Tls(Box::new(tls.connect(tcp).await?)),
        };
        let hello = Hello {
            version: PROTOCOL_VERSION,
            cluster: options.cluster.clone(),
            from: options.id,
            to: peer,
            process: options.process,
            lineage,
            lane,
            listen_address: inner.listen_address,
            priority: options.priority,
            nonce: rand::random(),
        };
        let welcome = handshake::connect(stream.io(), &hello, &options.secrets).await?;
        Ok::<_, ConnectionError>((stream, welcome))
    };
    let connected = timeout(CONNECT_TIMEOUT, connection).await;
    let (stream, (welcome, seal)) = connected.map_err(|_| ConnectionError::TimedOut)??;
    if inner.shares_history(peer, lineage, welcome.lineage) {
        Ok((stream, welcome.process, seal))
    } else {
        Err(ConnectionError::Rejected(ANOTHER_HISTORY))
    }
}

pub(super) fn set_socket_options(tcp: &TcpStream) -> io::Result<()> {
    tcp.set_nodelay(true)?;
    socket2::SockRef::from(tcp).set_tcp_user_timeout(Some(UNACKNOWLEDGED_MAX))
}

/// Sends the contents of the outbox until the connection breaks.
async fn send(stream: Stream, seal: Seal, outbox: &Outbox) -> ConnectionError {
    let result = match stream {
        Stream::Plain(stream) => send_plain(Arc::new(stream), seal, outbox).await,
        Stream::Tls(stream) => send_tls(*stream, seal, outbox).await,
    };
    match result {
        Ok(()) => ConnectionError::Closed,
        Err(error) => ConnectionError::Io(error),
    }
}

async fn send_plain(stream: Arc<TcpStream>, seal: Seal, outbox: &Outbox) -> io::Result<()> {
    outbox.connected(Some(Arc::clone(&stream)), seal);
    let mut pings = tokio::time::interval(PING_INTERVAL);
    let mut buffer = [0; 64];
    loop {
        tokio::select! {
            () = outbox.backlog.notified() => loop {
                stream.writable().await?;
                // A broken socket is writable, too: only the write fails.
                if outbox.write_to(&stream)? {
                    break;
                }
            },
            // The peer never sends data here, so the stream becomes readable when it is closed.
            ready = stream.readable() => {
                ready?;
                match stream.try_read(&mut buffer) {
                    Ok(0) => return Ok(()),
                    Ok(_) => return Err(io::ErrorKind::InvalidData.into()),
                    Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
                    Err(e) => return Err(e),
                }
            }
            _ = pings.tick() => outbox.ping(PING_INTERVAL),
        }
    }
}

async fn send_tls(stream: TlsStream, seal: Seal, outbox: &Outbox) -> io::Result<()> {
    outbox.connected(None, seal);
    let (mut read, mut write) = tokio::io::split(stream);
    let mut pings = tokio::time::interval(PING_INTERVAL);
    let mut buffer = [0; 64];
    let mut bytes = Vec::new();
    loop {
        tokio::select! {
            () = outbox.backlog.notified() => {
                outbox.take(&mut bytes);
                write.write_all(&bytes).await?;
                write.flush().await?;
            }
            len = read.read(&mut buffer) => return match len? {
                0 => Ok(()),
                _ => Err(io::ErrorKind::InvalidData.into()),
            },
            _ = pings.tick() => outbox.ping(PING_INTERVAL),
        }
    }
}
