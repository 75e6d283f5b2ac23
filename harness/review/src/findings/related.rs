//! Relates the findings that the same runs show. One bug often breaks several workloads, each with an anomaly of its own.
//!
//! One bug also shows after many different faults. So findings with the same symptom stay together too, until shrinking has shown that
//! they need different faults. Each keeps its ID, so that a known finding covers no more than it was seen with.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use super::Finding;

/// Sets `only_with` and `listed_with`, and moves each finding below the one that it is listed with.
pub(super) fn list_together(findings: &mut [Finding]) {
    let shared = shared_runs(findings);
    let mut by_size: Vec<usize> = (0..findings.len()).collect();
    by_size.sort_by_key(|at| Reverse(findings[*at].runs.len()));
    let mut heads: Vec<usize> = Vec::new();
    let mut places = BTreeMap::new();
    for at in by_size {
        let own = &findings[at];
        // A failure without faults is in most runs, and so says nothing about the others.
        let class = |it: &Finding| (it.state, it.verdict, it.example.faults.is_empty());
        let head = heads.iter().copied().find(|head| {
            let shares_runs = shared[at]
                .get(head)
                .is_some_and(|runs| 2 * runs >= own.runs.len());
            let head = &findings[*head];
            class(head) == class(own) && (shares_runs || may_be_one_bug(head, own))
        });
        heads.extend(head.is_none().then_some(at));
        places.insert(own.id.clone(), (head.unwrap_or(at), head.is_some()));
        let in_all = shared[at]
            .iter()
            .filter(|(_, runs)| **runs >= own.runs.len());
        findings[at].only_with = in_all
            .map(|(other, _)| findings[*other].id.clone())
            .collect();
        findings[at].listed_with = head.map(|head| findings[head].id.clone());
    }
    findings.sort_by_key(|it| places[&it.id]);
}

/// True for two findings that differ only in their faults, unless both have been shrunk to those that they need.
fn may_be_one_bug(one: &Finding, other: &Finding) -> bool {
    let is_shrunk = |finding: &Finding| finding.occurrences.iter().any(|it| it.has_recipe);
    one.has_symptom_of(other) && !(is_shrunk(one) && is_shrunk(other))
}

/// For each finding, how many of its runs have each other one.
fn shared_runs(findings: &[Finding]) -> Vec<BTreeMap<usize, usize>> {
    let mut of_run: HashMap<&str, Vec<usize>> = HashMap::new();
    for (at, finding) in findings.iter().enumerate() {
        for run in &finding.runs {
            of_run.entry(run).or_default().push(at);
        }
    }
    let mut shared = vec![BTreeMap::new(); findings.len()];
    for all in of_run.values() {
        for one in all {
            for other in all.iter().filter(|other| *other != one) {
                *shared[*one].entry(*other).or_default() += 1;
            }
        }
    }
    shared
}
