//! JSON values in requests, and the responses to the frequent ones, without an intermediate tree.

use std::borrow::Cow;
use std::fmt::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, de};
use serde_json::value::RawValue;

use crate::state_machine::{Answer, Outcome, Record, Value};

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
    let mut text = String::with_capacity(key.len() + record.value.bytes().len() + 64);
    push_record(&mut text, key, record);
    let _ = write!(text, ",\"index\":{index}}}");
    text.into()
}

/// The response to a range read.
pub(crate) fn page(items: &[(Bytes, Record)], index: u64, more: bool) -> Bytes {
    let mut text = String::from("{\"items\":[");
    for (at, (key, record)) in items.iter().enumerate() {
        if at > 0 {
            text.push(',');
        }
        push_record(&mut text, &String::from_utf8_lossy(key), record);
        text.push('}');
    }
    let _ = write!(text, "],\"index\":{index},\"more\":{more}}}");
    text.into()
}

/// Appends a record as an object that is not closed yet.
fn push_record(text: &mut String, key: &str, record: &Record) {
    text.push_str("{\"key\":");
    text.push_str(&string(key));
    text.push_str(",\"value\":");
    text.push_str(&value(&record.value));
    let _ = write!(text, ",\"revision\":{}", record.revision);
}
