//! Canonical JSON text: no spaces, sorted keys, one way to escape a string, and each number as the
//! client wrote it.
//!
//! `serde_json` validates the text and decodes its structure. It reports a number only after
//! converting it to 64 bits, so the digits are taken from the text itself.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write as _;

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};

/// Converts JSON to its canonical text.
pub(super) fn canonical(text: &[u8]) -> Result<Vec<u8>, serde_json::Error> {
    let mut out = Vec::with_capacity(text.len());
    let mut parser = serde_json::Deserializer::from_slice(text);
    let writer = Writer {
        tokens: &mut Tokens { rest: text },
        out: &mut out,
    };
    writer.deserialize(&mut parser)?;
    parser.end()?;
    Ok(out)
}

/// True if the text has a number with a fraction or an exponent, which can be spelled in many ways.
pub(super) fn has_decimals(text: &[u8]) -> bool {
    Tokens { rest: text }.any(|token| Decimal::parse(token).is_some())
}

/// True if two canonical texts differ at most in the spelling of decimals, like `1.50` and `15e-1`.
pub(super) fn are_equal(left: &[u8], right: &[u8]) -> bool {
    let mut others = Tokens { rest: right };
    let is_next_other = |token: &[u8]| {
        others.next().is_some_and(|other| {
            let decimal = Decimal::parse(token);
            token == other || (decimal.is_some() && decimal == Decimal::parse(other))
        })
    };
    Tokens { rest: left }.all(is_next_other) && others.next().is_none()
}

/// Splits JSON into strings, numbers, and the single bytes between them.
struct Tokens<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let len = if *self.rest.first()? == b'"' {
            string_len(self.rest)
        } else if is_number(self.rest) {
            let is_part =
                |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
            self.rest.iter().take_while(is_part).count()
        } else {
            1
        };
        let (token, rest) = self.rest.split_at(len);
        self.rest = rest;
        Some(token)
    }
}

fn is_number(token: &[u8]) -> bool {
    matches!(token.first(), Some(b'0'..=b'9' | b'-'))
}

/// The length of the string that the text starts with, including its quotes.
fn string_len(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    text.len()
}

/// The exact value of a number with a fraction or an exponent.
#[derive(Debug, PartialEq, Eq)]
struct Decimal {
    is_negative: bool,
    /// Without leading and trailing zeros; empty for zero.
    digits: String,
    /// The power of ten of the last digit.
    exponent: i128,
}

impl Decimal {
    /// Returns `None` for an integer, for another token, and for an exponent beyond 64 bits.
    fn parse(token: &[u8]) -> Option<Decimal> {
        if !is_number(token) || !token.iter().any(|byte| b".eE".contains(byte)) {
            return None;
        }
        let text = std::str::from_utf8(token).ok()?;
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let exponent = i128::from(exponent.parse::<i64>().ok()?) - fraction.len() as i128;

        let padded = format!("{whole}{fraction}");
        let padded = padded.trim_start_matches(['-', '0']);
        let digits = padded.trim_end_matches('0');
        let trailing_zeros = (padded.len() - digits.len()) as i128;
        Some(Decimal {
            is_negative: whole.starts_with('-'),
            digits: digits.to_owned(),
            exponent: if digits.is_empty() {
                0
            } else {
                exponent + trailing_zeros
            },
        })
    }
}

/// Appends the canonical text of the value that the parser reads next.
struct Writer<'a, 'text> {
    /// The parser's input, after the last number that it has reported.
    tokens: &'a mut Tokens<'text>,
    out: &'a mut Vec<u8>,
}

impl Writer<'_, '_> {
    fn copy_number(self) {
        let number = self.tokens.find(|token| is_number(token));
        self.out
            .extend_from_slice(number.expect("the parser has read a number"));
    }
}

impl<'de> DeserializeSeed<'de> for Writer<'_, '_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Writer<'_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.out.extend_from_slice(b"null");
        Ok(())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        write!(self.out, "{value}").map_err(E::custom)
    }

    fn visit_u64<E: de::Error>(self, _: u64) -> Result<(), E> {
        self.copy_number();
        Ok(())
    }

    fn visit_i64<E: de::Error>(self, _: i64) -> Result<(), E> {
        self.copy_number();
        Ok(())
    }

    fn visit_f64<E: de::Error>(self, _: f64) -> Result<(), E> {
        self.copy_number();
        Ok(())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        serde_json::to_writer(self.out, text).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        self.out.push(b'[');
        loop {
            let element = Writer {
                tokens: self.tokens,
                out: self.out,
            };
            if elements.next_element_seed(element)?.is_none() {
                break;
            }
            self.out.push(b',');
        }
        close(self.out, b']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let mut sorted = BTreeMap::new();
        while let Some(name) = fields.next_key::<String>()? {
            let mut value = Vec::new();
            fields.next_value_seed(Writer {
                tokens: self.tokens,
                out: &mut value,
            })?;
            sorted.insert(name, value);
        }

        self.out.push(b'{');
        for (name, value) in sorted {
            serde_json::to_writer(&mut *self.out, &name).map_err(de::Error::custom)?;
            self.out.push(b':');
            self.out.extend_from_slice(&value);
            self.out.push(b',');
        }
        close(self.out, b'}');
        Ok(())
    }
}

/// Ends a list or an object, each of whose items is followed by a comma.
fn close(out: &mut Vec<u8>, bracket: u8) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value as Json;

    use super::*;

    fn converted(text: &str) -> String {
        String::from_utf8(canonical(text.as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn numbers_keep_their_digits_wherever_they_are() {
        let text =
            r#"{"z\"1": [20000000000000000001, "2", true, -0], "a3": 1.50E+2, "b": 1, "b": 0.10}"#;
        let expected = r#"{"a3":1.50E+2,"b":0.10,"z\"1":[20000000000000000001,"2",true,-0]}"#;
        assert_eq!(converted(text), expected);
    }

    #[test]
    fn invalid_json_is_refused() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        for text in ["", "01", "1 2", "[1,]", "1.", "-", "\"\\", "1e999", &deep] {
            assert!(canonical(text.as_bytes()).is_err(), "{text}");
        }
    }

    #[test]
    fn decimals_are_equal_only_if_their_values_are() {
        for (left, right, is_equal) in [
            ("1.50", "15e-1", true),
            ("[1e-07,\"a\"]", "[1e-7,\"a\"]", true),
            ("1.0E10", "10000000000.0", true),
            ("0.00", "0e7", true),
            ("0.1", "0.10000000000000001", false),
            ("-1.5", "1.5", false),
            ("1.5", "15.0", false),
            ("1", "1.0", false),
            ("20000000000000000001", "20000000000000000999", false),
            ("\"1.50\"", "\"1.5\"", false),
            ("[1.5]", "[1.5,2]", false),
            ("1e-99999999999999999999", "2e-99999999999999999999", false),
        ] {
            assert_eq!(
                are_equal(left.as_bytes(), right.as_bytes()),
                is_equal,
                "{left} {right}"
            );
            assert_eq!(
                are_equal(right.as_bytes(), left.as_bytes()),
                is_equal,
                "{right} {left}"
            );
        }
    }

    fn any_json() -> impl Strategy<Value = Json> {
        let text = "[a-c0-9\"\\\\,\\[\n\u{e9}-]{0,5}";
        let leaf = prop_oneof![
            Just(Json::Null),
            any::<bool>().prop_map(Json::from),
            any::<i64>().prop_map(Json::from),
            any::<f64>().prop_map(Json::from),
            text.prop_map(Json::from),
        ];
        leaf.prop_recursive(3, 30, 5, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..5).prop_map(Json::from),
                prop::collection::btree_map(text, inner, 0..5).prop_map(Json::from_iter),
            ]
        })
    }

    proptest! {
        /// Stored values of earlier releases have the compact text of `serde_json`.
        #[test]
        fn the_canonical_text_is_that_of_serde_json(value in any_json()) {
            prop_assert_eq!(converted(&format!("{value:#}")), value.to_string());
        }
    }
}
