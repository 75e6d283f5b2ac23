//! The parameters that a hunt varies, from `promises.settings`.
//!
//! A key can name several parameters, with commas. Each of its values is then a list with one value for each.

use std::collections::BTreeMap;

use anyhow::Result;
use rand::Rng;
use serde::Serialize;
use serde_json::Value;

use super::super::subject::Subject;
use super::shape;
use crate::promises::Draft;

/// For each key, the shape of its values.
#[derive(Serialize)]
pub(super) struct Settings(BTreeMap<String, Value>);

impl Settings {
    /// Checks all settings, and keeps those of which the user has fixed no parameter.
    pub(super) fn of(subject: &Subject) -> Result<Settings> {
        let mut shapes = BTreeMap::new();
        for (key, values) in &subject.system.definition.promises.settings {
            let invalid = |why: String| {
                let at = ["promises".into(), "settings".into(), key.as_str().into()];
                subject.source.error(&at, why)
            };
            let (shape, extremes) = match (values.as_array(), shape::range(values)) {
                (Some(all), _) if !all.is_empty() => {
                    (Value::from_iter([("any", all.clone())]), all.clone())
                }
                (_, Some((from, to))) => {
                    let extremes = [from, to].map(|it| shape::exactly(values, it));
                    (values.clone(), extremes.into())
                }
                _ => Err(invalid(
                    "expected a list of values, or a range such as {from: 10, to: 1000}".into(),
                ))?,
            };
            let count = names(key).count();
            for value in extremes {
                if count > 1 && value.as_array().map(Vec::len) != Some(count) {
                    let why =
                        format!("expected lists with one value for each of the {count} names");
                    Err(invalid(why))?;
                }
                let mut draft = subject.draft.clone();
                let mut random = ordeal_system::generator::random(0, "sample", 0);
                set(&mut draft, key, shape::draw(&value, &mut random));
                draft.plan().map_err(|error| invalid(error.message))?;
            }
            if !names(key).any(|name| subject.fixed.contains(name)) {
                shapes.insert(key.clone(), shape);
            }
        }
        Ok(Settings(shapes))
    }

    /// Playbooks that together have each listed value. The first has low values from the ranges, and the parameters of
    /// a sweep, because these make snapshots and the like frequent.
    pub(super) fn variants(&self, subject: &Subject) -> Result<Vec<Draft>> {
        let listed = self
            .0
            .values()
            .filter_map(|it| it["any"].as_array().map(Vec::len));
        let variants = (0..listed.max().unwrap_or(1)).map(|number| {
            let mut draft = subject.draft.clone();
            let mut random = ordeal_system::generator::random(draft.seed, "variant", number as u64);
            for (key, values) in &self.0 {
                let chosen = match (values["any"].as_array(), shape::range(values)) {
                    (Some(all), _) => all[number % all.len()].clone(),
                    (_, Some((from, to))) if number == 0 => {
                        let low = (from as f64 * (to as f64 / from as f64).cbrt()) as u64;
                        shape::exactly(values, low)
                    }
                    _ => values.clone(),
                };
                set(&mut draft, key, shape::draw(&chosen, &mut random));
            }
            draft
        });
        let mut variants: Vec<Draft> = variants.collect();
        variants.insert(0, variants[0].clone());
        let of_sweep = subject.system.definition.promises.sweep.with.iter();
        for (name, value) in of_sweep.filter(|it| !subject.fixed.contains(it.0)) {
            set(&mut variants[0], name, value.clone());
        }
        let mut seen = Vec::new();
        variants.retain(|variant| {
            let with = &variant.playbook.system.with;
            let is_new = !seen.contains(with);
            seen.push(with.clone());
            is_new
        });
        for variant in &mut variants {
            variant.keep_promised_workloads()?;
        }
        Ok(variants)
    }

    pub(super) fn draw(&self, draft: &mut Draft, random: &mut impl Rng) -> Result<()> {
        for (key, values) in &self.0 {
            set(draft, key, shape::draw(values, random));
        }
        draft.keep_promised_workloads()
    }
}

fn names(key: &str) -> impl Iterator<Item = &str> {
    key.split(',').map(str::trim)
}

fn set(draft: &mut Draft, key: &str, value: Value) {
    let values = match value {
        Value::Array(each) if key.contains(',') => each,
        one => vec![one],
    };
    for (name, value) in names(key).zip(values) {
        draft.playbook.system.with.insert(name.into(), value);
    }
}
