//! The parameters of a system under which a finding was seen.
//!
//! Many bugs give the same anomaly after the same faults. One that shows under other parameters may be another bug, so a
//! known finding must not cover it.

use std::collections::BTreeMap;

use ordeal_store::record::RunRecord;
use serde_json::Value;

use crate::report::text;

pub(super) type Parameters = BTreeMap<String, Value>;

/// Leaves out those that differ although the test is the same: the version, paths of this machine, and the settings that a hunt draws.
pub(super) fn of(record: &RunRecord) -> Parameters {
    let settings = record.system["settings"].as_array();
    let is_drawn = |name: &str| settings.into_iter().flatten().any(|it| it == name);
    let is_path = |value: &Value| value.as_str().is_some_and(|it| it.starts_with('/'));

    let all = record.system["parameters"]
        .as_object()
        .into_iter()
        .flatten();
    let kept = all.filter(|(name, value)| *name != "version" && !is_drawn(name) && !is_path(value));
    kept.map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// Those of `own` that have another value in `listed`. A parameter that only one side has is no difference, because system files grow.
pub(super) fn deviation(own: &Parameters, listed: &Parameters) -> Parameters {
    let mut deviation = own.clone();
    deviation.retain(|name, value| listed.get(name).is_some_and(|it| it != value));
    deviation
}

/// Those that are the same in all.
pub(super) fn common<'a>(mut all: impl Iterator<Item = &'a Parameters>) -> Parameters {
    let mut common = all.next().cloned().unwrap_or_default();
    for other in all {
        common.retain(|name, value| other.get(name) == Some(value));
    }
    common
}

/// `reads=lease, sessions=true`.
pub(super) fn in_words(parameters: &Parameters) -> String {
    let pairs = parameters
        .iter()
        .map(|(name, value)| format!("{name}={}", text(value)));
    pairs.collect::<Vec<_>>().join(", ")
}
