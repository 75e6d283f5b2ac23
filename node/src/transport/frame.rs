//! The format of connections between peers.
//!
//! ```text
//! frame = payload length u32 | crc32c of kind and payload u32 | kind u8 | payload  (little endian)
//! ```
//!
//! A frame is decoded only if it is complete and its checksum is right. Memory is allocated only
//! for data that has arrived, whatever length a frame claims. After the handshake, payloads are
//! encrypted: see [`seal`](super::seal).

use super::codec;
use crate::encoding::{GroupId, Malformed, Reader, put_bytes, put_optional, put_varint};
use crate::lineage::Lineage;
use bytes::{Buf, Bytes, BytesMut};
use raft::{Index, Message, NodeId, Priority, Term};
use std::net::SocketAddr;

/// Length of a frame's header.
pub(crate) const HEADER_LEN: usize = 9;
/// Maximum length of a frame after the handshake.
pub(crate) const FRAME_LEN_MAX: usize = 20 << 20;
/// Maximum length of a frame during the handshake.
pub(crate) const HELLO_LEN_MAX: usize = 1 << 10;
/// Must be the same on both sides. It is the first field of a hello in all versions.
pub(crate) const PROTOCOL_VERSION: u64 = 5;
/// The error for a peer that speaks another version.
pub(crate) const OTHER_VERSION: Malformed = Malformed("protocol version");
/// Length of the random numbers that make each handshake unique.
pub(crate) const NONCE_LEN: usize = 16;

const HELLO: u8 = 1;
const WELCOME: u8 = 2;
const REFUSED: u8 = 3;
const MESSAGES: u8 = 4;
const REQUEST: u8 = 5;
const RESPONSE: u8 = 6;
const PING: u8 = 7;
const CHALLENGE: u8 = 8;
const PROOF: u8 = 9;

/// The purpose of a connection. Large transfers must not delay heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// For heartbeats, votes, and short requests and responses.
    Urgent,
    /// For entries, snapshots, and long requests and responses.
    Bulk,
}

impl Lane {
    /// The longest body of a request or a response on the urgent lane.
    const URGENT_LEN_MAX: usize = 4 << 10;

    /// All entries take the same lane whatever their size, so that they arrive in order.
    pub(super) fn of_message(message: &Message) -> Lane {
        if message.body.is_replication() {
            Lane::Bulk
        } else {
            Lane::Urgent
        }
    }

    pub(super) fn of_request(request: &Request) -> Lane {
        match request {
            Request::Forward(body) if body.len() <= Lane::URGENT_LEN_MAX => Lane::Urgent,
            Request::Forward(_) | Request::Snapshot(_) => Lane::Bulk,
        }
    }

    pub(super) fn of_response(response: &Response) -> Lane {
        match response {
            Response::Forward(body) if body.len() > Lane::URGENT_LEN_MAX => Lane::Bulk,
            _ => Lane::Urgent,
        }
    }
}

/// The first frame of a node that opens a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) version: u64,
    pub(crate) cluster: String,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// See [`TransportOptions::process`](super::TransportOptions::process).
    pub(crate) process: u64,
    pub(crate) lineage: Option<Lineage>,
    pub(crate) lane: Lane,
    /// The address that the node accepts connections at. If the IP is unspecified, it is the one
    /// that this connection comes from.
    pub(crate) listen_address: SocketAddr,
    pub(crate) priority: Priority,
    pub(crate) nonce: [u8; NONCE_LEN],
}

/// The accepting node's process and lineage, sent at the end of the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Welcome {
    pub(crate) process: u64,
    pub(crate) lineage: Option<Lineage>,
}

/// A piece of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotPiece {
    pub(crate) group: GroupId,
    /// The current term of the leader, which sends the snapshot.
    pub(crate) leader_term: Term,
    /// Index and term of the last entry that the snapshot covers.
    pub(crate) index: Index,
    pub(crate) term: Term,
    /// Length of the whole file.
    pub(crate) len: u64,
    /// Identifies the contents of the file.
    pub(crate) digest: u32,
    pub(crate) offset: u64,
    /// Empty to ask for the offset to start at.
    pub(crate) bytes: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// An encoded request, whose format is up to the caller.
    Forward(Bytes),
    Snapshot(SnapshotPiece),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    /// An encoded response, whose format is up to the caller.
    Forward(Bytes),
    /// The offset of the next piece to send.
    SnapshotWanted(u64),
    /// The whole snapshot was received, verified and synced.
    SnapshotComplete,
    Refused(String),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Frame {
    Hello(Hello),
    Challenge([u8; NONCE_LEN]),
    Proof(Bytes),
    /// Accepts a peer, with a proof.
    Welcome(Welcome, Bytes),
    Refused(String),
    Messages(Vec<(GroupId, Message)>),
    Request(u64, Request),
    Response(u64, Response),
    Ping,
}

/// Appends a frame with the payload that `put` writes.
fn put_frame(out: &mut Vec<u8>, kind: u8, put: impl FnOnce(&mut Vec<u8>)) {
    let start = open_frame(out, kind);
    put(out);
    close_frame(out, start);
}

fn open_frame(out: &mut Vec<u8>, kind: u8) -> usize {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER_LEN - 1]);
    out.push(kind);
    start
}

/// Completes the header of a frame that started at `start` and ends with the buffer.
pub(crate) fn close_frame(out: &mut [u8], start: usize) {
    let len = (out.len() - start - HEADER_LEN) as u32;
    let sum = crc32c::crc32c(&out[start + 8..]);
    out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    out[start + 4..start + 8].copy_from_slice(&sum.to_le_bytes());
}

/// Starts a frame of messages. Returns its offset for [`close_frame`].
pub(crate) fn open_messages(out: &mut Vec<u8>) -> usize {
    open_frame(out, MESSAGES)
}

pub(crate) fn put_hello(out: &mut Vec<u8>, hello: &Hello) {
    put_frame(out, HELLO, |out| {
        put_varint(out, hello.version);
        put_bytes(out, hello.cluster.as_bytes());
        put_varint(out, hello.from);
        put_varint(out, hello.to);
        put_varint(out, hello.process);
        put_optional(out, hello.lineage.map(|lineage| lineage.0));
        out.push(u8::from(hello.lane == Lane::Bulk));
        put_bytes(out, hello.listen_address.to_string().as_bytes());
        out.push(hello.priority as u8);
        out.extend_from_slice(&hello.nonce);
    });
}

pub(crate) fn put_challenge(out: &mut Vec<u8>, nonce: &[u8; NONCE_LEN]) {
    put_frame(out, CHALLENGE, |out| out.extend_from_slice(nonce));
}

pub(crate) fn put_proof(out: &mut Vec<u8>, proof: &[u8]) {
    put_frame(out, PROOF, |out| out.extend_from_slice(proof));
}

pub(crate) fn put_welcome(out: &mut Vec<u8>, welcome: &Welcome, proof: &[u8]) {
    put_frame(out, WELCOME, |out| {
        put_varint(out, welcome.process);
        put_optional(out, welcome.lineage.map(|lineage| lineage.0));
        out.extend_from_slice(proof);
    });
}

pub(crate) fn put_refused(out: &mut Vec<u8>, reason: &str) {
    put_frame(out, REFUSED, |out| put_bytes(out, reason.as_bytes()));
}

pub(crate) fn put_ping(out: &mut Vec<u8>) {
    put_frame(out, PING, |_| {});
}

pub(crate) fn put_request(out: &mut Vec<u8>, id: u64, request: &Request) {
    put_frame(out, REQUEST, |out| {
        put_varint(out, id);
        match request {
            Request::Forward(body) => {
                out.push(0);
                out.extend_from_slice(body);
            }
            Request::Snapshot(piece) => {
                out.push(1);
                put_varint(out, u64::from(piece.group));
                for field in [piece.leader_term, piece.index, piece.term, piece.len] {
                    put_varint(out, field);
                }
                put_varint(out, u64::from(piece.digest));
                put_varint(out, piece.offset);
                out.extend_from_slice(&piece.bytes);
            }
        }
    });
}

pub(crate) fn put_response(out: &mut Vec<u8>, id: u64, response: &Response) {
    put_frame(out, RESPONSE, |out| {
        put_varint(out, id);
        match response {
            Response::Forward(body) => {
                out.push(0);
                out.extend_from_slice(body);
            }
            Response::SnapshotWanted(offset) => {
                out.push(1);
                put_varint(out, *offset);
            }
            Response::SnapshotComplete => out.push(2),
            Response::Refused(reason) => {
                out.push(3);
                put_bytes(out, reason.as_bytes());
            }
        }
    });
}

/// Removes the next frame from the front of the buffer; `None` if it is incomplete.
pub(crate) fn take(received: &mut BytesMut, len_max: usize) -> Result<Option<Frame>, Malformed> {
    let Some((kind, payload)) = take_payload(received, len_max)? else {
        return Ok(None);
    };
    decode(kind, payload.freeze()).map(Some)
}

/// The number of bytes that the first frame still lacks, or 0 while its header is incomplete.
pub(super) fn missing_len(received: &[u8]) -> usize {
    let claimed = received.first_chunk().map(|len| u32::from_le_bytes(*len));
    claimed.map_or(0, |len| {
        (HEADER_LEN + len as usize).saturating_sub(received.len())
    })
}

/// Removes the next frame from the front of the buffer, and returns its kind and payload.
pub(super) fn take_payload(
    received: &mut BytesMut,
    len_max: usize,
) -> Result<Option<(u8, BytesMut)>, Malformed> {
    let Some(header) = received.get(..HEADER_LEN) else {
        return Ok(None);
    };
    let len = u32::from_le_bytes(header[..4].try_into().expect("four bytes")) as usize;
    let sum = u32::from_le_bytes(header[4..8].try_into().expect("four bytes"));
    if len > len_max {
        return Err(Malformed("frame length"));
    }
    if received.len() < HEADER_LEN + len {
        return Ok(None);
    }
    if crc32c::crc32c(&received[8..HEADER_LEN + len]) != sum {
        return Err(Malformed("frame checksum"));
    }
    let kind = received[8];
    received.advance(HEADER_LEN);
    Ok(Some((kind, received.split_to(len))))
}

/// Decodes the payload of a frame.
pub(super) fn decode(kind: u8, payload: Bytes) -> Result<Frame, Malformed> {
    let mut reader = Reader::new(payload);
    let frame = decode_as(kind, &mut reader)?;
    reader.finish()?;
    Ok(frame)
}

fn decode_as(kind: u8, reader: &mut Reader) -> Result<Frame, Malformed> {
    Ok(match kind {
        HELLO => Frame::Hello(Hello {
            version: version(reader)?,
            cluster: text(reader)?,
            from: reader.varint()?,
            to: reader.varint()?,
            process: reader.varint()?,
            lineage: reader.optional()?.map(Lineage),
            lane: if reader.flag()? {
                Lane::Bulk
            } else {
                Lane::Urgent
            },
            listen_address: text(reader)?.parse().map_err(|_| Malformed("address"))?,
            priority: match reader.byte()? {
                0 => Priority::Normal,
                1 => Priority::Low,
                2 => Priority::Never,
                _ => return Err(Malformed("priority")),
            },
            nonce: nonce(reader)?,
        }),
        CHALLENGE => Frame::Challenge(nonce(reader)?),
        PROOF => Frame::Proof(reader.rest()),
        WELCOME => {
            let welcome = Welcome {
                process: reader.varint()?,
                lineage: reader.optional()?.map(Lineage),
            };
            Frame::Welcome(welcome, reader.rest())
        }
        REFUSED => Frame::Refused(text(reader)?),
        MESSAGES => {
            let mut messages = Vec::new();
            while reader.remaining() > 0 {
                messages.push(codec::message(reader)?);
            }
            Frame::Messages(messages)
        }
        REQUEST => Frame::Request(reader.varint()?, request(reader)?),
        RESPONSE => Frame::Response(reader.varint()?, response(reader)?),
        PING => Frame::Ping,
        _ => return Err(Malformed("frame kind")),
    })
}

fn request(reader: &mut Reader) -> Result<Request, Malformed> {
    Ok(match reader.byte()? {
        0 => Request::Forward(reader.rest()),
        1 => Request::Snapshot(SnapshotPiece {
            group: word(reader)?,
            leader_term: reader.varint()?,
            index: reader.varint()?,
            term: reader.varint()?,
            len: reader.varint()?,
            digest: word(reader)?,
            offset: reader.varint()?,
            bytes: reader.rest(),
        }),
        _ => return Err(Malformed("request kind")),
    })
}

fn response(reader: &mut Reader) -> Result<Response, Malformed> {
    Ok(match reader.byte()? {
        0 => Response::Forward(reader.rest()),
        1 => Response::SnapshotWanted(reader.varint()?),
        2 => Response::SnapshotComplete,
        3 => Response::Refused(text(reader)?),
        _ => return Err(Malformed("response kind")),
    })
}

/// Fails for other versions, since the rest of the hello may have another format.
fn version(reader: &mut Reader) -> Result<u64, Malformed> {
    match reader.varint()? {
        PROTOCOL_VERSION => Ok(PROTOCOL_VERSION),
        _ => Err(OTHER_VERSION),
    }
}

fn nonce(reader: &mut Reader) -> Result<[u8; NONCE_LEN], Malformed> {
    let rest = reader.rest();
    rest[..].try_into().map_err(|_| Malformed("nonce"))
}

fn word(reader: &mut Reader) -> Result<u32, Malformed> {
    u32::try_from(reader.varint()?).map_err(|_| Malformed("number"))
}

fn text(reader: &mut Reader) -> Result<String, Malformed> {
    String::from_utf8(reader.bytes()?.to_vec()).map_err(|_| Malformed("text"))
}
