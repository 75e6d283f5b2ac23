//! The periods that a timeline points out, although they need be no violation: stalls, and times with two leaders.

use std::collections::BTreeSet;
use std::ops::Range;

use ordeal_control::names::join;
use serde::Serialize;

use super::cluster::Cluster;
use super::roles::LEADER;
use crate::report::Report;
use crate::report::text::{duration_ns, seconds};

/// Nodes are polled one after the other, so an orderly change of the leader can look like an overlap of this length.
const POLL_OVERLAP_NS: u64 = 500_000_000;
const TROUBLES_MAX: usize = 200;

#[derive(Debug, Serialize)]
pub(crate) struct Trouble {
    /// `stall` or `leaders`.
    kind: &'static str,
    start: f64,
    end: f64,
    text: String,
}

/// In order of time.
pub(crate) fn of(report: &Report) -> Vec<Trouble> {
    let stalls = report.results().figures.stalls.iter().map(|stall| Trouble {
        kind: "stall",
        start: seconds(stall.from_ns),
        end: seconds(stall.until_ns),
        text: format!(
            "stall: no write succeeded for {}",
            duration_ns(stall.until_ns - stall.from_ns)
        ),
    });
    let contests = contests(&report.cluster, report.timeline.end_ns).into_iter();
    let contests = contests.map(|(period, leaders)| Trouble {
        kind: "leaders",
        start: seconds(period.start),
        end: seconds(period.end),
        text: format!("{} claim to lead", join(&leaders, " and ")),
    });

    let mut all: Vec<Trouble> = stalls.chain(contests).take(TROUBLES_MAX).collect();
    all.sort_by(|one, other| one.start.total_cmp(&other.start));
    all
}

/// The periods in which several nodes claim to lead, each with these nodes.
fn contests(cluster: &Cluster, end_ns: u64) -> Vec<(Range<u64>, BTreeSet<String>)> {
    if cluster.has_groups {
        return Vec::new();
    }
    let mut changes = Vec::new();
    for (node, roles) in &cluster.roles {
        changes.extend(
            roles
                .iter()
                .map(|it| (it.start_ns, node, it.name == LEADER)),
        );
    }
    changes.sort_unstable();

    let (mut leaders, mut since_ns, mut contests) = (BTreeSet::new(), 0, Vec::new());
    for (time_ns, node, is_leader) in changes {
        if leaders.contains(node) == is_leader {
            continue;
        }
        contests.push((since_ns..time_ns, leaders.clone()));
        since_ns = time_ns;
        if is_leader {
            leaders.insert(node.clone());
        } else {
            leaders.remove(node);
        }
    }
    contests.push((since_ns..end_ns, leaders));

    contests.retain(|(period, leaders)| {
        leaders.len() > 1 && period.end > period.start + POLL_OVERLAP_NS
    });
    contests
}
