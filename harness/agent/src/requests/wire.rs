//! The frames on the channel between the harness and an agent.
//!
//! A frame has a kind (1 byte), the number of its request (8), the length of its payload (4), and the payload. Numbers are
//! big-endian. Frames of different requests alternate, so that an upload delays no heartbeat.

use std::io::{self, ErrorKind};

pub const HEADER_BYTES: usize = 13;
pub const PAYLOAD_BYTES_MAX: usize = 16 << 20;

/// The most bytes in a frame of input or output.
pub const CHUNK_BYTES: usize = 64 << 10;

/// The most chunks of a request's input that are on their way, or wait in the agent.
pub const WINDOW: usize = 14;

/// The agent's input holds a whole window. What does not fit stays in a buffer of `sshd`, which copies it at each step of its growth.
pub(super) const PIPE_BYTES: i32 = 1 << 20;

/// The line that the agent writes before its first frame.
pub const READY: &str = "ordeal-agent-ready\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// To the agent: the request's name, a space, and its fields as JSON. Numbers only increase.
    Request = 1,
    /// To the agent: a chunk of input. An empty one ends the input.
    Input,
    /// To the agent: nobody waits for the reply.
    Cancel,
    /// To the agent, which answers with an empty reply.
    Ping,
    Stdout,
    Stderr,
    /// The agent has used a chunk of input.
    Credit,
    /// The last frame of a request: its reply as JSON.
    Reply,
    /// The last frame of a request: a [`Rejection`](super::Rejection) as JSON.
    Rejection,
}

impl FrameKind {
    const ALL: [Self; 9] = [
        Self::Request,
        Self::Input,
        Self::Cancel,
        Self::Ping,
        Self::Stdout,
        Self::Stderr,
        Self::Credit,
        Self::Reply,
        Self::Rejection,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub kind: FrameKind,
    pub number: u64,
    pub length: usize,
}

impl Header {
    pub fn parse(bytes: [u8; HEADER_BYTES]) -> io::Result<Self> {
        let [kind, number @ .., l0, l1, l2, l3] = bytes;
        let Some(kind) = FrameKind::ALL.into_iter().find(|it| *it as u8 == kind) else {
            return Err(bad_frame(&format!(
                "it begins with \"{}\"",
                bytes.escape_ascii()
            )));
        };
        let length = checked_length(u32::from_be_bytes([l0, l1, l2, l3]) as usize)?;
        Ok(Self {
            kind,
            number: u64::from_be_bytes(number),
            length,
        })
    }
}

pub fn frame(kind: FrameKind, number: u64, payload: &[u8]) -> io::Result<Vec<u8>> {
    let length = checked_length(payload.len())? as u32;
    Ok([
        &[kind as u8][..],
        &number.to_be_bytes(),
        &length.to_be_bytes(),
        payload,
    ]
    .concat())
}

pub fn bad_frame(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("bad frame: {why}"))
}

fn checked_length(bytes: usize) -> io::Result<usize> {
    if bytes > PAYLOAD_BYTES_MAX {
        return Err(bad_frame(&format!(
            "it has {bytes} bytes, and the limit is {PAYLOAD_BYTES_MAX}"
        )));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn a_header_is_refused_or_is_that_of_a_frame() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..500 {
            let mut bytes: [u8; HEADER_BYTES] = random.random();
            bytes[0] %= 12;
            (bytes[9], bytes[10]) = (bytes[9] & 2, 0);
            let is_valid = (1..=9).contains(&bytes[0]) && bytes[9] == 0;
            let again =
                Header::parse(bytes).and_then(|it| frame(it.kind, it.number, &vec![0; it.length]));
            assert_eq!(
                again.ok().map(|it| it.starts_with(&bytes)),
                is_valid.then_some(true),
                "ORDEAL_SEED={seed}"
            );
        }
    }
}
