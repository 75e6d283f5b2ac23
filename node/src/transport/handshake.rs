//! The start of a connection: both nodes prove that they know the cluster's secret before either
//! interprets anything else.
//!
//! ```text
//! connecting node              accepting node
//!   hello, with a nonce  ──►
//!                        ◄──  challenge: a nonce
//!   proof                ──►
//!                        ◄──  welcome, with a proof; or the reason to refuse
//! ```
//!
//! A proof is an HMAC of everything exchanged so far, so it is worthless on another connection, for
//! another node, or in the other direction. Another HMAC of it is the key of all later frames, so
//! that an attacker who relays the handshake can neither read nor forge them.

use super::error::ConnectionError;
use super::frame::{self, Frame, HELLO_LEN_MAX, Hello, NONCE_LEN, Welcome};
use super::seal::Seal;
use super::secret::Secrets;
use super::stream::Io;
use bytes::BytesMut;
use ring::hmac;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Domain separation prefixes of the HMACs.
const CONNECTING: &[u8] = b"ordeal connecting node";
const ACCEPTING: &[u8] = b"ordeal accepting node";
const FRAMES: &[u8] = b"ordeal frames";

/// The input of an HMAC.
fn transcript(role: &[u8], hello: &Hello, challenge: &[u8], welcome: Option<&Welcome>) -> Vec<u8> {
    let mut bytes = role.to_vec();
    frame::put_hello(&mut bytes, hello);
    bytes.extend_from_slice(challenge);
    if let Some(welcome) = welcome {
        frame::put_welcome(&mut bytes, welcome, &[]);
    }
    bytes
}

/// Reads the next frame. Data that follows it remains in `received`.
async fn next(stream: &mut dyn Io, received: &mut BytesMut) -> Result<Frame, ConnectionError> {
    loop {
        if let Some(frame) = frame::take(received, HELLO_LEN_MAX)? {
            return Ok(frame);
        }
        if stream.read_buf(received).await? == 0 {
            return Err(ConnectionError::Closed);
        }
    }
}

/// Sends the frame that `put` encodes.
async fn send(stream: &mut dyn Io, put: impl FnOnce(&mut Vec<u8>)) -> Result<(), ConnectionError> {
    let mut bytes = Vec::new();
    put(&mut bytes);
    stream.write_all(&bytes).await?;
    Ok(stream.flush().await?)
}

/// The key of the frames that follow the handshake.
fn seal(secret: &hmac::Key, hello: &Hello, challenge: &[u8], welcome: &Welcome) -> Seal {
    let transcript = transcript(FRAMES, hello, challenge, Some(welcome));
    Seal::new(hmac::sign(secret, &transcript).as_ref())
}

/// The connecting node's side.
pub(super) async fn connect(
    stream: &mut dyn Io,
    hello: &Hello,
    secrets: &Secrets,
) -> Result<(Welcome, Seal), ConnectionError> {
    let mut received = BytesMut::new();
    send(stream, |out| frame::put_hello(out, hello)).await?;
    let challenge = match next(stream, &mut received).await? {
        Frame::Challenge(nonce) => nonce,
        Frame::Refused(reason) => return Err(ConnectionError::Refused(reason)),
        _ => return Err(ConnectionError::Rejected("no challenge")),
    };
    let secret = &secrets.keys()[0];
    let proof = hmac::sign(secret, &transcript(CONNECTING, hello, &challenge, None));
    send(stream, |out| frame::put_proof(out, proof.as_ref())).await?;
    let (welcome, proof) = match next(stream, &mut received).await? {
        Frame::Welcome(welcome, proof) => (welcome, proof),
        Frame::Refused(reason) => return Err(ConnectionError::Refused(reason)),
        _ => return Err(ConnectionError::Rejected("no welcome")),
    };
    let expected = transcript(ACCEPTING, hello, &challenge, Some(&welcome));
    // The other node signs with the secret that this node used.
    match hmac::verify(secret, &expected, &proof) {
        Ok(()) => Ok((welcome, seal(secret, hello, &challenge, &welcome))),
        Err(_) => Err(ConnectionError::Rejected("wrong secret")),
    }
}

/// The accepting node's side. `check` returns the reason to refuse a peer.
pub(super) async fn accept(
    stream: &mut dyn Io,
    received: &mut BytesMut,
    secrets: &Secrets,
    welcome: &Welcome,
    check: impl Fn(&Hello) -> Result<(), &'static str>,
) -> Result<(Hello, Seal), ConnectionError> {
    let accepted = authenticate(stream, received, secrets, welcome, check).await;
    let reason = match &accepted {
        Err(ConnectionError::Malformed(malformed)) if *malformed == frame::OTHER_VERSION => {
            "the nodes run versions of ordeal-node that cannot talk to each other; upgrade the \
             others as well"
                .to_owned()
        }
        Err(error) if error.reason().is_some() => error.to_string(),
        _ => return accepted,
    };
    send(stream, |out| frame::put_refused(out, &reason)).await?;
    accepted
}

async fn authenticate(
    stream: &mut dyn Io,
    received: &mut BytesMut,
    secrets: &Secrets,
    welcome: &Welcome,
    check: impl Fn(&Hello) -> Result<(), &'static str>,
) -> Result<(Hello, Seal), ConnectionError> {
    let Frame::Hello(hello) = next(stream, received).await? else {
        return Err(ConnectionError::Rejected("no hello"));
    };
    let challenge: [u8; NONCE_LEN] = rand::random();
    send(stream, |out| frame::put_challenge(out, &challenge)).await?;
    let Frame::Proof(proof) = next(stream, received).await? else {
        return Err(ConnectionError::Rejected("no proof"));
    };
    let expected = transcript(CONNECTING, &hello, &challenge, None);
    let keys = secrets.keys();
    let mut keys = keys.iter();
    let secret = keys.find(|key| hmac::verify(key, &expected, &proof).is_ok());
    let secret = secret.ok_or(ConnectionError::Rejected("wrong secret"))?;
    check(&hello).map_err(ConnectionError::Rejected)?;
    let signed = transcript(ACCEPTING, &hello, &challenge, Some(welcome));
    let proof = hmac::sign(secret, &signed);
    send(stream, |out| {
        frame::put_welcome(out, welcome, proof.as_ref());
    })
    .await?;
    let seal = seal(secret, &hello, &challenge, welcome);
    Ok((hello, seal))
}
