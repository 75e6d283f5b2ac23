//! Secret parameters: their values are masked in everything that Ordeal prints or stores.
//!
//! Values are recognised by their text, wherever it comes from: an error message may quote a
//! request, and a playbook contains its parameters. So the list of values is global to the process.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::RwLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ordeal_yaml::{Value, source};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// Replaces a secret value.
pub const MASK: &str = "********";

/// Shorter values would also be masked where they occur by chance.
const LEN_MIN: usize = 8;

static VALUES: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// Masks a value from now on. Returns an error if it cannot be recognised reliably.
pub fn add(value: &str) -> Result<(), String> {
    if value == MASK {
        let hint = "pass the value again, such as with --set NAME=VALUE or --set system.NAME=VALUE";
        return Err(format!("the value was masked when it was stored; {hint}"));
    }
    if value.len() < LEN_MIN || value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!(
            "a secret must have at least {LEN_MIN} characters, and not only digits"
        ));
    }
    VALUES
        .write()
        .expect("no writer panics")
        .extend(forms(value));
    Ok(())
}

/// A value as it is, and as JSON, YAML, URLs and base64 have it.
fn forms(value: &str) -> Vec<String> {
    let json = serde_json::to_string(value).expect("a string has a JSON form");
    let mut forms = vec![
        value.to_owned(),
        json[1..json.len() - 1].to_owned(),
        value.replace('\'', "''"),
    ];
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

/// True if this process knows a secret.
pub fn exist() -> bool {
    !VALUES.read().expect("no writer panics").is_empty()
}

/// Like [`mask`], but the result is still YAML, in which a bare [`MASK`] is an alias. Keeps comments if possible.
pub fn mask_yaml(text: &str) -> String {
    fn walk(value: Value) -> Value {
        match value {
            Value::String(text) => mask(&text).into(),
            Value::Sequence(items) => items.into_iter().map(walk).collect(),
            Value::Mapping(map) => Value::Mapping(
                map.into_iter()
                    .map(|(key, it)| (walk(key), walk(it)))
                    .collect(),
            ),
            other => other,
        }
    }
    let (bare, parse) = (mask(text).into_owned(), |text: &str| {
        ordeal_yaml::parse::<Value>(text).ok()
    });
    let Some(wanted) = exist().then(|| parse(text)).flatten().map(walk) else {
        return bare;
    };
    let quoted = bare.replace(MASK, &format!("'{MASK}'"));
    let fitting = [bare, quoted]
        .into_iter()
        .find(|it| parse(it).as_ref() == Some(&wanted));
    fitting.unwrap_or_else(|| mask(&source::write(&wanted)).into_owned())
}

/// Masks the private keys in a text, which nobody needs to have declared.
pub fn mask_keys(mut text: &str) -> String {
    let mut masked = String::new();
    while let Some(start) = text.find("-----BEGIN ") {
        let (before, rest) = text.split_at(start + "-----".len());
        let (label, body) = rest.split_at(rest.find("-----").map_or(0, |at| at + "-----".len()));
        masked.extend([before, label]);
        text = body;
        if label.contains("PRIVATE KEY") {
            masked += MASK;
            let is_of_key = |it: char| it.is_ascii_alphanumeric() || "+/=\\\r\n".contains(it);
            text = body
                .find("-----END ")
                .map_or(body.trim_start_matches(is_of_key), |end| &body[end..]);
        }
    }
    masked + text
}

/// Replaces all secret values in a text.
pub fn mask(text: &str) -> Cow<'_, str> {
    let values = VALUES.read().expect("no writer panics");
    let mut masked = Cow::Borrowed(text);
    // The longest first, as one may contain another.
    let mut found: Vec<&String> = values.iter().filter(|it| text.contains(*it)).collect();
    found.sort_by_key(|value| std::cmp::Reverse(value.len()));
    for value in found {
        masked = masked.replace(value, MASK).into();
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_in_text_and_in_json() {
        add("correct \"horse\"").unwrap();
        assert_eq!(mask("it is correct \"horse\"."), "it is ********.");
        let json = serde_json::json!({"password": "correct \"horse\""});
        let masked: serde_json::Value = serde_json::from_str(&mask(&json.to_string())).unwrap();
        assert_eq!(masked["password"], MASK);
    }

    #[test]
    fn encoded_secrets_are_masked() {
        let secret = "p@ss/w rd-é?>";
        add(secret).unwrap();
        for form in [
            "p%40ss%2Fw%20rd-%C3%A9%3F%3E",
            "p%40ss/w+rd-%c3%a9%3f%3e",
            &STANDARD.encode(secret),
        ] {
            assert_eq!(mask(form), MASK);
        }
        for user in ["a", "ab", "abc"] {
            let header = STANDARD.encode(format!("{user}:{secret}\n"));
            assert!(
                mask(&header).replace(MASK, "").len() <= 10,
                "{}",
                mask(&header)
            );
        }
    }

    #[test]
    fn masked_yaml_is_still_yaml() {
        add("it's-private").unwrap();
        assert_eq!(mask_yaml("a: it's-private # why"), "a: '********' # why");
        let masked =
            mask_yaml(r#"[it's-private, 'it''s-private', it's-private/x, "it\x27s-private"]"#);
        let read: Vec<String> = ordeal_yaml::parse(&masked).unwrap();
        assert_eq!(read, [MASK, MASK, "********/x", MASK]);
    }

    #[test]
    fn private_keys_are_masked_and_certificates_are_not() {
        let block = |label, body| format!("a -----BEGIN {label}-----{body}-----END {label}----- z");
        let public = block("CERTIFICATE", "\nYWJj\n");
        let both = |body| format!("{public}{}{public}", block("EC PRIVATE KEY", body));
        assert_eq!(mask_keys(&both("\nZGVm\n")), both(MASK));
    }

    #[test]
    fn values_that_occur_by_chance_are_rejected_as_secrets() {
        assert!(add("").is_err());
        assert!(add("x").is_err());
        assert!(add("1234567890").is_err());
    }
}
