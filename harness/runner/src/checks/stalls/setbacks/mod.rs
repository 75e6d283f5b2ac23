//! Two ways in which a cluster takes writes, and yet does not get on: a member stands still, or large writes depose the leader.
//!
//! Both hide from the other checks. Clients see no more than a hiccup, and all is well as soon as the load or the narrow link
//! is gone, so the cluster recovers. No system file promises anything about them, so they leave the verdict unknown.

#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use ordeal_checker::Verdict;
use ordeal_nemesis::{Ballast, Fault};
use ordeal_store::verdict::{
    FaultRecord, Incident, NodeEvidence, PROGRESS, Property, PropertyKind,
};

use super::model::{ClusterModel, overlap};
use super::verdict::{Logs, quote};
use super::{Facts, blind_periods, shared_ns};
use crate::monitors::advances::{Advances, Standstill};
use crate::monitors::contact::Contact;

/// A narrower link may be filled by the workloads alone, and so counts as a fault of uncertain effect.
const WORKING_KBIT_MIN: u32 = 4_000;

/// Ballast overloads a link if it needs more than this share of it.
const LINK_SHARE_MAX: f64 = 0.5;

/// A member that is behind gets this many times the time that its link needs for all ballast of the run.
const TRANSFERS: f64 = 4.0;

/// Fewer elections than this may be chance.
const ELECTIONS_MIN: usize = 3;

#[derive(Debug, Clone)]
pub(crate) struct Setback {
    /// What the cluster does, for the heading of a finding.
    behaviour: &'static str,
    summary: String,
    /// Those whose logs may show the cause.
    nodes: Vec<String>,
    period: Range<u64>,
}

/// The first setback of each kind.
pub(crate) fn find(facts: &Facts<'_>, advances: &Advances) -> Vec<Setback> {
    // The gauges of a node say nothing about each of its groups.
    if facts.system.definition.is_sharded() {
        return Vec::new();
    }

    let finder = Finder::new(facts);
    let mut standstills = advances.standstills();
    let standstill = standstills.find_map(|standstill| finder.left_behind(standstill));
    let mut faults = facts.faults.iter();
    let elections = faults.find_map(|fault| finder.deposed_by(fault, &advances.elections_ns));
    standstill.into_iter().chain(elections).collect()
}

/// Adds the property `progress`, unless a stall has given the run that property.
pub(crate) fn add_to(properties: &mut Vec<Property>, setbacks: &[Setback], logs: Logs<'_>) {
    let has_stall = properties
        .iter()
        .any(|property| property.kind == PropertyKind::Progress);
    let Some(first) = setbacks.first().filter(|_| !has_stall) else {
        return;
    };

    let incidents: Vec<Incident> = setbacks.iter().map(|it| it.incident(logs)).collect();
    let mut property = Property::new(PROGRESS, Verdict::Unknown, Some(first.summary.clone()));
    property.kind = PropertyKind::Progress;
    let evidence = incidents.iter().map(|it| it.evidence.clone()).collect();
    Incident::note_undecided_in(incidents, &mut property.report);
    property.explain_with(evidence);
    properties.push(property);
}

impl Setback {
    fn incident(&self, logs: Logs<'_>) -> Incident {
        let evidence = NodeEvidence {
            nodes: self.nodes.clone(),
            sentences: vec![self.summary.clone()],
            log: quote(&self.nodes, self.period.start, logs),
        };
        Incident {
            behaviour: self.behaviour.into(),
            error: None,
            is_own_error: false,
            former_errors: [].into(),
            time_ns: Some(self.period.end),
            explanation: evidence.steps(),
            evidence,
        }
    }
}

/// A `rate` that leaves the links working.
struct NarrowLink {
    period: Range<u64>,
    kbit: u32,
}

impl NarrowLink {
    fn of(record: &FaultRecord) -> Option<NarrowLink> {
        let Fault::Rate(rate) = record.fault().filter(|_| record.is_effective())? else {
            return None;
        };
        let link = NarrowLink {
            period: period_of(record),
            kbit: *rate.kbit,
        };
        (link.kbit >= WORKING_KBIT_MIN).then_some(link)
    }

    fn seconds_for(&self, bytes: f64) -> f64 {
        8.0 * bytes / (1000.0 * f64::from(self.kbit))
    }
}

struct Finder<'a> {
    facts: &'a Facts<'a>,
    links: Vec<NarrowLink>,
    /// The cluster without its narrow links, and without the ballast that these can carry.
    model: ClusterModel,
}

impl<'a> Finder<'a> {
    fn new(facts: &'a Facts<'a>) -> Self {
        let mut finder = Finder {
            facts,
            links: facts.faults.iter().filter_map(NarrowLink::of).collect(),
            model: ClusterModel::default(),
        };

        let mut obstacles = facts.faults.to_vec();
        obstacles
            .retain(|fault| NarrowLink::of(fault).is_none() && finder.carrier(fault).is_none());
        finder.model = ClusterModel::new(facts.system, &obstacles, facts.exits, facts.members)
            .unknown_in(&blind_periods(facts.contacts, facts.faults));
        finder
    }

    fn narrowest_in(&self, period: &Range<u64>) -> Option<&NarrowLink> {
        let active = self
            .links
            .iter()
            .filter(|link| overlap(&link.period, period));
        active.min_by_key(|link| link.kbit)
    }

    /// The narrow link under a turn of ballast, if that has room for it. A leader sends each write to all other nodes.
    fn carrier(&self, fault: &FaultRecord) -> Option<&NarrowLink> {
        let ballast = ballast_of(fault)?;
        let link = self.narrowest_in(&period_of(fault))?;
        let copies = self.facts.system.servers().len().saturating_sub(1);
        let share = link.seconds_for((copies * ballast.bytes) as f64) * ballast.rate.0;
        (share <= LINK_SHARE_MAX).then_some(link)
    }

    fn starved_ns(&self, period: &Range<u64>) -> u64 {
        let contacts = self.facts.contacts.iter();
        let starved = contacts.filter(|(_, contact)| *contact == Contact::Starved);
        starved.map(|(during, _)| shared_ns(during, period)).sum()
    }

    /// The longest part of a period in which a node was a voter, and nothing was in the way of any.
    fn undisturbed(&self, period: &Range<u64>, node: usize) -> Option<Range<u64>> {
        let changes = self.model.changes().filter(|time| period.contains(time));
        let mut times: Vec<u64> = changes.chain([period.start, period.end]).collect();
        times.sort_unstable();

        let mut calm: Vec<Range<u64>> = Vec::new();
        for part in times.windows(2).map(|pair| pair[0]..pair[1]) {
            if !self
                .model
                .whole(&part)
                .is_some_and(|voters| voters.contains(&node))
            {
                continue;
            }
            match calm.last_mut() {
                Some(last) if last.end == part.start => last.end = part.end,
                _ => calm.push(part),
            }
        }
        calm.into_iter().max_by_key(|part| part.end - part.start)
    }

    /// A standstill that is longer than a start may take, and than any transfer of the data.
    fn left_behind(&self, standstill: &Standstill) -> Option<Setback> {
        let Facts { system, faults, .. } = self.facts;
        let Standstill {
            node,
            position,
            foremost,
            ..
        } = standstill;
        let index = system.nodes.iter().position(|it| it.name == *node)?;
        let period = self.undisturbed(&standstill.period, index)?;

        let written = faults.iter().filter_map(|fault| {
            let bytes = ballast_of(fault)?.bytes as f64;
            Some(bytes * fault.affected? as f64)
        });
        let written: f64 = written.sum();
        let link = self.narrowest_in(&period);
        let transfers = link.map_or(0.0, |link| TRANSFERS * link.seconds_for(written));
        let limit = system
            .definition
            .ready
            .within
            .0
            .as_secs_f64()
            .max(transfers);

        let length = Duration::from_nanos(period.end - period.start);
        let starved = Duration::from_nanos(self.starved_ns(&period));
        if length.saturating_sub(starved).as_secs_f64() <= limit {
            return None;
        }

        let through = link.map_or_else(String::new, |link| {
            format!(" through links of {} kbit/s", link.kbit)
        });
        let others = system
            .nodes
            .iter()
            .map(|it| &it.name)
            .filter(|it| *it != node);
        Some(Setback {
            behaviour: "leaves a member behind while it takes writes",
            summary: format!(
                "{node} stayed at position {position} of the log {}, while others advanced to {foremost}, although all nodes \
                 were running and reached each other{through}",
                describe(&period)
            ),
            nodes: std::iter::once(node).chain(others).cloned().collect(),
            period,
        })
    }

    /// Elections under a turn of ballast that the links had room for, if most of its writes have caused one.
    fn deposed_by(&self, fault: &FaultRecord, elections_ns: &[u64]) -> Option<Setback> {
        let link = self.carrier(fault)?;
        let period = period_of(fault);
        let voters = self.model.whole(&period)?;

        let writes = fault.affected?;
        let elections = elections_ns.iter().filter(|time| period.contains(time));
        let elections = elections.count();
        if elections < ELECTIONS_MIN
            || 2 * (elections as u64) < writes
            || self.starved_ns(&period) > 0
        {
            return None;
        }

        let nodes = &self.facts.system.nodes;
        Some(Setback {
            behaviour: "loses its leader at large writes",
            summary: format!(
                "{elections} leaders were elected {}, during {writes} writes of {} bytes, although all nodes were running, and \
                 their links of {} kbit/s had room for these writes",
                describe(&period),
                ballast_of(fault)?.bytes,
                link.kbit
            ),
            nodes: voters.iter().map(|at| nodes[*at].name.clone()).collect(),
            period,
        })
    }
}

fn ballast_of(record: &FaultRecord) -> Option<&Ballast> {
    match record.fault()? {
        Fault::Ballast(ballast) if record.is_effective() => Some(ballast),
        _ => None,
    }
}

fn period_of(record: &FaultRecord) -> Range<u64> {
    record.start_ns..record.end_ns.unwrap_or(u64::MAX)
}

fn describe(period: &Range<u64>) -> String {
    let seconds = |time_ns| Duration::from_nanos(time_ns).as_secs_f64();
    format!(
        "from {:.1} s to {:.1} s",
        seconds(period.start),
        seconds(period.end)
    )
}
