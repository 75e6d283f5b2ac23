//! Outages that may break a promise, but prove no stall. A run with one is not valid.

use std::collections::BTreeSet;
use std::ops::Range;

use ordeal_store::verdict::{Stall, StallDoubt};

use super::Facts;
use super::model::ClusterModel;
use super::search::{self, Quorum};
use crate::tally::silences::Silence;

/// Failures that are further apart belong to different outages.
const PAUSE_NS_MAX: u64 = 1_000_000_000;

/// The first outage of the cluster, of a group or of a key that is longer than `limit_ns` while a majority is connected.
pub(super) fn first(facts: &Facts<'_>, model: &ClusterModel, limit_ns: u64) -> Option<Stall> {
    let of_group = |name: &str| model.of_group(facts.system, name, facts.layouts);
    let groups = facts.layouts.iter().flat_map(|(_, it)| &it.groups);
    let names: BTreeSet<&str> = groups.map(|it| it.name.as_str()).collect();
    // Whichever group has a key, it could serve if all could.
    let every = if facts.system.definition.is_sharded() {
        names.into_iter().map(of_group).collect()
    } else {
        vec![model.clone()]
    };
    let outage = |silence: &Silence, models: &[ClusterModel], doubt| {
        let (period, nodes) = longest(silence, models, facts.system.nodes.len(), limit_ns)?;
        Some(Stall {
            doubt: Some(doubt),
            ..facts.stall(silence, period, &Vec::from_iter(nodes))
        })
    };
    let silences = facts.silences;
    let mut of_cluster = silences.cluster.writes.all();
    let of_groups = || {
        silences.groups.iter().find_map(|(number, scope)| {
            let name = facts.groups.name(*number);
            let (own, group) = ([of_group(name)], Some(name.to_owned()));
            let mut all = scope.writes.all();
            let found = all.find_map(|it| outage(it, &own, StallDoubt::NotAsked))?;
            Some(Stall { group, ..found })
        })
    };
    let of_keys = || {
        silences.of_keys().into_iter().find_map(|(key, silence)| {
            let found = outage(silence, &every, StallDoubt::GroupOfKey)?;
            let key = Some(key.to_owned());
            Some(Stall { key, ..found })
        })
    };
    of_cluster
        .find_map(|it| outage(it, &every, StallDoubt::NotAsked))
        .or_else(of_groups)
        .or_else(of_keys)
}

/// A part of a silence in which writes kept failing on any node, and each model had a majority.
fn longest(
    silence: &Silence,
    models: &[ClusterModel],
    node_count: usize,
    limit_ns: u64,
) -> Option<(Range<u64>, BTreeSet<usize>)> {
    if silence.length_ns() <= limit_ns || models.is_empty() {
        return None;
    }
    let mut periods: Vec<Range<u64>> = silence.asked.values().flatten().cloned().collect();
    periods.sort_by_key(|it| it.start);
    periods.dedup_by(|next, last| {
        let continues = next.start <= last.end + PAUSE_NS_MAX;
        if continues {
            last.end = last.end.max(next.end);
        }
        continues
    });
    let mut as_if_asked = silence.clone();
    as_if_asked.asked = (0..node_count).map(|it| (it, periods.clone())).collect();
    let mut nodes = BTreeSet::new();
    for model in models {
        let (period, connected) = search::longest(model, &as_if_asked, Quorum::Majority)?;
        as_if_asked.period = period;
        nodes.extend(connected);
    }
    (as_if_asked.length_ns() > limit_ns).then_some((as_if_asked.period, nodes))
}
