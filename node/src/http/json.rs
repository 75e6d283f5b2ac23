//! JSON values in requests, and the responses to the frequent ones, without an intermediate tree.

use std::borrow::Cow;
use std::fmt::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, de};
use serde_json::value::RawValue;

use crate::state_machine::{Answer, Outcome, Page, Record, Value, is_plain_text};

/// About what a record needs in a response besides its key and its value.
const RECORD_SYNTAX_LEN: usize = 64;

/// Deserializes a field of a request as a value whose numbers keep their digits.
pub(super) fn exact_value<'de, D: Deserializer<'de>>(from: D) -> Result<Value, D::Error> {
    let text = <&RawValue>::deserialize(from)?;
    Value::parse_json(text.get().as_bytes()).map_err(de::Error::custom)
}

/// Like [`exact_value`], for a field that may be missing. `null` is a value.
pub(super) fn optional_value<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Value>, D::Error> {
    exact_value(from).map(Some)
}

/// A value as JSON: JSON values as they are, UTF-8 text as a string, other bytes as `{"hex":"…"}`.
pub(crate) fn value(value: &Value) -> Cow<'_, str> {
    match value {
        Value::Json(text) => String::from_utf8_lossy(text),
        Value::Raw(raw) => {
            if let Ok(text) = std::str::from_utf8(raw) {
                return Cow::Owned(string(text));
            }
            let mut text = String::with_capacity(2 * raw.len() + 10);
            text.push_str("{\"hex\":\"");
            for byte in raw {
                let _ = write!(text, "{byte:02x}");
            }
            text.push_str("\"}");
            Cow::Owned(text)
        }
    }
}

pub(crate) fn string(text: &str) -> String {
    serde_json::to_string(text).expect("a string always has a JSON form")
}

/// The response to a write of a key, a lease or a session.
pub(crate) fn answer(answer: &Answer) -> Bytes {
    let Answer {
        index,
        term,
        outcome,
    } = answer;
    let text = match outcome {
        Outcome::Written { revision } => {
            format!("{{\"index\":{index},\"term\":{term},\"revision\":{revision}}}")
        }
        Outcome::Deleted { existed } => {
            format!("{{\"index\":{index},\"term\":{term},\"existed\":{existed}}}")
        }
        Outcome::Held { token, ttl_ms } => {
            format!("{{\"index\":{index},\"token\":{token},\"ttl_ms\":{ttl_ms}}}")
        }
        Outcome::Released | Outcome::Registered | Outcome::Trimmed => {
            format!("{{\"index\":{index}}}")
        }
        Outcome::Session { id } => format!("{{\"session\":{id},\"index\":{index}}}"),
        Outcome::Committed(_) | Outcome::Refused(_) => {
            unreachable!("transactions and refusals have responses of their own")
        }
    };
    text.into()
}

/// The response to a read of one key.
pub(crate) fn record(key: &str, record: &Record, index: u64) -> Bytes {
    let mut text = Vec::with_capacity(key.len() + record.value.bytes().len() + RECORD_SYNTAX_LEN);
    push_record(&mut text, key.as_bytes(), record);
    text.extend_from_slice(b",\"index\":");
    push_number(&mut text, index);
    text.push(b'}');
    text.into()
}

/// The response to a range read.
pub(crate) fn page(page: &Page, index: u64) -> Bytes {
    let mut text = Vec::with_capacity(page.len + (page.items.len() + 1) * RECORD_SYNTAX_LEN);
    text.extend_from_slice(b"{\"items\":[");
    for (at, (key, record)) in page.items.iter().enumerate() {
        if at > 0 {
            text.push(b',');
        }
        push_record(&mut text, key, record);
        text.push(b'}');
    }
    let end = format!("],\"index\":{index},\"more\":{}}}", page.more);
    text.extend_from_slice(end.as_bytes());
    text.into()
}

/// Appends a record as an object that is not closed yet.
fn push_record(text: &mut Vec<u8>, key: &[u8], record: &Record) {
    text.extend_from_slice(b"{\"key\":");
    if is_plain_text(key) {
        push_quoted(text, key);
    } else {
        text.extend_from_slice(string(&String::from_utf8_lossy(key)).as_bytes());
    }

    text.extend_from_slice(b",\"value\":");
    match &record.value {
        Value::Raw(raw) if is_plain_text(raw) => push_quoted(text, raw),
        other => text.extend_from_slice(value(other).as_bytes()),
    }

    text.extend_from_slice(b",\"revision\":");
    push_number(text, record.revision);
}

fn push_quoted(text: &mut Vec<u8>, plain: &[u8]) {
    text.push(b'"');
    text.extend_from_slice(plain);
    text.push(b'"');
}

fn push_number(text: &mut Vec<u8>, number: u64) {
    serde_json::to_writer(text, &number).expect("a vector takes any number");
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_record_has_its_key_and_its_text_whatever_needs_an_escape(key in "[ -~]{0,40}|.*", text in "[ -~]{0,40}|(?s).*") {
            let stored = Record { value: Value::Raw(text.clone().into()), revision: 7 };
            let read: serde_json::Value = serde_json::from_slice(&record(&key, &stored, 9)).unwrap();
            prop_assert_eq!(read, serde_json::json!({"key": key, "value": text, "revision": 7, "index": 9}));
            prop_assert_eq!(stored.value.json_len(), string(&text).len());
        }
    }
}
