//! Values with random parts.
//!
//! `{any: [a, b]}` is one of these. `{from: 1, to: 500, unit: ms}` is a whole number, with each order of
//! magnitude equally likely.

use anyhow::{Result, anyhow};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use serde::de::DeserializeOwned;
use serde_json::Value;

pub(super) fn draw(shape: &Value, random: &mut impl Rng) -> Value {
    if let Some(choice) = shape["any"].as_array().and_then(|it| it.choose(random)) {
        return draw(choice, random);
    }
    if let Some((from, to)) = range(shape) {
        let number = magnitude(from as f64, to as f64 + 1.0, random) as u64;
        return match (shape["unit"].as_str(), number.clamp(from, to)) {
            (Some(unit), number) => format!("{number}{unit}").into(),
            (None, number) => number.into(),
        };
    }
    match shape {
        Value::Object(keys) => {
            let drawn = keys.iter().map(|(key, it)| (key.clone(), draw(it, random)));
            Value::Object(drawn.collect())
        }
        Value::Array(items) => items.iter().map(|it| draw(it, random)).collect(),
        plain => plain.clone(),
    }
}

/// Converts a drawn value to its type. A failure is a mistake in its template.
pub(super) fn convert<T: DeserializeOwned>(drawn: &Value) -> Result<T> {
    ordeal_yaml::source::from_json(drawn).map_err(|why| anyhow!("cannot use {drawn}: {why}"))
}

/// A range that is reduced to one number, with the same unit.
pub(super) fn exactly(range: &Value, number: u64) -> Value {
    let mut range = range.clone();
    range["from"] = number.into();
    range["to"] = number.into();
    range
}

pub(super) fn range(shape: &Value) -> Option<(u64, u64)> {
    let (from, to) = (shape["from"].as_u64()?, shape["to"].as_u64()?);
    (1..=to).contains(&from).then_some((from, to))
}

/// A number between two positive ones.
pub(super) fn magnitude(from: f64, to: f64, random: &mut impl Rng) -> f64 {
    from * (to / from).powf(random.random::<f64>())
}

/// A copy in which each placeholder is replaced wherever it is a value.
pub(super) fn with(value: &Value, replacements: &[(String, Value)]) -> Value {
    match value {
        Value::Object(keys) => {
            let changed = keys
                .iter()
                .map(|(key, it)| (key.clone(), with(it, replacements)));
            Value::Object(changed.collect())
        }
        Value::Array(items) => items.iter().map(|it| with(it, replacements)).collect(),
        _ => {
            let found = replacements
                .iter()
                .find(|(placeholder, _)| value == placeholder);
            found.map_or(value, |(_, by)| by).clone()
        }
    }
}
