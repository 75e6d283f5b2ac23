//! Values: JSON or raw bytes.
//!
//! JSON is converted to a [canonical text](super::json) when it arrives, so that the state machine
//! can compare and append values without parsing them.

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::json;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Value {
    /// Canonical JSON text.
    Json(Bytes),
    Raw(Bytes),
}

/// True for ASCII that a JSON string has as it is. Most keys and texts are.
#[allow(
    clippy::needless_bitwise_bool,
    reason = "without branches, the loop is vectorised"
)]
pub(crate) fn is_plain_text(bytes: &[u8]) -> bool {
    let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) & (*byte != b'"') & (*byte != b'\\');
    // Without an early exit, the compiler checks many bytes at once.
    bytes.iter().fold(true, |all, byte| all & is_plain(byte))
}

impl Value {
    pub(crate) const NULL: Value = Value::Json(Bytes::from_static(b"null"));
    pub(super) const EMPTY_LIST: Value = Value::Json(Bytes::from_static(b"[]"));

    /// Returns `None` for `null`, which stands for an absent key in requests.
    pub(crate) fn unless_null(self) -> Option<Value> {
        (self != Value::NULL).then_some(self)
    }

    /// Parses JSON and converts it to its canonical text.
    pub(crate) fn parse_json(text: &[u8]) -> Result<Value, serde_json::Error> {
        Ok(Value::Json(json::canonical(text)?.into()))
    }

    /// True if an equal value can have another text.
    pub(crate) fn has_other_spellings(&self) -> bool {
        matches!(self, Value::Json(text) if json::has_decimals(text))
    }

    /// True if both are JSON, and differ at most in the spelling of decimals.
    pub(crate) fn equals_json(&self, other: &Value) -> bool {
        matches!((self, other), (Value::Json(left), Value::Json(right)) if json::are_equal(left, right))
    }

    pub(crate) fn bytes(&self) -> &Bytes {
        match self {
            Value::Json(bytes) | Value::Raw(bytes) => bytes,
        }
    }

    /// Length of the value in a JSON response, where raw bytes are text with escapes, or
    /// hexadecimal.
    pub(crate) fn json_len(&self) -> usize {
        match self {
            Value::Json(text) => text.len(),
            Value::Raw(raw) if is_plain_text(raw) => raw.len() + 2,
            Value::Raw(raw) if std::str::from_utf8(raw).is_ok() => {
                let lengths = raw.iter().map(|byte| match byte {
                    b'"' | b'\\' | b'\n' | b'\r' | b'\t' | 8 | 12 => 2,
                    0..32 => 6,
                    _ => 1,
                });
                lengths.sum::<usize>() + 2
            }
            Value::Raw(raw) => 2 * raw.len() + 10,
        }
    }

    /// Compares values as a client sees them: raw UTF-8 text equals the JSON string with that text.
    pub(crate) fn matches(&self, other: &Value) -> bool {
        match (self, other) {
            (Value::Raw(raw), Value::Json(json)) | (Value::Json(json), Value::Raw(raw)) => {
                std::str::from_utf8(raw).is_ok_and(|text| {
                    serde_json::to_vec(text).is_ok_and(|quoted| quoted == json.as_ref())
                })
            }
            (left, right) => left.bytes() == right.bytes(),
        }
    }

    pub(crate) fn as_integer(&self) -> Option<i64> {
        std::str::from_utf8(self.bytes()).ok()?.parse().ok()
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(self, Value::Json(text) if text.starts_with(b"[") && text.ends_with(b"]"))
    }

    /// The text of the value as an element of a list.
    pub(super) fn into_element(self) -> Bytes {
        match self {
            Value::Json(text) => text,
            Value::Raw(raw) => {
                let quoted = serde_json::to_vec(&String::from_utf8_lossy(&raw));
                quoted.expect("a string has a JSON form").into()
            }
        }
    }

    /// Appends elements to a list. It grows in place if nothing else refers to it, so that an append
    /// takes no longer for a long list.
    pub(super) fn appended(self, elements: &[Bytes]) -> Value {
        if elements.is_empty() {
            return self;
        }
        let (Value::Json(list) | Value::Raw(list)) = self;
        let added: usize = elements.iter().map(|element| element.len() + 1).sum();
        let mut text = list.try_into_mut().unwrap_or_else(|shared| {
            let mut copy = BytesMut::with_capacity(shared.len() + added);
            copy.extend_from_slice(&shared);
            copy
        });
        text.truncate(text.len() - 1);
        for element in elements {
            if text.len() > 1 {
                text.extend_from_slice(b",");
            }
            text.extend_from_slice(element);
        }
        text.extend_from_slice(b"]");
        Value::Json(text.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> Value {
        Value::parse_json(text.as_bytes()).unwrap()
    }

    #[test]
    fn json_is_converted_to_a_canonical_text() {
        assert_eq!(
            json(" { \"b\" : 1, \"a\" : [1 , 2] } "),
            json("{\"a\":[1,2],\"b\":1}")
        );
    }

    #[test]
    fn raw_text_matches_the_json_string_with_that_text() {
        assert!(Value::Raw("a\"b".into()).matches(&json("\"a\\\"b\"")));
        assert!(!Value::Raw("1".into()).matches(&json("1")));
        assert!(!Value::Raw(vec![0xff].into()).matches(&json("\"\u{fffd}\"")));
    }

    #[test]
    fn an_element_is_appended_to_lists_only() {
        let one = json("[]").appended(&["1".into()]);
        assert_eq!(one, json("[1]"));
        assert_eq!(
            one.clone().appended(&["{\"x\":[]}".into(), "2".into()]),
            json("[1,{\"x\":[]},2]")
        );
        assert_eq!(one, json("[1]"), "a shared list does not change");
        assert!(one.is_list());
        assert!(!json("\"]\"").is_list());
        assert!(!Value::Raw("[]".into()).is_list());
    }

    #[test]
    fn only_whole_numbers_are_integers() {
        assert_eq!(json("-7").as_integer(), Some(-7));
        assert_eq!(json("1.5").as_integer(), None);
        assert_eq!(json("\"1\"").as_integer(), None);
    }
}
