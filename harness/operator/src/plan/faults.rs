//! Judges a fault that somebody injects into a cluster in service.

use ordeal_system::Configuration;

use super::rules::risks_of_outage;
use super::snapshot::Snapshot;

/// The worst that a fault can do, once its nodes are chosen.
#[derive(Clone, Debug, Default)]
pub struct FaultImpact {
    /// The nodes that may stop working. Nobody knows how much delay or load a system bears, so every fault counts.
    pub down: Vec<String>,
    /// The pairs of nodes that cannot reach each other.
    pub cut_links: Vec<(String, String)>,
    /// True if the nodes that are down may lose data that they have synced.
    pub destroys_data: bool,
}

/// The reasons why a fault needs `--force`.
pub fn objections_to_fault(now: &Snapshot, impact: &FaultImpact) -> Vec<String> {
    let mut objections = Vec::new();
    if impact.destroys_data {
        objections.push(format!(
            "this fault can destroy data on {}, and healing does not bring it back",
            impact.down.join(", ")
        ));
    }

    let outage = risks_of_outage(now, &impact.down);
    if outage.is_empty() {
        objections.extend(objection_to_cuts(now, impact));
    }
    objections.extend(outage.into_iter().map(|(_, text)| text));
    objections
}

fn objection_to_cuts(now: &Snapshot, impact: &FaultImpact) -> Option<String> {
    if impact.cut_links.is_empty() {
        return None;
    }
    if now.system.is_sharded && !now.system.has_members {
        return Some(format!(
            "a shard may lose its quorum; it is unchecked, because {}",
            now.why_no_members()
        ));
    }

    let mut members = now.members.clone().unwrap_or_else(|| now.running_nodes());
    members.cut_links.extend(impact.cut_links.iter().cloned());
    let groups = [&members].into_iter().chain(&now.other_groups);
    let mut groups = groups.map(|group| Configuration {
        voters: group.voters.clone(),
        ..members.clone()
    });
    let lost = groups.find(|group| !group.has_quorum())?;
    Some(format!(
        "the quorum would be lost: that leaves {}",
        lost.votes()
    ))
}
