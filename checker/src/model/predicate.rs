//! The predicates of reads such as `["rp", predicate, rows]`: a range of keys, and a filter on values.

use std::cmp::Ordering;

use serde_json::Value;

use super::operation::{is_list_of, list};
use crate::history::Json;

/// A key, in the order of ranges.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Integer(i64),
    Text(String),
    /// As JSON. It is in no range.
    Other(String),
}

impl Key {
    pub(crate) fn new(key: &Value) -> Self {
        let text = || key.as_str().map(|it| Key::Text(it.to_owned()));
        let known = key.as_i64().map(Key::Integer).or_else(text);
        known.unwrap_or_else(|| Key::Other(key.to_string()))
    }

    /// True for a decimal, or an integer of more than 63 bits.
    pub(crate) fn is_other_number(&self) -> bool {
        matches!(self, Key::Other(json) if json.parse::<f64>().is_ok())
    }

    pub(crate) fn json(&self) -> String {
        match self {
            Key::Integer(number) => number.to_string(),
            Key::Text(text) => Value::from(text.as_str()).to_string(),
            Key::Other(json) => json.clone(),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Filter {
    All,
    Equal(Value),
    /// A modulus and a remainder.
    Remainder(i64, i64),
    /// A bound, and how a value may compare with it.
    Compare(Value, &'static [Ordering]),
}

impl Filter {
    fn parse(filter: &Value) -> Option<Self> {
        use Ordering::{Equal, Greater, Less};
        if *filter == "true" || *filter == true {
            return Some(Filter::All);
        }
        let orderings: &[Ordering] = match (filter[0].as_str()?, &list(filter)[1..]) {
            ("=", [value]) if !value.is_null() => return Some(Filter::Equal(value.clone())),
            ("mod", [modulus, remainder]) => {
                let modulus = modulus.as_i64().filter(|it| *it > 0)?;
                return Some(Filter::Remainder(modulus, remainder.as_i64()?));
            }
            ("<", [Value::Number(_)]) => &[Less],
            ("<=", [Value::Number(_)]) => &[Less, Equal],
            (">", [Value::Number(_)]) => &[Greater],
            (">=", [Value::Number(_)]) => &[Greater, Equal],
            _ => return None,
        };
        Some(Filter::Compare(filter[1].clone(), orderings))
    }

    pub(crate) fn matches(&self, value: &Value) -> bool {
        match self {
            Filter::All => !value.is_null(),
            Filter::Equal(other) => value == other,
            Filter::Remainder(modulus, remainder) => {
                value.as_i64().map(|it| it.rem_euclid(*modulus)) == Some(*remainder)
            }
            Filter::Compare(bound, orderings) => {
                let exact = value.as_i64().zip(bound.as_i64()).map(|(a, b)| a.cmp(&b));
                let ordering = exact.or_else(|| value.as_f64()?.partial_cmp(&bound.as_f64()?));
                ordering.is_some_and(|it| orderings.contains(&it))
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct Predicate {
    /// The first key of the range, unless that has all keys.
    pub(crate) from: Option<Key>,
    /// The first key after it.
    to: Option<Key>,
    prefix: String,
    pub(crate) filter: Filter,
    /// The filter as JSON.
    pub(crate) filter_text: String,
}

impl Predicate {
    /// One of Elle's filters, or an object with any of `prefix`, `from`, `to` and `where`.
    pub(crate) fn parse(predicate: &Value) -> Option<Self> {
        let mut filter = Some(predicate);
        if let Some(fields) = predicate.as_object() {
            let is_known = |name: &String| ["prefix", "from", "to", "where"].contains(&&**name);
            fields.keys().all(is_known).then_some(())?;
            filter = fields.get("where");
        }
        let prefix = predicate.get("prefix").map_or(Some(""), Value::as_str)?;
        let bounds = ["prefix", "from", "to"].map(|name| predicate.get(name).map(Key::new));
        let least = match bounds.iter().flatten().next() {
            Some(Key::Integer(_)) => Some(Key::Integer(i64::MIN)),
            Some(Key::Text(_)) => Some(Key::Text(prefix.to_owned())),
            Some(Key::Other(_)) => return None,
            None => None,
        };
        let is_alike = |key: &Key| least.as_ref().is_some_and(|it| is_same_type(it, key));
        bounds.iter().flatten().all(is_alike).then_some(())?;
        let [_, from, to] = bounds;
        let parsed = filter.map_or(Some(Filter::All), Filter::parse)?;
        let filter = filter.filter(|_| !matches!(parsed, Filter::All));
        Some(Predicate {
            from: from.max(least),
            to,
            prefix: prefix.to_owned(),
            filter: parsed,
            filter_text: filter.map_or("true".to_owned(), Value::to_string),
        })
    }

    /// A value, which may be null, and no key.
    pub(crate) fn equal(value: &Value) -> Self {
        Predicate {
            from: Some(Key::Integer(0)),
            to: Some(Key::Integer(0)),
            prefix: String::new(),
            filter: Filter::Equal(value.clone()),
            filter_text: format!(r#"["=",{value}]"#),
        }
    }

    /// True if a key has the type of the bounds, or there are none.
    pub(crate) fn can_compare(&self, key: &Key) -> bool {
        self.from.as_ref().is_none_or(|it| is_same_type(it, key))
    }

    /// True if a key is in the range.
    pub(crate) fn covers(&self, key: &Key) -> bool {
        self.from
            .as_ref()
            .is_none_or(|from| is_same_type(from, key) && from <= key)
            && self.to.as_ref().is_none_or(|to| key < to)
            && !matches!(key, Key::Text(text) if !text.starts_with(&self.prefix))
    }
}

fn is_same_type(one: &Key, other: &Key) -> bool {
    std::mem::discriminant(one) == std::mem::discriminant(other)
}

pub(crate) const STEPS: &str = r#"a list of ["w", key, value], ["r", key, value], ["insert", key, value], ["delete", key] and ["rp", predicate, rows]"#;

/// True for a step of a transaction on registers.
pub(crate) fn is_step(step: Json) -> bool {
    if let Some([f, _]) = step.as_tuple() {
        return f == "delete";
    }
    let Some([f, subject, value]) = step.as_tuple() else {
        return false;
    };
    if f == "rp" {
        let is_row = |row: Json| row.as_tuple::<2>().is_some();
        let has_rows = value.is_null() || value.is_object() || is_list_of(value, is_row);
        return has_rows && Predicate::parse(&subject.to_value()).is_some();
    }
    f == "r" || f == "w" || f == "insert" || (f == "delete" && value.is_null())
}
