//! Which nodes serve reads and writes after the faults, according to the clients' operations.
//!
//! A node is only expected to do what nodes did before. If one failed all its writes while no fault had
//! begun, the system has replicas that take none, and it is enough that some node does. A node that
//! refers its clients to the leader serves them, as long as some node answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ordeal_system::Outcome;

use super::measurement::{Access, Measurement, is_our_error};

/// Failures prove something once there are this many, over this long. If the harness itself is stalled,
/// all its requests time out together.
const FAILURES_MIN: u64 = 3;
const FAILING_NS_MIN: u64 = 5_000_000_000;

/// After this many writes, a read of the whole object may time out on a sound system.
const WRITES_OF_LARGE_OBJECT: u64 = 10_000;

/// The operations of one workload with one kind of access.
type Traffic = (usize, Access);

#[derive(Debug, Default, Clone)]
pub(crate) struct Service {
    has_faults: bool,
    healed_ns: Option<u64>,
    /// By the index of the node.
    traffic: BTreeMap<Traffic, BTreeMap<usize, Record>>,
    /// The nodes that are no members at the start, and those that need not serve at the end.
    spare: BTreeSet<usize>,
    exempt: BTreeSet<usize>,
    /// The same for the keys of each group, by its number.
    groups: BTreeMap<usize, Service>,
}

/// Some traffic through one node.
#[derive(Debug, Default, Clone)]
struct Record {
    /// Whether any operation was served before the first fault. None if there was none.
    at_first: Option<bool>,
    answered_before_heal: u64,
    answered_after_heal: bool,
    refused_after_heal: bool,
    last_ns: u64,
    /// Since the final heal, refusals included.
    failures: Option<Failures>,
}

#[derive(Debug, Clone)]
struct Failures {
    count: u64,
    first_ns: u64,
    last_ns: u64,
    error: String,
    has_timed_out: bool,
}

/// Operations that have all failed since the final heal, and are still being tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unserved {
    /// None if no node serves them.
    pub node: Option<usize>,
    /// The number of the group, if only its keys are affected.
    pub(crate) group: Option<usize>,
    pub workload: usize,
    pub access: Access,
    pub failures: u64,
    pub(crate) last_ns: u64,
    /// The last error, and whether it was a timeout.
    pub error: String,
    pub has_timed_out: bool,
    /// False while the failures are too few, or too old, to blame the system.
    pub is_proven: bool,
    /// True if the cause can be the client, or the size of the data.
    pub(crate) has_other_cause: bool,
}

impl Service {
    pub(super) fn new(spare: BTreeSet<usize>) -> Self {
        Self {
            spare,
            ..Self::default()
        }
    }

    pub(super) fn fault_begins(&mut self) {
        self.has_faults = true;
    }

    pub(super) fn healed(&mut self, time_ns: u64) {
        (self.has_faults, self.healed_ns) = (true, Some(time_ns));
        self.groups.values_mut().for_each(|it| it.healed(time_ns));
        // A fault with `from: recovery` is followed by another recovery.
        self.exempt.clear();
        for record in self.traffic.values_mut().flat_map(BTreeMap::values_mut) {
            record.answered_before_heal +=
                u64::from(std::mem::take(&mut record.answered_after_heal));
            (record.refused_after_heal, record.failures) = (false, None);
        }
    }

    pub(super) fn exempt(&mut self, node: usize) {
        self.exempt.insert(node);
    }

    /// Forgets the failures of a node that has only now become ready.
    pub(super) fn became_ready(&mut self, node: usize) {
        self.groups
            .values_mut()
            .for_each(|it| it.became_ready(node));
        for record in self.traffic.values_mut().filter_map(|it| it.get_mut(&node)) {
            record.failures = None;
        }
    }

    pub(super) fn count(&mut self, time_ns: u64, error: Option<&str>, op: &Measurement) {
        if let Some(group) = op.group {
            let own = self.groups.entry(group).or_default();
            own.healed_ns = self.healed_ns;
            own.count(time_ns, error, &Measurement { group: None, ..*op });
        }
        let nodes = self.traffic.entry((op.workload, op.access)).or_default();
        let record = nodes.entry(op.node).or_default();
        record.last_ns = time_ns;
        if !self.has_faults && !self.spare.contains(&op.node) {
            *record.at_first.get_or_insert(false) |= op.is_answered() || op.is_refusal;
        }
        let is_after_heal = self.healed_ns.is_some_and(|it| op.invoked_ns >= it);
        if op.is_answered() {
            record.answered_after_heal |= is_after_heal;
            record.answered_before_heal += u64::from(!is_after_heal && op.outcome == Outcome::Ok);
        } else if self.healed_ns.is_some() {
            record.refused_after_heal |= is_after_heal && op.is_refusal;
            let earlier = record.failures.as_ref();
            // Clients take their times before they report, so these can arrive out of order.
            record.failures = Some(Failures {
                count: earlier.map_or(0, |it| it.count) + 1,
                first_ns: earlier.map_or(time_ns, |it| it.first_ns.min(time_ns)),
                last_ns: earlier.map_or(time_ns, |it| it.last_ns.max(time_ns)),
                error: error.unwrap_or("unknown error").to_owned(),
                has_timed_out: op.has_timed_out(time_ns),
            });
        }
    }

    /// The records of a node, or of all nodes, that match a condition on their traffic.
    fn records(&self, node: Option<usize>, is_wanted: impl Fn(Traffic) -> bool) -> Vec<&Record> {
        let all = self
            .traffic
            .iter()
            .filter(|(traffic, _)| is_wanted(**traffic));
        let all = all.flat_map(|(_, nodes)| nodes);
        let own = all.filter(|(at, _)| node.is_none_or(|node| node == **at));
        own.map(|(_, record)| record).collect()
    }

    /// True if a node has answered any operation before the final heal.
    pub(super) fn has_served(&self, node: usize) -> bool {
        let records = self.records(Some(node), |_| true);
        records.iter().any(|it| it.answered_before_heal > 0)
    }

    /// True if a node has answered any operation after the final heal.
    pub(crate) fn has_answered(&self, node: usize) -> bool {
        let records = self.records(Some(node), |_| true);
        records.iter().any(|it| it.answered_after_heal)
    }

    /// True if a node, or else the cluster, must serve some traffic.
    fn is_expected(&self, traffic @ (workload, access): Traffic, node: Option<usize>) -> bool {
        let has_worked =
            |records: Vec<&Record>| records.iter().any(|it| it.answered_before_heal > 0);
        if !has_worked(self.records(None, |it| it == traffic)) {
            return false;
        }
        // Reads can be too rare for each node to have had one.
        let is_alike = |it: Traffic| it == traffic || (access == Access::Read && it.0 == workload);
        node.is_none_or(|at| {
            !self.exempt.contains(&at)
                && self.traffic[&traffic]
                    .values()
                    .all(|it| it.at_first != Some(false))
                && has_worked(self.records(node, is_alike))
        })
    }

    /// The traffic that keeps failing. A client that still calls a node reports back within `window`.
    pub(crate) fn unserved(&self, now_ns: u64, window: Duration) -> Vec<Unserved> {
        let mut all = Vec::new();
        for (&traffic, nodes) in &self.traffic {
            let failing = |node| self.failing(traffic, node, now_ns, window);
            let own: Vec<Unserved> = nodes.keys().filter_map(|at| failing(Some(*at))).collect();
            all.extend(failing(None).filter(|_| own.is_empty()));
            all.extend(own);
        }
        if !all.is_empty() {
            return all;
        }
        for (&number, group) in &self.groups {
            let traffic = group.traffic.keys();
            let failing = traffic.filter_map(|it| group.failing(*it, None, now_ns, window));
            all.extend(failing.map(|it| Unserved {
                group: Some(number),
                ..it
            }));
        }
        all
    }

    fn failing(
        &self,
        traffic @ (workload, access): Traffic,
        node: Option<usize>,
        now_ns: u64,
        window: Duration,
    ) -> Option<Unserved> {
        let records = self.records(node, |it| it == traffic);
        let serves =
            |it: &&Record| it.answered_after_heal || (node.is_some() && it.refused_after_heal);
        if records.iter().any(serves) || !self.is_expected(traffic, node) {
            return None;
        }
        let failures = records.iter().filter_map(|it| it.failures.as_ref());
        let last = failures.clone().max_by_key(|it| it.last_ns)?;
        let first_ns = failures.clone().map(|it| it.first_ns).min()?;
        let count = failures.map(|it| it.count).sum();
        let is_recent =
            |time_ns: u64| u128::from(now_ns.saturating_sub(time_ns)) <= window.as_nanos();
        // Clients may have moved to the leader, or may send this kind of operation only now and then.
        let in_use = self.records(node, |it| it.0 == workload);
        let is_rare = count >= FAILURES_MIN
            && in_use.iter().any(|it| is_recent(it.last_ns))
            && last.last_ns >= self.healed_ns?.midpoint(now_ns);
        let writes = self.records(None, |it| it == (workload, Access::Write));
        let is_large =
            writes.iter().map(|it| it.answered_before_heal).sum::<u64>() >= WRITES_OF_LARGE_OBJECT;
        (is_recent(last.last_ns) || is_rare).then(|| Unserved {
            node,
            group: None,
            workload,
            access,
            failures: count,
            last_ns: last.last_ns,
            error: last.error.clone(),
            has_timed_out: last.has_timed_out,
            is_proven: count >= FAILURES_MIN
                && last.last_ns - first_ns >= FAILING_NS_MIN
                && is_recent(last.last_ns),
            has_other_cause: is_our_error(&last.error)
                || (access == Access::Read && last.has_timed_out && is_large),
        })
    }

    /// True if a node whose clients were writing has not had a write since the final heal. With
    /// `anywhere`, if no node has.
    pub(crate) fn awaits_writes(&self, anywhere: bool, window: Duration) -> bool {
        let healed_ns = self.healed_ns.unwrap_or(0);
        let is_untried = |it: &Record| !it.answered_after_heal && it.failures.is_none();
        let is_active =
            |it: &Record| u128::from(healed_ns.saturating_sub(it.last_ns)) <= window.as_nanos();
        self.traffic
            .iter()
            .any(|(&traffic @ (workload, access), nodes)| {
                let is_plainest = match access {
                    Access::Read => false,
                    Access::Write => true,
                    Access::Conditional => !self.traffic.contains_key(&(workload, Access::Write)),
                };
                let mut each = nodes
                    .iter()
                    .filter(|(at, _)| self.is_expected(traffic, Some(**at)));
                is_plainest
                    && if anywhere {
                        self.is_expected(traffic, None) && nodes.values().all(is_untried)
                    } else {
                        each.any(|(_, it)| is_untried(it) && is_active(it))
                    }
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    /// Each node has a text with one write in each second: `+` succeeds, `-` fails, `>` is referred to the
    /// leader. The first fault begins at 2 s, and all are healed at 4 s. Returns the proven failures.
    fn blamed(nodes: &[&str]) -> Vec<Option<usize>> {
        let (mut service, seconds) = (Service::default(), nodes[0].len());
        for second in 0..seconds {
            let time_ns = second as u64 * SECOND_NS;
            match second {
                2 => service.fault_begins(),
                4 => service.healed(time_ns),
                _ => {}
            }
            for (node, text) in nodes.iter().enumerate() {
                let sign = text.as_bytes()[second];
                let outcome = if sign == b'+' {
                    Outcome::Ok
                } else {
                    Outcome::Fail
                };
                let mut op = Measurement::example(Access::Write, outcome, node, time_ns);
                op.is_refusal = sign == b'>';
                if sign != b' ' {
                    service.count(time_ns, Some("503"), &op);
                }
            }
        }
        let unserved = service.unserved(seconds as u64 * SECOND_NS, Duration::from_secs(3));
        unserved
            .iter()
            .filter(|it| it.is_proven)
            .map(|it| it.node)
            .collect()
    }

    #[test]
    fn failures_at_one_moment_prove_nothing_in_any_order() {
        let mut service = Service::default();
        let op = |outcome, time_ns| Measurement::example(Access::Write, outcome, 0, time_ns);
        service.count(0, None, &op(Outcome::Ok, 0));
        service.healed(SECOND_NS);
        for time_ns in (2 * SECOND_NS..2 * SECOND_NS + 50).rev() {
            service.count(time_ns, Some("503"), &op(Outcome::Fail, time_ns));
        }
        let unserved = service.unserved(3 * SECOND_NS, Duration::from_secs(3));
        assert!(!unserved.is_empty() && unserved.iter().all(|it| !it.is_proven));
    }

    #[test]
    fn a_node_that_keeps_failing_is_blamed() {
        assert_eq!(blamed(&["++++++++++++++++", "++--------------"]), [Some(1)]);
        assert_eq!(blamed(&["++++++++++++++++", "++-------------+"]), []);
    }

    #[test]
    fn a_node_is_not_blamed_once_its_clients_have_left() {
        assert_eq!(blamed(&["++++++++++++++++", "++--------      "]), []);
    }

    #[test]
    fn a_former_primary_may_refuse_writes_as_its_replica_did() {
        assert_eq!(blamed(&["++--------------", "----++++++++++++"]), []);
        assert_eq!(blamed(&["++--------------", "----------------"]), [None]);
    }

    #[test]
    fn nodes_that_refer_to_each_other_do_not_serve() {
        assert_eq!(blamed(&["++-->>>>>>>>>>>>", ">>>>>+++++++++++"]), []);
        assert_eq!(blamed(&["++-->>>>>>>>>>>>", ">>>>>>>>>>>>>>>>"]), [None]);
    }

    #[test]
    fn an_operation_that_never_worked_is_not_expected_to() {
        assert_eq!(blamed(&["----------------", "----------------"]), []);
    }
}
