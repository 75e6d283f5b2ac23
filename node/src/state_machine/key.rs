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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_any_length_have_the_order_and_the_encoding_of_bytes() {
        let samples = [0, 1, 22, 23, 24, 200]
            .map(|len| [0_u8, 1, 255].map(|byte| Bytes::from(vec![byte; len])));
        for bytes in samples.as_flattened() {
            let key = Key::from(bytes.clone());
            let encoded = postcard::to_stdvec(bytes).unwrap();
            assert_eq!(postcard::to_stdvec(&key).unwrap(), encoded);
            assert_eq!(postcard::from_bytes::<Key>(&encoded).unwrap(), key);
            for other in samples.as_flattened() {
                assert_eq!(key.cmp(&Key::from(other.clone())), bytes.cmp(other));
            }
        }
    }
}
