//! The steps of a transaction in words. Values keep their text, because JavaScript would round large integers.

use serde_json::value::RawValue;

/// Of a longer list, only the first and the last elements are shown.
const LIST_VALUES_MAX: usize = 8;
const FIRST_VALUES: usize = 2;
const LAST_VALUES: usize = 3;

#[derive(Debug, PartialEq)]
pub(super) struct Transaction {
    /// Such as `read x → 1; write y = 2`.
    pub words: String,
    pub keys: Vec<String>,
}

impl Transaction {
    /// None unless the JSON is a list.
    pub(super) fn new(json: &str) -> Option<Self> {
        let mut words = Vec::new();
        let mut keys = Vec::new();
        for step in elements(json)? {
            let Some(&[f, key, value]) = elements(step).as_deref() else {
                words.push(step.to_owned());
                continue;
            };
            let key = name(key);
            words.push(match name(f).as_str() {
                "r" => format!("read {key} → {}", abridged(value)),
                "w" => format!("write {key} = {value}"),
                "append" => format!("append {value} to {key}"),
                _ => step.to_owned(),
            });
            keys.push(key);
        }

        let words = words.join("; ");
        Some(Transaction { words, keys })
    }
}

/// None unless the JSON is a list.
fn elements(json: &str) -> Option<Vec<&str>> {
    if !json.starts_with('[') {
        return None;
    }
    let elements: Vec<&RawValue> = serde_json::from_str(json).expect("it was read as JSON");
    Some(elements.into_iter().map(RawValue::get).collect())
}

/// A string itself, or the JSON of any other value.
fn name(json: &str) -> String {
    serde_json::from_str(json).unwrap_or_else(|_| json.to_owned())
}

fn abridged(json: &str) -> String {
    let Some(mut list) = elements(json).filter(|it| it.len() > LIST_VALUES_MAX) else {
        return json.to_owned();
    };
    list.splice(FIRST_VALUES..list.len() - LAST_VALUES, ["…"]);
    format!("[{}]", list.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_text_and_long_lists_their_ends() {
        let json = r#"[["w","a,\"b]",9007199254740993],["r",7,[1,2,3,4,5,6,7,8,9]],["append","c","]"],["poll"]]"#;
        let transaction = Transaction::new(json).unwrap();
        assert_eq!(
            transaction.words,
            r#"write a,"b] = 9007199254740993; read 7 → [1,2,…,7,8,9]; append "]" to c; ["poll"]"#
        );
        assert_eq!(transaction.keys, ["a,\"b]", "7", "c"]);
        assert_eq!(Transaction::new(r#"{"if":[]}"#), None);
    }
}
