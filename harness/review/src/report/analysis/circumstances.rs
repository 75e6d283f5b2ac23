//! Where and when a violation happened, and during which faults. These are observations; `ordeal
//! explain` finds causes.

use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_checker::findings::Kind;
use ordeal_checker::history::{Op, Type};
use ordeal_control::names::join;
use ordeal_store::verdict::{DaemonExit, Property, PropertyKind, Sighting};
use schemars::JsonSchema;
use serde::Serialize;

use super::cluster::{Cluster, NodeState};
use super::faults::FaultView;
use super::proof::decisive_response;
use super::suspects::{before_proof, since_write};
use crate::report::Report;
use crate::report::text::{clip, moment_ns};

const VALUE_BYTES_MAX: usize = 40;
const ANSWERS_NAMED: usize = 3;

/// The operations whose answer shows what a node has.
const READS: [&str; 6] = ["read", "get", "poll", "dequeue", "drain", "watch"];

/// The circumstances of a violation, in words.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Circumstances {
    /// The nodes whose answers prove the violation, and their states.
    nodes: String,
    /// The faults that were active then, or shortly before.
    faults: String,
    /// The start of the first operation of the proof, in nanoseconds since the start of the run.
    pub since_ns: u64,
    /// The time at which the violation was proven.
    pub(crate) proven_ns: u64,
    /// The wrong answers, if they can be told in a sentence.
    #[serde(skip)]
    pub(super) answers: Option<String>,
    /// For a lost write: the time of its acknowledgement, that in words, and the node that gave it.
    #[serde(skip)]
    pub(super) write: Option<(u64, String, Option<String>)>,
}

impl Circumstances {
    /// None unless the property is violated.
    pub(crate) fn of(property: &Property, run: &Report) -> Option<Self> {
        if property.verdict != Verdict::Invalid {
            return None;
        }
        let (cluster, faults) = (&run.cluster, &run.cluster.faults);
        if property.kind == PropertyKind::Crashes {
            let exit = property.cited_exit(&run.results().figures.daemon_exits)?;
            return Some(Self::of_crash(exit, faults));
        }
        if property.is_reported() {
            return Self::of_report(property, cluster);
        }
        if property.is_observed() {
            return Some(Self::of_observation(property, cluster, run.timeline.end_ns));
        }
        let violations = property.violations();
        let finding = violations.iter().find(|it| !it.ops.is_empty())?;
        let ops = &finding.ops;
        let last = decisive_response(finding)?;
        let since_ns = ops.iter().map(|op| op.time).min()?;
        let before = || before_proof(since_ns, last.time, faults);
        let is_lost = finding.kind == Kind::LostWrite;
        let loss = cluster.loss(ops, last).filter(|_| is_lost);
        let write = loss.as_ref().map(|it| it.2);
        let call = |op: &Op| format!("{} {}", op.f, clip(&op.value.to_string(), VALUE_BYTES_MAX));
        let (nodes, faults) = match loss {
            Some((loss, written_ns, _)) => (loss, since_write(written_ns, last.time, faults)),
            None if finding.is_anomaly || !finding.transactions.is_empty() => {
                (cluster.anomaly(ops, last), before())
            }
            None => (cluster.contradiction(ops, last), before()),
        };
        let answers = match write {
            Some(write) => Some(format!(
                "the {} is missing on {}.",
                call(write),
                cluster.node(last, ops)
            )),
            None => (!finding.is_anomaly && finding.transactions.is_empty()).then(|| nodes.clone()),
        };
        let write = write.map(|op| {
            (
                op.time,
                format!("{} acknowledged {}.", cluster.node(op, ops), call(op)),
                op.node.clone(),
            )
        });
        Some(Self {
            nodes,
            faults,
            since_ns,
            proven_ns: last.time,
            answers,
            write,
        })
    }

    /// A violation that the harness observed itself. Its proof has no operations.
    fn of_observation(property: &Property, cluster: &Cluster, end_ns: u64) -> Self {
        let violations = property.violations();
        let first = violations.first();
        let time_ns = first.and_then(|it| it.time_ns).unwrap_or(end_ns);
        let named = match join(property.nodes(), ", ") {
            none if none.is_empty() => "the nodes".into(),
            named => named,
        };
        let time = moment_ns(time_ns);
        // Any earlier fault may have damaged a node's state.
        let (nodes, faults_since_ns) = match property.kind {
            PropertyKind::Availability if property.nodes().next().is_some() => (
                format!("The promised time ran out at {time}, although {named} could have served."),
                time_ns,
            ),
            PropertyKind::Availability => (cluster.outage(time_ns), time_ns),
            PropertyKind::Replicas => (format!("Found by comparing {named} after the run."), 0),
            _ => (format!("Found in the state of {named} at {time}."), 0),
        };
        Self {
            nodes,
            faults: before_proof(faults_since_ns, time_ns, &cluster.faults),
            since_ns: time_ns,
            proven_ns: time_ns,
            answers: None,
            write: None,
        }
    }

    /// A failed assertion, or a failed run of a command.
    fn of_report(property: &Property, cluster: &Cluster) -> Option<Self> {
        let Sighting {
            time_ns,
            source,
            since_ns,
        } = Sighting::of(property.report.anomalies.first()?)?;
        let (source, time) = (&source?, moment_ns(time_ns));
        let nodes = if let Some(since) = since_ns.map(moment_ns) {
            format!("Found by {source}, from {since} to {time}.")
        } else {
            let source = with_state(source, &cluster.state(source, time_ns, time_ns));
            format!("Reported by {source} at {time}.")
        };
        Some(Self {
            nodes,
            // Any earlier fault may have damaged the state that an assertion is about.
            faults: before_proof(since_ns.unwrap_or(0), time_ns, &cluster.faults),
            since_ns: since_ns.unwrap_or(time_ns),
            proven_ns: time_ns,
            answers: None,
            write: None,
        })
    }

    fn of_crash(exit: &DaemonExit, faults: &[FaultView]) -> Self {
        let (node, code, time_ns) = (&exit.node, exit.code, exit.time_ns);
        Self {
            nodes: format!("{node} exited with code {code} at {}.", moment_ns(time_ns)),
            faults: before_proof(time_ns, time_ns, faults),
            since_ns: time_ns,
            proven_ns: time_ns,
            answers: None,
            write: None,
        }
    }

    pub(crate) fn text(&self) -> String {
        format!("{} {}", self.nodes, self.faults)
    }
}

impl Cluster {
    /// The node that answered an op, with its state: `n5 (cut off, still leading)`.
    fn node(&self, op: &Op, ops: &[Op]) -> String {
        let node = op.node.as_deref().unwrap_or("the system");
        with_state(node, &self.state_at_answer(op, ops))
    }

    fn outage(&self, at_ns: u64) -> String {
        let nodes = self.roles.keys();
        let leaders: Vec<String> = nodes
            .filter(|node| self.may_lead(node, at_ns))
            .map(|node| with_state(node, &self.state(node, at_ns, at_ns)))
            .collect();
        let time = moment_ns(at_ns);
        if leaders.is_empty() {
            return format!("No node was seen as the leader around {time}.");
        }
        let leaders = join(&leaders, " and ");
        format!("{leaders} claimed leadership around {time}.")
    }

    /// The last answer only completes a contradiction: an earlier one can be the stale one. So this names
    /// both sides, starting with a node that was cut off.
    fn contradiction(&self, ops: &[Op], last: &Op) -> String {
        let answer = |op: &Op| {
            let (node, time) = (self.node(op, ops), moment_ns(op.time));
            let value = clip(&op.value.to_string(), VALUE_BYTES_MAX);
            if op.type_ == Type::Fail {
                let error = clip(op.error.as_deref().unwrap_or("an error"), VALUE_BYTES_MAX);
                format!("{node} failed {} with `{error}` at {time}", op.f)
            } else if is_read(op) {
                format!("{node} returned {value} at {time}")
            } else if let Some(argument) = other_argument(op, ops) {
                format!("{node} answered {} {argument} with {value} at {time}", op.f)
            } else {
                format!("{node} acknowledged {} {value} at {time}", op.f)
            }
        };
        match responses(ops)
            .filter(|op| op.time <= last.time)
            .filter(|op| op.value != last.value || last.type_ == Type::Fail)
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
                .map(|op| format!("{} at {}", self.node(op, ops), moment_ns(op.time)))
                .collect();
            return format!("Answered by {}.", clauses.join(", then by "));
        }
        let nodes: BTreeSet<String> = responses(ops).map(|op| self.node(op, ops)).collect();
        format!(
            "The operations involved ran on {}, the last one at {}.",
            join(&nodes, ", "),
            moment_ns(last.time)
        )
    }

    /// Describes a lost write, and returns the time of its invocation and its answer. None unless the proof has exactly
    /// one acknowledged write, and ends with a read.
    fn loss<'a>(&self, ops: &'a [Op], last: &Op) -> Option<(String, u64, &'a Op)> {
        let mut writes = responses(ops).filter(|op| op.index != last.index && !is_read(op));
        let write = writes.next()?;
        if writes.next().is_some() || !is_read(last) && last.f != "txn" {
            return None;
        }
        let mut earlier = ops.iter().filter(|op| op.index < write.index);
        let invocation = earlier.rfind(|op| op.process == write.process);
        let text = format!(
            "{} acknowledged the {} at {}. Its value was missing on {} at {}.",
            self.node(write, ops),
            write.f,
            moment_ns(write.time),
            self.node(last, ops),
            moment_ns(last.time)
        );
        Some((text, invocation.unwrap_or(write).time, write))
    }
}

fn with_state(node: &str, state: &NodeState) -> String {
    match state.words.as_str() {
        "" => node.to_owned(),
        state => format!("{node} ({state})"),
    }
}

fn is_read(op: &Op) -> bool {
    READS.contains(&op.f.as_str())
}

/// The argument of an operation, unless its completion only repeats it.
fn other_argument(completion: &Op, ops: &[Op]) -> Option<String> {
    let own = ops.iter().filter(|op| op.process == completion.process);
    let earlier = own.filter(|op| op.type_ == Type::Invoke && op.index < completion.index);
    let argument = &earlier.max_by_key(|op| op.index)?.value;
    let is_other = !argument.is_null() && *argument != completion.value;
    is_other.then(|| clip(&argument.to_string(), VALUE_BYTES_MAX))
}

fn responses(ops: &[Op]) -> impl Iterator<Item = &Op> {
    ops.iter().filter(|op| op.type_ == Type::Ok)
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::{INVARIANTS, Violation};

    use super::*;

    #[test]
    fn a_write_that_is_acknowledged_after_the_stale_read_is_not_held_against_it() {
        let ops = [
            Op::new(0, Type::Invoke, "write", 1),
            Op::new(0, Type::Ok, "write", 1),
            Op::new(0, Type::Invoke, "write", 2),
            Op::new(1, Type::Invoke, "read", ()),
            Op::new(1, Type::Ok, "read", 2),
            Op::new(2, Type::Invoke, "read", ()),
            Op::new(2, Type::Ok, "read", 1),
            Op::new(0, Type::Ok, "write", 2),
        ];
        let timed = ops.into_iter().zip(0..).map(|(mut op, index)| {
            op.index = index;
            op.time = index * 1_000_000_000;
            op
        });
        let options = ordeal_checker::Options::default();
        let finding = &ordeal_checker::check(&timed.collect(), &options).findings()[0];
        assert_eq!(
            Cluster::default().contradiction(&finding.ops, decisive_response(finding).unwrap()),
            "the system returned 1 at 6 s, but the system returned 2 at 4 s."
        );
    }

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
            nodes: vec!["n10".into()],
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
