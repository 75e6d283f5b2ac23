//! Encrypts and authenticates the frames of a connection.
//!
//! The handshake gives both nodes a key that nobody else knows and that no other connection has.
//! The payload of each later frame is encrypted with it, together with the frame's number on the
//! connection. So a man in the middle can neither read frames nor add, change, omit or reorder
//! them.
//!
//! Someone who records a connection and later learns the cluster's secret can decrypt it. TLS
//! prevents that.

use super::frame::{self, Frame, HEADER_LEN};
use crate::encoding::Malformed;
use bytes::BytesMut;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

/// One end of a connection, on which data flows in one direction only.
#[derive(Debug)]
pub(super) struct Seal {
    key: LessSafeKey,
    /// The number of the next frame.
    next: u64,
}

impl Seal {
    /// Expects a key of 32 bytes.
    pub(super) fn new(key: &[u8]) -> Seal {
        let key = UnboundKey::new(&AES_256_GCM, key).expect("the key has 32 bytes");
        Seal {
            key: LessSafeKey::new(key),
            next: 0,
        }
    }

    fn nonce(&mut self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&self.next.to_le_bytes());
        self.next += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    /// Encrypts the payload of the frame that starts at `start` and ends with the buffer, and
    /// completes its header.
    pub(super) fn close_frame(&mut self, out: &mut Vec<u8>, start: usize) {
        let nonce = self.nonce();
        let (header, payload) = out[start..].split_at_mut(HEADER_LEN);
        let kind = Aad::from([header[HEADER_LEN - 1]]);
        let sealed = self.key.seal_in_place_separate_tag(nonce, kind, payload);
        let tag = sealed.expect("frames are shorter than the algorithm's limit");
        out.extend_from_slice(tag.as_ref());
        frame::close_frame(out, start);
    }

    /// Like [`frame::take`], for frames that [`close_frame`](Self::close_frame) has encrypted.
    pub(super) fn take(
        &mut self,
        received: &mut BytesMut,
        len_max: usize,
    ) -> Result<Option<Frame>, Malformed> {
        let Some((kind, mut payload)) = frame::take_payload(received, len_max)? else {
            return Ok(None);
        };
        let nonce = self.nonce();
        let opened = self
            .key
            .open_in_place(nonce, Aad::from([kind]), &mut payload);
        let len = opened.map_err(|_| Malformed("frame key"))?.len();
        payload.truncate(len);
        frame::decode(kind, payload.freeze()).map(Some)
    }
}
