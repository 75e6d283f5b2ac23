//! Finds the longest part of a silence in which the cluster could have served.

use std::collections::BTreeSet;
use std::ops::Range;

use super::model::ClusterModel;
use crate::tally::timeline::Silence;

/// What the cluster needs to serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quorum {
    /// A connected majority. Clients must have asked each of its nodes, because only one may take writes.
    Majority,
    /// All nodes: it does not fail over, or it is not known which of them have a key. The failures of one node count.
    All,
}

/// The longest period in which the same nodes could serve throughout, and these nodes.
pub(super) fn longest(
    model: &ClusterModel,
    silence: &Silence,
    quorum: Quorum,
) -> Option<(Range<u64>, BTreeSet<usize>)> {
    let asked = silence
        .asked
        .values()
        .flatten()
        .flat_map(|it| [it.start, it.end]);
    let times = model
        .changes()
        .chain(asked)
        .map(|it| it.clamp(silence.period.start, silence.period.end));
    let times = Vec::from_iter(times.collect::<BTreeSet<u64>>());
    let nodes_in = |period: &Range<u64>| {
        let covers = |it: &Range<u64>| it.start <= period.start && period.end <= it.end;
        let asked = silence
            .asked
            .iter()
            .filter(|(_, periods)| periods.iter().any(covers));
        let asked: BTreeSet<usize> = asked.map(|(node, _)| *node).collect();
        match quorum {
            Quorum::Majority => model.majority(period, &asked),
            Quorum::All => model
                .whole(period)
                .filter(|voters| !voters.is_disjoint(&asked)),
        }
    };
    // What holds in a period holds in each part of it, so the end never moves back.
    let (mut best, mut end): (Option<(Range<u64>, _)>, usize) = (None, 0);
    for start in 0..times.len() {
        end = end.max(start + 1);
        while let Some(period) = times.get(end).map(|it| times[start]..*it)
            && let Some(nodes) = nodes_in(&period)
        {
            if best
                .as_ref()
                .is_none_or(|(it, _)| it.end - it.start < period.end - period.start)
            {
                best = Some((period, nodes));
            }
            end += 1;
        }
    }
    best
}
