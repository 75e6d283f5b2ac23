//! Where and when a violation happened, and during which faults. These are observations; `ordeal
//! explain` finds causes.

use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_checker::history::{Op, Type};
use ordeal_control::names::{join, mentions};
use schemars::JsonSchema;
use serde::Serialize;

use super::cluster::Cluster;
use super::faults::FaultView;
use super::proof::{evidence, last_response};
use crate::report::Report;
use crate::report::text::{clip, duration_ns, moment_ns};
use crate::verdict::{AVAILABILITY, CRASHES, DaemonExit, INVARIANTS, Property, REPLICAS};

const VALUE_BYTES_MAX: usize = 40;
const FAULTS_NAMED: usize = 3;
const ANSWERS_NAMED: usize = 3;

/// The circumstances of a violation, in words.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Circumstances {
    /// The nodes whose answers prove the violation, and their states.
    nodes: String,
    /// The faults that were active then, or shortly before.
    faults: String,
    /// The start of the first operation of the proof, in nanoseconds since the start of the run.
    pub(crate) since_ns: u64,
    /// The time at which the violation was proven.
    pub(crate) proven_ns: u64,
}

impl Circumstances {
    /// None unless the property is violated.
    pub(crate) fn of(property: &Property, run: &Report) -> Option<Self> {
        if property.verdict != Verdict::Invalid {
            return None;
        }
        let (cluster, faults) = (&run.cluster, &run.cluster.faults);
        if property.name == CRASHES {
            let exit = property.cited_exit(&run.results().figures.daemon_exits)?;
            return Some(Self::of_crash(exit, faults));
        }
        if [AVAILABILITY, INVARIANTS, REPLICAS].contains(&property.name.as_str()) {
            return Some(Self::of_observation(property, cluster, run.timeline.end_ns));
        }
        let report = &property.report;
        let (ops, last) = (evidence(report), last_response(report)?);
        let since_ns = ops.iter().map(|op| op.time).min()?;
        let before = || faults_before(since_ns, last.time, faults);
        let (nodes, faults) = match report.anomalies.first() {
            Some(worst) if worst.name == "lost" => (
                cluster.loss(ops, last),
                faults_between(since_ns, last.time, faults),
            ),
            Some(_) => (cluster.anomaly(ops, last), before()),
            None => (cluster.contradiction(ops, last), before()),
        };
        Some(Self {
            nodes,
            faults,
            since_ns,
            proven_ns: last.time,
        })
    }

    /// A violation that the harness observed itself. Its proof has no operations.
    fn of_observation(property: &Property, cluster: &Cluster, end_ns: u64) -> Self {
        let first = property.report.anomalies.first();
        let time_ns = first.and_then(crate::verdict::proven_ns).unwrap_or(end_ns);
        let (time, named) = (moment_ns(time_ns), cluster.named_in(&property.reason));
        // Any earlier fault may have damaged a node's state.
        let (nodes, faults_since_ns) = match property.name.as_str() {
            AVAILABILITY => (cluster.outage(time_ns), time_ns),
            REPLICAS => (format!("Found by comparing {named} after the run."), 0),
            _ => (format!("Found in the state of {named} at {time}."), 0),
        };
        Self {
            nodes,
            faults: faults_before(faults_since_ns, time_ns, &cluster.faults),
            since_ns: time_ns,
            proven_ns: time_ns,
        }
    }

    fn of_crash(exit: &DaemonExit, faults: &[FaultView]) -> Self {
        let (node, code, time_ns) = (&exit.node, exit.code, exit.time_ns);
        Self {
            nodes: format!("{node} exited with code {code} at {}.", moment_ns(time_ns)),
            faults: faults_before(time_ns, time_ns, faults),
            since_ns: time_ns,
            proven_ns: time_ns,
        }
    }

    pub(crate) fn text(&self) -> String {
        format!("{} {}", self.nodes, self.faults)
    }
}

impl Cluster {
    /// The node that answered an op, with its state: `n5 (cut off, still leading)`.
    fn node(&self, op: &Op) -> String {
        self.node_at(op.node.as_deref().unwrap_or("the system"), op.time)
    }

    fn node_at(&self, node: &str, at_ns: u64) -> String {
        match self.state(node, at_ns).as_str() {
            "" => node.to_owned(),
            state => format!("{node} ({state})"),
        }
    }

    /// The nodes that a message mentions: `n1, n3`.
    fn named_in(&self, message: &str) -> String {
        let nodes = self.roles.keys();
        let named: Vec<&String> = nodes.filter(|node| mentions(message, node)).collect();
        if named.is_empty() {
            return "the nodes".into();
        }
        join(named, ", ")
    }

    fn outage(&self, at_ns: u64) -> String {
        let nodes = self.roles.keys();
        let leaders: Vec<String> = nodes
            .filter(|node| self.is_leader(node, at_ns))
            .map(|node| self.node_at(node, at_ns))
            .collect();
        let time = moment_ns(at_ns);
        if leaders.is_empty() {
            return format!("No leader was known at {time}.");
        }
        format!("{} claimed leadership at {time}.", join(&leaders, " and "))
    }

    /// The last answer only completes a contradiction: an earlier one can be the stale one. So this names
    /// both sides, starting with a node that was cut off.
    fn contradiction(&self, ops: &[Op], last: &Op) -> String {
        let answer = |op: &Op| {
            let (node, time) = (self.node(op), moment_ns(op.time));
            let value = clip(&op.value.to_string(), VALUE_BYTES_MAX);
            match op.f.as_str() {
                "read" | "get" | "poll" => format!("{node} returned {value} at {time}"),
                f => format!("{node} acknowledged {f} {value} at {time}"),
            }
        };
        match responses(ops)
            .filter(|op| op.value != last.value)
            .max_by_key(|op| op.time)
        {
            Some(other) if self.is_cut_off(other) && !self.is_cut_off(last) => {
                format!("{}, but {}.", answer(other), answer(last))
            }
            Some(other) => format!("{}, but {}.", answer(last), answer(other)),
            None => format!("{}.", answer(last)),
        }
    }

    fn anomaly(&self, ops: &[Op], last: &Op) -> String {
        let mut answers: Vec<&Op> = responses(ops).collect();
        if answers.len() <= ANSWERS_NAMED {
            answers.sort_by_key(|op| op.time);
            let clauses: Vec<String> = answers
                .iter()
                .map(|op| format!("{} at {}", self.node(op), moment_ns(op.time)))
                .collect();
            return format!("Answered by {}.", clauses.join(", then by "));
        }
        let nodes: BTreeSet<String> = responses(ops).map(|op| self.node(op)).collect();
        format!(
            "The operations involved ran on {}, the last one at {}.",
            join(&nodes, ", "),
            moment_ns(last.time)
        )
    }

    fn loss(&self, ops: &[Op], last: &Op) -> String {
        let Some(write) = responses(ops).find(|op| op.index != last.index) else {
            return self.anomaly(ops, last);
        };
        format!(
            "{} acknowledged the {} at {}. Its value was missing on {} at {}.",
            self.node(write),
            write.f,
            moment_ns(write.time),
            self.node(last),
            moment_ns(last.time)
        )
    }
}

fn responses(ops: &[Op]) -> impl Iterator<Item = &Op> {
    ops.iter().filter(|op| op.type_ == Type::Ok)
}

/// The faults between a write and the read that missed it, the earliest first.
fn faults_between(since_ns: u64, until_ns: u64, faults: &[FaultView]) -> String {
    let sentences: Vec<String> = faults
        .iter()
        .filter(|fault| fault.installed && fault.start_ns <= until_ns && fault.end_ns >= since_ns)
        .map(|fault| match fault.start_ns.checked_sub(since_ns) {
            Some(later) => format!(
                "{} began {} after the write.",
                name(fault),
                duration_ns(later)
            ),
            None => format!("{} was active during the write.", name(fault)),
        })
        .collect();
    if sentences.is_empty() {
        return faults_before(since_ns, until_ns, faults);
    }
    first_few(sentences)
}

/// The faults during a proof, the latest first. If there are none, the last one before it.
fn faults_before(since_ns: u64, proven_ns: u64, faults: &[FaultView]) -> String {
    let begun = faults
        .iter()
        .filter(|fault| fault.installed && fault.start_ns <= proven_ns);
    let mut begun: Vec<&FaultView> = begun.collect();
    begun.sort_by_key(|fault| std::cmp::Reverse(fault.end_ns));
    let describe = |fault: &&FaultView| match proven_ns.checked_sub(fault.end_ns) {
        Some(ago @ 1..) => format!("{} had ended {} earlier.", name(fault), duration_ns(ago)),
        _ => format!(
            "{} had been active for {}.",
            name(fault),
            duration_ns(proven_ns - fault.start_ns)
        ),
    };
    match begun.first() {
        None => "No fault had been injected yet.".into(),
        Some(last) if last.end_ns < since_ns => format!("No fault was active. {}", describe(last)),
        Some(_) => {
            begun.retain(|fault| fault.end_ns >= since_ns);
            first_few(begun.iter().map(describe).collect())
        }
    }
}

fn first_few(mut sentences: Vec<String>) -> String {
    if let Some(more @ 1..) = sentences.len().checked_sub(FAULTS_NAMED) {
        sentences.truncate(FAULTS_NAMED);
        sentences.push(format!("{more} more fell in this period."));
    }
    sentences.join(" ")
}

/// `Fault 3 (partition: n1 n2 | n3)`.
fn name(fault: &FaultView) -> String {
    let (number, kind, targets) = (fault.number, &fault.kind, &fault.targets);
    let description = &fault.description;
    if targets.is_empty() || targets.iter().any(|node| mentions(description, node)) {
        let effect = description.split(';').next().unwrap_or_default();
        format!("Fault {number} ({kind}: {effect})")
    } else {
        format!("Fault {number} ({kind} on {})", targets.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Violation;

    #[test]
    fn a_broken_invariant_names_its_node_and_earlier_faults() {
        let mut cluster = Cluster::default();
        for node in ["n1", "n10"] {
            cluster.roles.insert(node.to_owned(), Vec::new());
        }
        cluster.faults.push(FaultView {
            number: 1,
            kind: "kill".into(),
            targets: vec!["n10".into()],
            end_ns: 4_000_000_000,
            installed: true,
            ..FaultView::default()
        });
        let violation = Violation {
            name: "vote-lost",
            description: "n10 lost its vote".into(),
            time_ns: 5_000_000_000,
        };
        let property = Property::observed(INVARIANTS, &[violation]);
        let found = Circumstances::of_observation(&property, &cluster, 9_000_000_000);
        assert_eq!(
            found.text(),
            "Found in the state of n10 at 5 s. Fault 1 (kill on n10) had ended 1 s earlier."
        );
    }
}
