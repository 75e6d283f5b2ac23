//! Keys as the state stores them.

use std::borrow::Borrow;
use std::ops::Deref;

use bytes::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use smallvec::SmallVec;

/// Short keys are stored inline, so that a search in the tree follows no pointer to compare them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(from = "Bytes")]
pub(super) struct Key(SmallVec<[u8; 23]>);

impl From<Bytes> for Key {
    fn from(bytes: Bytes) -> Key {
        Key(SmallVec::from_slice(&bytes))
    }
}

impl Deref for Key {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}
