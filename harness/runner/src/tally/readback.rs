//! The account of the final reads: which keys were read back, and which keep answering with an error.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use ordeal_system::Outcome;

use super::measurement::{Access, Measurement, Period, is_our_error};
use crate::recorder::Line;

/// Errors are lasting once there are this many, over this long.
const FAILURES_MIN: u64 = 3;
const FAILING_NS_MIN: u64 = 5_000_000_000;

/// By the index of the workload.
#[derive(Debug, Default, Clone)]
pub(crate) struct Readback(BTreeMap<usize, Reads>);

#[derive(Debug, Default, Clone)]
struct Reads {
    /// The keys with an acknowledged write.
    written: HashSet<String>,
    /// True if a read has returned a value, which shows that the system file is right. Another rule says that there is none.
    has_read: bool,
    /// For each key with a final read: true if one succeeded.
    keys: BTreeMap<String, bool>,
    /// The nodes that have served an operation after the final heal.
    nodes: BTreeMap<String, NodeReads>,
    /// The indexes of the nodes to which a successful final read was sent, and of those that have answered one.
    called: BTreeSet<usize>,
    answering: BTreeSet<usize>,
}

#[derive(Debug, Default, Clone)]
struct NodeReads {
    /// By key.
    failures: BTreeMap<String, Failures>,
    has_refused: bool,
    last_ok_ns: u64,
    last_failure_ns: u64,
}

#[derive(Debug, Default, Clone)]
struct Failures {
    count: u64,
    first_ns: u64,
    last_ns: u64,
    /// None if the last read of the key succeeded.
    error: Option<String>,
    /// False for a timeout, and for an answer that was not understood.
    is_systems_error: bool,
}

/// A key with acknowledged writes, whose final reads keep failing with an error of the system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unread {
    pub workload: usize,
    pub key: String,
    /// None if this is so on every node that serves reads.
    pub node: Option<String>,
    pub error: String,
    pub(crate) since_ns: u64,
    pub(crate) last_ns: u64,
}

impl NodeReads {
    fn lasting(&self, key: &str) -> Option<(&Failures, u64)> {
        let failures = self.failures.get(key)?;
        // If the node fails every key, each is tried only now and then.
        let (is_repeated, last_ns) = if self.last_ok_ns < failures.first_ns {
            let count: u64 = self
                .failures
                .values()
                .take(FAILURES_MIN as usize)
                .map(|it| it.count)
                .sum();
            (count >= FAILURES_MIN, self.last_failure_ns)
        } else {
            (failures.count >= FAILURES_MIN, failures.last_ns)
        };
        let is_lasting = is_repeated && last_ns - failures.first_ns >= FAILING_NS_MIN;
        (failures.error.is_some() && failures.is_systems_error && is_lasting)
            .then_some((failures, last_ns))
    }
}

/// The keys of an operation. A transaction has several: with `only_written`, those that it changes.
fn keys(line: Line<'_>, only_written: bool) -> impl Iterator<Item = &str> {
    let steps = line.value.as_array().filter(|_| line.f == "txn");
    let own = steps.is_none().then(|| line.key.unwrap_or_default());
    let steps = steps
        .into_iter()
        .flatten()
        .filter(move |step| !only_written || step[0] != "r");
    steps.filter_map(|step| step[1].as_str()).chain(own)
}

impl Readback {
    pub(super) fn count(&mut self, period: Period, time_ns: u64, line: Line<'_>, op: &Measurement) {
        let reads = self.0.entry(op.workload).or_default();
        if op.outcome == Outcome::Ok {
            reads.has_read |= op.access != Access::Write && op.has_result && !line.value.is_null();
            if let Some(node) = line.node.filter(|_| period >= Period::After)
                && !reads.nodes.contains_key(node)
            {
                reads.nodes.insert(node.to_owned(), NodeReads::default());
            }
        }
        if period == Period::Final {
            reads.count_final(time_ns, line, op);
        } else if op.outcome == Outcome::Ok && op.access != Access::Read {
            for key in keys(line, true) {
                if !reads.written.contains(key) {
                    reads.written.insert(key.to_owned());
                }
            }
        }
    }

    /// True if a read of a workload has ever returned a value.
    pub(crate) fn has_read(&self, workload: usize) -> bool {
        self.0.get(&workload).is_some_and(|it| it.has_read)
    }

    /// The numbers of a workload's keys whose final read was tried, and for which it succeeded.
    pub(crate) fn keys_read(&self, workload: usize) -> (u64, u64) {
        let keys = self
            .0
            .get(&workload)
            .into_iter()
            .flat_map(|it| it.keys.values());
        (
            keys.clone().count() as u64,
            keys.filter(|is_ok| **is_ok).count() as u64,
        )
    }

    /// The nodes that served a workload after the final heal, but failed some of its final reads.
    pub(crate) fn nodes_unread(&self, workload: usize) -> Vec<&str> {
        let nodes = self.0.get(&workload).into_iter().flat_map(Reads::serving);
        let unread =
            nodes.filter(|(_, reads)| reads.failures.values().any(|it| it.error.is_some()));
        unread.map(|(node, _)| node.as_str()).collect()
    }

    /// The nodes whose own data no final read of a workload has shown, because others have answered in their place.
    pub(crate) fn nodes_bypassed(&self, workload: usize) -> impl Iterator<Item = usize> {
        let reads = self.0.get(&workload).into_iter();
        reads
            .flat_map(|it| it.called.difference(&it.answering))
            .copied()
    }

    /// For each workload, the first key that no node can read, or else the first of each node.
    pub(crate) fn unread(&self) -> Vec<Unread> {
        let mut all = Vec::new();
        for (&workload, reads) in self.0.iter().filter(|(_, reads)| reads.has_read) {
            let unread = |key: &String, node: &NodeReads| {
                let (failures, last_ns) =
                    node.lasting(key).filter(|_| reads.written.contains(key))?;
                let (error, since_ns) = (failures.error.clone()?, failures.first_ns);
                Some(Unread {
                    workload,
                    key: key.clone(),
                    node: None,
                    error,
                    since_ns,
                    last_ns,
                })
            };
            let everywhere = reads.keys.keys().find_map(|key| {
                let each = reads.serving().map(|(_, node)| unread(key, node));
                each.collect::<Option<Vec<_>>>()?.pop()
            });
            if everywhere.is_some() {
                all.extend(everywhere);
                continue;
            }
            all.extend(reads.serving().filter_map(|(name, node)| {
                let first = node.failures.keys().find_map(|key| unread(key, node))?;
                Some(Unread {
                    node: Some(name.clone()),
                    ..first
                })
            }));
        }
        all
    }
}

impl Reads {
    fn serving(&self) -> impl Iterator<Item = (&String, &NodeReads)> {
        self.nodes.iter().filter(|(_, reads)| !reads.has_refused)
    }

    fn count_final(&mut self, time_ns: u64, line: Line<'_>, op: &Measurement) {
        for key in keys(line, false) {
            *self.keys.entry(key.to_owned()).or_default() |= op.is_answered();
        }
        if op.outcome == Outcome::Ok {
            self.called.insert(op.node);
            self.answering.extend(op.answered_by);
        }
        let Some(node) = line.node.and_then(|node| self.nodes.get_mut(node)) else {
            return;
        };
        node.has_refused |= op.is_refusal;
        for key in keys(line, false) {
            if op.is_answered() {
                node.last_ok_ns = time_ns;
                // A log can fail at the same record each time, after the reads that lead there.
                node.failures
                    .get_mut(key)
                    .into_iter()
                    .for_each(|it| it.error = None);
                continue;
            }
            let error = line.error.unwrap_or("unknown error");
            let failures = node.failures.entry(key.to_owned()).or_default();
            *failures = Failures {
                count: failures.count + 1,
                first_ns: if failures.count == 0 {
                    time_ns
                } else {
                    failures.first_ns
                },
                last_ns: time_ns,
                error: Some(error.to_owned()),
                is_systems_error: !op.has_timed_out(time_ns) && !is_our_error(error),
            };
            node.last_failure_ns = time_ns;
        }
    }
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::{Process, Type};
    use serde_json::Value;

    use super::*;

    /// The keys `a` and `b` were written through two nodes. Then each node reads `a`, `b` and `c` in each
    /// of ten seconds, and `error` gives the error of a node and a key.
    fn read_back(error: impl Fn(&str, &str) -> Option<&'static str>) -> Readback {
        let mut readback = Readback::default();
        for second in 0..=10 {
            let (period, access, keys) = match second {
                0 => (Period::After, Access::Write, &["a", "b"][..]),
                _ => (Period::Final, Access::Read, &["a", "b", "c"][..]),
            };
            for (node, key) in ["n1", "n2"]
                .into_iter()
                .flat_map(|node| keys.iter().map(move |key| (node, *key)))
            {
                let error = error(node, key).filter(|_| second > 0);
                let outcome = error.map_or(Outcome::Ok, |_| Outcome::Fail);
                let value = if key == "c" { Value::Null } else { 1.into() };
                let line = Line {
                    key: Some(key),
                    node: Some(node),
                    error,
                    ..Line::of(Process::Client(0), Type::Ok, "f", &value)
                };
                let time_ns = second * 1_000_000_000;
                readback.count(
                    period,
                    time_ns,
                    line,
                    &Measurement::example(access, outcome, 0, time_ns),
                );
            }
        }
        readback
    }

    fn unread(error: impl Fn(&str, &str) -> Option<&'static str>) -> Vec<String> {
        let all = read_back(error).unread().into_iter();
        all.map(|it| format!("{} on {}", it.key, it.node.as_deref().unwrap_or("all")))
            .collect()
    }

    #[test]
    fn a_written_key_that_keeps_failing_is_unread_on_a_node_or_on_all() {
        assert_eq!(unread(|_, _| None), [""; 0]);
        assert_eq!(unread(|_, key| (key == "b").then_some("500")), ["b on all"]);
        assert_eq!(
            unread(|node, _| (node == "n2").then_some("500")),
            ["a on n2"]
        );
    }

    #[test]
    fn the_system_is_not_blamed_for_what_a_wrong_system_file_can_cause() {
        assert_eq!(unread(|_, key| (key == "c").then_some("404")), [""; 0]);
        assert_eq!(unread(|_, _| Some("404")), [""; 0]);
        assert_eq!(unread(|_, key| (key != "c").then_some("200")), [""; 0]);
        assert_eq!(
            unread(|_, key| (key == "b").then_some("unreadable value")),
            [""; 0]
        );
    }

    #[test]
    fn a_read_that_finds_nothing_does_not_show_that_reads_work() {
        assert!(read_back(|_, _| None).has_read(0));
        assert!(!read_back(|_, key| (key != "c").then_some("200")).has_read(0));
    }

    #[test]
    fn a_conditional_operation_shows_that_reads_work_only_if_it_has_a_result() {
        for (f, has_result) in [("cas", false), ("compact", false), ("dequeue", true)] {
            let (mut readback, value) = (Readback::default(), Value::from(1));
            let line = Line::of(Process::Client(0), Type::Ok, f, &value);
            let op = Measurement {
                has_result,
                ..Measurement::example(Access::Conditional, Outcome::Ok, 0, 0)
            };
            readback.count(Period::Before, 0, line, &op);
            assert_eq!(readback.has_read(0), has_result, "{f}");
        }
    }

    #[test]
    fn a_key_counts_as_read_if_any_of_its_final_reads_succeeded() {
        let readback = read_back(|node, key| (node == "n2" || key == "c").then_some("500"));
        assert_eq!(readback.keys_read(0), (3, 2));
    }
}
