//! The titles of findings for people, as a bug tracker would have them. No ID depends on them.

use std::collections::BTreeMap;

use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{FaultRecord, Property, PropertyKind, occasion};

use super::{Finding, Kinds, Occurrence};
use crate::report::{clip, plain};

const BYTES_MAX: usize = 200;

/// The facts of an occurrence that its headline needs.
#[derive(Debug, Default)]
pub(super) struct Naming {
    /// The usual name of its anomaly.
    pub(super) anomaly: Option<String>,
    pub(super) workload: Option<String>,
    /// The lines with the server's error.
    pub(super) log: String,
    /// The kinds of the earlier faults that were not aimed at the leader.
    pub(super) beside_leader: Kinds,
    pub(super) is_of_cluster: bool,
}

impl Naming {
    /// `faults` are those before the failure.
    pub(super) fn new(
        failure: &Failure,
        evidence: Option<&Property>,
        faults: &[&FaultRecord],
    ) -> Naming {
        let beside_leader = faults.iter().filter(|it| it.leadership.is_none());
        let is_of_cluster = |it: &Property| match it.kind {
            PropertyKind::Recovery => it.nodes().next().is_none(),
            kind => kind == PropertyKind::Progress,
        };
        Naming {
            anomaly: evidence
                .and_then(|it| failure.finding_in(it))
                .map(|it| it.name),
            workload: evidence.and_then(|it| it.workload.clone()),
            log: evidence.map(|it| it.log().join("\n")).unwrap_or_default(),
            beside_leader: beside_leader.map(|it| it.kind.clone()).collect(),
            is_of_cluster: evidence.is_some_and(is_of_cluster),
        }
    }

    fn symptom(&self, failure: &Failure) -> String {
        let symptom = match failure.as_logged(&self.log) {
            Some(behaviour) if self.is_of_cluster => format!("Cluster {behaviour}"),
            Some(behaviour) => format!("Node {behaviour}"),
            None => self.anomaly.clone().unwrap_or_else(|| failure.heading()),
        };
        let mut symptom = plain(&clip(&symptom, BYTES_MAX));
        if let Some(first) = symptom.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        symptom
    }
}

/// A headline without its faults: `Stale read`.
pub fn symptom(failure: &Failure, evidence: &Property) -> String {
    Naming::new(failure, Some(evidence), &[]).symptom(failure)
}

/// The headline of a finding that has `all` these occurrences.
pub(super) fn of(namesake: &Occurrence, needs: &Kinds, all: &[&Occurrence]) -> String {
    let symptom = namesake.naming.symptom(&namesake.failure);
    if namesake.failure.is_specific() {
        return symptom;
    }
    let is_on_leader = all
        .iter()
        .all(|it| it.naming.beside_leader.is_disjoint(needs));
    let kinds: Vec<&str> = needs.iter().map(String::as_str).collect();
    format!("{symptom} {}", occasion(&kinds, is_on_leader))
}

/// Adds the workload to headlines that several findings of a system have.
pub(super) fn tell_apart(findings: &mut [Finding]) {
    let mut alike: BTreeMap<_, Vec<&mut Finding>> = BTreeMap::new();
    for it in findings {
        alike
            .entry((it.system.clone(), it.headline.clone()))
            .or_default()
            .push(it);
    }
    for finding in alike.into_values().filter(|it| it.len() > 1).flatten() {
        if let Some(workload) = &finding.example.naming.workload {
            finding.headline = format!("{} ({workload})", finding.headline);
        }
    }
}
