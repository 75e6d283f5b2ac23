//! HTTP/1.1 clients: [`ask`] for an occasional request, [`Connection`] for a run's clients, which
//! send one request after another.
//!
//! A [`Connection`] has no pool and no background task: it makes progress while a caller waits for
//! the response. This avoids a task switch per request, and an error tells whether the request was
//! ever sent.

mod download;

use std::error::Error;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, LazyLock};
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use http::header::HOST;
use http::{HeaderMap, HeaderValue, Uri};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::Body;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use ordeal_control::route;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout, timeout_at};

pub use self::download::Download;
use crate::gate::Passage;
use crate::tls::Tls;

/// The error for an `https` address in a system file without certificates.
pub(crate) const NEEDS_TLS: &str =
    "an `https` address needs `tls: {folder: …}` or `tls: {authority: …}`";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum size of a response body.
pub(crate) const BODY_MEBIBYTES_MAX: usize = 32;
/// The maximum total size of all response bodies larger than 1 MiB. Further responses wait.
const LONG_BODIES_MEBIBYTES_MAX: usize = 2 * BODY_MEBIBYTES_MAX;

type BoxError = Box<dyn Error + Send + Sync>;

/// Created by [`Address::request`].
pub type Request = http::Request<Full<Bytes>>;

/// The address of a server, with an optional prefix for all paths.
#[derive(Debug, Clone)]
pub struct Address {
    host: String,
    port: u16,
    authority: HeaderValue,
    prefix: String,
    /// Set for `https`.
    tls: Option<Arc<Tls>>,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", self.origin(), self.prefix)
    }
}

impl Address {
    /// The host name or IP address.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Parses `http://HOST[:PORT][/PREFIX]`.
    pub fn parse(text: &str) -> Result<Address, String> {
        Address::parse_with(text, None)
    }

    /// Like [`parse`](Self::parse), and with certificates also `https://…`.
    pub(crate) fn parse_with(text: &str, tls: Option<&Arc<Tls>>) -> Result<Address, String> {
        let invalid = |why: &str| format!("invalid address `{text}`: {why}");
        let uri: Uri = text
            .parse()
            .map_err(|error: http::uri::InvalidUri| invalid(&error.to_string()))?;
        let (authority, tls) = match (uri.scheme_str(), uri.authority(), tls) {
            (Some("http"), Some(authority), tls) => {
                let port = authority.port_u16().unwrap_or(80);
                let tls = tls.filter(|tls| tls.protected_port == Some(port));
                (authority, tls.cloned())
            }
            (Some("https"), Some(authority), Some(tls)) => (authority, Some(Arc::clone(tls))),
            (Some("https"), Some(_), None) => return Err(invalid(NEEDS_TLS)),
            _ => return Err(invalid("expected http://HOST:PORT")),
        };
        let host = authority.host();
        let port = match authority.as_str().strip_prefix(host) {
            Some("") if uri.scheme_str() == Some("https") => Some(443),
            Some("") => Some(80),
            _ => authority.port_u16(),
        };
        let port = port.ok_or_else(|| invalid("expected http://HOST:PORT"))?;
        let host = host
            .strip_prefix('[')
            .map_or(host, |host| &host[..host.len() - 1]);
        Ok(Address {
            host: host.to_owned(),
            port,
            authority: HeaderValue::from_str(authority.as_str())
                .map_err(|error| invalid(&error.to_string()))?,
            prefix: uri.path().trim_end_matches('/').to_owned(),
            tls,
        })
    }

    fn tls(&self) -> Option<&Tls> {
        let tls = self.tls.as_deref();
        tls.filter(|tls| !tls.open_hosts.contains(&self.host))
    }

    fn origin(&self) -> String {
        let authority = self.authority.to_str().unwrap_or(&self.host);
        let scheme = if self.tls().is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{authority}")
    }

    /// True if the server presents the first certificate of a file in PEM. None without TLS.
    pub async fn presents(&self, certificate: &str, limit: Duration) -> io::Result<Option<bool>> {
        let Some(tls) = self.tls() else {
            return Ok(None);
        };
        let comparing = async {
            let stream = route::connect(&self.host, self.port).await?;
            tls.is_presented(certificate, &self.host, stream).await
        };
        timeout(limit, comparing).await?.map(Some)
    }

    /// A GET request for a path.
    pub fn request(&self, path: &str) -> Result<Request, String> {
        let whole = [&self.prefix, path].concat();
        let uri = Uri::from_maybe_shared(whole)
            .ok()
            .filter(|uri| uri.path().starts_with('/') && uri.authority().is_none())
            .ok_or_else(|| {
                format!("invalid path `{path}`; apply the filter `urlencode` to inserted values")
            })?;
        let mut request = Request::new(Full::default());
        *request.uri_mut() = uri;
        request.headers_mut().insert(HOST, self.authority.clone());
        Ok(request)
    }
}

/// A response with any status.
#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
    /// Held while the body is in use, if it is long.
    pub(crate) _memory: Option<SemaphorePermit<'static>>,
}

/// The reason why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The request was certainly not sent.
    #[error("{0}")]
    Unsent(String),
    /// The request timed out. The server may have received it.
    #[error("timeout")]
    Timeout,
    /// The connection was lost. The server may have received the request.
    #[error("{0}")]
    Broken(String),
}

/// A connection to one server. It is opened on demand and reused until the server closes it.
#[derive(Debug, Default)]
pub struct Connection {
    open: Option<Open>,
    sockets_opened: u64,
    /// Set if faults of clients apply.
    passage: Option<Passage>,
}

type Socket = http1::Connection<TokioIo<route::Stream>, Full<Bytes>>;

#[derive(Debug)]
struct Open {
    requests: http1::SendRequest<Full<Bytes>>,
    /// `None` once the connection is closed.
    socket: Option<Pin<Box<Socket>>>,
}

impl Connection {
    /// A connection of a client, to which faults of clients apply.
    pub(crate) fn through(passage: Option<Passage>) -> Connection {
        Connection {
            passage,
            ..Connection::default()
        }
    }

    /// Increases whenever the connection is opened again.
    pub fn sockets_opened(&self) -> u64 {
        self.sockets_opened
    }

    /// Sends a request and waits for the response, for at most `limit`.
    pub async fn send(
        &mut self,
        address: &Address,
        mut request: Request,
        limit: Duration,
    ) -> Result<Response, Failure> {
        let deadline = Instant::now() + limit;
        loop {
            let (mut open, is_new) = match self.open.take() {
                Some(open) => (open, false),
                None => (
                    Open::to(address, self.passage.as_ref(), deadline).await?,
                    true,
                ),
            };
            self.sockets_opened += u64::from(is_new);
            let exchange = timeout_at(deadline, open.exchange(request)).await;
            match exchange.map_err(|_| Failure::Timeout)? {
                Ok(answer) => {
                    self.open = Some(open).filter(|open| open.socket.is_some());
                    return Ok(answer);
                }
                // The server had closed the idle connection.
                Err((_, Some(unsent))) if !is_new => request = *unsent,
                Err((error, unsent)) => return Err(Failure::new(&*error, unsent.is_some())),
            }
        }
    }
}

/// Sends a request over a new connection.
pub async fn ask(
    address: &Address,
    request: Request,
    limit: Duration,
) -> Result<Response, Failure> {
    // A proxy from the environment would not reach the nodes.
    static CLIENT: LazyLock<reqwest::Client> = LazyLock::new(|| {
        let client = reqwest::Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_max_idle_per_host(0);
        client.build().expect("the options are valid")
    });
    if address.tls().is_some() || route::is_tunnelled(&address.host) {
        return Connection::default().send(address, request, limit).await;
    }
    let (parts, body) = request.into_parts();
    let request = CLIENT
        .request(parts.method, format!("{}{}", address.origin(), parts.uri))
        .headers(parts.headers)
        .body(reqwest::Body::wrap(body));
    let exchange = async {
        let response = request.send().await.map_err(|error| {
            if error.is_connect() && error.is_timeout() {
                return Failure::unreachable();
            }
            Failure::new(&error, error.is_connect() || error.is_builder())
        })?;
        let answer = read(response.into()).await;
        answer.map_err(|error| Failure::new(&*error, false))
    };
    let answer = timeout(limit, exchange).await;
    answer.unwrap_or(Err(Failure::Timeout))
}

async fn read<B>(response: http::Response<B>) -> Result<Response, BoxError>
where
    B: Body<Error: Into<BoxError>>,
{
    static LONG_BODIES: Semaphore = Semaphore::const_new(LONG_BODIES_MEBIBYTES_MAX);
    let (head, body) = response.into_parts();
    let mut frames = pin!(Limited::new(body, BODY_MEBIBYTES_MAX << 20));
    let length = frames.size_hint().exact();
    let (mut body, mut memory) = (Vec::new(), None);
    while let Some(frame) = frames.frame().await {
        let Ok(data) = frame?.into_data() else {
            continue;
        };
        if memory.is_none() && body.len() + data.remaining() > 1 << 20 {
            // Reserved for the whole body at once: otherwise clients could deadlock.
            let mebibytes = length.map_or(BODY_MEBIBYTES_MAX, |length| (length >> 20) as usize + 1);
            let mebibytes = mebibytes.min(BODY_MEBIBYTES_MAX) as u32;
            memory = Some(LONG_BODIES.acquire_many(mebibytes).await?);
        }
        body.put(data);
    }
    Ok(Response {
        status: head.status.as_u16(),
        headers: head.headers,
        body,
        _memory: memory,
    })
}

impl Failure {
    fn new(error: &(dyn Error + 'static), is_unsent: bool) -> Failure {
        // The innermost cause is the most specific.
        let mut cause = error;
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        let io = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        let cause = if io == Some(io::ErrorKind::ConnectionRefused) {
            "refused".to_owned()
        } else if cause.is::<LengthLimitError>() {
            format!("the response is longer than {BODY_MEBIBYTES_MAX} MiB")
        } else {
            cause.to_string()
        };
        if is_unsent {
            Failure::Unsent(cause)
        } else {
            Failure::Broken(cause)
        }
    }

    fn unreachable() -> Failure {
        Failure::Unsent("unreachable".into())
    }
}

impl Open {
    async fn to(
        address: &Address,
        passage: Option<&Passage>,
        deadline: Instant,
    ) -> Result<Open, Failure> {
        let connecting = async {
            match passage {
                Some(passage) => passage.connect(&address.host, address.port).await,
                None => route::connect(&address.host, address.port).await,
            }
        };
        let connected =
            timeout_at(deadline.min(Instant::now() + CONNECT_TIMEOUT), connecting).await;
        let connected = connected.map_err(|_| Failure::unreachable())?;
        let mut stream = connected.map_err(|error| Failure::new(&error, true))?;
        if let Some(tls) = address.tls() {
            stream = match timeout_at(deadline, tls.connect(&address.host, stream)).await {
                Ok(Ok(stream)) => stream,
                Ok(Err(error)) => return Err(Failure::Unsent(format!("TLS handshake: {error}"))),
                Err(_) => return Err(Failure::Unsent("TLS handshake: timeout".into())),
            };
        }
        let (requests, socket) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| Failure::new(&error, true))?;
        Ok(Open {
            requests,
            socket: Some(Box::pin(socket)),
        })
    }

    /// Sends a request and reads the response. Returns the request with the error if it was
    /// certainly not sent.
    async fn exchange(
        &mut self,
        request: Request,
    ) -> Result<Response, (BoxError, Option<Box<Request>>)> {
        let Open { requests, socket } = self;
        if let Err(error) = drive(socket, requests.ready()).await {
            return Err((error.into(), Some(Box::new(request))));
        }
        let answering = requests.try_send_request(request);
        let response = drive(socket, answering).await.map_err(|mut error| {
            let unsent = error.take_message().map(Box::new);
            (error.into_error().into(), unsent)
        })?;
        let answer = drive(socket, read(response)).await;
        answer.map_err(|error| (error, None))
    }
}

/// Polls the connection until `wanted` is ready.
async fn drive<T>(socket: &mut Option<Pin<Box<Socket>>>, wanted: impl Future<Output = T>) -> T {
    let mut wanted = pin!(wanted);
    poll_fn(|context| {
        if let ready @ Poll::Ready(_) = wanted.as_mut().poll(context) {
            return ready;
        }
        if let Some(driven) = socket
            && driven.as_mut().poll(context).is_ready()
        {
            *socket = None;
        }
        wanted.as_mut().poll(context)
    })
    .await
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::sync::watch;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);
    const OK: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

    /// A server that responds to `each` requests per connection and then closes it. Returns its
    /// address, and the numbers of connections accepted and closed.
    async fn server(answers: &'static [u8], each: usize) -> (Address, watch::Receiver<[usize; 2]>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = Address::parse(&format!("http://{}/api/", listener.local_addr().unwrap()));
        let (counted, connections) = watch::channel([0; 2]);
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                counted.send_modify(|[taken, _]| *taken += 1);
                for _ in 0..each {
                    let mut head = [0; 4096];
                    let read = stream.read(&mut head).await.unwrap();
                    assert!(head[..read].starts_with(b"GET /api/x HTTP/1.1\r\nhost: 127.0.0.1:"));
                    // A client that refuses a long response closes the connection early.
                    let _ = stream.write_all(answers).await;
                }
                drop(stream);
                counted.send_modify(|[_, closed]| *closed += 1);
            }
        });
        (address.unwrap(), connections)
    }

    async fn get(connection: &mut Connection, address: &Address) -> Result<Response, Failure> {
        connection
            .send(address, address.request("/x").unwrap(), LIMIT)
            .await
    }

    #[tokio::test]
    async fn a_connection_is_reused_until_the_server_closes_it() {
        let (address, mut connections) = server(OK, 3).await;
        let mut connection = Connection::default();
        for number in 1..=6 {
            let answer = get(&mut connection, &address).await.unwrap();
            assert_eq!((answer.status, answer.body.as_slice()), (200, &b"ok"[..]));
            let closed = connections.wait_for(|[_, closed]| *closed == number / 3);
            closed.await.unwrap();
        }
        assert_eq!(*connections.borrow(), [2, 2]);
    }

    #[tokio::test]
    async fn only_a_refused_connection_proves_that_nothing_was_sent() {
        let (address, _) = server(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nok", 1).await;
        let broken = get(&mut Connection::default(), &address).await;
        assert!(matches!(broken, Err(Failure::Broken(_))), "{broken:?}");

        let (silent, _) = server(b"", 9).await;
        let request = silent.request("/x").unwrap();
        let late = ask(&silent, request, Duration::from_millis(500)).await;
        assert_eq!(late.unwrap_err(), Failure::Timeout);

        let closed = Address::parse("http://127.0.0.1:1").unwrap();
        let refused = Failure::Unsent("refused".into());
        let kept = get(&mut Connection::default(), &closed).await;
        assert_eq!(kept.unwrap_err(), refused);
        let asked = ask(&closed, closed.request("/x").unwrap(), LIMIT).await;
        assert_eq!(asked.unwrap_err(), refused);
    }

    #[tokio::test]
    async fn both_clients_reject_a_response_that_is_too_long() {
        let length = (BODY_MEBIBYTES_MAX << 20) + 1;
        let mut response = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n");
        response.extend(std::iter::repeat_n('x', length));
        let (address, _) = server(response.leak().as_bytes(), 1).await;

        let expected = Failure::Broken("the response is longer than 32 MiB".into());
        let kept = get(&mut Connection::default(), &address).await;
        assert_eq!(kept.unwrap_err(), expected);
        let asked = ask(&address, address.request("/x").unwrap(), LIMIT).await;
        assert_eq!(asked.unwrap_err(), expected);
    }

    #[tokio::test]
    async fn long_responses_wait_until_others_are_dropped() {
        // Its length is not announced, so it counts as the longest possible response.
        let mut long = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n200000\r\n".to_vec();
        long.extend(std::iter::repeat_n(b'x', 2 << 20));
        long.extend(b"\r\n0\r\n\r\n");
        let (address, _) = server(long.leak(), 1).await;
        let get = async |limit| {
            let request = address.request("/x").unwrap();
            Connection::default().send(&address, request, limit).await
        };
        let held = [get(LIMIT).await.unwrap(), get(LIMIT).await.unwrap()];
        let late = get(Duration::from_millis(300)).await;
        assert_eq!(late.unwrap_err(), Failure::Timeout);
        drop(held);
        assert_eq!(get(LIMIT).await.unwrap().body.len(), 2 << 20);
    }

    #[test]
    fn invalid_addresses_and_paths_are_rejected() {
        for wrong in [
            "n1:80",
            "https://n1",
            "http://",
            "http://n1:99999",
            "http://me@n1",
            "/x",
        ] {
            assert!(Address::parse(wrong).is_err(), "{wrong}");
        }
        let address = Address::parse("http://[::1]:80").unwrap();
        assert_eq!((address.host.as_str(), address.port), ("::1", 80));
        for wrong in ["x", "/a b", "http://elsewhere/x", ""] {
            assert!(address.request(wrong).is_err(), "{wrong}");
        }
    }
}
