//! The ways to spell a boolean, a number and a list in a single value.

use serde_json::Number;

/// The words for true and false, in any case.
pub const BOOLEANS: [(&str, &str); 5] = [
    ("true", "false"),
    ("yes", "no"),
    ("on", "off"),
    ("y", "n"),
    ("1", "0"),
];

/// The largest whole number up to which a float holds every whole number.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// Reads one of [`BOOLEANS`].
pub fn boolean(text: &str) -> Option<bool> {
    let is = |word: &str| text.trim().eq_ignore_ascii_case(word);
    let (yes, _) = BOOLEANS.iter().find(|(yes, no)| is(yes) || is(no))?;
    Some(is(yes))
}

/// Reads a value that must be a number. Besides YAML's numbers, it accepts `1_000`. `5.0` and `1e3`
/// are whole numbers.
pub fn number(text: &str) -> Option<Number> {
    let text = text.trim();
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let number = if text.split('_').all(is_digits) {
        plain_number(&text.replace('_', ""))?
    } else {
        plain_number(text)?
    };
    match number.as_f64() {
        Some(float) if number.is_f64() && float.fract() == 0.0 && float.abs() < EXACT_MAX => {
            Some((float as i64).into())
        }
        _ => Some(number),
    }
}

/// Reads a finite number of YAML 1.2. Digits with a leading zero are text, because they are octal in
/// YAML 1.1.
pub(crate) fn plain_number(text: &str) -> Option<Number> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return None;
    }
    let (radix, digits) = match digits.split_at_checked(2) {
        Some(("0x", rest)) => (16, rest),
        Some(("0o", rest)) => (8, rest),
        Some(("0b", rest)) => (2, rest),
        _ => (10, digits),
    };
    if digits.chars().all(|digit| digit.is_digit(radix)) {
        if radix == 10 && digits.len() > 1 && digits.starts_with('0') {
            return None;
        }
        let size = i128::from(u64::from_str_radix(digits, radix).ok()?);
        return Number::from_i128(if text.starts_with('-') { -size } else { size });
    }
    Number::from_f64(text.parse().ok()?)
}

/// The items of a list that is written with commas, such as `n1, n2`.
pub fn items(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split(',').map(str::trim);
    items.filter(|item| !item.is_empty())
}
