//! Outages that may break a promise, but prove no stall. A run with one is not valid.

use std::collections::BTreeSet;
use std::ops::Range;

use ordeal_store::verdict::{Stall, StallDoubt};

use super::Facts;
use super::model::ClusterModel;
use super::search::{self, Quorum};
use crate::tally::timeline::Silence;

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
    let timeline = facts.timeline;
    let of_groups = || {
        timeline.groups().find_map(|number| {
            let name = facts.groups.name(number);
            let own = [of_group(name)];
            let silences = timeline.silences(Some(number), limit_ns);
            let found = silences
                .iter()
                .find_map(|it| outage(it, &own, StallDoubt::NotAsked))?;
            Some(Stall {
                group: Some(name.to_owned()),
                ..found
            })
        })
    };
    let of_keys = || {
        timeline
            .silences_of_keys()
            .into_iter()
            .find_map(|(key, silence)| {
                let found = outage(&silence, &every, StallDoubt::GroupOfKey)?;
                Some(Stall {
                    key: Some(key),
                    ..found
                })
            })
    };
    timeline
        .silences(None, limit_ns)
        .iter()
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
    let mut as_if_asked = silence.as_if_all_were_asked(node_count, PAUSE_NS_MAX);
    let mut nodes = BTreeSet::new();
    for model in models {
        let (period, connected) = search::longest(model, &as_if_asked, Quorum::Majority)?;
        as_if_asked.period = period;
        nodes.extend(connected);
    }
    (as_if_asked.length_ns() > limit_ns).then_some((as_if_asked.period, nodes))
}
