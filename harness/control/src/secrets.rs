//! Secret parameters: their values are masked in everything that Ordeal prints or stores.
//!
//! Values are recognised by their text, wherever it comes from: an error message may quote a
//! request, and a playbook contains its parameters. So the list of values is global to the process.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::RwLock;

/// Replaces a secret value.
pub const MASK: &str = "********";

/// Shorter values would also be masked where they occur by chance.
const LEN_MIN: usize = 8;

static VALUES: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// Masks a value from now on. Returns an error if it cannot be recognised reliably.
pub fn add(value: &str) -> Result<(), String> {
    if value == MASK {
        let hint = "pass the value again, such as with --set NAME=VALUE";
        return Err(format!("the value was masked when it was stored; {hint}"));
    }
    if value.len() < LEN_MIN || value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!(
            "a secret must have at least {LEN_MIN} characters, and not only digits"
        ));
    }
    let json = serde_json::to_string(value).expect("a string has a JSON form");
    let mut values = VALUES.write().expect("no writer panics");
    values.insert(value.to_owned());
    values.insert(json[1..json.len() - 1].to_owned());
    Ok(())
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
    fn values_that_occur_by_chance_are_rejected_as_secrets() {
        assert!(add("").is_err());
        assert!(add("x").is_err());
        assert!(add("1234567890").is_err());
    }
}
