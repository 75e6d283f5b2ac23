//! Client connections: HTTP/1.1, or HTTP/2 with prior knowledge.
//!
//! HTTP/2 needs more processor time per request but fewer system calls. It pays off for clients
//! with many concurrent requests.

use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::Api;
use super::connections::{Connection, Connections};

/// How often connections that exceed a time limit are closed.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a stopping node waits for its last responses to be sent.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Http1,
    Http2,
}

/// Accepts connections until `stop` turns true. Then waits briefly for the requests in progress.
pub(crate) async fn serve(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    api: Arc<Api>,
    mut stop: watch::Receiver<bool>,
) {
    // Both the head and the body have the time limit of an operation.
    let request_timeout = 2 * api.limits.timeout;
    let connections = Connections::new(api.limits.connections, request_timeout);
    let mut check = interval(CHECK_INTERVAL);
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = check.tick() => {
                connections.close_overdue();
                continue;
            }
            _ = stop.wait_for(|stop| *stop) => break,
        };
        let (socket, address) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // Probably out of file descriptors.
                tracing::warn!(%error, "cannot accept an HTTP connection");
                connections.make_room();
                sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let slot = tokio::select! {
            slot = connections.slot() => slot,
            _ = stop.wait_for(|stop| *stop) => break,
        };
        let _ = socket.set_nodelay(true);
        let connection = connections.open(address.ip());
        let (api, tls, stop) = (Arc::clone(&api), tls.clone(), stop.clone());
        let task_connection = Arc::clone(&connection);
        let task = tokio::spawn(async move {
            let connection = task_connection;
            match tls {
                None => {
                    if let Ok(protocol) = detect_protocol(&socket, &connection).await {
                        serve_connection(socket, protocol, connection, api, stop).await;
                    }
                }
                Some(tls) => match timeout(request_timeout, tls.accept(socket)).await {
                    Ok(Ok(socket)) => {
                        let protocol = match socket.get_ref().1.alpn_protocol() {
                            Some(b"h2") => Protocol::Http2,
                            _ => Protocol::Http1,
                        };
                        serve_connection(socket, protocol, connection, api, stop).await;
                    }
                    Ok(Err(error)) => tracing::debug!(%error, "TLS handshake with a client failed"),
                    Err(_) => {}
                },
            }
            drop(slot);
        });
        connection.set_task(task.abort_handle());
    }
    drop(listener);
    let _ = timeout(STOP_TIMEOUT, connections.all_closed()).await;
}

/// Detects the protocol by the first bytes, without consuming them.
async fn detect_protocol(socket: &TcpStream, connection: &Connection) -> io::Result<Protocol> {
    /// The start of the HTTP/2 connection preface.
    const PREFACE: &[u8] = b"PRI * HTTP/2.0";
    let mut start = [0; PREFACE.len()];
    let mut pause = Duration::from_millis(1);
    loop {
        let len = socket.peek(&mut start).await?;
        if len == 0 || start[..len] != PREFACE[..len] {
            return Ok(Protocol::Http1);
        }
        if len == PREFACE.len() {
            return Ok(Protocol::Http2);
        }
        connection.receiving();
        // The socket stays readable, so waiting for readiness would return at once: poll with
        // increasing pauses instead.
        sleep(pause).await;
        pause *= 2;
    }
}

async fn serve_connection<S>(
    socket: S,
    protocol: Protocol,
    connection: Arc<Connection>,
    api: Arc<Api>,
    stop: watch::Receiver<bool>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let served = Arc::clone(&connection);
    let service = service_fn(move |request| {
        let (api, connection) = (Arc::clone(&api), Arc::clone(&served));
        async move { Ok::<_, Infallible>(api.handle(request, connection).await) }
    });
    match protocol {
        Protocol::Http1 => {
            let socket = Socket { socket, connection };
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(None)
                .max_buf_size(64 << 10)
                .serve_connection(TokioIo::new(socket), service);
            finish(connection, stop).await;
        }
        Protocol::Http2 => {
            let connection = http2::Builder::new(TokioExecutor::new())
                .timer(TokioTimer::new())
                .serve_connection(TokioIo::new(socket), service);
            finish(connection, stop).await;
        }
    }
}

/// Serves a connection until it is closed, or gracefully shuts it down once the node stops.
async fn finish(connection: impl GracefulConnection, mut stop: watch::Receiver<bool>) {
    let mut connection = std::pin::pin!(connection);
    tokio::select! {
        _ = connection.as_mut() => return,
        _ = stop.wait_for(|stop| *stop) => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

/// A socket that reports when part of a request has arrived.
struct Socket<S> {
    socket: S,
    connection: Arc<Connection>,
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = Pin::new(&mut self.socket).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.connection.receiving();
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
