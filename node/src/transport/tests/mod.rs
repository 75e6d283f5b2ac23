//! Tests of connections on the loopback interface.

mod codecs;
mod secrets;
mod unconfigured;

use super::error::ConnectionError;
use super::frame::{FRAME_LEN_MAX, Frame, HELLO_LEN_MAX, Hello, Lane, PROTOCOL_VERSION, Welcome};
use super::*;
use bytes::BytesMut;
use raft::{Body, Entry, Payload, Position};
use std::pin::pin;
use std::sync::atomic::AtomicU16;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

#[derive(Debug, PartialEq)]
enum Event {
    Messages(NodeId, usize),
    Connected(NodeId, bool),
    Unreachable(NodeId),
}

/// Records events, and answers a forwarded request with its own body.
struct Recorder(mpsc::UnboundedSender<Event>);

impl Receiver for Recorder {
    fn messages(&self, from: NodeId, _: Option<Lineage>, messages: Vec<(GroupId, Message)>) {
        let _ = self.0.send(Event::Messages(from, messages.len()));
    }

    fn request(&self, _: NodeId, request: Request, reply: Reply) {
        match request {
            Request::Forward(body) if &body[..] == b"no response" => {}
            Request::Forward(body) => reply.send(&Response::Forward(body)),
            Request::Snapshot(piece) if &piece.bytes[..] == b"no response" => {}
            Request::Snapshot(piece) => reply.send(&Response::SnapshotWanted(piece.offset)),
        }
    }

    fn receiving(&self, _: NodeId) {}

    fn connected(&self, peer: NodeId, restarted: bool) {
        let _ = self.0.send(Event::Connected(peer, restarted));
    }

    fn unreachable(&self, peer: NodeId) {
        let _ = self.0.send(Event::Unreachable(peer));
    }
}

struct Node {
    transport: Transport,
    address: String,
    events: mpsc::UnboundedReceiver<Event>,
}

async fn node(id: NodeId) -> Node {
    node_with(id, |_| {}).await
}

async fn node_with(id: NodeId, change: impl FnOnce(&mut TransportOptions)) -> Node {
    let mut options = options(id);
    change(&mut options);
    start("127.0.0.1:0", options).await
}

fn options(id: NodeId) -> TransportOptions {
    TransportOptions {
        id,
        cluster: "c".into(),
        process: 1000 + id,
        lineage: Some(Lineage::FIRST),
        joins_only: None,
        secrets: Arc::new(Secrets::open(None).expect("no file")),
        priority: Priority::Low,
        tls: None,
        queue_len_max: 1 << 20,
        mixes_lanes: false,
    }
}

async fn start(address: &str, options: TransportOptions) -> Node {
    let listener = TcpListener::bind(address).await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let (sender, events) = mpsc::unbounded_channel();
    let transport = Transport::start(options, listener, Arc::new(Recorder(sender)));
    Node {
        transport,
        address,
        events,
    }
}

impl Node {
    fn set_peers(&self, peers: &[(NodeId, &str)]) {
        let peers = peers
            .iter()
            .map(|(id, address)| (*id, (*address).to_owned()))
            .collect();
        self.transport.set_peers(&peers);
    }

    fn send(&self, envelope: Envelope) {
        self.transport.queue(0, &[envelope]);
        self.transport.flush();
    }

    /// Waits until this node is connected to a peer.
    async fn wait_for_link(&self, peer: NodeId) {
        let peers = &self.transport.inner.peers;
        wait_until(|| self.transport.is_connected(peer) && peers.read()[&peer].bulk.is_connected())
            .await;
    }

    /// Waits for an event, skipping others.
    async fn wait_for(&mut self, event: &Event) {
        while &self.events.recv().await.expect("the node runs") != event {}
    }
}

fn message(to: NodeId, body: Body) -> Envelope {
    Envelope {
        to,
        message: Message { term: 1, body },
    }
}

/// An address that only this process uses, with a port below those of outgoing connections: it
/// stays free while the node is down.
fn own_address() -> String {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
    format!("127.{}.{middle}.{low}:{port}", 128 | high)
}

const TIMEOUT: Duration = Duration::from_secs(20);

async fn wait_until(mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < TIMEOUT, "timed out");
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn messages_are_delivered_together_and_requests_are_answered() {
    let (mut one, mut two) = (node(1).await, node(2).await);
    one.set_peers(&[(1, &one.address), (2, &two.address)]);
    two.set_peers(&[(1, &one.address), (2, &two.address)]);
    one.wait_for(&Event::Connected(2, false)).await;
    two.wait_for(&Event::Connected(1, false)).await;
    one.wait_for_link(2).await;
    for group in 0..100 {
        one.transport.queue(group, &[message(2, Body::TimeoutNow)]);
    }
    one.transport.flush();
    two.wait_for(&Event::Messages(1, 100)).await;
    // The response arrives on the connection that node 2 opened.
    two.wait_for_link(1).await;
    assert_eq!(one.transport.priority(2), Priority::Low);
    let request = Request::Forward("please".into());
    let response = one.transport.request(2, &request, TIMEOUT).await;
    assert_eq!(response, Ok(Response::Forward("please".into())));
}

#[tokio::test]
async fn an_unsent_request_is_distinguished_from_an_unanswered_one() {
    let (mut one, two) = (node(1).await, node(2).await);
    let request = Request::Forward("no response".into());
    let response = one.transport.request(2, &request, TIMEOUT).await;
    assert_eq!(response, Err(RequestError::NotSent));
    one.set_peers(&[(2, &two.address)]);
    one.wait_for(&Event::Connected(2, false)).await;
    one.wait_for_link(2).await;
    let response = one
        .transport
        .request(2, &request, Duration::from_millis(50))
        .await;
    assert_eq!(response, Err(RequestError::NoResponse));
    assert!(one.transport.inner.waiting.lock().is_empty());
}

#[tokio::test]
async fn a_request_fails_when_the_connection_breaks() {
    let (one, two) = (node(1).await, node(2).await);
    request_fails(&one, &two.address.clone(), || drop(two)).await;
}

#[tokio::test]
async fn a_request_fails_when_the_peer_is_moved_or_removed() {
    let (one, two) = (node(1).await, node(2).await);
    request_fails(&one, &two.address, || {
        one.set_peers(&[(2, "127.0.0.1:1")]);
    })
    .await;
    request_fails(&one, &two.address, || one.set_peers(&[])).await;
}

/// Asserts that a request to node 2 without a response fails after `disconnect`, despite its
/// timeout.
async fn request_fails(one: &Node, address: &str, disconnect: impl FnOnce()) {
    one.set_peers(&[(2, address)]);
    one.wait_for_link(2).await;
    let request = Request::Forward("no response".into());
    let response = one
        .transport
        .request(2, &request, Duration::from_secs(3600));
    let disconnect = async {
        wait_until(|| !one.transport.inner.waiting.lock().is_empty()).await;
        disconnect();
    };
    let both = futures::future::join(response, disconnect);
    let (response, ()) = tokio::time::timeout(TIMEOUT, both).await.expect("fails");
    assert_eq!(response, Err(RequestError::NoResponse));
}

#[tokio::test]
async fn a_snapshot_piece_fails_when_the_peer_reconnects_and_other_requests_wait() {
    let (one, two) = (node(1).await, node(2).await);
    one.set_peers(&[(2, &two.address)]);
    let inner = &one.transport.inner;
    wait_until(|| inner.peers.read()[&2].bulk.is_connected()).await;
    one.wait_for_link(2).await;
    two.wait_for_link(1).await;
    let hour = Duration::from_secs(3600);
    let answered = Request::Forward("please".into());
    let response = one.transport.request(2, &answered, hour).await;
    assert_eq!(response, Ok(Response::Forward("please".into())));

    let piece = Request::Snapshot(SnapshotPiece {
        group: 0,
        leader_term: 1,
        index: 1,
        term: 1,
        len: 11,
        digest: 0,
        offset: 0,
        bytes: "no response".into(),
    });
    let other = Request::Forward("no response".into());
    let mut piece = pin!(one.transport.request(2, &piece, hour));
    let mut other = pin!(one.transport.request(2, &other, hour));
    assert!(futures::poll!(&mut piece).is_pending());
    assert!(futures::poll!(&mut other).is_pending());
    // Replaces only the connections that node 2 has opened.
    two.set_peers(&[(1, &one.address)]);
    let response = tokio::time::timeout(TIMEOUT, piece).await.expect("fails");
    assert_eq!(response, Err(RequestError::NoResponse));
    assert!(futures::poll!(other).is_pending());
}

#[tokio::test]
async fn a_restarted_peer_is_reconnected() {
    let mut one = node(1).await;
    let mut two = start(&own_address(), options(2)).await;
    let address = two.address.clone();
    one.set_peers(&[(2, &address)]);
    two.wait_for(&Event::Connected(1, false)).await;
    one.wait_for(&Event::Connected(2, false)).await;
    drop(two);
    one.wait_for(&Event::Unreachable(2)).await;
    let mut two = start(&address, options(2)).await;
    two.wait_for(&Event::Connected(1, false)).await;
    one.wait_for(&Event::Connected(2, false)).await;
    one.wait_for_link(2).await;
    one.send(message(2, Body::TimeoutNow));
    two.wait_for(&Event::Messages(1, 1)).await;
}

#[tokio::test]
async fn the_queue_of_a_peer_that_does_not_read_is_bounded_and_dropped_with_the_connection() {
    let mut one = node(1).await;
    // Completes the handshake, but never reads again.
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    one.set_peers(&[(2, &listener.local_addr().expect("bound").to_string())]);
    let mut streams = Vec::new();
    for _ in 0..2 {
        let (mut stream, _) = listener.accept().await.expect("connected");
        let welcome = Welcome {
            process: 7,
            lineage: None,
        };
        let (mut received, secrets) = (BytesMut::new(), &options(2).secrets);
        let accepted = handshake::accept(&mut stream, &mut received, secrets, &welcome, |_| Ok(()));
        accepted.await.expect("a valid peer");
        streams.push(stream);
    }
    one.wait_for(&Event::Connected(2, false)).await;
    one.wait_for_link(2).await;
    let command = Payload::Command(vec![0; 100_000].into());
    let entries = vec![Entry {
        index: 1,
        term: 1,
        payload: command,
    }];
    let body = Body::Append {
        previous: Position::default(),
        entries,
        commit: 0,
    };
    wait_until(|| {
        one.send(message(2, body.clone()));
        one.events.try_recv() == Ok(Event::Unreachable(2))
    })
    .await;

    // The connection is reset while data is queued for it: a new one is opened.
    for stream in streams {
        let socket = socket2::SockRef::from(&stream);
        socket.set_linger(Some(Duration::ZERO)).expect("a reset");
    }
    let reconnected_on_both_lanes = async {
        let mut lanes = Vec::new();
        while !(lanes.contains(&Lane::Urgent) && lanes.contains(&Lane::Bulk)) {
            let (mut stream, _) = listener.accept().await.expect("connected");
            let mut bytes = BytesMut::new();
            stream.read_buf(&mut bytes).await.expect("a hello");
            if let Ok(Some(Frame::Hello(hello))) = frame::take(&mut bytes, HELLO_LEN_MAX) {
                lanes.push(hello.lane);
            }
        }
    };
    tokio::time::timeout(TIMEOUT, reconnected_on_both_lanes)
        .await
        .expect("reconnected");
}

async fn connect(address: &str) -> TcpStream {
    TcpStream::connect(address).await.expect("listens")
}

/// Reads everything until the other side closes the connection.
async fn read_until_closed(mut stream: TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    // Shorter than the listener's timeouts, which close any silent connection.
    let limit = Duration::from_secs(4);
    let closed = tokio::time::timeout(limit, stream.read_to_end(&mut received)).await;
    // A reset also closes the connection.
    let _ = closed.expect("the connection is closed");
    received
}

/// Performs the handshake with a node as a peer without a secret.
async fn greet(address: &str, hello: &Hello) -> Result<(TcpStream, Welcome), ConnectionError> {
    let mut stream = connect(address).await;
    let secrets = Secrets::open(None).expect("no file");
    let (welcome, _) = handshake::connect(&mut stream, hello, &secrets).await?;
    Ok((stream, welcome))
}

fn hello_with(change: impl FnOnce(&mut Hello)) -> Hello {
    let mut hello = valid_hello();
    change(&mut hello);
    hello
}

fn valid_hello() -> Hello {
    Hello {
        version: PROTOCOL_VERSION,
        cluster: "c".into(),
        from: 2,
        to: 1,
        process: 0,
        lineage: None,
        lane: Lane::Urgent,
        listen_address: ([0, 0, 0, 0], 1).into(),
        priority: Priority::Never,
        nonce: [7; 16],
    }
}

#[tokio::test]
async fn invalid_peers_are_rejected_with_a_reason() {
    let one = node(1).await;
    let cases = [
        (
            hello_with(|it| it.cluster = "d".into()),
            "wrong cluster name",
        ),
        (hello_with(|it| it.to = 3), "wrong node ID"),
        (hello_with(|it| it.from = 1), "both nodes have the same ID"),
        (hello_with(|it| it.version += 1), "upgrade the others"),
    ];
    for (hello, reason) in cases {
        let refused = greet(&one.address, &hello).await.expect_err("refused");
        let text = refused.to_string();
        assert!(text.contains(reason), "{text}");
    }
}

#[tokio::test]
async fn garbage_closes_the_connection_before_and_after_the_handshake() {
    let mut one = node(1).await;
    let mut stream = connect(&one.address).await;
    stream
        .write_all(b"GET / HTTP/1.1\r\n\r\n")
        .await
        .expect("written");
    read_until_closed(stream).await;
    let oversized = [&u32::MAX.to_le_bytes()[..], &[0; 5]].concat();
    let mut second_hello = Vec::new();
    frame::put_hello(&mut second_hello, &valid_hello());
    for garbage in [
        b"nonsense, and more of it".to_vec(),
        oversized,
        second_hello,
    ] {
        let greeted = greet(&one.address, &valid_hello()).await;
        let (mut stream, _) = greeted.expect("accepted");
        one.wait_for(&Event::Connected(2, false)).await;
        stream.write_all(&garbage).await.expect("written");
        read_until_closed(stream).await;
    }
}

#[tokio::test]
async fn no_memory_is_allocated_for_a_claimed_length() {
    let mut received = BytesMut::with_capacity(100);
    received.extend_from_slice(&(FRAME_LEN_MAX as u32).to_le_bytes());
    received.extend_from_slice(&[0; 20]);
    assert_eq!(frame::take(&mut received, FRAME_LEN_MAX), Ok(None));
    assert!(received.capacity() < 200);
}

#[tokio::test]
async fn nodes_without_a_valid_certificate_are_rejected() {
    let [valid, mut invalid] = certificates_for(["node"; 2]);
    // The invalid node trusts the others, so only they can end the handshake.
    let [foreign] = certificates_for(["node"]);
    Arc::make_mut(&mut invalid.client).client_auth_cert_resolver =
        Arc::clone(&foreign.client.client_auth_cert_resolver);
    let mut one = node_with(1, |it| it.tls = Some(valid.clone())).await;
    let mut two = node_with(2, |it| it.tls = Some(valid)).await;
    one.set_peers(&[(2, &two.address)]);
    two.wait_for(&Event::Connected(1, false)).await;
    one.wait_for(&Event::Connected(2, false)).await;
    one.wait_for_link(2).await;
    one.send(message(2, Body::TimeoutNow));
    two.wait_for(&Event::Messages(1, 1)).await;
    // A node without any certificate, and one with a certificate of another authority.
    let mut stream = connect(&two.address).await;
    let mut bytes = Vec::new();
    frame::put_hello(&mut bytes, &hello_with(|it| (it.from, it.to) = (3, 2)));
    stream.write_all(&bytes).await.expect("written");
    read_until_closed(stream).await;
    let three = node_with(3, |it| it.tls = Some(invalid)).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    three.set_peers(&[(2, &proxy.local_addr().expect("bound").to_string())]);
    for _ in 0..2 {
        let (mut stream, _) = proxy.accept().await.expect("connected");
        let _ = copy_bidirectional(&mut stream, &mut connect(&two.address).await).await;
        assert!(!three.transport.is_connected(2));
    }
    while let Ok(event) = two.events.try_recv() {
        assert_eq!(event, Event::Connected(1, false));
    }
}

#[tokio::test]
async fn a_certificate_that_the_same_authority_issued_for_a_client_is_rejected() {
    let [peer, client] = certificates_for(["node", "client"]);
    let one = node_with(1, |it| it.tls = Some(peer)).await;
    let client = PeerTls {
        name: "node".try_into().expect("a name"),
        ..client
    };
    let mut stream = client
        .connect(connect(&one.address).await)
        .await
        .expect("one is a node");
    let mut bytes = Vec::new();
    frame::put_hello(&mut bytes, &valid_hello());
    // With TLS 1.3, the client learns only later that it was rejected.
    let _ = stream.write_all(&bytes).await;
    let mut received = Vec::new();
    let _ = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut received)).await;
    assert!(received.is_empty());
}

/// Certificates of one authority for these names.
fn certificates_for<const N: usize>(names: [&str; N]) -> [PeerTls; N] {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
    use rustls::pki_types::PrivateKeyDer;
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(Vec::new()).expect("parameters");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params.self_signed(&key).expect("signed");
    let issuer = Issuer::new(params, key);
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate.der().clone()).expect("a root");
    let roots = Arc::new(roots);
    names.map(|name| {
        let node_key = KeyPair::generate().expect("a key");
        let node = CertificateParams::new(vec![name.into()]).expect("parameters");
        let node = node.signed_by(&node_key, &issuer).expect("signed");
        let chain = vec![node.der().clone()];
        let private = || PrivateKeyDer::Pkcs8(node_key.serialize_der().into());
        let verifier = rustls::server::WebPkiClientVerifier::builder(Arc::clone(&roots));
        let server = rustls::ServerConfig::builder()
            .with_client_cert_verifier(verifier.build().expect("a verifier"))
            .with_single_cert(chain.clone(), private())
            .expect("a certificate");
        let client = rustls::ClientConfig::builder()
            .with_root_certificates(Arc::clone(&roots))
            .with_client_auth_cert(chain, private())
            .expect("a certificate");
        PeerTls {
            server: Arc::new(server),
            client: Arc::new(client),
            name: name.to_owned().try_into().expect("a name"),
        }
    })
}
