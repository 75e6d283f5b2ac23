//! Speaks the protocol between peers, correctly or not.

use std::time::Duration;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Kinds of frames.
pub(crate) const HELLO: u8 = 1;
pub(crate) const WELCOME: u8 = 2;
pub(crate) const MESSAGES: u8 = 4;
pub(crate) const REQUEST: u8 = 5;
const CHALLENGE: u8 = 8;
const PROOF: u8 = 9;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A connection to the peer port of a node.
pub(crate) struct FakePeer {
    stream: TcpStream,
    /// The key of the frames after the handshake, and their number.
    seal: Option<(LessSafeKey, u64)>,
}

pub(crate) fn varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

pub(crate) fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    let body = [&[kind], payload].concat();
    let length = (payload.len() as u32).to_le_bytes();
    [&length[..], &crc32c::crc32c(&body).to_le_bytes(), &body].concat()
}

/// The hello of node `from` to node `to` in the cluster `ordeal`, without a lineage.
fn hello(from: u64, to: u64) -> Vec<u8> {
    let mut payload = Vec::new();
    varint(&mut payload, 5);
    payload.push(6);
    payload.extend_from_slice(b"ordeal");
    varint(&mut payload, from);
    varint(&mut payload, to);
    // Process, no lineage, urgent lane, address, normal priority, nonce.
    payload.extend_from_slice(&[1, 0, 0, 11]);
    payload.extend_from_slice(b"127.0.0.1:1");
    payload.push(0);
    payload.extend_from_slice(&[9; 16]);
    frame(HELLO, &payload)
}

impl FakePeer {
    pub(crate) async fn connect(address: &str) -> FakePeer {
        let stream = TcpStream::connect(address).await.expect("the node listens");
        FakePeer { stream, seal: None }
    }

    /// Connects as a node of the cluster with this secret. Returns `None` if it is refused.
    pub(crate) async fn join(address: &str, from: u64, to: u64, secret: &str) -> Option<FakePeer> {
        let mut fake_peer = FakePeer::connect(address).await;
        let hello = hello(from, to);
        fake_peer.send(&hello).await;
        let (CHALLENGE, challenge) = fake_peer.receive().await? else {
            return None;
        };
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let transcript = [&b"ordeal connecting node"[..], &hello, &challenge].concat();
        let proof = hmac::sign(&key, &transcript);
        fake_peer.send(&frame(PROOF, proof.as_ref())).await;
        let (WELCOME, welcome) = fake_peer.receive().await? else {
            return None;
        };
        // The proof at its end is not part of the transcript.
        let welcome = frame(WELCOME, &welcome[..welcome.len() - 32]);
        let transcript = [&b"ordeal frames"[..], &hello, &challenge, &welcome].concat();
        let seal = UnboundKey::new(&AES_256_GCM, hmac::sign(&key, &transcript).as_ref());
        fake_peer.seal = Some((LessSafeKey::new(seal.expect("32 bytes")), 0));
        Some(fake_peer)
    }

    /// Sends an encrypted frame. Requires a completed handshake.
    pub(crate) async fn send_frame(&mut self, kind: u8, payload: &[u8]) {
        let (key, number) = self.seal.as_mut().expect("it has joined");
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&number.to_le_bytes());
        *number += 1;
        let mut payload = payload.to_vec();
        key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from([kind]),
            &mut payload,
        )
        .expect("a short frame");
        self.send(&frame(kind, &payload)).await;
    }

    /// Sends bytes. The node may have closed the connection.
    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes).await;
    }

    /// Receives a frame. Returns `None` if the connection is closed.
    pub(crate) async fn receive(&mut self) -> Option<(u8, Vec<u8>)> {
        let receive = async {
            let mut header = [0; 9];
            self.stream.read_exact(&mut header).await.ok()?;
            let length = u32::from_le_bytes(header[..4].try_into().expect("four bytes"));
            let mut payload = vec![0; length as usize];
            self.stream.read_exact(&mut payload).await.ok()?;
            Some((header[8], payload))
        };
        let received = tokio::time::timeout(TIMEOUT, receive).await;
        received.expect("the node responds or closes the connection")
    }
}
