//! The forms that a secret takes in files, URLs and headers.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// A value as it is, in double quotes and in single quotes, without these quotes.
pub(super) fn quoted(value: &str) -> [String; 3] {
    let json = serde_json::to_string(value).expect("a string has a JSON form");
    [
        value.to_owned(),
        json[1..json.len() - 1].to_owned(),
        value.replace('\'', "''"),
    ]
}

pub(super) fn in_urls(value: &str) -> Vec<String> {
    let mut forms = Vec::new();
    // Encoders differ in the characters that they leave alone.
    for kept in ["", "-._~", "-._~/", "-._*", "-._~!*'()", "-._~$&+,;="] {
        for case in [str::to_uppercase, str::to_lowercase] {
            let encoded = value.split_inclusive(|_| true).map(|letter| {
                let code = utf8_percent_encode(letter, NON_ALPHANUMERIC).to_string();
                if code == letter || kept.contains(letter) {
                    letter.to_owned()
                } else {
                    case(&code)
                }
            });
            let encoded: String = encoded.collect();
            forms.extend([encoded.replace("%20", "+"), encoded]);
        }
    }
    forms
}

pub(super) fn in_base64(value: &str) -> Vec<String> {
    let mut forms = Vec::new();
    // In a longer text, such as `user:password`, the value can begin at each byte of a group of three.
    for before in 0..3_usize {
        let whole = STANDARD.encode(" ".repeat(before) + value);
        let (start, end) = ((before * 8).div_ceil(6), (before + value.len()) * 8 / 6);
        for part in [&whole[start..], &whole[start..end]] {
            forms.extend([part.to_owned(), part.replace('+', "-").replace('/', "_")]);
        }
    }
    forms
}
