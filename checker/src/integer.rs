//! Integers of up to 128 bits and their JSON: sums of a history's numbers may need more than 64.

use serde_json::Value;

use crate::history::Json;

/// The value of a JSON integer. None for any other value.
pub(crate) fn from_json(number: Json) -> Option<i128> {
    let signed = number.as_i64().map(i128::from);
    signed.or_else(|| number.as_u64().map(i128::from))
}

/// A number, or text when it has more than 64 bits.
pub(crate) fn to_json(integer: i128) -> Value {
    i64::try_from(integer).map_or_else(|_| Value::from(integer.to_string()), Value::from)
}

/// An integer with a comma between thousands.
pub(crate) fn with_commas(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev();
    let groups = groups.map(|group| std::str::from_utf8(group).expect("digits are ASCII"));
    groups.collect::<Vec<_>>().join(",")
}
