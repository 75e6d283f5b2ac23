//! Formats numbers, times and values for display.

use serde_json::Value;

/// Nanoseconds as seconds, in whole microseconds.
pub fn seconds(ns: u64) -> f64 {
    (ns / 1_000) as f64 / 1e6
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
pub(super) fn serialize_seconds<S: serde::Serializer>(ns: &u64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f64(seconds(*ns))
}

/// Cuts the middle out of a long text. The end stays, because lists grow there.
pub fn clip(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let lengths = (0..=bytes_max / 2).rev();
    let head = lengths.clone().find_map(|length| text.get(..length));
    let tail = lengths
        .clone()
        .find_map(|length| text.get(text.len() - length..));
    format!("{}…{}", head.unwrap_or_default(), tail.unwrap_or_default())
}

/// `1,234,567`.
pub(super) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `12.5k`.
pub fn short(number: f64) -> String {
    let (number, unit) = match number {
        n if n >= 1e6 => (n / 1e6, "M"),
        n if n >= 1e3 => (n / 1e3, "k"),
        n => (n, ""),
    };
    format!("{}{unit}", decimal(number))
}

/// Formats microseconds: `850 µs`, `12.3 ms`, `4.05 s`.
pub(super) fn duration_us(us: f64) -> String {
    match us {
        us if us < 1e3 => format!("{} µs", decimal(us)),
        us if us < 1e6 => format!("{} ms", decimal(us / 1e3)),
        us if us < 120e6 => format!("{} s", decimal(us / 1e6)),
        us => format!("{} min", decimal(us / 60e6)),
    }
}

/// Formats a time since the start of the run: `18.421 s`.
pub(super) fn moment_ns(ns: u64) -> String {
    format!("{} s", trim_zeros(format!("{:.3}", ns as f64 / 1e9)))
}

/// Formats a duration: `1.42 s`.
pub(super) fn duration_ns(ns: u64) -> String {
    duration_us(ns as f64 / 1e3)
}

/// Three significant digits, without trailing zeros.
fn decimal(number: f64) -> String {
    let digits = match number.abs() {
        n if n >= 100.0 => 0,
        n if n >= 10.0 => 1,
        _ => 2,
    };
    trim_zeros(format!("{number:.digits$}"))
}

fn trim_zeros(number: String) -> String {
    if number.contains('.') {
        number
            .trim_end_matches('0')
            .trim_end_matches('.')
            .to_owned()
    } else {
        number
    }
}

/// A JSON value for display: strings without quotes, nothing for null.
pub fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

/// Removes control characters: a history must not send commands to the terminal.
pub fn plain(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

/// Quotes a word for a shell, if necessary.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-:,=+@".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// `1 fault`, `3 faults`.
pub fn many(number: usize, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        _ if noun.ends_with('y') => format!("{number} {}ies", &noun[..noun.len() - 1]),
        _ => format!("{} {noun}s", count(number as u64)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_formatted_for_people() {
        assert_eq!(count(1), "1");
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(short(12_500.0), "12.5k");
        assert_eq!(duration_us(850.0), "850 µs");
        assert_eq!(duration_us(12_340.0), "12.3 ms");
        assert_eq!(duration_us(4_050_000.0), "4.05 s");
        assert_eq!(moment_ns(0), "0 s");
        assert_eq!(moment_ns(18_421_300_000), "18.421 s");
    }
}
