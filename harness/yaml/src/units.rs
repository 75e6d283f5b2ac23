//! Quantities with units: `1500ms`, `10s ± 5s`, `500/s`, `5%`, `2n`.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The longest span allowed in a playbook: a week.
const SPAN_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Implements conversion from and to YAML. `$expected` describes valid values in error messages.
macro_rules! quantity {
    ($type:ty, $name:literal, $expected:literal, $pattern:literal, $number:tt) => {
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_any(Text { expected: $expected, parse: str::parse })
            }
        }

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl JsonSchema for $type {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({
                    "anyOf": [{"type": "string", "pattern": $pattern}, $number],
                    "description": $expected,
                })
            }
        }
    };
}

/// Parses a quantity from any scalar, so that `5` and `"5"` are the same.
struct Text<T> {
    expected: &'static str,
    parse: fn(&str) -> Result<T, String>,
}

impl<T> de::Visitor<'_> for Text<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        (self.parse)(text).map_err(|why| E::custom(format!("{why}; expected {}", self.expected)))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }
}

/// A duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Span(pub Duration);

impl Span {
    pub const fn seconds(seconds: u64) -> Span {
        Span(Duration::from_secs(seconds))
    }

    pub const fn millis(millis: u64) -> Span {
        Span(Duration::from_millis(millis))
    }
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Span, String> {
        if text.trim() == "0" {
            return Ok(Span(Duration::ZERO));
        }
        if text.trim().parse::<f64>().is_ok() {
            return Err(format!("`{text}` has no unit"));
        }
        match parse_duration(text.trim()) {
            Some(span) if span <= SPAN_MAX => Ok(Span(span)),
            Some(_) => Err(format!("`{text}` is longer than a week")),
            None => Err(format!("`{text}` is not a duration")),
        }
    }
}

/// Parses what humantime accepts, and fractions such as `1.5s`.
fn parse_duration(text: &str) -> Option<Duration> {
    if let Ok(span) = humantime::parse_duration(text) {
        return Some(span);
    }
    let unit_at = text.find(|c: char| c.is_ascii_alphabetic())?;
    let (number, unit) = text.split_at(unit_at);
    let seconds_per_unit = match unit {
        "ms" => 1e-3,
        "s" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3600.0,
        _ => return None,
    };
    let number: f64 = number.trim().parse().ok()?;
    Duration::try_from_secs_f64(number * seconds_per_unit).ok()
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // humantime prints `1s 500ms`. Without the space it is easier to read in a sentence.
        f.write_str(
            &humantime::format_duration(self.0)
                .to_string()
                .replace(' ', ""),
        )
    }
}

quantity!(
    Span,
    "Span",
    "a duration with its unit, such as `500ms`, `10s` or `2m`",
    r"^\s*([0-9.]+\s*(ns|us|ms|s|m|min|h|d)\s*)+$|^0$",
    {"const": 0}
);

/// A quantity with uniform random jitter: `10s ± 5s`. It dereferences to its mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Jittered<T> {
    pub mean: T,
    /// The largest deviation from the mean.
    pub jitter: T,
}

pub type JitteredSpan = Jittered<Span>;

/// A quantity that can have jitter.
pub trait Size:
    Copy + Default + PartialOrd + FromStr<Err: fmt::Display> + fmt::Display + Serialize
{
    /// The name of its schema with jitter.
    const NAME: &str;
    /// Describes the valid values in error messages.
    const EXPECTED: &str;
    /// The regular expression of one value.
    const PATTERN: &str;
    /// The schema of a value that is written as a number.
    fn number() -> Schema;
    /// This value plus `factor` times another.
    #[must_use]
    fn plus(self, factor: f64, other: Self) -> Self;
}

impl Size for Span {
    const NAME: &str = "JitteredSpan";
    const EXPECTED: &str = "a duration, optionally with jitter, such as `10s` or `10s ± 5s`";
    const PATTERN: &str = r"([0-9.]+\s*[a-z]+\s*)+|0";

    fn number() -> Schema {
        json_schema!({"const": 0})
    }

    fn plus(self, factor: f64, other: Span) -> Span {
        let millis = 1e3 * (self.0.as_secs_f64() + factor * other.0.as_secs_f64());
        Span::millis(millis.round() as u64)
    }
}

impl Size for Share {
    const NAME: &str = "JitteredShare";
    const EXPECTED: &str = "a percentage or a fraction, such as `5%`, `0.05` or `5% ± 2%`";
    const PATTERN: &str = r"[0-9.]+\s*%?";

    fn number() -> Schema {
        json_schema!({"type": "number"})
    }

    fn plus(self, factor: f64, other: Share) -> Share {
        Share(self.0.plus(factor, other.0).min(1.0))
    }
}

impl Size for f64 {
    const NAME: &str = "JitteredNumber";
    const EXPECTED: &str = "a number, such as `1.5` or `1.5 ± 0.2`";
    const PATTERN: &str = "[0-9.]+";

    fn number() -> Schema {
        json_schema!({"type": "number"})
    }

    fn plus(self, factor: f64, other: f64) -> f64 {
        (1e4 * (self + factor * other)).round() / 1e4
    }
}

impl Size for u32 {
    const NAME: &str = "JitteredCount";
    const EXPECTED: &str = "a whole number, such as `64` or `64 ± 32`";
    const PATTERN: &str = "[0-9]+";

    fn number() -> Schema {
        json_schema!({"type": "integer", "minimum": 0})
    }

    fn plus(self, factor: f64, other: u32) -> u32 {
        f64::from(self).plus(factor, f64::from(other)).round() as u32
    }
}

impl<T: Size> Jittered<T> {
    pub fn is_fixed(&self) -> bool {
        self.jitter == T::default()
    }

    /// The value at a position from -1, the least, to 1, the greatest.
    pub fn at(&self, position: f64) -> T {
        if self.is_fixed() {
            return self.mean;
        }
        self.mean.plus(position, self.jitter)
    }
}

impl<T: Default> From<T> for Jittered<T> {
    fn from(mean: T) -> Self {
        let jitter = T::default();
        Jittered { mean, jitter }
    }
}

impl<T> Deref for Jittered<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.mean
    }
}

impl<T: Size> FromStr for Jittered<T> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |part: &str| part.trim().parse::<T>().map_err(|why| why.to_string());
        let mut signs = ["±", "+/-", "+-"].into_iter();
        let Some((mean, jitter)) = signs.find_map(|sign| text.split_once(sign)) else {
            return parse(text).map(Jittered::from);
        };
        let (mean, jitter) = (parse(mean)?, parse(jitter)?);
        if !(T::default()..=mean).contains(&jitter) {
            return Err(format!("`{text}` has more jitter than its mean"));
        }
        Ok(Jittered { mean, jitter })
    }
}

impl<T: Size> fmt::Display for Jittered<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_fixed() {
            return self.mean.fmt(f);
        }
        write!(f, "{} ± {}", self.mean, self.jitter)
    }
}

impl<'de, T: Size> Deserialize<'de> for Jittered<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Text {
            expected: T::EXPECTED,
            parse: str::parse,
        })
    }
}

impl<T: Size> Serialize for Jittered<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.is_fixed() {
            return self.mean.serialize(serializer);
        }
        serializer.collect_str(self)
    }
}

impl<T: Size> JsonSchema for Jittered<T> {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        T::NAME.into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let pattern = format!(r"^\s*({0})\s*((±|\+/?-)\s*({0}))?\s*$", T::PATTERN);
        json_schema!({
            "anyOf": [{"type": "string", "pattern": pattern}, T::number()],
            "description": T::EXPECTED,
        })
    }
}

/// Operations per second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate(pub f64);

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Rate, String> {
        let number = text.trim().strip_suffix("/s").unwrap_or(text).trim();
        match number.parse::<f64>() {
            Ok(rate) if rate > 0.0 && rate <= 1e7 => Ok(Rate(rate)),
            Ok(_) => Err(format!("`{text}` must be above 0 and at most 10000000/s")),
            Err(_) => Err(format!("`{text}` is not a rate")),
        }
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/s", self.0)
    }
}

quantity!(
    Rate,
    "Rate",
    "operations per second, such as `500/s`",
    r"^\s*[0-9.]+\s*(/s)?\s*$",
    {"type": "number"}
);

/// A fraction from 0 to 1, written as `5%` or `0.05`.
#[derive(Debug, Clone, Copy, Default, PartialEq, PartialOrd)]
pub struct Share(pub f64);

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Share, String> {
        let number = match text.trim().strip_suffix('%') {
            Some(percent) => percent.trim().parse::<f64>().map(|percent| percent / 100.0),
            None => text.trim().parse::<f64>(),
        };
        match number {
            Ok(share) if (0.0..=1.0).contains(&share) => Ok(Share(share)),
            Ok(_) => Err(format!("`{text}` is not between 0% and 100%")),
            Err(_) => Err(format!("`{text}` is not a percentage")),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Rounded, because 0.07 * 100.0 is 7.000000000000001.
        write!(f, "{}%", (self.0 * 1e12).round() / 1e10)
    }
}

quantity!(
    Share,
    "Share",
    "a percentage or a fraction, such as `5%` or `0.05`",
    r"^\s*[0-9.]+\s*%?\s*$",
    {"type": "number"}
);

/// An absolute number, or a number per node: `20`, or `2n` for two per node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Count {
    number: usize,
    per_node: bool,
}

/// The maximum number of logical processes in a run.
const COUNT_MAX: usize = 10_000;

impl Count {
    /// An absolute number.
    pub const fn of(number: usize) -> Count {
        Count {
            number,
            per_node: false,
        }
    }

    pub const fn per_node(number: usize) -> Count {
        Count {
            number,
            per_node: true,
        }
    }

    /// The total for a cluster with this many nodes.
    pub fn on(self, nodes: usize) -> usize {
        if self.per_node {
            self.number * nodes
        } else {
            self.number
        }
    }
}

impl FromStr for Count {
    type Err = String;

    fn from_str(text: &str) -> Result<Count, String> {
        let (number, per_node) = match text.trim().strip_suffix('n') {
            Some("") => ("1", true),
            Some(number) => (number.trim(), true),
            None => (text.trim(), false),
        };
        match number.parse() {
            Ok(number @ 1..=COUNT_MAX) => Ok(Count { number, per_node }),
            _ => Err(format!("`{text}` is not a number from 1 to {COUNT_MAX}")),
        }
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.number, if self.per_node { "n" } else { "" })
    }
}

quantity!(
    Count,
    "Count",
    "a number, or one per node such as `2n`",
    r"^\s*[0-9]*\s*n?\s*$",
    {"type": "integer"}
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_needs_a_unit_and_is_at_most_a_week() {
        assert_eq!("1500ms".parse(), Ok(Span(Duration::from_millis(1500))));
        assert_eq!("1.5s".parse(), Ok(Span(Duration::from_millis(1500))));
        assert!("10".parse::<Span>().unwrap_err().contains("no unit"));
        assert!("9d".parse::<Span>().unwrap_err().contains("week"));
        assert!("soon".parse::<Span>().is_err());
        assert!("1e300s".parse::<Span>().is_err());
    }

    #[test]
    fn a_span_with_jitter_is_printed_as_it_was_written() {
        let span: JitteredSpan = "10s ± 5s".parse().unwrap();
        assert_eq!(span.to_string(), "10s ± 5s");
        assert_eq!("10s +- 5s".parse(), Ok(span));
        assert_eq!("10s +/- 5s".parse(), Ok(span));
        assert!("1s ± 2s".parse::<JitteredSpan>().is_err());
    }

    #[test]
    fn a_size_with_jitter_stays_within_its_range() {
        let share: Jittered<Share> = "80% ± 30%".parse().unwrap();
        assert_eq!(
            [-1.0, 0.0, 1.0].map(|it| share.at(it)),
            [0.5, 0.8, 1.0].map(Share)
        );
        let count: Jittered<u32> = "64 +- 32".parse().unwrap();
        assert_eq!([-1.0, 0.5].map(|it| count.at(it)), [32, 80]);
        assert!("1 ± -1".parse::<Jittered<f64>>().is_err());
    }

    #[test]
    fn shares_counts_and_rates_have_bounds() {
        assert_eq!("5%".parse(), Ok(Share(0.05)));
        assert_eq!(Share(0.07).to_string(), "7%");
        assert!("101%".parse::<Share>().is_err());
        assert_eq!("2n".parse::<Count>().unwrap().on(5), 10);
        assert!("0".parse::<Count>().is_err());
        assert_eq!("500/s".parse(), Ok(Rate(500.0)));
        assert!("-1/s".parse::<Rate>().is_err());
    }
}
